"""What linearizable reads cost on three nodes, in this build and in another one (--against), by role."""
import contextlib
import functools
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator

import harness
from pipelines import Connection, leader_of

from ..formatting import section, table
from ..load_generator import KEYS, VALUE_BYTES
from ..options import Options
from ..rounds import Result, alternating, progress
from .builds import start
from .multi_key import COMMANDS
from .proxy_reads import microseconds
from .thread_scaling import loop_times

ROW = "read-costs"
ROWS = (ROW,)
CLIENTS = 48
ROLES = ("leader", "follower")
LONE = {"GET": ("GET", "key:0"), "empty poll": ("EVAL", "return redis.call('lpop', KEYS[1])", 1, "jobs")}
# Requests for each of --seconds, by pipeline depth.
RATES = {1: 50_000, 16: 500_000}
LONE_RATE = 5000
MULTI_KEY_RATE = 5000

Measure = Callable[[harness.LocalCluster, int], float]


def latency(words: tuple[object, ...], count: int, _: harness.LocalCluster, port: int) -> float:
    """The median, in microseconds."""
    request, times = [harness.request(words)], []
    with Connection(port) as client:
        for _number in range(count):
            began = time.perf_counter()
            client.pipeline(request)
            times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


def cpu_time(load: list[object], count: int, nodes: harness.LocalCluster, port: int) -> float:
    """That of all nodes per request, in microseconds."""
    return sum(microseconds([node["pid"] for node in nodes.nodes], count, [*load, "--port", port]))


def multi_key_time(command: str, count: int, keys: int, nodes: harness.LocalCluster, port: int) -> float:
    """The same for a command of ten keys."""
    before = [loop_times(node["pid"]) for node in nodes.nodes]
    subprocess.run(["redis-benchmark", *map(str, ("-p", port, "-c", CLIENTS, "-n", count, "-r", keys)), command, *COMMANDS[command]],
                   check=True, capture_output=True)
    spent = (loop_times(node["pid"]) - start for node, start in zip(nodes.nodes, before, strict=True))
    return sum(sum(times.values()) for times in spent) / 1000 / count


def port_of(nodes: harness.LocalCluster, role: str) -> int:
    leader = leader_of(nodes)
    return int(nodes.nodes[(leader - 1 if role == "leader" else leader) % 3]["plain_port"])


def compare(name: str, measure: Measure, sides: dict[str, harness.LocalCluster], options: Options) -> Iterator[Result]:
    """Each round measures all roles and sides, so that any two of them can be compared."""
    rounds: dict[tuple[str, str], list[float]] = {(role, side): [] for role in ROLES for side in sides}
    for number in range(options.rounds):
        for role, side in alternating(rounds, number):
            rounds[role, side].append(measure(sides[side], port_of(sides[side], role)))
    for role in ROLES:
        case: Result = {"name": name, "role": role, **{side: rounds[role, side] for side in sides}}
        progress("   " + " | ".join(cells(case)))
        yield case


def run(options: Options) -> Iterator[Result]:
    other = options.against or harness.MARTLET
    progress(f"== {ROW}: reads on three nodes, beside {other}")
    seconds = 0.02 if options.quick else options.seconds
    reads: list[object] = ["--command", "get", "--keys", 1000 if options.quick else KEYS, "--size", VALUE_BYTES, "--warmup", 0]
    cases: list[Result] = []
    with contextlib.ExitStack() as stack:
        sides = {"this": start(harness.MARTLET, options, stack), "other": start(other, options, stack)}
        for nodes in sides.values():
            nodes.hold_leaders()
            cpu_time([*reads, "--fill"], 1000, nodes, port_of(nodes, "leader"))
        for name, words in LONE.items():
            cases += compare(f"Latency of a lone {name}", functools.partial(latency, words, int(LONE_RATE * seconds)), sides, options)
        for rule in ("", ", spread keys"):
            for nodes in sides.values() if rule else ():
                subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet", "--add=key:"],
                               check=True, stdout=subprocess.DEVNULL)
            for pipeline, rate in RATES.items():
                load = [*reads, "--no-fill", "--clients", CLIENTS, "--pipeline", pipeline]
                cases += compare(f"CPU time per GET, pipeline {pipeline}{rule}", functools.partial(cpu_time, load, int(rate * seconds)), sides, options)
        for command in COMMANDS:
            measure = functools.partial(multi_key_time, command, int(MULTI_KEY_RATE * seconds), 1000 if options.quick else 10_000)
            cases += compare(f"CPU time per {command} of ten spread keys", measure, sides, options)
    yield {"row": ROW, "other": str(other), "cases": cases}


def cells(case: Result) -> list[str]:
    ratios = [this / other for this, other in zip(case["this"], case["other"], strict=True)]
    return [case["name"], case["role"], *(f"{statistics.median(case[side]):.3g}" for side in ("this", "other")),
            f"**{statistics.median(ratios):.2f}** ({min(ratios):.2f}–{max(ratios):.2f})"]


def markdown(result: Result) -> list[str]:
    return [*section("Cost of reads", (
        f"Microseconds on three nodes, so lower is better. CPU times are those of all nodes, with {CLIENTS} clients on one of them. "
        f"The other build is `{result['other']}`.")),
        *table(["Measure", "Node", "This build", "Other build", "Factor"], 2, [cells(case) for case in result["cases"]])]
