#!/usr/bin/env python3
"""A node that is started on an old copy of its data directory loses no write, and is repaired by itself."""
import json
import shutil
import time

import redis

from harness import Suite, admin, options_of, wait_until

KEY_COUNT = 50

suite = Suite("old copies")


def topology(nodes, number):
    status, body = admin(nodes.nodes[number - 1], "/topology")
    return json.loads(body) if status == 200 else {}


def warnings(nodes, number):
    return topology(nodes, number).get("warnings", [])


def write(nodes, number, value):
    """Writes all keys through a node, until each is acknowledged."""
    with redis.Redis(**options_of(nodes, number)) as client:
        for key in range(KEY_COUNT):
            def written():
                try:
                    return client.set(f"key:{key}", value)
                except redis.RedisError:
                    return False
            wait_until(written, 20, f"key:{key} is written")


def read(nodes, number):
    with redis.Redis(**options_of(nodes, number), decode_responses=True) as client:
        return client.mget([f"key:{key}" for key in range(KEY_COUNT)])


def swap(folder, other):
    """Puts `other` in the place of a node's data folder."""
    shutil.rmtree(folder)
    shutil.copytree(other, folder)


@suite.test
def old_copy(nodes):
    """beside an old copy, nothing acknowledged is lost, and the node catches up"""
    data = nodes.path / "node-3" / "data"
    copy = nodes.path / "copy"
    write(nodes, 1, "old")
    nodes.kill(3)
    shutil.copytree(data, copy)
    nodes.restart(3)
    nodes.wait_ready()
    # Only nodes 1 and 3 have what is written now.
    nodes.kill(2)
    write(nodes, 1, "new")
    nodes.kill(1)
    nodes.kill(3)
    swap(data, copy)
    nodes.restart(2)
    nodes.restart(3)
    wait_until(lambda: any("runs on a copied data directory" in text for text in warnings(nodes, 2)), 20,
               "node 2 names the old copy")
    # Long enough for many elections.
    time.sleep(3)
    for number in (2, 3):
        assert admin(nodes.nodes[number - 1], "/readyz")[0] == 503, "no majority knows everything"
    nodes.restart(1)
    wait_until(lambda: admin(nodes.nodes[0], "/readyz")[0] == 200, 30, "two nodes serve again")
    assert read(nodes, 1) == ["new"] * KEY_COUNT
    nodes.wait_ready()
    assert read(nodes, 3) == ["new"] * KEY_COUNT
    wait_until(lambda: not [text for number in (1, 2, 3) for text in warnings(nodes, number)], 20, "no warning is left")


if __name__ == "__main__":
    suite.run_on_cluster()
