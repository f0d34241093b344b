"""How much work a node with two loops does beside one with a single loop, by processor time.

On two cores the load's generator takes from the second loop, so requests a second would say little.
"""
import collections
import pathlib
import re
import statistics
from collections.abc import Iterator

import harness

from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress

ROW = "two-loops"
ROWS = (ROW,)
COMMANDS = ("set", "get")
SETTINGS = {"one": ("durability=periodic",), "two": ("durability=periodic", "node.loops=2", "listen.loop-step=10")}


def loop_times(pid: int) -> collections.Counter[str]:
    """Nanoseconds of each loop so far, with its disk's thread."""
    times = collections.Counter[str]()
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        try:
            if name := re.fullmatch(r"(?:loop|disk)-(\d+)\n", (task / "comm").read_text()):
                times[name[1]] += int((task / "schedstat").read_text().split()[0])
        except (FileNotFoundError, ProcessLookupError):
            continue  # One that has made a segment, and ended.
    return times


def measure(load: list[object], round_count: int) -> Result:
    """For each command and side, the microseconds that a request takes of the node's busiest loop."""
    rounds: dict[str, dict[str, list[float]]] = {command: {side: [] for side in SETTINGS} for command in COMMANDS}
    with harness.cluster(1, SETTINGS["one"]) as one, harness.cluster(1, SETTINGS["two"]) as two:
        sides = [("one", one.nodes[0]), ("two", two.nodes[0])]
        for command in COMMANDS:
            for number in range(round_count):
                for side, node in alternating(sides, number):
                    before = loop_times(node["pid"])
                    report = martlet_bench(*load, "--cluster", f"127.0.0.1:{node['cluster_port']}", "--command", command,
                                           "--pids", node["pid"], "--seed", number + 1)
                    spent = loop_times(node["pid"]) - before
                    rounds[command][side].append(
                        report["median"]["server_cpu_s_per_million"] * max(spent.values()) / spent.total())
    ratios = {command: statistics.median(a / b for a, b in zip(each["one"], each["two"], strict=True))
              for command, each in rounds.items()}
    return {"row": ROW, "ratios": ratios, "rounds": rounds}


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: 1 node with two loops beside 1 node with one, periodic, by processor time")
    load: list[object] = ["--clients", CLIENTS, "--keys", KEYS, "--size", VALUE_BYTES, "--pipeline", 16, "--seconds", options.seconds,
                          "--warmup", options.warmup]
    result = measure(load, options.rounds)
    progress(f"   {result['ratios']}")
    yield result


def markdown(result: Result) -> list[str]:
    figures = ", ".join(f"`{command.upper()}` **{ratio:.2f}** ×" for command, ratio in result["ratios"].items())
    return ["", "## Thread scaling", "",
            f"Two event loops with a port each, relative to one thread, at pipeline 16: {figures}. This is a projection to a core "
            "per thread, from requests per CPU second of the busier thread."]
