"""How long small writes take while another client stores large values."""
import threading
import time
from collections.abc import Sequence

import harness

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
