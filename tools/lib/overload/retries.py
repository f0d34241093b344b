"""More work than the nodes can do: from applications that time out and retry, or from one connection's pipeline."""
import argparse
import concurrent.futures
import contextlib
import pathlib
import threading
import time
from collections.abc import Callable, Iterator

from harness import request
from messages import Client

from overload import servers
from overload.report import Row, entries, positive
from overload.servers import Server
from overload.traffic import Traffic

# A few milliseconds each, so that one Python process can offer several times the capacity.
BUSY_LOOP = "local n = 0 for i = 1, 300000 do n = n + i % 7 end "
SCRIPTS = {"writes": ("EVALSHA", BUSY_LOOP + "return redis.call('INCR', KEYS[1])"),
           "reads": ("EVALSHA_RO", BUSY_LOOP + "return redis.call('EXISTS', KEYS[1])")}
FACTOR = 3
LEAST_SHARE = 0.8
RECOVERY_SECONDS = 5
# A call that takes longer, at a quarter of the capacity, shows that the overload is not over.
NORMAL_SECONDS = 0.25
PIPELINE_LENGTH = 1000

# A trial's figures and failures.
Outcome = tuple[str, list[str]]


def script_call(port: int, kind: str) -> bytes:
    command, script = SCRIPTS[kind]
    with Client(port) as client:
        return bytes(request([command, client.ask("SCRIPT", "LOAD", script), 1, "counter"]))


def overload(server: Server, kind: str, kills_leader: bool, seconds: int) -> Outcome:
    terms = server.terms()
    with contextlib.closing(Traffic(server.port, script_call(server.port, kind))) as traffic:
        peak = traffic.saturate(16, min(seconds, 4))
        start = traffic.now()
        traffic.offer(FACTOR * peak, seconds * 2 / 3)
        killer = threading.Thread(target=server.kill_leader if kills_leader else None)
        killer.start()
        traffic.offer(FACTOR * peak, seconds / 3)
        end = traffic.now()
        traffic.offer(peak / 4, RECOVERY_SECONDS + 1)
        traffic.finish()
        killer.join()
    share = traffic.answered_per_second(start, end) / peak
    slow = [call.issued for call in traffic.calls if call.answered is None or call.answered - call.issued > NORMAL_SECONDS]
    recovery = max(0, max(slow, default=end) - end)
    failures = [f"less than {LEAST_SHARE:.0%} answered in time"] * (share < LEAST_SHARE)
    failures += [f"no recovery within {RECOVERY_SECONDS} s"] * (recovery > RECOVERY_SECONDS)
    failures += [f"{count:,} errors: {error}" for error, count in traffic.errors.items() if error != "timeout"]
    if not kills_leader:
        failures += server.elections_since(terms)
    after = f"normal after {recovery:.1f} s" if recovery <= RECOVERY_SECONDS else "no recovery"
    return f"{share:.0%} of {peak:,.0f}/s in time, {after}", failures


def pipeline(server: Server, length: int) -> Outcome:
    terms, call = server.terms(), script_call(server.port, "writes")
    with Client(server.port) as greedy, Client(server.port) as other, concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(greedy.send_raw, call * length)
        replies = pool.submit(lambda: [greedy.next() for _ in range(length)])
        longest, counts = 0.0, [0]
        while not replies.done():
            start = time.monotonic()
            count = other.ask("INCRBY", "counter", 0)
            longest = max(longest, time.monotonic() - start)
            if not isinstance(count, int):
                return "an error", [f"another client got {count}"]
            counts.append(count)
            time.sleep(0.01)
        failures = ["the pipeline got wrong replies"] * (replies.result() != list(range(1, length + 1)))
    most = max(later - earlier for earlier, later in zip(counts, [*counts[1:], length], strict=True))
    failures += ["another client waited for half of the pipeline"] * (most >= length / 2)
    return f"another write waits for {most:,} of them, {longest:.2f} s", failures + server.elections_since(terms)


def row(name: str, entry: str, run: Callable[[Server], Outcome], options: argparse.Namespace, logs: pathlib.Path, has_redis: bool) -> Row:
    on_redis = "n/a"
    if options.redis and has_redis:
        with servers.redis(options.redis) as server:
            on_redis, _ = run(server)
    with servers.martlet(entry, logs, settings=options.set) as server:
        summary, failures = run(server)
    return Row(name, entry, summary, on_redis, failures)


def overload_rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    cases = [("leader", "writes", False), ("follower", "reads", False), ("proxy", "writes", True)]
    if options.entry:
        cases = [(entry, kind, options.kill_leader and entry != "leader") for entry in options.entry for kind in options.scripts]
    for entry, kind, kills_leader in cases:
        def run(server: Server, kind: str = kind, kills_leader: bool = kills_leader) -> Outcome:
            return overload(server, kind, kills_leader, options.seconds)

        name = f"{FACTOR} times the capacity in {kind}, with timeouts and retries" + ", killed leader" * kills_leader
        yield row(name, entry, run, options, path / f"{entry}-{kind}", not kills_leader)


def pipeline_rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    for number, entry in enumerate(entries(options, "leader", "proxy")):
        yield row(f"A pipeline of {options.pipeline:,} slow scripts", entry, lambda server: pipeline(server, options.pipeline),
                  options, path / entry, number == 0)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("retries and pipeline")
    group.add_argument("--seconds", type=positive, default=30, help="how long the overload lasts (default: 30)")
    group.add_argument("--scripts", nargs="+", choices=list(SCRIPTS), default=list(SCRIPTS), help="with --entry: the load (default: each)")
    group.add_argument("--pipeline", type=positive, default=PIPELINE_LENGTH, metavar="COUNT",
                       help=f"the pipeline's length (default: {PIPELINE_LENGTH})")


TRIALS = {"retries": overload_rows, "pipeline": pipeline_rows}
