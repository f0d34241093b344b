"""Queue workloads on the standalone port of one node, compared by CPU time with the newest Redis and Valkey on the PATH."""
import contextlib
import dataclasses
import functools
import math
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import harness

from .. import delayed_queues, peers, valkey_servers
from ..formatting import pair, section, table
from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, Load
from ..options import Options
from ..processes import cpu_seconds
from ..rounds import Result, Spread, alternating, medians, metric_spread, progress
from .standalone_port import WARMUP_SECONDS, resp_side

CPU = "server_cpu_s_per_million"
PIPELINE = 16
# Converts a round's duration to its element count, so that pushes and pops are equal in number.
NOMINAL_POPS_PER_SECOND = 50_000
# Three servers take turns in four rows, so rounds are shorter than elsewhere.
LONGEST_ROUND_SECONDS = 1


class Server(NamedTuple):
    port: int
    pid: int
    is_martlet: bool = False


def blocking_pops(worker_pipeline: int, server: Server, options: Options) -> Result:
    """One client pushes for many workers, so that most of them are blocked at any time."""
    count = max(int(options.seconds * NOMINAL_POPS_PER_SECOND) // PIPELINE, CLIENTS) * PIPELINE
    benchmark = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(server.port), "-n", str(count), "-q"]
    begin, cpu = time.monotonic(), cpu_seconds([server.pid])
    producer = subprocess.Popen([*benchmark, "-c", "1", "-P", str(PIPELINE), "LPUSH", "jobs", "x" * VALUE_BYTES],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        subprocess.run([*benchmark, "-c", str(CLIENTS), "-P", str(worker_pipeline), "BRPOP", "jobs", "0"],
                       capture_output=True, check=True, timeout=300)
    finally:
        harness.end_process(producer)
    result = {"throughput": count / (time.monotonic() - begin), CPU: (cpu_seconds([server.pid]) - cpu) / count * 1e6}
    with harness.RawClient("127.0.0.1", server.port) as client:
        assert client.run("LLEN", "jobs") == b":0\r\n", "elements were pushed but not popped"
    return result


def unlock_script(server: Server, options: Options) -> Result:
    load = Load("lock-script", CLIENTS, PIPELINE, keys=1000 if options.quick else KEYS, seconds=options.seconds,
                warmup=min(options.warmup, WARMUP_SECONDS), seed=1, rate=None)
    return resp_side([server.port], [server.pid], options)(load)


def delayed_entries(server: Server, options: Options) -> Result:
    return delayed_queues.measure(delayed_queues.Martlet if server.is_martlet else delayed_queues.Redis, server.port, CLIENTS,
                                  options.seconds, min(options.warmup, WARMUP_SECONDS), lambda: cpu_seconds([server.pid]))


class Case(NamedTuple):
    name: str
    label: str
    measure: Callable[[Server, Options], Result]


CASES = (
    Case("queue-pop-16", "LPUSH to blocked BRPOP", functools.partial(blocking_pops, PIPELINE)),
    Case("queue-pop-1", "LPUSH to blocked BRPOP, workers not pipelined", functools.partial(blocking_pops, 1)),
    Case("queue-script", "SET PX, unlock script", unlock_script),
    Case("queue-delayed", f"XADD DELAY {delayed_queues.DELAY_MS}, XREADGROUP, XACK, {CLIENTS * delayed_queues.PIPELINE} queues "
         "(peer: ZADD, polling script)", delayed_entries),
)
ROWS = tuple(case.name for case in CASES)


def advantage(ours: Result, peer: Result) -> float:
    """Not a number if Martlet's CPU clock did not tick, which happens in quick rounds."""
    return peer[CPU] / ours[CPU] if ours[CPU] else math.nan


def compare(case: Case, servers: dict[str, Server], options: Options) -> Result:
    rounds: dict[str, list[Result]] = {name: [] for name in servers}
    for number in range(options.rounds):
        for name in alternating(servers, number):
            rounds[name].append(case.measure(servers[name], options))
        progress(f"   round {number + 1}: "
                 + "; ".join(f"{name} {found[-1][CPU]:.2f} µs, {found[-1]['throughput']:.0f}/s" for name, found in rounds.items()))
    ours = rounds.pop("martlet")
    peer = min(rounds, key=lambda name: medians(rounds[name])[CPU])
    theirs = rounds.pop(peer)
    return {"row": case.name, "workload": case.label, "peer": peer, "ratio": advantage(medians(ours), medians(theirs)),
            "martlet_median": medians(ours), "peer_median": medians(theirs), "martlet_rounds": ours, "peer_rounds": theirs,
            "slower_peers": rounds, "seconds": options.seconds}


def run(options: Options) -> Iterator[Result]:
    options = dataclasses.replace(options, seconds=min(options.seconds, LONGEST_ROUND_SECONDS))
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(harness.cluster(1, ["durability=periodic"]))
        cluster.wait_ready()
        servers = {"martlet": Server(cluster.nodes[0]["plain_port"], cluster.nodes[0]["pid"], is_martlet=True)}
        for peer in filter(None, (peers.newest("Redis", "redis-server"), peers.newest("Valkey", valkey_servers.PROGRAM))):
            servers[str(peer)] = Server(*stack.enter_context(harness.redis_server(*peers.EVERYSEC, program=peer.path)))
        for case in CASES:
            if options.selects(case.name):
                progress(f"== {case.name}: {case.label}")
                yield compare(case, servers, options)


def spread(result: Result) -> Spread:
    return metric_spread(CPU, result["peer_rounds"], result["martlet_rounds"])


def cells(result: Result) -> list[str]:
    return [result["workload"], result["peer"], pair(result, CPU, ".1f"), f"**{result['ratio']:.2f}**" + " **slower**" * (result["ratio"] < 1),
            str(spread(result)), pair(result, "throughput", ",.0f")]


def markdown(results: Sequence[Result], runs: str) -> list[str]:
    """`runs` says where and when the results were measured."""
    rivals = sorted({name for result in results for name in (result["peer"], *result["slower_peers"])})
    return [*section("Queues", (
        f"One `periodic` node on its standalone port is compared with {' and '.join(rivals)} using `appendfsync everysec`. Each row shows "
        f"the peer that used less CPU time, and the ratio is its time divided by Martlet's. There are {CLIENTS} clients at pipeline "
        f"{PIPELINE}, and one more client sends the `LPUSH`es. An operation comprises all commands of its row.")),
        *table(["Workload", "Peer", "CPU, µs", "Ratio", "Spread", "Operations/s"], 2, [cells(result) for result in results]), "",
        f"{runs}. Figures are medians of {len(results[0]['martlet_rounds'])} rounds of about {results[0]['seconds']:g} s."]
