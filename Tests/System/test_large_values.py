#!/usr/bin/env python3
"""Values of nearly `limits.max-write-size` are stored at the first try, with the usual election timeout."""
import sys

import harness

sys.path.append(str(harness.ROOT / "tools/lib"))
from benchmarks.jobs import large_values  # noqa: E402

suite = harness.Suite("large values")

DATABASE = 1
PART = bytes(range(250)) * 4000
VALUE = PART * 60
# Of a client, in seconds.
TIMEOUT = 300


@suite.test
def stored_at_first_try(nodes: harness.LocalCluster) -> None:
    """each is stored at the first try, whichever node is asked, while others write"""
    # At least one of the two nodes doesn't lead the database.
    ports = [node["plain_port"] for node in nodes.nodes[:2]]
    # What small writes meet is measured by tools/bench: it depends on the machine.
    writers = [large_values.SmallWriter(port, DATABASE + 1 + number) for number, port in enumerate(ports)]
    for writer in writers:
        writer.start()
    replies = []
    for number, port in enumerate(ports):
        with harness.RawClient("127.0.0.1", port, TIMEOUT) as client:
            client.run("SELECT", DATABASE)
            replies.append(client.run("SET", f"large:{number}", VALUE))
    for writer in writers:
        writer.must_stop.set()
        writer.join()
    assert replies == [b"+OK\r\n"] * len(ports), replies
    for number, port in enumerate(reversed(ports)):
        with harness.RawClient("127.0.0.1", port, TIMEOUT) as client:
            client.run("SELECT", DATABASE)
            assert client.run("STRLEN", f"large:{number}") == b":%d\r\n" % len(VALUE)
            for start in range(0, len(VALUE), len(PART)):
                reply = client.run("GETRANGE", f"large:{number}", start, start + len(PART) - 1)
                assert reply == b"$%d\r\n%s\r\n" % (len(PART), PART), start


suite.run_on_cluster(("durability=sync",))
