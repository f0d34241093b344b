"""All connections of an application are reset, and reconnect at once."""
import argparse
import contextlib
import dataclasses
import multiprocessing
import multiprocessing.connection
import pathlib
import resource
import select
import socket
import struct
import time
from collections.abc import Iterator, Sequence

from harness import request
from messages import OK, Client

from overload import servers
from overload.bystander import Bystander
from overload.report import Row, positive
from overload.servers import Server

# Of a process's descriptors, these are not for the trial's connections: half for its own use, and half as headroom in maxclients.
SPARE_DESCRIPTORS = 1000
# The kernel's search for a free port slows down as an address fills up.
CONNECTIONS_PER_ADDRESS = 4000
IP_BIND_ADDRESS_NO_PORT = 24
RESET_ON_CLOSE = struct.pack("ii", 1, 0)
# Fewer than a listen backlog holds, so that no SYN is dropped before the measurement.
OPENING_BATCH = 400
# Longer than the kernel's pauses between retransmitted SYNs.
IDLE_SECONDS = 130
LOGIN = ("HELLO", 3, "AUTH", "app", "password")
TOO_MANY = b"-ERR max number of clients reached"

# A round trip: the requests, and the end of their replies.
Exchange = tuple[bytes, bytes]


@dataclasses.dataclass
class Tally:
    served: int = 0
    # Connections that were reset or refused, and then opened again.
    retries: int = 0
    errors: list[str] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Connection:
    socket: socket.socket
    number: int
    # The exchanges that it has begun.
    step: int = 0
    received: bytes = b""


class Pool:
    """The connections to one node. Each pool has a process, and so a descriptor limit, of its own."""

    def __init__(self, port: int) -> None:
        self.port, self.poll = port, select.epoll()
        self.connections: dict[int, Connection] = {}

    def open(self, number: int) -> None:
        client = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
        client.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        client.bind((f"127.0.0.{2 + number // CONNECTIONS_PER_ADDRESS}", 0))
        client.connect_ex(("127.0.0.1", self.port))
        self.connections[client.fileno()] = Connection(client, number)
        self.poll.register(client, select.EPOLLOUT)

    def close_all(self) -> None:
        while self.connections:
            self.connections.popitem()[1].socket.close()

    def advance(self, connection: Connection, exchanges: Sequence[Exchange], tally: Tally) -> None:
        if connection.step == 0:
            self.poll.modify(connection.socket, select.EPOLLIN)
        else:
            data = connection.socket.recv(4096)
            connection.received += data
            if not data or TOO_MANY in connection.received:
                raise ConnectionResetError
            if b"\n-" in b"\n" + connection.received:
                tally.errors.append(connection.received.decode().strip())
                self.poll.unregister(connection.socket)
                return
            if not connection.received.endswith(exchanges[connection.step - 1][1]):
                return
        if connection.step == len(exchanges):
            tally.served += 1
            self.poll.unregister(connection.socket)
        else:
            connection.socket.send(exchanges[connection.step][0])
            connection.step, connection.received = connection.step + 1, b""

    def connect(self, numbers: range, exchanges: Sequence[Exchange]) -> Tally:
        """Opens the connections without waiting, and then takes each through the exchanges."""
        tally = Tally()
        for number in numbers:
            self.open(number)
        served, deadline = -1, 0.0
        while tally.served + len(tally.errors) < len(numbers):
            if tally.served > served:
                served, deadline = tally.served, time.monotonic() + IDLE_SECONDS
            elif time.monotonic() > deadline:
                break
            for descriptor, _ in self.poll.poll(1):
                connection = self.connections[descriptor]
                try:
                    self.advance(connection, exchanges, tally)
                except (ConnectionError, TimeoutError):
                    tally.retries += 1
                    self.connections.pop(descriptor).socket.close()
                    self.open(connection.number)
        return tally


