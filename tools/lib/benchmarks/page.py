"""The manual's benchmark page and the README's summary: a selection of rows, from one commit except for scale and distance."""
import re
import statistics
from collections.abc import Sequence
from typing import NamedTuple

from . import method_page, network_report, report
from .formatting import pair, ratio, section, table
from .jobs import applications, cloud, cpu_cost, failover, hung_leader, keys_at_rest, pubsub, queues, read_scaling, spread_keys, standalone_port
from .load_generator import CLIENTS, KEYS, VALUE_BYTES
from .rounds import Result, Spread, metric_spread


class Workload(NamedTuple):
    label: str
    # Where Martlet's time goes; shown if it is slower.
    cost: str = ""


KERNEL = "The kernel takes most of the time on both sides."
QUORUM = "Three nodes sync to one disk; the peer is unreplicated."
POP = "Each element needs a `send`, and each blocked request is logged."
LOGGED = "Messages go through the Raft log and are synced."
READ_INDEX = "The follower asks the leader for a read index."
STANDALONE_COSTS = {"follower-get-16": READ_INDEX, "follower-get-1": READ_INDEX}
# Beside common commands, this must include every workload in which Martlet is known to lose.
WORKLOADS = {
    "periodic-hset-16": Workload("`HSET`"),
    "periodic-xadd-16": Workload("`XADD`"),
    "periodic-multi-16": Workload("`MULTI` with four `SET`s"),
    "periodic-sliding-script-16": Workload("Sliding-window script"),
    "periodic-set-1": Workload("`SET`, pipeline 1", KERNEL),
    "periodic-get-1": Workload("`GET`, pipeline 1", KERNEL),
    "sync-set-16": Workload("Durable `SET` against one server", QUORUM),
    "sync-set-1": Workload("Durable `SET` against one server, pipeline 1", QUORUM),
    "loop-ports-get-16": Workload("`GET`, two threads with a port each"),
    "loops-get-16": Workload("`GET`, two threads on one port", "Threads forward requests to each other; set `listen.loop-step`."),
    "loops-set-16": Workload("`SET`, two threads on one port", "Threads forward requests to each other."),
    "publish-1": Workload("`PUBLISH` to one subscriber", LOGGED),
    "publish-3-nodes": Workload("`PUBLISH` to 100 subscribers on three nodes", LOGGED),
    "queue-pop-16": Workload("`LPUSH` to a blocked `BRPOP`", POP),
    "queue-pop-1": Workload("`LPUSH` to a blocked `BRPOP`, pipeline 1", POP),
}
# The stored ratio of these rows is one of costs, in which lower is better.
AT_REST = {keys_at_rest.MEMORY: Workload("Keys per byte of RSS", "Each key has [overhead](capacity.md#memory), and RSS includes buffers."),
           keys_at_rest.RESTART: Workload("Restart speed", "The node replays its WAL.")}
CPU_COSTS = {row: Workload(f"{case.label}, by CPU time", KERNEL * (case.pipeline == 1)) for row, case in cpu_cost.CASES.items()}
SECTIONS = (failover.ROW, hung_leader.ROW, read_scaling.ROW, spread_keys.ROW, *keys_at_rest.ROWS)
ROWS = (*cloud.ROWS, *applications.ROWS, *standalone_port.ROWS, *cpu_cost.ROWS, *WORKLOADS, *SECTIONS)
HEADLINES = {
    "spread-set-16": "Durable `SET` on 3 nodes, pipeline of 16", "spread-set-1": "Durable `SET` on 3 nodes", "etcd-set": "Durable `SET` on 3 nodes",
    "follower-get-16": "`GET` on a follower, pipeline of 16", "follower-get-1": "`GET` on a follower",
    "cpu-get-16": "`GET` on 1 node, pipeline of 16, by CPU time", "cpu-set-16": "`SET` on 1 node, fsync every second, pipeline of 16, by CPU time"}
SUMMARY = re.compile(r"(<!-- performance: .*? -->\n).*(\n<!-- end of performance -->)", re.DOTALL)


def setup(document: Result) -> list[str]:
    facts = document["machine"]
    return section("Hardware and method", (
        f"Martlet `{facts['commit']}` ran on {facts['cores']} cores of {facts['cpu']} with {facts['memory_gib']} GiB, {facts['system']}, "
        f"Linux {facts['kernel']} and {facts['file_system']}, on {facts['date']}{report.stolen(facts)}. "
        "**All servers and the load generator share the cores and one disk**, and use loopback.\n\n"
        f"Figures are medians of {document['rounds']} rounds of about {document['seconds']:g} s, which alternate between Martlet and its peer. "
        "**A pair of figures is always Martlet/peer.** A ratio above 1 favors Martlet; it is a tie if its rounds fall on both sides of 1. "
        f"Values have {VALUE_BYTES} bytes, in {KEYS:,} random keys. `sync` and `periodic` are the [durability modes](guarantees.md#durability). "
        f"Unless named, the peer is one Redis {facts['redis']} with `appendfsync everysec`."))


def standalone(results: Sequence[Result]) -> list[str]:
    return [*section("Standalone port", "Unless noted, clients are spread over three nodes with default settings (`sync`)."),
            *standalone_port.comparison(results), "",
            f"The [method]({method_page.PATH}#standalone-port) defines the columns and peers. `WAITAOF` matches Martlet's durability. "
            "A lock takes etcd two round trips and Martlet one, which favors Martlet."]


