#!/usr/bin/env python3
"""A node that is started on an old copy of its data folder harms nobody: the others don't let it in, and name the way
out.
"""
import json
import shutil
import subprocess
import time

import redis

from harness import MARTLET, Suite, admin, options_of, wait_until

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
    if other:
        shutil.copytree(other, folder)


@suite.test
def old_copy(nodes):
    """beside an old copy, nothing acknowledged is lost, and the node can be replaced"""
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
    lost = nodes.nodes[2]["id"]
    text = wait_until(
        lambda: next((text for text in warnings(nodes, 2) if "is stale" in text), None), 20,
        "node 2 refuses the old copy")
    assert f"martlet cluster replace {lost} NEW-ID" in text, text
    wait_until(lambda: any("refuses this node" in text for text in warnings(nodes, 3)), 20,
               "the old copy learns of it")
    # Long enough for many elections.
    time.sleep(3)
    for number in (2, 3):
        assert admin(nodes.nodes[number - 1], "/readyz")[0] == 503, "no majority knows everything"
    nodes.restart(1)
    wait_until(lambda: admin(nodes.nodes[0], "/readyz")[0] == 200, 30, "two nodes serve again")
    assert read(nodes, 1) == ["new"] * KEY_COUNT

    # The way out that the text names.
    nodes.kill(3)
    swap(data, None)
    nodes.restart(3)
    new = wait_until(lambda: topology(nodes, 3).get("node"), 20, "the new node answers")
    assert new != lost
    wait_until(lambda: any(node["id"] == new and node["role"] != "joining"
                           for node in topology(nodes, 1)["nodes"]), 30, "the new node has joined")
    subprocess.run([str(MARTLET), "cluster", "replace", lost, new, "--connect",
                    f"127.0.0.1:{nodes.nodes[0]['admin_port']}"], check=True, timeout=60,
                   capture_output=True)
    nodes.wait_ready()
    assert read(nodes, 3) == ["new"] * KEY_COUNT
    assert not [text for number in (1, 2, 3) for text in warnings(nodes, number)]


if __name__ == "__main__":
    suite.run_on_cluster()