def serve(port: int, count: int, exchanges: Sequence[Exchange], parent: multiprocessing.connection.Connection) -> None:
    """Connects gradually, reconnects when the parent says so, and stays connected until it is killed."""
    pool = Pool(port)
    batches = [range(start, min(count, start + OPENING_BATCH)) for start in range(0, count, OPENING_BATCH)]
    parent.send(Tally(sum(pool.connect(batch, [(request(["PING"]), b"+PONG\r\n")]).served for batch in batches)))
    parent.recv()
    pool.close_all()
    parent.send(pool.connect(range(count), exchanges))
    parent.recv()


def handshake(port: int) -> list[Exchange]:
    """What a client library sends on a new connection, and then one write."""
    with Client(port) as client:
        hello = client.run(*LOGIN)
        setup = [("CLIENT", "SETINFO", "LIB-NAME", "overload"), ("CLIENT", "SETINFO", "LIB-VER", "1.0"), ("SELECT", 1)]
        # Redis 7.0 lacks CLIENT SETINFO.
        setup = [words for words in setup if client.run(*words) == OK]
    return [(request(LOGIN), hello[-16:]), (b"".join(map(request, setup)), OK * len(setup)), (request(["SET", "seen", 1]), OK)]


def run(server: Server, counts: dict[int, int]) -> tuple[str, list[str]]:
    """`counts` has the connections for each port. Returns the summary and the failures."""
    with contextlib.ExitStack() as stack:
        bystander = Bystander(stack.enter_context(Client(server.port)), server.is_martlet)
        bystander.client.ok("ACL", "SETUSER", "app", "on", ">password", "~*", "+@all")
        if server.nodes:
            server.nodes.wait_reported()
        pipes = []
        for port, count in counts.items():
            pipe, far_end = multiprocessing.Pipe()
            process = multiprocessing.get_context("fork").Process(target=serve, args=(port, count, handshake(port), far_end))
            process.start()
            far_end.close()
            stack.callback(process.join)
            stack.callback(process.kill)
            pipes.append(pipe)

        def collect() -> list[Tally]:
            while not all(pipe.poll() for pipe in pipes):
                bystander.step()
                time.sleep(0.05)
            return [pipe.recv() for pipe in pipes]

        total = sum(counts.values())
        assert sum(tally.served for tally in collect()) == total, "not all connections could be opened"
        terms, start = server.terms(), time.monotonic()
        for pipe in pipes:
            pipe.send(None)
        tallies = collect()
        seconds = time.monotonic() - start
        served, retries = sum(tally.served for tally in tallies), sum(tally.retries for tally in tallies)
        failures = server.elections_since(terms) + bystander.failures()
        if served < total:
            errors = [error for tally in tallies for error in tally.errors]
            failures.append(f"{total - served:,} connections were not served" + "".join(f": {error}" for error in errors[:1]))
        return f"{served:,} served in {seconds:.1f} s" + f", {retries:,} retries" * bool(retries), failures


def rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1] - SPARE_DESCRIPTORS
    shares = [min(most, (options.connections + index) // 3) for index in range(3)]
    on_redis = "n/a"
    if options.redis:
        # One process may lack the descriptors for the connections of three nodes.
        count = min(most, sum(shares))
        # It listens on loopback only, but its protected mode accepts no source address except 127.0.0.1.
        with servers.redis(options.redis, "--maxclients", str(count + SPARE_DESCRIPTORS // 2), "--protected-mode", "no") as server:
            on_redis = run(server, {server.port: count})[0]
    settings = [f"limits.max-clients={max(shares) + SPARE_DESCRIPTORS // 2}", *options.set]
    with servers.martlet("follower", path, settings=settings) as server:
        assert server.nodes
        summary, failures = run(server, {node["plain_port"]: share for node, share in zip(server.nodes.nodes, shares, strict=True)})
    yield Row(f"{sum(shares):,} connections reconnect at once", "all nodes", summary, on_redis, failures)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument_group("reconnects").add_argument(
        "--connections", type=positive, default=50_000, metavar="COUNT",
        help="the connections to all three nodes together, as far as `ulimit -Hn` allows (default: 50000)")


TRIALS = {"reconnects": rows}