def workloads(results: Sequence[Result]) -> list[str]:
    return [*section("Throughput", f"Unless noted, {CLIENTS} clients send pipelines of 16 to one `periodic` node "
                     f"([setups and peers]({method_page.PATH}#throughput))."),
            *table(["Workload", "Requests/s", "Ratio"], 1, [
                (WORKLOADS[result["row"]].label, pair(result, "throughput", ",.0f"),
                 (f"**{result['ratio']:.2f}** by CPU time" if result["row"] in queues.ROWS else ratio(result)) + spread(result).tie_mark)
                for result in results])]


def losses(results: Sequence[Result]) -> list[str]:
    rows = []
    for result in results:
        row = result["row"]
        if (advantage := 1 / result["ratio"] if row in AT_REST else result["ratio"]) < 1 and not spread(result).is_tie:
            label, cost = (WORKLOADS | AT_REST | CPU_COSTS).get(row) or (f"{result['workload']}, against {result['peer']}", STANDALONE_COSTS.get(row, ""))
            rows.append((label, cost, f"{advantage:.2f}"))
    if not rows:
        return section("Where Martlet loses", "No ratio of this run is below 1.")
    return [*section("Where Martlet loses", "These are all ratios below 1, except for ties, [applications](#applications), [spread keys](#spread-keys) and [scale and distance](#scale-and-distance)."),
            *table(["Workload", "Main cost", "Ratio"], 2, sorted(rows, key=lambda cells: cells[2]))]


def markdown(document: Result) -> str:
    results = {result["row"]: result for result in document["results"]}
    leading, others = report.leading_results(document), [results[row] for row in WORKLOADS if row in results]
    lines = ["# Benchmarks", "",
             "Martlet beside Redis, Valkey and etcd, including [where it loses](#where-martlet-loses). "
             f"[`tools/bench`]({method_page.PATH}) generates this page, and [benchmarks.json](benchmarks.json) has every round."]
    if missing := [f"`{row}`" for row in ROWS if row not in results]:
        lines += ["", f"**Not measured:** {', '.join(missing)}."]
    lines += setup(document)
    if report.results_of(document, cloud.ROWS):
        lines += ["", f"The README has the [emulated cloud](../README.md#performance) ([method]({method_page.PATH}#emulated-cloud))."]
    if felt := report.results_of(document, applications.ROWS):
        lines += applications.summary(felt, f"{method_page.PATH}#applications")
    if leading:
        lines += standalone(leading)
    if costs := report.results_of(document, cpu_cost.ROWS):
        lines += cpu_cost.markdown(costs, f"{method_page.PATH}#cpu-time")
    if others:
        lines += workloads(others)
    lines += losses(leading + costs + others + [results[row] for row in AT_REST if row in results])
    for row in SECTIONS:
        if row in results:
            lines += report.SECTIONS[row](results[row])
    lines += network_report.markdown(document, f"{method_page.PATH}#scale-and-distance")
    return "\n".join(lines) + "\n"


def spread(result: Result) -> Spread:
    row = result["row"]
    if row in AT_REST or row in pubsub.ROWS:
        metric = {keys_at_rest.MEMORY: "bytes_per_key", keys_at_rest.RESTART: "first_s"}.get(row, "throughput")
        return metric_spread(metric, *result["rounds"].values())
    return (cpu_cost if row in cpu_cost.ROWS else queues if row in queues.ROWS else standalone_port).spread(result)


def with_summary(readme: str, document: Result) -> str:
    """Replaces the text between the README's markers."""
    results = {result["row"]: result for result in document["results"]}
    felt = report.results_of(document, applications.ROWS)
    headlines = [(label, results[row]) for row, label in HEADLINES.items() if row in results]
    emulated = report.results_of(document, cloud.ROWS)
    lines = [*(cloud.summary(emulated) if emulated else []), *(applications.comparison(felt) if felt else []),
             *table(["48 clients", "Peer", "Speed", "Range of rounds"], 2, [
                 (label, result["peer"], f"{result['ratio']:.2f} ×" + " (tie)" * spread(result).is_tie, str(spread(result))) for label, result in headlines]), ""]
    lines.append(f"The figures are from commit `{document['machine']['commit']}`. All servers and clients share {document['machine']['cores']} cores and one disk. "
                 "The floor is the least time that three synced logs take there. The rows by CPU time come from `redis-benchmark`.")
    if durable := results.get("sync-set-1"):
        lines.append(f"Unpipelined durable writes reach {durable['ratio']:.2f} × the throughput of one unreplicated Redis with `appendfsync always`.")
    if crash := results.get(failover.ROW):
        hang = results.get(hung_leader.ROW)
        lines += ["", f"The cluster accepts writes again {crash['median_gap_ms'] / 1000:.2f} s after a crash"
                  + (f", and {statistics.median(hang['waits_s']):.2f} s after a hang." if hang else "."),
                  "That is the server's time. Without [the proxy](docs/proxy.md), [many clients take far longer](docs/failover.md): "
                  "some still wait for a hung node after 30 s."]
    text, count = SUMMARY.subn(lambda match: match[1] + "\n".join([*lines, match[2]]), readme)
    assert count == 1, "the README lacks the markers of its performance summary"
    return text
