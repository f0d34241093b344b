"""What a write on three `sync` nodes waits for, and what it sends."""
import os
import pathlib
import signal
import statistics
import struct
import time

import pytest

import harness
import shims
from counting import compile_library
from pipelines import Connection, leader_of


def segment_count():
    names, values = (line.split() for line in pathlib.Path("/proc/net/snmp").read_text().splitlines() if line.startswith("Tcp:"))
    return int(values[names.index("OutSegs")])


def test_followers_commit_without_the_leaders_disk(tmp_path, monkeypatch):
    hangs = tmp_path / "hangs"
    for name, value in shims.fault("pwrite", 0, "/node-1/data/journal-", hangs).items():
        monkeypatch.setenv(name, value)
    with harness.cluster(3, ["raft.election-timeout=10s"]) as nodes:
        nodes.hold_leaders()
        database = next(number for number in range(16) if leader_of(nodes, number) == 1)
        with Connection(nodes.nodes[0]["plain_port"], database) as client:
            forwards = client.info("martlet_forwards")
            hangs.touch()
            assert [client.run("INCR", "count") for _ in range(20)] == list(range(1, 21))
            assert client.info("martlet_forwards") == forwards, "the writes waited for another leader"
        # None of them is in its log.
        nodes.kill(1)
        hangs.unlink()
        nodes.restart(1)
        nodes.wait_ready()
        with Connection(nodes.nodes[0]["plain_port"], database) as client:
            assert client.run("INCR", "count") == 21


@pytest.mark.parametrize("file", ["/journal-", ".part"], ids=["wal", "snapshot"])
def test_a_node_that_cannot_stop_names_its_hung_disk(tmp_path, monkeypatch, file):
    hangs = tmp_path / "hangs"
    for name, value in shims.fault("fdatasync", 0, file, hangs).items():
        monkeypatch.setenv(name, value)
    with harness.cluster(1, ["cluster.shards=1", "journal.segment-size=1mb", "journal.snapshot-after=1mb"]) as nodes:
        hangs.touch()
        try:
            if file == ".part":
                with Connection(nodes.nodes[0]["plain_port"], 0) as client:
                    for number in range(300):
                        client.run("SET", f"key:{number}", "x" * 10_000)
                harness.wait_until(hangs.read_text, 60, "the snapshot's fsync hangs")
            os.kill(nodes.nodes[0]["pid"], signal.SIGTERM)
            harness.wait_until(lambda: "waiting for the disk" in (nodes.path / "node-1/node.log").read_text(), 60, "the log names the cause")
        finally:
            hangs.unlink()


def test_a_lone_write_causes_few_empty_segments(tmp_path, monkeypatch):
    if not os.environ.get("TEST_OWN_NETWORK"):
        pytest.skip("segments can be counted only in a network namespace of the test's own")
    clock = tmp_path / "clock"
    clock.write_bytes(bytes(16))
    monkeypatch.setenv("LD_PRELOAD", str(compile_library(tmp_path, harness.ROOT / "Tests/Counting/slow_clock.c")))
    monkeypatch.setenv("SLOW_CLOCK_FILE", str(clock))
    with harness.cluster(3, ["cluster.shards=1", *harness.CALM]) as nodes:
        with Connection(nodes.nodes[leader_of(nodes) - 1]["plain_port"]) as client, open(clock, "r+b", buffering=0) as file:
            # With slow clocks there are no heartbeats, and a busy machine doesn't look like a quiet link.
            file.write(struct.pack("<q", time.monotonic_ns() + 20_000_000))
            file.write(struct.pack("<q", 1000))
            counts = []
            for _ in range(15):
                before = segment_count()
                for _ in range(96):
                    client.run("SET", "key", "value")
                counts.append((segment_count() - before) / 96)
    # Six carry the request, the appends, and their replies. Every second one between nodes causes an empty one.
    assert statistics.median(counts) <= 8.5, counts
