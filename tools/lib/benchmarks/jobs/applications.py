"""What an application feels: one connection that waits for each reply, and job queues with one producer and one worker."""
import contextlib
import functools
import os
import pathlib
import select
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import harness

from .. import peers, redis_benchmark, valkey_servers
from ..formatting import section, table
from ..load_generator import VALUE_BYTES
from ..options import Options
from ..rounds import Result, alternating, progress, spread_of
from .standalone_port import is_follower

FOLDER = pathlib.Path(__file__).resolve().parent.parent
PYTHON = harness.ROOT / ".build-venv/bin/python"
WRITE, POLL = "one-write", "empty-poll"
POLL_SCRIPT = "local job = redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) if job then return redis.call('HGETALL', job) end"
ROLES = ("leader", "follower")
# The side with the leader of a second cluster, whose database 0 is periodic.
PERIODIC = "periodic"
TIMEOUT_SECONDS = 120


class Library(NamedTuple):
    label: str
    # About a second's worth.
    job_count: int


LIBRARIES = {"bullmq": Library("BullMQ", 600), "rq": Library("RQ", 200), "huey": Library("Huey", 2000),
             "sidekiq": Library("Sidekiq", 1500), "celery": Library("Celery", 400)}
ROWS = (WRITE, POLL, *LIBRARIES)
INTRODUCTION = "Most libraries wait for each reply. The parentheses show Martlet's speed relative to the unreplicated peer."
# The side with Valkey, two replicas and `WAITAOF`, and the libraries that waitaof.py can make send it.
REPLICATED, WAITING_LIBRARIES = "waitaof", ("bullmq", "rq", "huey")
# Measures one round: microseconds per request, or jobs per second.
Side = Callable[[], float]


def write_time(port: int, requests: int) -> float:
    return 1000 * redis_benchmark.run(port, ("SET", "key:__rand_int__", "v" * VALUE_BYTES), requests, clients=1)["p50_latency_ms"]


def poll_time(port: int, requests: int) -> float:
    """The mean, because the percentiles of redis-benchmark have steps of 8 µs."""
    with harness.RawClient("127.0.0.1", port) as client:
        digest = client.run("SCRIPT", "LOAD", POLL_SCRIPT).split()[1].decode()
    return 1e6 / redis_benchmark.run(port, ("EVALSHA", digest, 2, "waiting", "active"), requests, clients=1)["rps"]


def floor(stack: contextlib.ExitStack) -> Side:
    folder = stack.enter_context(harness.folder())
    subprocess.run(["cc", "-O2", "-pthread", FOLDER / "commit_floor.c", "-o", folder / "floor"], check=True)
    return lambda: float(subprocess.run([folder / "floor", folder], check=True, stdout=subprocess.PIPE).stdout)


def job_queue(library: str, side: str, port: int, job_count: int, stack: contextlib.ExitStack) -> Side:
    """Starts a producer and a worker, and warms them up."""
    name = library + side
    environment = dict(os.environ, PYTHONPATH=str(FOLDER.parent), PYTHONDONTWRITEBYTECODE="1", QUEUE=name, REDIS_URL=f"redis://127.0.0.1:{port}",
                       WAITAOF="1" * (side == REPLICATED))
    ruby = FOLDER / "sidekiq_program.rb"
    log = stack.enter_context(harness.folder()) / "log"

    def start(role: str) -> subprocess.Popen[bytes]:
        words: list[object] = [PYTHON, "-m", "benchmarks.queue_programs", library, role, port, name]
        if library == "sidekiq":
            words = ["ruby", ruby] if role == "producer" else ["sidekiq", "--concurrency", 1, "--queue", name, "--require", ruby]
        with log.open("ab") as errors:
            process = subprocess.Popen([str(word) for word in words], env=environment, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                       stderr=errors)
        stack.callback(process.wait)
        stack.callback(process.kill)
        return process

    producer, worker = start("producer"), start("worker")

    def measure(count: int) -> float:
        assert producer.stdin and worker.stdout
        begin, line = time.monotonic(), b"\n"
        producer.stdin.write(b"%d\n" % count)
        while line and not line.startswith(b"executed"):
            line = worker.stdout.readline() if select.select([worker.stdout], [], [], TIMEOUT_SECONDS)[0] else b""
        if line != b"executed %d\n" % count:
            raise SystemExit(f"{name}: {count} jobs were enqueued, and the worker said {line!r}: {log.read_text()[-2000:]}")
        return count / (time.monotonic() - begin)

    measure(20)
    return functools.partial(measure, job_count)


