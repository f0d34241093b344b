"""The tables and the chart of the scale rows. Results are keyed by row, and any of them may be missing."""
import statistics
from collections.abc import Callable, Mapping

from . import chart
from .formatting import ABSENT, table
from .jobs.scale import IDLE_SHARD_COUNTS, SIZES
from .rounds import Result, medians
from .testbed.capacity import CLUSTER_XADD, SET, STANDALONE_XADD

CHART = "benchmarks-scale.svg"
CHART_TITLE = "Projected capacity against nodes"
# Each line's label, the prefix of its rows, and its workload.
CAPACITIES = (("`SET`, cluster port", "scale", SET), ("`SET`, separate clusters of three", "scale-control", SET),
              ("`SET`, Valkey Cluster", "scale-valkey", SET), ("Sharded `XADD`, standalone port", "scale", STANDALONE_XADD),
              ("Sharded `XADD`, cluster port", "scale", CLUSTER_XADD))


def by_size(results: Mapping[str, Result], prefix: str) -> dict[int, Result]:
    return {size: results[row] for size in SIZES if (row := f"{prefix}-{size}") in results}


def svg(results: Mapping[str, Result]) -> str | None:
    """None without any capacity."""
    def point(size: int, rounds: list[Result]) -> chart.Point:
        thousands = [one["capacity"] / 1000 for one in rounds]
        return chart.Point(size, statistics.median(thousands), min(thousands), max(thousands))

    series = {label.replace("`", ""): [point(size, result[workload]) for size, result in found.items()]
              for label, prefix, workload in CAPACITIES if (found := by_size(results, prefix))}
    return chart.curves(CHART_TITLE, "Thousand requests/s with a core per node.", "nodes", series) if series else None


def capacity_table(results: Mapping[str, Result]) -> list[str]:
    rows = []

    def add(label: str, prefix: str, cell: Callable[[Result], str]) -> None:
        if found := by_size(results, prefix):
            rows.append([label, *(cell(found[size]) if size in found else ABSENT for size in SIZES)])

    for label, prefix, workload in CAPACITIES:
        add(label, prefix, lambda result: "{:,.0f} ({:.1f})".format(
            medians(result[workload])["capacity"] / 1000, medians(result[workload])["packets"]))
    add("Most slots led ÷ mean", "scale", lambda result: f"{result['led_slot_ratio']:.2f}")
    add("Two-node failures across zones that stop a shard", "scale", lambda result: f"{result['fatal_pair_share'] * 100:.0f} %")
    if not rows:
        return []
    return ["", f"![{CHART_TITLE}]({CHART})", *table(["Thousand requests/s (packets per request)", *(f"{size} nodes" for size in SIZES)], 1, rows)]


def idle_table(results: Mapping[str, Result]) -> list[str]:
    labels = {**{f"scale-idle-{count}": f"{count:,} shards" for count in IDLE_SHARD_COUNTS}, "scale-idle-valkey": "Valkey Cluster"}
    rows = [(label + ", still rebalancing" * bool(results[row].get("leader_changes")),
             f"{results[row]['bytes_per_second'] / 1000:,.1f}", f"{statistics.fmean(results[row]['core_shares']) * 100:.1f}")
            for row, label in labels.items() if row in results]
    return ["", "### Idle CPU", *table(["Three idle nodes", "Total kB/s", "CPU each, %"], 1, rows)] if rows else []
