"""Decides from the nodes' `/topology` reports whether a cluster has settled, and whether its reports are current.

Each check returns what is still missing, or None. `harness.LocalCluster` fetches the reports and polls.

The status doesn't list planned leadership transfers, so `pending_transfer` follows the rules of `Placement.leaderMoves` for
a new cluster of `martlet local`: its nodes have equal weights, zones and loop counts, and its shards have no load.
"""
import collections
import dataclasses
import re
from collections.abc import Sequence
from typing import Any

Report = dict[str, Any]

# From this feature version on, the status names the Sentinel master, and the balancer considers event loops.
LEVEL_OF_0_4_0 = 15
# A shard that comes from a split has its parent's number plus a multiple of this, and stays on its parent's event loop.
GENERATION_STEP = 10_000


@dataclasses.dataclass(frozen=True)
class Shard:
    number: int
    leader: str
    # The nodes to which the balancer may give it.
    candidates: frozenset[str]
    cost: int
    loop: int


def unsettled(reports: Sequence[Report], loop_count: int) -> str | None:
    """What will still change in an idle cluster, given a report from each node."""
    first = reports[0]
    if any(report["cluster"]["epoch"] != first["cluster"]["epoch"] for report in reports):
        return "the nodes have different metadata epochs"
    if any(leaders(report) != leaders(first) for report in reports):
        return "the nodes name different leaders"
    if None in leaders(first).values():
        return "a shard has no leader"
    if reason := next(filter(None, map(pending_feature_version, reports)), None):
        return reason
    # Database 0 follows the master.
    if len(reports) > 1 and first["cluster"].get("level", 1) >= LEVEL_OF_0_4_0 and "sentinelMaster" not in first["cluster"]:
        return "there is no Sentinel master"
    return pending_transfer(first, loop_count)


def leaders(report: Report) -> dict[int, str | None]:
    return {shard["id"]: shard.get("leader") for shard in report["shards"]}


def pending_feature_version(report: Report) -> str | None:
    """A new cluster starts at feature version 1. Each shard is judged by its leader, whose report is the first to show it."""
    level = report["cluster"].get("level", 1)
    if level < min(node.get("level", 1) for node in report["nodes"]) and not report["cluster"].get("held"):
        return f"the cluster is at feature version {level}"
    for shard in report["shards"]:
        if shard.get("leader") == report["node"] and shard.get("level", 1) < level:
            return f"shard {shard['id']} is below feature version {level}"
    return None


def pending_transfer(report: Report, loop_count: int) -> str | None:
    """Why the balancer will move a leadership."""
    if report["cluster"].get("balance") is False:
        return None
    shards = shards_of(report, loop_count)
    for shard in shards:
        if shard.leader not in shard.candidates:
            return f"shard {shard.number} is not led by the Sentinel master"
    if can_even_out(shards):
        return f"leaders are uneven: {sorted(collections.Counter(shard.leader for shard in shards).values())}"
    if report["cluster"].get("level", 1) >= LEVEL_OF_0_4_0 and can_use_more_loops(shards):
        return "an exchange of leaders would use more event loops"
    return None


def shards_of(report: Report, loop_count: int) -> list[Shard]:
    master = report["cluster"].get("sentinelMaster")
    widths = [sum(last - first + 1 for first, last in shard["slots"]) for shard in report["shards"]]
    shards = []
    for shard, width in zip(report["shards"], widths, strict=True):
        candidates = frozenset(replica["node"] for replica in shard["replicas"])
        if 0 in shard.get("databases", []) and master in candidates:
            candidates = frozenset([master])
        cost = 2 if 2 * width > max(widths) + 1 else 1
        shards.append(Shard(shard["id"], shard["leader"], candidates, cost, shard["id"] % GENERATION_STEP % loop_count))
    return shards


def can_even_out(shards: Sequence[Shard]) -> bool:
    """Whether a chain of transfers of equal cost brings the loads of two nodes closer (`LeaderBalance.improve`)."""
    loads: collections.Counter[str] = collections.Counter()
    for shard in shards:
        loads[shard.leader] += shard.cost
    for source, cost in {(shard.leader, shard.cost) for shard in shards}:
        reached = {source}
        while more := {node for shard in shards if shard.leader in reached and shard.cost == cost
                       for node in shard.candidates} - reached:
            reached |= more
        if any(loads[source] - loads[node] > cost for node in reached):
            return True
    return False


def can_use_more_loops(shards: Sequence[Shard]) -> bool:
    """Whether two nodes would exchange shards so that an idle event loop leads one (`LoopCoverage.nextExchange`)."""
    counts = collections.Counter((shard.leader, shard.loop) for shard in shards)

    def improves(given: Shard, taken: Shard) -> bool:
        idle_change = square_change = 0
        for lost, gained in ((given, taken), (taken, given)):
            old, new = counts[lost.leader, lost.loop], counts[lost.leader, gained.loop]
            idle_change += (old == 1) - (new == 0)
            square_change += 2 * (new - old + 1)
        return (idle_change, square_change) < (0, 0)

    return any(
        counts[taken.leader, given.loop] == 0 and given.cost == taken.cost and given.leader != taken.leader
        and taken.leader in given.candidates and given.leader in taken.candidates and improves(given, taken)
        for given in shards for taken in shards)


def outdated(reports: Sequence[Report], metrics: Sequence[str], epoch: int) -> str | None:
    """What a node has yet to apply or to hear, given each live node's report and its `/metrics`, fetched in that order.

    Reports are periodic and have no sequence number. The gauges of `/metrics` are read from the event loops on request, so
    a report is current if it equals them. An event loop reports its shards together with its memory."""
    for report in reports:
        if report["cluster"]["epoch"] < epoch:
            return f"node {report['node']} has applied epoch {report['cluster']['epoch']} of {epoch}"
    for source, page in zip(reports, metrics, strict=True):
        name = source["node"]
        used, limit = gauge(page, "used_memory_bytes"), gauge(page, "max_memory_bytes")
        if limit != source["cluster"].get("maxmemory", limit):
            return f"node {name} has not applied maxmemory"
        led = {number: size for number, size in shard_sizes(source).items() if size[0] == name}
        for observer in reports:
            # Peers are told whole KiB.
            memory = (used, limit) if observer is source else (used >> 10 << 10, limit >> 10 << 10)
            if (heard := reported_memory(observer, name)) != memory:
                return f"node {name} has used memory and limit {memory}, and node {observer['node']} has heard {heard}"
            if not led.items() <= shard_sizes(observer).items():
                return f"node {observer['node']} lacks the latest report on the shards that node {name} leads"
    return None


def gauge(page: str, name: str) -> int:
    found = re.search(rf"^martlet_{name}(?:{{.*}})? (\d+)$", page, re.MULTILINE)
    assert found, f"/metrics has no gauge {name}"
    return int(found[1])


def reported_memory(report: Report, node_id: str) -> tuple[int, int] | None:
    memory = next((node.get("memory") for node in report["nodes"] if node["id"] == node_id), None)
    return None if memory is None else (memory["used"], memory.get("limit", 0))


def shard_sizes(report: Report) -> dict[int, tuple[str | None, int, int]]:
    return {shard["id"]: (shard.get("leader"), shard["keys"], shard["bytes"]) for shard in report["shards"]}
