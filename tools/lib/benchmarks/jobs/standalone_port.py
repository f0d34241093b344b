"""The standalone port with default settings, compared with the newest Redis, Valkey and etcd on the PATH."""
import contextlib
import enum
import functools
import re
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import harness

from .. import chart, etcd, peers, valkey_servers
from ..formatting import pair, ratio, section, table
from ..load_generator import KEYS, VALUE_BYTES, Load, martlet_bench
from ..options import Options
from ..rounds import Result, Spread, alternating, medians, metric_spread, progress

CHART = "benchmarks.svg"
CHART_TITLE = "Martlet's throughput on the standalone port, relative to its peer"
CURRENT_REDIS = (8, 8)
WARMUP_SECONDS = 0.3
# Measures one round on one system.
Side = Callable[[Load], Result]


class Setup(enum.Enum):
    FOLLOWER = enum.auto()
    REPLICATED = enum.auto()
    ETCD = enum.auto()
    PERIODIC = enum.auto()


class Case(NamedTuple):
    name: str
    setup: Setup
    label: str
    command: str
    clients: int
    pipeline: int


CASES = (
    Case("follower-get-16", Setup.FOLLOWER, "GET on a follower", "get", 48, 16),
    Case("follower-get-1", Setup.FOLLOWER, "GET on a follower", "get", 48, 1),
    Case("spread-set-16", Setup.REPLICATED, "SET", "set", 48, 16),
    Case("spread-set-1", Setup.REPLICATED, "SET", "set", 48, 1),
    Case("spread-set-3-clients", Setup.REPLICATED, "SET", "set", 3, 1),
    Case("etcd-set", Setup.ETCD, "SET", "set", 48, 1),
    Case("etcd-lock", Setup.ETCD, "Lock and unlock", "lock", 48, 1),
    Case("single-get-16", Setup.PERIODIC, "GET on one periodic node", "get", 48, 16),
    Case("single-set-16", Setup.PERIODIC, "SET on one periodic node", "set", 48, 16),
)
ROWS = tuple(case.name for case in CASES)


def resp_side(ports: Sequence[int], pids: Sequence[int], options: Options, command: str | None = None) -> Side:
    is_filled = False

    def measure(load: Load) -> Result:
        nonlocal is_filled
        # Unlike a very short duration, a request count can't produce an empty round on a busy machine.
        limit = ("--requests", max(100, 2 * load.clients * load.pipeline)) if options.quick else ("--seconds", load.seconds)
        report = martlet_bench(
            "--servers", ",".join(f"127.0.0.1:{port}" for port in ports), "--pids", ",".join(map(str, pids)),
            "--command", command or load.command, "--clients", load.clients, "--pipeline", load.pipeline, "--keys", load.keys,
            "--size", VALUE_BYTES, "--seed", load.seed, "--warmup", load.warmup, "--no-fill" if is_filled else "--fill",
            *limit, *(("--rate", load.rate) if load.rate else ()))
        is_filled |= load.command == "get"
        return report["median"]

    return measure


def is_follower(port: int) -> bool:
    """Whether the node forwards writes to database 0."""
    with harness.RawClient("127.0.0.1", port) as client:
        def forwards() -> int:
            return int(re.findall(rb"martlet_forwards:(\d+)", client.run("INFO", "stats"))[0])
        before = forwards()
        client.run("SET", "probe", "")
        return forwards() > before


def start_peers(setup: Setup, options: Options, stack: contextlib.ExitStack) -> dict[str, Side]:
    """The available peers, by their label."""
    if setup is Setup.ETCD:
        found = peers.newest("etcd", "etcd")
        return {f"{found}, 3 members": functools.partial(etcd.measure, *stack.enter_context(etcd.running(found.path)))} if found else {}
    redis, valkey = peers.newest("Redis", "redis-server"), peers.newest("Valkey", valkey_servers.PROGRAM)
    if setup is Setup.REPLICATED and valkey:
        port, pids = stack.enter_context(valkey_servers.running(peers.ALWAYS, 2, valkey.path))
        return {f"{valkey}, 2 replicas, WAITAOF {way}": resp_side([port], pids, options, command)
                for way, command in (("pipelined", "set-waitaof"), ("after the replies", "set-then-waitaof"))}
    persistence, suffix = (peers.ALWAYS, ", appendfsync always, no replicas") if setup is Setup.REPLICATED else (peers.EVERYSEC, "")
    sides = {}
    for peer in filter(None, (redis, valkey)):
        port, pid = stack.enter_context(harness.redis_server(*persistence, program=peer.path))
        sides[f"{peer}{suffix}"] = resp_side([port], [pid], options)
    return sides


