"""How long small writes take while another client stores large values."""
import threading
import time
from collections.abc import Iterator, Sequence

import harness

from ..formatting import section
from ..options import Options
from ..rounds import Result, progress

ROW = "large"
ROWS = (ROW,)
LARGE_BYTES, QUICK_LARGE_BYTES = 60_000_000, 1_000_000
LARGE_COUNT, QUICK_LARGE_COUNT = 12, 3
SMALL_CLIENTS = 4
# How often each of them writes, in seconds. A write that takes long holds up the next one, whose time counts from when it was due.
PERIOD = 0.05


class SmallWriter(threading.Thread):
    """Writes into a database of its own until told to stop, and keeps how long each write took."""

    def __init__(self, port: int, database: int) -> None:
        # It must not keep a benchmark from ending that is interrupted.
        super().__init__(daemon=True)
        self.port, self.database = port, database
        self.must_stop = threading.Event()
        self.seconds: list[float] = []
        self.error_count = 0

    def run(self) -> None:
        with harness.RawClient("127.0.0.1", self.port, 60) as client:
            client.run("SELECT", self.database)
            due = time.perf_counter()
            while not self.seconds or not self.must_stop.is_set():
                reply = client.run("SET", "small", "v" * 64)
                self.seconds.append(time.perf_counter() - due)
                self.error_count += reply != b"+OK\r\n"
                due += PERIOD
                time.sleep(max(0.0, due - time.perf_counter()))


def elections(ports: Sequence[int]) -> int:
    """How many leaders all nodes together have become."""
    count = 0
    for port in ports:
        with harness.RawClient("127.0.0.1", port) as client:
            lines = client.run("INFO", "stats").decode().splitlines()
        count += sum(int(line.split(":")[1]) for line in lines if line.startswith("martlet_elections_won:"))
    return count


def measure(ports: Sequence[int], byte_count: int, count: int) -> dict[str, float]:
    """Stores values through each port in turn, beside small writes, and again no values for as long."""
    # Made before, since Python does nothing else meanwhile.
    request = harness.request(["SET", "large", b"x" * byte_count])
    times: dict[str, list[float]] = {}
    stored, refused, errors = [], 0, 0
    before = elections(ports)
    for name in ("beside", "alone"):
        writers = [SmallWriter(ports[number % len(ports)], number + 2) for number in range(SMALL_CLIENTS)]
        for writer in writers:
            writer.start()
        if name == "beside":
            for number in range(count):
                with harness.RawClient("127.0.0.1", ports[number % len(ports)], 60) as client:
                    client.run("SELECT", 1)
                    begin = time.perf_counter()
                    client.send_raw(request)
                    refused += client.reply() != b"+OK\r\n"
                    stored.append(time.perf_counter() - begin)
        else:
            time.sleep(sum(stored))
        for writer in writers:
            writer.must_stop.set()
            writer.join()
            errors += writer.error_count
        times[name] = sorted(second for writer in writers for second in writer.seconds)
    return {"large_s": sorted(stored)[len(stored) // 2], "refused": refused, "errors": errors, "elections": elections(ports) - before,
            **{f"{name}_p99_ms": found[len(found) * 99 // 100] * 1000 for name, found in times.items()},
            "longest_ms": times["beside"][-1] * 1000}


def run(options: Options) -> Iterator[Result]:
    byte_count = QUICK_LARGE_BYTES if options.quick else LARGE_BYTES
    progress(f"== {ROW}: small writes beside SETs of {byte_count / 1e6:g} MB: 3 nodes, sync")
    with harness.cluster(3, ("durability=sync",)) as cluster:
        cluster.wait_ready()
        # What moves the first leaders is not the large values.
        cluster.wait_balanced()
        found = measure(
            [node["plain_port"] for node in cluster.nodes], byte_count,
            QUICK_LARGE_COUNT if options.quick else LARGE_COUNT)
    progress(f"   {found}")
    yield {"row": ROW, "bytes": byte_count} | found


def markdown(result: Result) -> list[str]:
    return section("Large values", f"One client writes {result['bytes'] / 1e6:g} MB values through each of three `sync` nodes in turn: "
                   f"median {result['large_s']:.2f} s, {result['refused']} rejections, {result['elections']} leader changes. Meanwhile "
                   f"{SMALL_CLIENTS} clients write 64 bytes every {PERIOD * 1000:g} ms to other databases: p99 "
                   f"**{result['beside_p99_ms']:.0f} ms** ({result['alone_p99_ms']:.0f} ms undisturbed), maximum "
                   f"{result['longest_ms']:.0f} ms, {result['errors']} errors.")
