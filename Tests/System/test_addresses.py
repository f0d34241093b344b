#!/usr/bin/env python3
"""Nodes whose addresses change with a restart, as those of containers do: the others find them, and clients are sent to the
new ones. In the end no address in anybody's `cluster.seeds` is right any more.
"""
import contextlib
import subprocess

import redis

from harness import (MARTLET, RawClient, Suite, admin, end_process, folder, free_base_port,
                     slots_by_port, wait_until)

suite = Suite("addresses")


class Node:
    """A `martlet serve` whose ports follow from one."""

    def __init__(self, path, number, base, seeds):
        self.path, self.number, self.seeds = path / str(number), number, seeds
        self.path.mkdir()
        self.process = None
        self.start(base + number)

    def start(self, port):
        self.port = port
        self.ports = {"plain_port": port + 40, "admin_port": port + 80}
        with open(self.path / "log", "ab") as log:
            self.process = subprocess.Popen(
                [str(MARTLET), "serve", "--node.data-dir", str(self.path / "data"),
                 "--listen.cluster", f"127.0.0.1:{port}", "--listen.plain", f"127.0.0.1:{port + 40}",
                 "--listen.admin", f"127.0.0.1:{port + 80}",
                 "--listen.peer", f"127.0.0.1:{port + 10000}", "--cluster.seeds", self.seeds,
                 "--cluster.secret", "a secret for tests", "--cluster.bootstrap", "auto"],
                stdout=log, stderr=log)

    def is_ready(self):
        assert self.process.poll() is None, (self.path / "log").read_text()[-2000:]
        return admin(self.ports, "/readyz")[0] == 200

    def stop(self):
        end_process(self.process)


def ports_of(node):
    """The ports to which a node sends clients of the cluster listener."""
    with RawClient("127.0.0.1", node.port) as client:
        return set(slots_by_port(client))


@suite.test
def moves():
    """each node comes back at another address, and data and clients find it"""
    first, second = free_base_port(), free_base_port()
    seeds = ",".join(f"127.0.0.1:{first + number + 10000}" for number in range(3))
    with folder() as path, contextlib.ExitStack() as stack:
        nodes = [Node(path, number, first, seeds) for number in range(3)]
        for node in nodes:
            stack.callback(node.stop)
        wait_until(lambda: all(node.is_ready() for node in nodes), 30, "the cluster is formed")
        with redis.Redis(port=nodes[0].ports["plain_port"]) as client:
            client.set("kept", "1")
        for node in nodes:
            node.stop()
            node.start(second + node.number)
            wait_until(lambda: all(other.is_ready() for other in nodes), 30,
                       f"all are ready after node {node.number} has moved")
            wait_until(lambda: all(ports_of(other) <= {known.port for known in nodes} for other in nodes), 30,
                       lambda: f"clients are sent to the new address: {[ports_of(other) for other in nodes]}")
        for node in nodes:
            with redis.Redis(port=node.ports["plain_port"]) as client:
                assert client.get("kept") == b"1"
        # All at once: what they remember of each other is all that they have.
        for node in nodes:
            node.stop()
        for node in nodes:
            node.start(node.port)
        wait_until(lambda: all(node.is_ready() for node in nodes), 30, "they find each other again")


if __name__ == "__main__":
    suite.check_all()
    suite.end()
