"""Two writes of the WAL in flight, on real files with slow fsyncs."""
import concurrent.futures
import contextlib
import itertools
import threading

import pytest
import redis

import data_files
import harness
import shims
from harness import client_of
from test_point_in_time import RETAINED, data, martlet

SEGMENT_BYTES = 1 << 20
SLOTS_START = SEGMENT_BYTES - (128 << 10)
SETTINGS = ("cluster.shards=1", "journal.segment-size=1mb", "journal.snapshot-after=1mb", *harness.CALM)


def slow_down(monkeypatch, milliseconds):
    for name, value in shims.slow_fsync(milliseconds).items():
        monkeypatch.setenv(name, value)


def overlaps(nodes, number=1):
    return client_of(nodes, number).info("persistence")["martlet_journal_overlapping_writes"]


def test_a_write_that_is_only_in_an_overlap_slot_is_recovered(tmp_path, monkeypatch):
    slow_down(monkeypatch, 20)
    with harness.cluster(1, (*SETTINGS, *RETAINED)) as nodes:
        numbers = itertools.count()

        def kill_after_two_writes():
            """Returns the value of the second write, if the kill came before it was appended."""
            value, client = f"value-{next(numbers)}-of-the-second-write", client_of(nodes, 1)
            for _ in range(20):
                client.set("lone", "write")
            with contextlib.ExitStack() as stack:
                first, second = (stack.enter_context(harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"])) for _ in range(2))
                first.send_raw(harness.request(("SET", "first", value.upper())))
                # The event loop has begun the first write by the time that it answers twice.
                second.run("PING")
                second.run("PING")
                assert second.run("SET", "second", value) == b"+OK\r\n"
                nodes.kill(1)
            if data_files.newest_segment(data(nodes) / "journal-0").read_bytes().find(value.encode()) >= SLOTS_START:
                return value
            nodes.restart(1)
            nodes.wait_ready()
            return None

        value = harness.wait_until(kill_after_two_writes, 120, "a write is only in an overlap slot")
        martlet("recover", data(nodes), "--to", "latest", "--stopped", "--out", tmp_path / "backup")
        for _ in range(2):
            nodes.restart(1)
            nodes.wait_ready()
            assert client_of(nodes, 1).mget("first", "second") == [value.upper(), value]
            nodes.kill(1)
    with harness.cluster(1, SETTINGS) as target:
        martlet("restore", tmp_path / "backup", f"--connect=127.0.0.1:{target.nodes[0]['cluster_port']}")
        assert client_of(target, 1).get("second") == value


@pytest.mark.parametrize("durabilities", ["", "1:periodic"])
def test_concurrent_writers_lose_nothing_in_a_crash_of_all_nodes(monkeypatch, durabilities):
    slow_down(monkeypatch, 3)
    with harness.cluster(3, SETTINGS) as nodes:
        acknowledged, ending = [0] * 8, threading.Event()

        def write(number):
            with harness.RawClient("127.0.0.1", nodes.nodes[number % 3]["plain_port"]) as client, contextlib.suppress(harness.Closed, OSError):
                client.run("SELECT", str(number % 2))
                while not ending.is_set():
                    if (reply := client.run("RPUSH", f"list:{number}", "x" * 1500)).startswith(b":"):
                        acknowledged[number] = int(reply[1:])

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            writers = [pool.submit(write, number) for number in range(8)]
            try:
                harness.wait_until(lambda: all(overlaps(nodes, number) >= 20 for number in (1, 2, 3)), 120, "writes overlap on all nodes")
                client_of(nodes, 1).config_set("durability-databases", durabilities)
                before = sum(acknowledged)
                harness.wait_until(lambda: sum(acknowledged) > before + 1500, 120, "the writes fill two segments")
                for number in (1, 2, 3):
                    nodes.kill(number)
            finally:
                ending.set()
        for writer in writers:
            writer.result()
        for number in (1, 2):
            nodes.restart(number)

        def lengths():
            with contextlib.suppress(redis.RedisError):
                return [client_of(nodes, 1, db=number % 2).llen(f"list:{number}") for number in range(8)]

        found = harness.wait_until(lengths, 60, "two nodes serve")
        assert all(length >= count for length, count in zip(found, acknowledged, strict=True)), (found, acknowledged)
