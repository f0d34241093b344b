"""How much read capacity follower reads add, by the CPU time of the busiest node."""
import concurrent.futures
import contextlib
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section, table
from ..load_generator import KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress
from .thread_scaling import loop_times

ROW = "read-scaling"
ROWS = (ROW,)
GENERATORS = 3
# Clients, pipeline, and requests for each of --seconds.
CASES = ((48, 16, 750_000), (144, 16, 750_000), (48, 1, 60_000), (144, 1, 60_000))
CLUSTERS = {"one": (1, []), "three": (3, []), "forwarding": (3, ["raft.follower-reads=false"])}


def busiest_microseconds(nodes: list[Result], requests: int, load: list[object]) -> float:
    """Each node gets the same number of requests. Within a fixed time, the leader's clients would send more than their share."""
    def generate(number: int) -> None:
        martlet_bench(*load, "--port", nodes[number % len(nodes)]["plain_port"], "--requests", requests // GENERATORS, "--seed", number + 1)

    before = [loop_times(node["pid"]) for node in nodes]
    with concurrent.futures.ThreadPoolExecutor(GENERATORS) as pool:
        list(pool.map(generate, range(GENERATORS)))
    return max(sum((loop_times(node["pid"]) - start).values()) for node, start in zip(nodes, before, strict=True)) / 1000 / requests


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: GET on three nodes beside one")
    reads: list[object] = ["--command", "get", "--keys", 1000 if options.quick else KEYS, "--size", VALUE_BYTES, "--warmup", 0]
    cases = []
    with contextlib.ExitStack() as stack:
        sides = {name: stack.enter_context(harness.cluster(count, settings)).nodes for name, (count, settings) in CLUSTERS.items()}
        for nodes in sides.values():
            martlet_bench(*reads, "--port", nodes[0]["plain_port"], "--requests", 1000, "--fill")
        for clients, pipeline, rate in CASES:
            load = [*reads, "--no-fill", "--clients", clients // GENERATORS, "--pipeline", pipeline]
            requests = max(0 if options.quick else int(rate * options.seconds), 2 * clients * pipeline)
            rounds: dict[str, list[float]] = {name: [] for name in sides}
            for number in range(options.rounds):
                for name in alternating(sides, number):
                    rounds[name].append(busiest_microseconds(sides[name], requests, load))
            cases.append({"clients": clients, "pipeline": pipeline, **rounds})
            progress("   " + " | ".join(cells(cases[-1])))
    yield {"row": ROW, "cases": cases}


def cells(case: Result) -> list[str]:
    ratios = [one / three for one, three in zip(case["one"], case["three"], strict=True)]
    return [str(case["clients"]), str(case["pipeline"]), *(f"{statistics.median(case[name]):.2f}" for name in CLUSTERS),
            f"**{statistics.median(ratios):.2f}**", f"{min(ratios):.2f}–{max(ratios):.2f}"]


def markdown(result: Result) -> list[str]:
    return [*section("Read scaling", (
        "`GET` in one database, with clients and requests spread evenly over the nodes. Times are the busiest event loop's CPU µs for each "
        "request to the cluster. Capacity is one node's time divided by that of three: a projection to a core per node.")),
        *table(["Clients", "Pipeline", "1 node", "3 nodes", "3 nodes without follower reads", "Capacity", "Spread"], 0,
               [cells(case) for case in result["cases"]])]
