"""The memory that an element of a list, a set or a sorted set takes, in small values and in large ones."""
from collections.abc import Iterator

import harness

from .. import servers
from ..formatting import section, table
from ..options import Options
from ..rounds import Result, progress

ROW = "elements"
ROWS = (ROW,)
COUNT, QUICK_COUNT = 2_000_000, 20_000
COMMANDS = {"list": "RPUSH", "set": "SADD", "sorted set": "ZADD"}
SMALL = 5
# Elements a request, and requests in flight.
BATCH = 100


class Martlet(servers.Martlet):
    def words(self) -> list[str]:
        # One shard, and little of its log in memory: what grows is the data.
        words = [word.replace("16mb", "1mb") for word in super().words()]
        return [*words, "--cluster.shards", "1", "--durability", "periodic"]


def requests(command: str, size: int, count: int) -> Iterator[bytes]:
    """Those that make keys of `size` elements each, `count` in all."""
    step = min(size, BATCH)
    for first in range(0, count, step):
        words = [command, f"{command}:{size}:{first // size:08}"]
        for number in range(first, first + step):
            scattered = number * 2654435761 % 2**32
            words += [str(scattered)] * (command == "ZADD") + [f"item:{scattered:011}"]
        yield harness.request(words)


def fill(server: servers.Server, pending: list[bytes]) -> None:
    with server.connect() as client:
        for start in range(0, len(pending), BATCH):
            batch = pending[start:start + BATCH]
            client.send_raw(b"".join(batch))
            for _ in batch:
                assert (reply := client.reply()).startswith(b":"), reply


def growth(kind: type[servers.Server], pending: list[bytes], is_quick: bool) -> int:
    """By how many bytes a new server grows with these requests."""
    with harness.folder() as folder:
        server = kind(folder)
        resident = server.resident if is_quick else server.settled
        server.start()
        try:
            server.wait_answer("none", b"$-1\r\n")
            # Buffers get their sizes.
            fill(server, [harness.request(["SADD", "one", "x" * 2000])] * 2000)
            before = resident()
            fill(server, pending)
            return resident() - before
        finally:
            harness.end_process(server.process)


def measure(count: int) -> list[dict[str, str | float]]:
    cases: list[dict[str, str | float]] = []
    for name, command in COMMANDS.items():
        for size in (SMALL, count // 2):
            pending = list(requests(command, size, count))
            ours, theirs = (growth(kind, pending, count < COUNT) / count for kind in (Martlet, servers.Redis))
            cases.append({"type": name, "size": size, "martlet": ours, "redis-server": theirs})
    return cases


def run(options: Options) -> Iterator[Result]:
    count = QUICK_COUNT if options.quick else COUNT
    progress(f"== {ROW}: memory for each of {count:,} elements, beside redis-server")
    found = measure(count)
    progress(f"   {found}")
    yield {"row": ROW, "count": count, "cases": found}


def markdown(result: Result) -> list[str]:
    lines = section("Memory per element", f"RSS growth in bytes per element, for {result['count']:,} 16-byte elements and their keys:")
    return lines + table(["Type", "Elements per key", "Bytes"], 1, [
        (case["type"], f"{case['size']:,}", f"{case['martlet']:.1f}/{case['redis-server']:.1f}") for case in result["cases"]])
