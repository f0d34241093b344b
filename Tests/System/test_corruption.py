"""A node whose files have lost acknowledged writes must not elect a leader with a node that never had them."""
import contextlib
import os
import subprocess

import harness
import pytest
from data_files import batches, flip_bit, newest_segment
from harness import MARTLET, wait_until

SETTINGS = ("cluster.shards=3", "cluster.shards-per-node=0", "journal.segment-size=1mb")
# One on each shard.
DATABASES = (0, 7, 15)
VALUE = b"acknowledged"
REPLY = b"$12\r\nacknowledged\r\n"


def run(nodes, number, *words):
    """The reply in each database, or nothing if the node disconnects."""
    with contextlib.suppress(OSError, harness.Closed), harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 60) as client:
        client.send_raw(b"".join(harness.request(["SELECT", database]) + harness.request(words) for database in DATABASES))
        return [(client.reply(), client.reply())[1] for _ in DATABASES]
    return []


def write(nodes, key, value):
    wait_until(lambda: run(nodes, 1, "SET", key, value) == [b"+OK\r\n"] * 3, 30, "a write is acknowledged")


def write_without_node_3(nodes):
    """Kills all nodes, and returns the data directory of node 2."""
    nodes.kill(3)
    write(nodes, "key", VALUE)
    write(nodes, "later", 1)
    nodes.kill(2)
    nodes.kill(1)
    return next((nodes.path / "node-2").rglob("identity")).parent


def assert_nothing_is_lost(nodes, number):
    replies = run(nodes, number, "GET", "key")
    assert all(reply == REPLY or reply.startswith(b"-") for reply in replies), replies
    return replies == [REPLY] * 3


def truncate_between_batches(segment, offset):
    os.truncate(segment, max(start for start, _ in batches(segment) if start < offset))


def truncate_and_corrupt_the_recorded_length(segment, offset):
    truncate_between_batches(segment, offset)
    flip_bit(segment, 42, 4)


@pytest.mark.parametrize("corrupt", [os.truncate, truncate_between_batches, truncate_and_corrupt_the_recorded_length])
def test_a_truncated_wal_is_not_taken_for_a_torn_write(corrupt):
    with harness.cluster(3, SETTINGS) as nodes:
        segment = newest_segment(write_without_node_3(nodes) / "journal-0")
        corrupt(segment, segment.read_bytes().index(VALUE))
        nodes.restart(2)
        # The second start finds the truncated segment behind an intact one.
        nodes.kill(2)
        nodes.restart(2)
        nodes.restart(3)
        assert_nothing_is_lost(nodes, 3)
        nodes.restart(1)
        wait_until(lambda: assert_nothing_is_lost(nodes, 3), 30, "the values are readable")
        assert "is quarantined" in (nodes.path / "node-2/node.log").read_text()
        check = [MARTLET, "health", "--cluster", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"]
        wait_until(lambda: subprocess.run(check, capture_output=True).returncode == 0, 30, "the replicas are rebuilt")
        nodes.kill(1)
        wait_until(lambda: assert_nothing_is_lost(nodes, 2), 30, "the rebuilt replicas are part of a quorum")


def test_a_flipped_bit_in_the_layout_hides_no_wal():
    with harness.cluster(3, (*SETTINGS, "node.loops=3")) as nodes:
        layout = write_without_node_3(nodes) / "layout"
        flip_bit(layout, layout.read_bytes().index(b"3"), 1)
        nodes.local("restart", 2, check=False)
        nodes.restart(3)
        assert_nothing_is_lost(nodes, 3)
        nodes.restart(1)
        wait_until(lambda: assert_nothing_is_lost(nodes, 3), 30, "the values are readable")
        assert "the file layout" in (nodes.path / "node-2/node.log").read_text()
