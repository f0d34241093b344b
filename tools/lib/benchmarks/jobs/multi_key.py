"""MGET and MSET of ten keys on three nodes, in a whole and in a sharded database 0."""
import statistics
import subprocess
from collections.abc import Iterator

import harness

from ..formatting import section, table
from ..load_generator import KEYS, VALUE_BYTES
from ..options import Options
from ..rounds import Result, alternating, progress
from .thread_scaling import loop_times

ROW = "multi-key"
ROWS = (ROW,)
COMMANDS = {"MSET": ["key:__rand_int__", "v" * VALUE_BYTES] * 10, "MGET": ["key:__rand_int__"] * 10}
CLIENTS_PER_NODE = 16
# Requests to each node, for each of --seconds.
REQUESTS_PER_SECOND = 4000


def busiest_microseconds(nodes: list[Result], command: str, count: int) -> float:
    """Sends `count` requests to each node."""
    before = {node["pid"]: loop_times(node["pid"]) for node in nodes}
    words = ["-c", str(CLIENTS_PER_NODE), "-n", str(count), "-r", str(KEYS), command, *COMMANDS[command]]
    loads = [subprocess.Popen(["redis-benchmark", "-h", "127.0.0.1", "-p", str(node["plain_port"]), *words], stdout=subprocess.DEVNULL)
             for node in nodes]
    if any([load.wait() for load in loads]):
        raise SystemExit("redis-benchmark failed")
    return max((loop_times(pid) - start).total() for pid, start in before.items()) / 1000 / count / len(nodes)


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: ten keys in a whole and in a sharded database 0")
    count = max(0 if options.quick else int(options.seconds * REQUESTS_PER_SECOND), 2 * CLIENTS_PER_NODE)
    with harness.cluster(3, options.node_settings) as whole, \
            harness.cluster(3, [*options.node_settings, "plain.database0=sharded"]) as sharded:
        sides = {"whole": whole, "sharded": sharded}
        for cluster in sides.values():
            cluster.wait_ready()
            cluster.wait_balanced()
        rounds: dict[str, dict[str, list[float]]] = {command: {side: [] for side in sides} for command in COMMANDS}
        for command in COMMANDS:
            for number in range(options.rounds):
                for side in alternating(sides, number):
                    rounds[command][side].append(busiest_microseconds(sides[side].nodes, command, count))
    yield {"row": ROW, "rounds": rounds}


def markdown(result: Result) -> list[str]:
    return [*section("Multi-key commands", f"CPU µs per request of ten keys on the busiest of three nodes, with {3 * CLIENTS_PER_NODE} unpipelined clients:"),
            *table(["Command", "Database in one shard", "Sharded database"], 1, [
                (f"`{command}`", *(f"{statistics.median(sides[side]):.1f}" for side in ("whole", "sharded")))
                for command, sides in result["rounds"].items()])]