def missing_peers() -> list[str]:
    notes = []
    if (redis := peers.newest("Redis", "redis-server")) and redis.version < CURRENT_REDIS:
        notes.append(f"Redis {'.'.join(map(str, CURRENT_REDIS))} was not on the `PATH`, so {redis} was used.")
    if not peers.newest("Valkey", valkey_servers.PROGRAM):
        notes.append("Valkey was not on the `PATH`, so replicated writes are compared with one unreplicated Redis.")
    if not peers.newest("etcd", "etcd"):
        notes.append("etcd was not on the `PATH`, so its rows were not measured.")
    return notes


def compare(case: Case, ours: Side, candidates: dict[str, Side], options: Options) -> Result:
    """Measures peak throughput against every candidate, then latency at a fixed rate against the fastest."""
    def measure(sides: dict[str, Side], rate: int | None) -> dict[str, list[Result]]:
        rounds: dict[str, list[Result]] = {name: [] for name in sides}
        for number in range(options.rounds):
            load = Load(case.command, case.clients, case.pipeline, keys=1000 if options.quick else KEYS, seconds=options.seconds,
                        warmup=min(options.warmup, WARMUP_SECONDS), seed=number + 1, rate=rate)
            for name in alternating(sides, number):
                rounds[name].append(sides[name](load))
            progress(f"   round {number + 1}{f' at {rate}/s' if rate else ''}: "
                     + "; ".join(f"{name} {found[-1]['throughput']:.0f}/s" for name, found in rounds.items()))
        return rounds

    peak = measure({"martlet": ours} | candidates, None)
    throughput = {name: medians(rounds)["throughput"] for name, rounds in peak.items()}
    peer = max(candidates, key=lambda name: throughput[name])
    half = min(throughput["martlet"], throughput[peer]) / 2
    rate = max(int(float(f"{half:.2g}")), case.pipeline)

    def summary(rounds: dict[str, list[Result]]) -> Result:
        return {"martlet_median": medians(rounds["martlet"]), "peer_median": medians(rounds[peer]),
                "martlet_rounds": rounds["martlet"], "peer_rounds": rounds[peer]}

    return {"row": case.name, "workload": f"{case.label}, {case.clients} clients, pipeline {case.pipeline}", "peer": peer,
            "ratio": throughput["martlet"] / throughput[peer], **summary(peak),
            "slower_peers": {name: peak[name] for name in candidates if name != peer},
            "fixed_rate": {"rate": rate, **summary(measure({"martlet": ours, peer: candidates[peer]}, rate))}}


def run(options: Options) -> Iterator[Result]:
    notes = missing_peers()
    for note in notes:
        progress(f"== {note}")
    for setup in Setup:
        cases = [case for case in CASES if case.setup is setup and options.selects(case.name)]
        with contextlib.ExitStack() as stack:
            if not cases or not (candidates := start_peers(setup, options, stack)):
                continue
            cluster = stack.enter_context(harness.cluster(1, ["durability=periodic"]) if setup is Setup.PERIODIC else harness.cluster(3))
            if setup is not Setup.PERIODIC and not options.quick:
                cluster.wait_balanced()
            ports = [node["plain_port"] for node in cluster.nodes]
            if setup is Setup.FOLLOWER:
                ports = [next(filter(is_follower, ports))]
            ours = resp_side(ports, [node["pid"] for node in cluster.nodes], options)
            for case in cases:
                progress(f"== {case.name}: {case.label}, beside {' and '.join(candidates)}")
                result = compare(case, ours, candidates, options)
                if setup is Setup.FOLLOWER and not options.quick and not is_follower(ports[0]):
                    raise SystemExit(f"{case.name}: the follower became the leader during the measurement; run it again")
                yield result | {"notes": notes}


def spread(result: Result) -> Spread:
    return metric_spread("throughput", result["martlet_rounds"], result["peer_rounds"])


def cost(result: Result, key: str, factor: float = 1) -> str:
    """A pair in which lower is better, marked if Martlet's figure is visibly higher."""
    figures = pair(result, key, ".1f", factor)
    ours, peer = map(float, figures.split("/"))
    return figures + " **worse**" * (ours > peer)


