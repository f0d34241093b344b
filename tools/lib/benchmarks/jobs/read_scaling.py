"""How much read capacity follower reads add, by the CPU time of the busiest node."""
import contextlib
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section, table
from ..load_generator import KEYS, Load
from ..options import Options
from ..rounds import Result, alternating, medians, progress
from .standalone_port import WARMUP_SECONDS, resp_side

ROW = "read-scaling"
ROWS = (ROW,)
CLIENTS = 48
CPU = "busiest_server_cpu_s_per_million"
CLUSTERS = {"one": (1, []), "three": (3, []), "forwarding": (3, ["raft.follower-reads=false"])}


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: GET on three nodes beside one")
    cases = []
    with contextlib.ExitStack() as stack:
        sides = {}
        for name, (count, settings) in CLUSTERS.items():
            nodes = stack.enter_context(harness.cluster(count, settings)).nodes
            sides[name] = resp_side([node["plain_port"] for node in nodes], [node["pid"] for node in nodes], options)
        for pipeline in (16, 1):
            rounds: dict[str, list[Result]] = {name: [] for name in sides}
            for number in range(options.rounds):
                load = Load("get", CLIENTS, pipeline, keys=1000 if options.quick else KEYS, seconds=options.seconds,
                            warmup=min(options.warmup, WARMUP_SECONDS), seed=number + 1, rate=None)
                for name in alternating(sides, number):
                    rounds[name].append(sides[name](load))
            cases.append({"pipeline": pipeline, **rounds})
            progress("   " + " | ".join(cells(cases[-1])))
    yield {"row": ROW, "cases": cases}


def cells(case: Result) -> list[str]:
    # A quick round can be shorter than the resolution of CPU times.
    ratios = [one[CPU] / three[CPU] for one, three in zip(case["one"], case["three"], strict=True) if three[CPU]]
    capacity = [f"**{statistics.median(ratios):.2f}**", f"{min(ratios):.2f}–{max(ratios):.2f}"] if ratios else ["", ""]
    return [str(case["pipeline"]), *(f"{medians(case[name])[CPU]:.2f}" for name in CLUSTERS), *capacity]


def markdown(result: Result) -> list[str]:
    return [*section("Read scaling", (
        f"`GET` in one database, with {CLIENTS} clients spread over all standalone ports. Times are the busiest node's CPU µs for each "
        "request to the cluster. Capacity is one node's time divided by that of three: a projection to a core per node.")),
        *table(["Pipeline", "1 node", "3 nodes", "3 nodes without follower reads", "Capacity", "Spread"], 0,
               [cells(case) for case in result["cases"]])]
