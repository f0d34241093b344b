"""Two event loops compared with one on the standalone port, for one database and for two."""
import concurrent.futures
import itertools
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section, table
from ..load_generator import KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress
from .thread_scaling import loop_times

ROW = "standalone-loops"
ROWS = (ROW,)
CLIENTS, PIPELINE = 48, 16
# A round has a fixed number of requests, so that CPU time can be divided by it: this many for each of --seconds.
# By default, about 1 % of them are sent before their connection has migrated.
REQUESTS_PER_SECOND = 300_000


def measure_round(node: Result, command: str, databases: int, requests: int, load: list[object]) -> Result:
    """Runs one load generator for each database."""
    def generate(database: int) -> float:
        report = martlet_bench(*load, "--port", node["plain_port"], "--database", database, "--command", command,
                               "--clients", CLIENTS // databases, "--requests", requests // databases)
        return float(report["median"]["throughput"])

    before = loop_times(node["pid"])
    with concurrent.futures.ThreadPoolExecutor(databases) as pool:
        slowest = min(pool.map(generate, range(databases)))
    spent = loop_times(node["pid"]) - before
    return {"throughput": slowest * databases, "busiest_us": max(spent.values()) / 1000 / requests}


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: two event loops beside one, on the standalone port of one periodic node")
    load: list[object] = ["--keys", 1000 if options.quick else KEYS, "--size", VALUE_BYTES, "--pipeline", PIPELINE, "--warmup", 0]
    requests = max(0 if options.quick else int(options.seconds * REQUESTS_PER_SECOND), 20 * CLIENTS * PIPELINE)
    cases = []
    with harness.cluster(1, ["durability=periodic"]) as one, harness.cluster(1, ["durability=periodic", "node.loops=2"]) as two:
        nodes = {"one": one.nodes[0], "two": two.nodes[0]}
        for node in nodes.values():
            measure_round(node, "get", 2, requests, [*load, "--fill"])
        for command, databases in itertools.product(("get", "set"), (1, 2)):
            rounds: dict[str, list[Result]] = {side: [] for side in nodes}
            for number in range(options.rounds):
                for side in alternating(nodes, number):
                    rounds[side].append(measure_round(nodes[side], command, databases, requests, [*load, "--no-fill", "--seed", number + 1]))
            cases.append({"command": command, "databases": databases, **rounds})
            progress("   " + " | ".join(cells(cases[-1])))
    yield {"row": ROW, "cases": cases}


def cells(case: Result) -> list[str]:
    def medians(key: str, form: str) -> list[str]:
        return [format(statistics.median(each[key] for each in case[side]), form) for side in ("one", "two")]

    def ratio(key: str, dividend: str, divisor: str) -> str:
        return f"**{statistics.median(a[key] / b[key] for a, b in zip(case[dividend], case[divisor], strict=True)):.2f}**"

    return [f"`{case['command'].upper()}`", str(case["databases"]), *medians("throughput", ",.0f"), ratio("throughput", "two", "one"),
            *medians("busiest_us", ".2f"), ratio("busiest_us", "one", "two")]


def markdown(result: Result) -> list[str]:
    return [*section("Event loops on the standalone port", (
        f"One `periodic` node with {CLIENTS} clients at pipeline {PIPELINE}. Speedups are "
        "medians over alternating rounds. The load generators share the cores, which caps throughput. CPU is the time per request of the "
        "busiest loop and its disk thread, so its speedup is a projection to a core per loop.")),
        *table(["Command", "Databases", "Requests/s, 1 loop", "2 loops", "Speedup", "CPU µs, 1 loop", "2 loops", "Speedup by CPU"], 1,
               [cells(case) for case in result["cases"]])]
