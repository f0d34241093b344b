"""The section on scale and distance, and its method. These rows are measured and published separately from the others."""
from . import distance_report, scale_report
from .formatting import section
from .jobs import distance, scale
from .rounds import Result
from .testbed import capacity, links, slow_motion

ROWS = (*scale.ROWS, *distance.ROWS)
TITLE = "Scale and distance"

METHOD = f"""\
Each server has a network namespace, in one of three zones, and keeps its data in memory, so fsyncs cost nothing. During a measurement,
servers and clients have real-time priority. Packets and bytes are the interface counters of all servers, with IP headers; a segment
that the kernel has not yet split counts as one packet. Valkey has two replicas per primary and `appendfsync always`.

**Capacity** is the number of requests divided by the CPU time of the busiest node, including the kernel's network work. It is a projection to
a core per node, and the median of several rounds. Compare sizes within a line: absolute figures depend on the number of clients.

- Each node has one event loop. {capacity.CLIENTS_PER_NODE} closed-loop clients per node send unpipelined requests for {capacity.LOAD_SECONDS:g} s per round.
  Each request picks one of {len(capacity.KEYS):,} keys, and with it a node.
- All nodes and clients take turns on one core, like saturated machines in slow motion. Martlet's event loops run on clocks that are slowed by the
  number of nodes, so timers take their usual share. The clocks jump afterwards, so `raft.heartbeat` is {slow_motion.SETTINGS["raft.heartbeat"]} and
  `raft.election-timeout` {slow_motion.SETTINGS["raft.election-timeout"]}. Valkey's clocks are not slowed, which overstates the cost of its timers.
- The cluster has {", then ".join(map(str, scale.SIZES))} nodes, with a short `cluster.join-delay` and `cluster.balance-period`, and is measured once its
  placement has settled. Database 0 is sharded.
- Separate clusters of three, with nine shards each, are the control: they show what linear scaling looks like by this method.
- `XADD` appends to one stream of {capacity.PARTITIONS} partitions. Cluster clients send to the leader of its key; standalone clients use all nodes.
- The share of two-node failures is computed from the placement, over all pairs of nodes in different zones.

**Idle nodes** are empty and have default settings, except for `cluster.shards`. They are measured for {scale.IDLE_SECONDS} s, starting
{scale.BALANCE_SECONDS + scale.IDLE_WAIT_SECONDS} s after the last leadership has moved. A row says so if leaders still moved in the last {scale.IDLE_WAIT_SECONDS + scale.IDLE_SECONDS} s.

**Distance** is simulated: a relay in user space delays each packet, and TCP uses CUBIC. The three nodes have default settings, but leaders don't
follow the clients. Clients share a node's namespace, and the latencies of small requests are medians.

- The near `SET` goes through one near node to each database in turn. Valkey's primary is on that node.
- The large `SET` goes to the leader, and shows the slowest round. That includes TCP's slow start; later values can find the congestion window open.
- The snapshot has {distance.SNAPSHOT_KEYS:,} values of {len(distance.SNAPSHOT_VALUE) // 1000} kB. Its rate is the mean of the whole transfer, and
  `journal.snapshot-bandwidth` limits it.
- Loss applies to each direction of each link, and jitter varies the delay by up to {links.JITTER * 100:g} % without reordering packets. The writers send
  {distance.LOSS_WRITES_PER_SECOND} `SET`s per second in total, over all nodes and databases. Every new Raft term of a shard counts as an election."""


def by_row(document: Result) -> dict[str, Result]:
    return {result["row"]: result for result in document["results"] if result["row"] in ROWS}


def provenance(document: Result) -> str:
    """Says which commit each row was measured with."""
    rows_by_run: dict[str, list[str]] = {}
    for row, result in by_row(document).items():
        rows_by_run.setdefault("Martlet `{commit}` ({date}, {cores} cores)".format(**result["machine"]), []).append(f"`{row}`")
    return "".join(f"- {run} measured {', '.join(rows)}.\n" for run, rows in rows_by_run.items())


def method(document: Result) -> str:
    return f"{METHOD}\n\nThese rows are measured separately from the others:\n\n{provenance(document)}".rstrip() if by_row(document) else METHOD


def markdown(document: Result, method_link: str = "") -> list[str]:
    """Without a link, the method follows the tables."""
    if not (results := by_row(document)):
        return []
    peers = sorted({result["peer"] for result in results.values() if "peer" in result})
    text = (f"{' and '.join(['Martlet', *peers])} ran in network namespaces, with data in memory. "
            "**Capacities are projections** from the busiest node's CPU time to a core per node" + f" ([method]({method_link}))" * bool(method_link)
            + ". Valkey replicates asynchronously.")
    return [*section(TITLE, text), *scale_report.capacity_table(results), *distance_report.markdown(results), *scale_report.idle_table(results),
            *([] if method_link else ["", "### Method", "", method(document)])]


def merged(earlier: Result, fresh: Result, is_partial: bool) -> Result:
    """The document to publish. A partial run replaces only its own rows; a full one keeps only the earlier rows of this section."""
    rows = by_row(earlier) | by_row(fresh)
    base = earlier if is_partial else fresh
    return base | {"results": [*(result for result in base["results"] if result["row"] not in ROWS), *(rows[row] for row in ROWS if row in rows)]}
