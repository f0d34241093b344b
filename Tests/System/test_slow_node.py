#!/usr/bin/env python3
"""A node whose process hardly runs is known to be slow, and leads nothing."""
import contextlib
import json
import os
import signal
import threading
import time

from harness import Suite, admin, wait_until

suite = Suite("slow_node")


@contextlib.contextmanager
def stuttering(pid):
    """A process that stands still for 150 of every 170 ms."""
    ends = threading.Event()

    def stutter():
        while not ends.is_set():
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.15)
            os.kill(pid, signal.SIGCONT)
            time.sleep(0.02)

    thread = threading.Thread(target=stutter)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()


def answer(nodes, path):
    """What node 1 answers on its admin listener."""
    return json.loads(admin(nodes.nodes[0], path)[1] or "{}")


def states(nodes):
    return sorted(node["state"] for node in answer(nodes, "/topology").get("nodes", []))


@suite.test
def handover(nodes):
    """a node that runs for 20 of every 170 ms is shown as slow, and hands over what it leads"""
    with stuttering(nodes.nodes[1]["pid"]):
        wait_until(lambda: nodes.slots_led_by(2) == 0, 60, "node 2 leads nothing any more")
        # A leader that stands still for longer loses an election, before anybody knows it to be slow.
        wait_until(lambda: "is slow: network and disk latency" in str(answer(nodes, "/readyz").get("warnings")), 60,
                   lambda: f"/readyz says so: {answer(nodes, '/readyz')}")
        wait_until(lambda: states(nodes) == ["alive", "alive", "slow"], 60, lambda: f"one is slow: {states(nodes)}")
        # What the others lead needs no answer of the slow one.
        with nodes.connect(1) as client:
            for number in range(100):
                assert client.run("SET", number, "x").startswith((b"+OK", b"-MOVED"))


suite.run_on_cluster()
