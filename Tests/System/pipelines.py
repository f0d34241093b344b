"""A client for many requests: it sends pipelines that were encoded before, and reads replies as fast as Python can."""
import itertools
import re
import socket
from collections.abc import Iterable

import harness

Reply = bytes | int | list["Reply"] | None


class Refused(Exception):
    """The server answered with an error."""


class Connection:
    """A connection to a port of this machine."""

    def __init__(self, port: int, database: int = 0) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb", 1 << 16)
        if database:
            self.run("SELECT", database)

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def reply(self) -> Reply:
        line = self.input.readline()
        kind = line[:1]
        if kind == b"$":
            return None if line[1:2] == b"-" else self.input.read(int(line[1:]) + 2)[:-2]
        if kind == b"+":
            return line[1:-2]
        if kind == b":":
            return int(line[1:])
        if kind == b"*":
            return None if line[1:2] == b"-" else [self.reply() for _ in range(int(line[1:]))]
        raise Refused(line[1:-2].decode()) if line else harness.Closed()

    def pipeline(self, requests: list[bytes]) -> list[Reply]:
        """The replies to encoded requests. An error is raised when all replies are read, so the connection stays usable."""
        self.socket.sendall(b"".join(requests))
        replies, errors = [], []
        for _ in requests:
            try:
                replies.append(self.reply())
            except Refused as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return replies

    def run(self, *words: object) -> Reply:
        return self.pipeline([harness.request(words)])[0]

    def run_all(self, requests: Iterable[bytes], depth: int) -> list[Reply]:
        """Sends the requests in pipelines of `depth`."""
        replies: list[Reply] = []
        pending = iter(requests)
        while batch := list(itertools.islice(pending, depth)):
            replies += self.pipeline(batch)
        return replies

    def integer(self, *words: object) -> int:
        reply = self.run(*words)
        assert isinstance(reply, int), (words, reply)
        return reply

    def info(self, name: str) -> int:
        """A number in INFO."""
        text = self.run("INFO")
        assert isinstance(text, bytes) and (found := re.search(rf"\n{name}:(\d+)".encode(), text)), f"INFO has no {name}"
        return int(found[1])


def get(key: bytes) -> bytes:
    return b"*2\r\n$3\r\nGET\r\n$%d\r\n%b\r\n" % (len(key), key)


def put(key: bytes, value: bytes) -> bytes:
    return b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (len(key), key, len(value), value)


def leader_of(nodes: harness.LocalCluster, database: int = 0) -> int:
    """The number of the node that leads a whole database: it doesn't forward a write."""
    def find() -> int | None:
        for node in nodes.nodes:
            with Connection(node["plain_port"], database) as client:
                before = client.info("martlet_forwards")
                client.run("DEL", "none")
                if client.info("martlet_forwards") == before:
                    return int(node["number"])
        return None
    return int(harness.wait_until(find, 20, f"a node leads database {database}"))


def wait_served(client: Connection) -> None:
    """Until all shards of the connection's database have a leader."""
    def is_served() -> bool:
        try:
            return client.run("DBSIZE") is not None
        except Refused:
            return False
    harness.wait_until(is_served, 20, "the database is served")
