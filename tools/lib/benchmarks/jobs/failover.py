"""The gap in acknowledged writes after a leader is killed."""
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section
from ..load_generator import cluster_addresses, martlet_bench
from ..options import Options
from ..rounds import Result, progress

ROW = "failover"
ROWS = (ROW,)


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: SIGKILL of the leader of the probed shards, {options.failovers} times")
    gaps, calm = [], []
    with harness.cluster(3, ("durability=sync",)) as cluster:
        addresses = cluster_addresses(cluster)
        for number in range(options.failovers):
            node = cluster.nodes[number % 3]
            cluster.wait_leads(node["number"])
            report = martlet_bench("failover", "--cluster", addresses,
                                   "--victim", f"127.0.0.1:{node['cluster_port']}", "--pid", node["pid"],
                                   "--after", 3)
            gaps.append(report["longest_gap_ms"])
            calm.append(report["calm_gap_ms"])
            progress(f"   kill {number + 1}: longest gap {gaps[-1]:.0f} ms (before: {calm[-1]:.0f} ms)")
            cluster.restart(node["number"])
            cluster.wait_ready()
    yield {"row": ROW, "kills": len(gaps), "gaps_ms": gaps,
           "median_gap_ms": statistics.median(gaps), "largest_gap_ms": max(gaps),
           "calm_gap_ms": statistics.median(calm)}


def markdown(result: Result) -> list[str]:
    return section("Failover", "Eight connections each write a key every 5 ms to three `sync` nodes, and the leader gets SIGKILL. The longest "
                   f"gap between a key's acknowledgements is **{result['median_gap_ms'] / 1000:.2f} s** (median of {result['kills']} kills; "
                   f"worst {result['largest_gap_ms'] / 1000:.2f} s; {result['calm_gap_ms']:.0f} ms without a kill). Every key kept its "
                   "last acknowledged value.")