def sides_of(row: str, ports: dict[str, int], options: Options, stack: contextlib.ExitStack) -> dict[str, Side]:
    def scaled(count: int) -> int:
        return 20 if options.quick else int(count * options.seconds)

    if row == WRITE:
        return {"floor": floor(stack)} | {side: functools.partial(write_time, port, scaled(2000)) for side, port in ports.items()}
    if row == POLL:
        # redis-benchmark reports an infinite rate for a run of less than a millisecond.
        return {side: functools.partial(poll_time, port, max(1000, scaled(10_000))) for side, port in ports.items()}
    if row in WAITING_LIBRARIES and (valkey := peers.newest("Valkey", valkey_servers.PROGRAM)):
        ports = ports | {REPLICATED: stack.enter_context(valkey_servers.running(peers.ALWAYS, 2, valkey.path))[0]}
    return {side: job_queue(row, side, port, scaled(LIBRARIES[row].job_count), stack) for side, port in ports.items()}


def periodic_leader(cluster: harness.LocalCluster) -> int:
    """Makes database 0 periodic, and returns the standalone port of its leader."""
    cluster.wait_balanced()
    port: int = next(node["plain_port"] for node in cluster.nodes if not is_follower(node["plain_port"]))
    with harness.RawClient("127.0.0.1", port) as client:
        assert client.run("CONFIG", "SET", "durability-databases", "0:periodic") == b"+OK\r\n"
    return port


def run(options: Options) -> Iterator[Result]:
    redis = peers.newest("Redis", "redis-server")
    assert redis
    with (harness.cluster(3, options.node_settings) as cluster, harness.cluster(3, options.node_settings) as mixed,
          harness.redis_server(*peers.ALWAYS, program=redis.path) as (redis_port, _)):
        cluster.wait_balanced()
        ports = {"redis": redis_port} | {ROLES[is_follower(node["plain_port"])]: node["plain_port"] for node in cluster.nodes}
        ports[PERIODIC] = periodic_leader(mixed)
        for row in filter(options.selects, ROWS):
            progress(f"== {row}: beside {redis} with appendfsync always")
            with contextlib.ExitStack() as stack:
                sides = sides_of(row, ports, options, stack)
                rounds: dict[str, list[float]] = {side: [] for side in sides}
                for number in range(options.rounds):
                    for side in alternating(sides, number):
                        rounds[side].append(sides[side]())
            if is_follower(ports["leader"]) or is_follower(ports[PERIODIC]):
                raise SystemExit(f"{row}: the leader changed during the measurement; run it again")
            yield {"row": row, "peer": str(redis), "rounds": rounds}


def cells(result: Result) -> list[str]:
    """The workload, Redis's figure, and Martlet's with their speeds relative to it."""
    row, found = result["row"], {side: statistics.median(rounds) for side, rounds in result["rounds"].items()}
    roles = (*ROLES, PERIODIC)
    if row in LIBRARIES:
        label, speeds = f"{LIBRARIES[row].label}, jobs/s", [found[role] / found["redis"] for role in roles]
    else:
        label = "A script that finds its queue empty, µs" if row == POLL else f"`SET`, µs; the floor is {found['floor']:,.0f}"
        speeds = [found["redis"] / found[role] for role in roles]
    marks = {role: spread_of(result["rounds"][role], result["rounds"]["redis"]).tie_mark for role in roles}
    return [label, f"{found['redis']:,.0f}",
            *(f"{found[role]:,.0f} (**{speed:.2f} ×**{marks[role]})" for role, speed in zip(roles, speeds, strict=True))]


def comparison(results: Sequence[Result]) -> list[str]:
    return table(["One command at a time", f"One {results[0]['peer']}, `appendfsync always`", "3 nodes, on the leader", "On a follower",
                  "Periodic database, on the leader"], 1, [cells(result) for result in results])


def replicated_text(results: Sequence[Result]) -> str:
    rates = [f"{LIBRARIES[result['row']].label} {statistics.median(result['rounds'][REPLICATED]):,.0f}"
             for result in results if REPLICATED in result["rounds"]]
    return f" Patched to send it, they reach on Valkey with two replicas: {', '.join(rates)}." if rates else ""


def summary(results: Sequence[Result], method_link: str) -> list[str]:
    """The section without its legend."""
    return [*section("Applications", INTRODUCTION), *comparison(results), "",
            f"The [floor]({method_link}) only replicates and syncs a write. No library sends `WAITAOF`."]


def markdown(results: Sequence[Result]) -> list[str]:
    return [*section("Applications", INTRODUCTION), *comparison(results), "", *legend(results)]


def legend(results: Sequence[Result], docs_path: str = "") -> list[str]:
    """`docs_path` leads from the page to the manual's top directory."""
    return [
        "- **The floor** (`tools/lib/benchmarks/commit_floor.c`) only replicates a write and syncs three logs.",
        "- **`SET`** is the median, and **the script** the mean, of one connection of `redis-benchmark`.",
        "- **Job queues** have one producer, one worker that doesn't fork, and empty jobs. BullMQ is its Python version. None sends `WAITAOF`."
        + replicated_text(results),
        f"- **On a follower** holds the leadership in place; by default it [follows the clients]({docs_path}capacity.md#leaders-follow-clients)."]
