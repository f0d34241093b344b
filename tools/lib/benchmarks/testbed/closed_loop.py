"""A closed-loop load that picks a node for each request.

`martlet bench` binds each client to one node, so a busy node would get fewer requests and hide an imbalance.
"""
import itertools
import random
import select
import socket
import time
from collections.abc import Mapping, Sequence

import harness
from partitions.network import address_of

DRAIN_SECONDS = 10
# A prime, so that the order of nodes doesn't repeat in step with the clients.
DRAW_COUNT = 9973


class ClosedLoop:
    """Create and use it on the clients' host."""

    def __init__(self, requests: Mapping[int, Sequence[bytes]], port: int, client_count: int) -> None:
        """A node's share of the load is its share of `requests`."""
        self.port, self.client_count = port, client_count
        self.poller = select.epoll()
        choices = [(node, request) for node, own in requests.items() for request in own]
        self.draws = itertools.cycle(random.choices(choices, k=DRAW_COUNT))
        # Half again as many connections as a node needs on average, so that few are opened during the load.
        self.idle = {node: [self._connect(node) for _ in range(3 * client_count * len(own) // (2 * len(choices)))]
                     for node, own in requests.items()}
        self.busy: dict[int, tuple[socket.socket, int, bytes]] = {}

    def close(self) -> None:
        for connection in itertools.chain(*self.idle.values(), (entry[0] for entry in self.busy.values())):
            connection.close()
        self.poller.close()

    def run(self, seconds: float) -> tuple[int, list[bytes]]:
        """The number of successful requests, and the error replies. Replies must be simple or bulk strings."""
        succeeded, errors, end = 0, [], time.monotonic() + seconds
        for _ in range(self.client_count):
            self._send()
        while self.busy:
            assert time.monotonic() < end + DRAIN_SECONDS, f"{len(self.busy)} requests got no reply"
            for descriptor, _ in self.poller.poll(0.1):
                assert descriptor in self.busy, "a node closed an idle connection"
                connection, node, reply = self.busy.pop(descriptor)
                data = connection.recv(1 << 16)
                assert data, f"node {node} closed a connection"
                reply += data
                if reply.count(b"\n") < 1 + reply.startswith(b"$"):
                    self.busy[descriptor] = connection, node, reply
                    continue
                if reply.startswith(b"-"):
                    errors.append(reply)
                else:
                    succeeded += 1
                self.idle[node].append(connection)
                if time.monotonic() < end:
                    self._send()
        return succeeded, errors

    def _send(self) -> None:
        node, request = next(self.draws)
        connection = self.idle[node].pop() if self.idle[node] else self._connect(node)
        connection.sendall(request)
        self.busy[connection.fileno()] = connection, node, b""

    def _connect(self, node: int) -> socket.socket:
        connection = harness.RawClient(address_of(node), self.port, 20).socket
        self.poller.register(connection, select.EPOLLIN)
        return connection