def cells(result: Result) -> list[str]:
    fixed = result["fixed_rate"]
    behind = [name for name in ("Martlet", "peer") if fixed[f"{name.lower()}_median"]["throughput"] < 0.95 * fixed["rate"]]
    verdict = spread(result).tie_mark or " **slower**" * (result["ratio"] < 1)
    return [result["workload"], result["peer"], pair(result, "throughput", ",.0f"), ratio(result) + verdict,
            str(spread(result)), cost(result, "busiest_server_cpu_s_per_million"),
            f"{fixed['rate']:,}" + f" ({' and '.join(behind)} fell behind)" * bool(behind), cost(fixed, "p99_us", 0.001)]


def etcd_method(results: Sequence[Result]) -> str:
    share = max(result["peer_median"]["generator_cpu"] for result in results)
    verdict = "so it may have been the limit" if share > 0.9 else "so it was not saturated, but it competed with etcd for the cores"
    return ("**etcd** has default settings, with clients spread over its members. A write is a `Put`, which also keeps the key's history. "
            "An uncontended lock with its unlock counts as one request. On etcd, that is a `Txn` under an existing lease "
            "and a `DeleteRange`: two round trips, whereas `LOCK.ACQUIRE` and `LOCK.RELEASE` are sent together, which "
            "favors Martlet by up to a factor of two. etcd's load comes from a minimal gRPC client in Python. "
            f"It used up to {share * 100:.0f} % of a core, {verdict}.")


def markdown(results: Sequence[Result], runs: str) -> list[str]:
    """`runs` says where and when the results were measured."""
    lines = section("Standalone port", (
        "Unless noted, Martlet runs three nodes with default settings (`sync` durability), and clients are spread over their standalone "
        f"ports (6379 by default). Values have {VALUE_BYTES} bytes, in {KEYS:,} random keys. **Pairs of figures are Martlet/peer**, and are "
        "medians of alternating rounds. Martlet's losses are marked **slower** or **worse**."))
    if notes := dict.fromkeys(note for result in results for note in result["notes"]):
        lines += ["", " ".join(notes)]
    return [*lines, "", f"{runs}. All servers and the load generator share the cores and one disk.", *comparison(results), "", *legend(results)]


def comparison(results: Sequence[Result]) -> list[str]:
    """The chart and the table."""
    return ["", f"![{CHART_TITLE}]({CHART})",
            *table(["Workload", "Peer", "Requests/s", "Ratio", "Spread", "CPU, µs", "Fixed rate, requests/s", "p99, ms"], 2,
                   [cells(result) for result in results])]


def legend(results: Sequence[Result]) -> list[str]:
    lines = ["- **Spread** is the lowest and highest ratio of a round; if it includes 1, the row is a tie. Client-bound means that the load generator used over 90 % of a core.",
             "- **CPU** is the busiest node's time per request at peak throughput, without child processes. It limits throughput when each "
             "node has a core of its own.",
             "- **p99** comes from separate rounds at a fixed rate, half of the slower side's peak. Latency counts from each request's "
             "scheduled send time, so it includes queueing behind a stall, and the delay of the generator's 1 ms timer."]
    rivals = sorted({name for result in results if result["slower_peers"] and "WAITAOF" not in result["peer"]
                     for name in (result["peer"], *result["slower_peers"])})
    lines.append("- **Peers** listed by version alone are one server with `appendfsync everysec`"
                 + f": the faster of {' and '.join(rivals)} in that row" * bool(rivals) + ".")
    if any("WAITAOF" in result["peer"] for result in results):
        lines.append("- **WAITAOF** means `appendfsync always`, all clients on the primary, and `WAITAOF 1 1 0` after each pipeline, "
                     "sent with it or after its replies, whichever is faster, because Valkey can stall on it. "
                     "As in Martlet, a write then counts once two nodes have synced it.")
    if on_etcd := [result for result in results if result["peer"].startswith("etcd")]:
        lines.append(f"- {etcd_method(on_etcd)}")
    return lines


def svg(results: Sequence[Result]) -> str:
    return chart.ratios(CHART_TITLE, [chart.Bar(result["workload"], f"against {result['peer']}", result["ratio"], *spread(result))
                                      for result in results])
