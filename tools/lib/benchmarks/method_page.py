"""The manual's page on how the benchmarks are measured and regenerated."""
from . import network_report, report
from .formatting import section
from .jobs import applications, cloud, cpu_cost, standalone_port
from .rounds import Result

PATH = "internals/benchmarks.md"
PEERS = "Redis 8.8 or later, Valkey and etcd"

REGENERATING = f"""\
    tools/bench --publish                                  # all but scale and distance, about 20 minutes
    tools/bench --publish --only scale --only distance     # as root, about 20 minutes
    tools/bench --publish --only scale-idle-16             # replaces one of those rows

The first command needs {PEERS} on the `PATH`, in that order; conda-forge has all three. `tools/setup --extended` installs the job queues, and
`--resume` continues an interrupted run. The others need Valkey, a C compiler and the network tools of `tools/partitions`.

Without `--publish`, results are only printed. `MARTLET=PROGRAM` in the environment selects a build, and `tools/bench --help` lists all rows.
To measure a change, [compare two builds](optimizations.md#measuring-a-change)."""

HOW_TO_MEASURE = """\
To load your own cluster, use either command. **Both write keys.**

    martlet bench --cluster a.example.org:7000 --command set --pipeline 16     # see: martlet help bench load
    redis-benchmark -h a.example.org -p 7000 --cluster -t set,get -P 16

For standalone ports, use `--servers a.example.org:6379,b.example.org:6379` and optionally `--database`. `--rate` measures latency at a fixed load."""

THROUGHPUT = """\
- Scripts, pub/sub and blocking pops use the standalone port, and the rest the cluster port.
- **Durable** rows compare three `sync` nodes with one unreplicated Redis that has `appendfsync always`.
- **Two threads** are compared with Valkey's two I/O threads.
- **`PUBLISH`** compares `sync` nodes with a Redis without persistence. A message counts once every subscriber has verified it.
- **`BRPOP`** has one producer, and is compared with whichever of Redis and Valkey used less CPU time."""


def markdown(document: Result) -> str:
    lines = ["# Benchmark method", "", "How the [benchmarks](../benchmarks.md) are measured. `tools/bench` generates both pages.",
             *section("Regenerating the results", REGENERATING), *section("Measuring your own cluster", HOW_TO_MEASURE)]
    if report.results_of(document, cloud.ROWS):
        lines += section("Emulated cloud", cloud.METHOD)
    if felt := report.results_of(document, applications.ROWS):
        lines += section("Applications", "\n".join(applications.legend(felt, "../")))
    if leading := report.leading_results(document):
        lines += section("Standalone port", "\n".join(standalone_port.legend(leading)))
    lines += section("CPU time", cpu_cost.METHOD) + section("Throughput", THROUGHPUT)
    return "\n".join(lines + section(network_report.TITLE, network_report.method(document))) + "\n"
