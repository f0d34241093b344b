"""Write latency on one large shard, during snapshots and between them."""
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section
from ..load_generator import VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, progress

ROW = "snapshots"
ROWS = (ROW,)
SNAPSHOT_KEYS, SNAPSHOT_FIELDS = 1_000_000, 1_000_000


def info(client: harness.RawClient) -> dict[str, str]:
    text = client.run("INFO").decode()
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)


def fill_hash(client: harness.RawClient) -> None:
    """A hash of 100 MB: a million fields of 16 bytes with values of 84."""
    value = "v" * 84
    for start in range(0, SNAPSHOT_FIELDS, 100):
        words = ["HSET", "hash"]
        for number in range(start, start + 100):
            words += [f"field:{number:010}", value]
        client.run(*words)


def run(options: Options) -> Iterator[Result]:
    """Writes in rounds, and whether a snapshot was being taken throughout the round or never."""
    progress(f"== {ROW}: SET, pipeline 16, while {SNAPSHOT_KEYS:,} keys and a hash of 100 MB are "
             "snapshotted")
    during: list[Result] = []
    without: list[Result] = []
    settings = ("durability=periodic", "cluster.shards=1", "journal.snapshot-after=300mb")
    with harness.cluster(1, settings) as cluster:
        load = ["--port", cluster.nodes[0]["cluster_port"], "--keys", SNAPSHOT_KEYS,
                "--size", VALUE_BYTES, "--pipeline", 16, "--warmup", 0]
        martlet_bench(*load, "--command", "get", "--seconds", 0.1)
        with cluster.connect(timeout=60) as client:
            fill_hash(client)
            before = info(client)
            for number in range(20 if options.quick else 80):
                begin = info(client)
                report = martlet_bench(*load, "--command", "set", "--seconds", 0.5, "--no-fill",
                                       "--seed", number + 1)
                end = info(client)
                states = {begin["martlet_snapshots_taking"], end["martlet_snapshots_taking"]}
                if len(states) == 1:
                    (during if "1" in states else without).append(report["median"])
            after = info(client)
    if not during or not without:
        raise SystemExit("no round met a snapshot, or all did")

    def median(rounds: list[Result], key: str) -> float:
        return statistics.median(one[key] for one in rounds)

    result: Result = {
        "row": ROW, "rounds_during": len(during), "rounds_without": len(without),
        "snapshots": int(after["martlet_snapshots_taken"]) - int(before["martlet_snapshots_taken"]),
        "during_p99_9_us": median(during, "p99_9_us"),
        "without_p99_9_us": median(without, "p99_9_us"),
        "during_throughput": median(during, "throughput"),
        "without_throughput": median(without, "throughput"),
        "longest_turn_us": int(after["martlet_longest_turn_usec"]),
        "long_turns": int(after["martlet_turns_over_5ms"]) - int(before["martlet_turns_over_5ms"]),
        "long_processor_turns": int(after["martlet_turns_over_5ms_cpu"])
        - int(before["martlet_turns_over_5ms_cpu"]),
    }
    result["ratio"] = result["during_p99_9_us"] / result["without_p99_9_us"]
    progress(f"   p99.9 {result['during_p99_9_us'] / 1000:.1f} ms during, "
             f"{result['without_p99_9_us'] / 1000:.1f} ms without: × {result['ratio']:.2f}")
    yield result


def markdown(result: Result) -> list[str]:
    return section("Snapshots", f"`SET`, pipeline 16, on one shard with {SNAPSHOT_KEYS:,} keys and a 100 MB hash. During "
                   f"{result['snapshots']} snapshots, p99.9 is {result['during_p99_9_us'] / 1000:.1f} ms at "
                   f"{result['during_throughput']:,.0f} requests/s; otherwise {result['without_p99_9_us'] / 1000:.1f} ms at "
                   f"{result['without_throughput']:,.0f}. Event-loop iterations over 5 ms: {result['long_turns']} by wall time, "
                   f"{result['long_processor_turns']} by CPU time.")
