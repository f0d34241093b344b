"""Slow readers, stalled subscribers and half-sent requests together, with full memory, against the RAM that docs/capacity.md recommends."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import pathlib
import socket
import threading
import time
from collections.abc import Iterator, Sequence

from harness import Closed, request, wait_until
from messages import OK, Client

from overload import bystander, servers
from overload.bystander import Bystander
from overload.report import Row, entries, positive
from overload.servers import MIB, Server

RAM_PER_MAXMEMORY = 1.4
LEAST_EXTRA_RAM = 256 * MIB
# A trial stops at this multiple of the RAM, because a server without a budget would exhaust the machine.
CUTOFF = 2
SPREAD_PREFIXES = (*bystander.KEY_PREFIXES, "page:", "data:", "upload:")
KINDS = ("readers", "subscribers", "uploads")
PAGE_COUNT, PAGE_BYTES, READS = 4, 2 * MIB, 4
MESSAGE_COUNT, MESSAGE_BYTES = 4, 256 << 10
HALF_REQUEST = memoryview(request(["SET", "upload:1", bytes(2 * MIB)]))[:MIB]
# Above the size up to which the budget ignores a client.
DOCUMENT = b"d" * 100_000
# What the data leaves for the bystander's writes.
FREE_BYTES = 4 * MIB


def recommended_ram(maxmemory: int) -> int:
    return max(int(maxmemory * RAM_PER_MAXMEMORY), maxmemory + LEAST_EXTRA_RAM)


@dataclasses.dataclass
class Outcome:
    summary: str
    failures: list[str]


class Trial:
    def __init__(self, server: Server, maxmemory: int, stack: contextlib.ExitStack) -> None:
        self.server, self.maxmemory, self.ram = server, maxmemory, recommended_ram(maxmemory)
        self.control = stack.enter_context(Client(server.port))
        for number in range(PAGE_COUNT):
            self.control.ok("SET", f"page:{number}", b"p" * PAGE_BYTES)
        self.control.ok("SET", "page:document", DOCUMENT)
        self.bystander = Bystander(stack.enter_context(Client(server.port)), server.is_martlet)
        self.node_ports = [node["plain_port"] for node in server.nodes.nodes] if server.nodes else [server.port]
        # On another node, where the budget doesn't slow it down.
        self.publisher = stack.enter_context(Client(max(self.node_ports, key=lambda port: port != server.port)))
        self.crowd = stack.enter_context(contextlib.ExitStack())
        self.is_over = threading.Event()
        self.unsent: dict[socket.socket, memoryview] = {}

    def fill(self) -> None:
        """Writes half of the free memory at a time, since the overhead per key is unknown."""
        value, count = b"v" * 8000, 0
        while (free := self.maxmemory - FREE_BYTES - self.used_memory()) > MIB:
            batch = range(count, count + min(500, free // 2 // len(value)))
            self.control.send_raw(b"".join(request(["SET", f"data:{number}", value]) for number in batch))
            assert all(self.control.reply() == OK for _ in batch), "the data doesn't fit"
            count = batch.stop

    def used_memory(self) -> int:
        with contextlib.ExitStack() as stack:
            return max(stack.enter_context(Client(port)).info("used_memory") for port in self.node_ports)

    def connect(self) -> socket.socket:
        """A connection for which the kernel buffers little, as on a slow network."""
        connection = self.crowd.enter_context(socket.socket())
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 << 10)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1024)
        connection.settimeout(60)
        connection.connect(("127.0.0.1", self.server.port))
        return connection

    def upload(self) -> None:
        for connection, rest in list(self.unsent.items()):
            try:
                self.unsent[connection] = rest = rest[connection.send(rest):]
            except BlockingIOError:
                continue
            except ConnectionError:
                rest = rest[:0]
            if not rest:
                del self.unsent[connection]

    def load(self, kinds: Sequence[str], count: int, seconds: float) -> Iterator[None]:
        """Starts `count` clients of each kind, and keeps them stalled. Yields after each small step."""
        # Half of them share one channel's messages, and the others have a channel each.
        channels = [f"news:{number * (number % 2)}" for number in range(count) if "subscribers" in kinds]
        for channel in channels:
            subscriber = self.connect()
            subscriber.sendall(request(["SUBSCRIBE", channel]))
            if not (confirmation := subscriber.recv(100)).startswith(b"*3"):
                self.bystander.errors.append(f"SUBSCRIBE: {confirmation.decode().strip()}")
        for number in range(count):
            if "readers" in kinds:
                self.connect().sendall(request(["GET", f"page:{number % PAGE_COUNT}"]) * READS)
            if "uploads" in kinds:
                uploader = self.connect()
                uploader.setblocking(False)
                self.unsent[uploader] = HALF_REQUEST
            if number % 20 == 0:
                yield
        for _ in range(MESSAGE_COUNT):
            for number, channel in enumerate(dict.fromkeys(channels)):
                if not isinstance(reply := self.publisher.ask("PUBLISH", channel, bytes(MESSAGE_BYTES)), int):
                    self.bystander.errors.append(f"PUBLISH: {reply}")
                if number % 20 == 0:
                    yield
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.05)
            yield

    def repeat(self, *words: object) -> float:
        """A healthy client with large values, which the budget may delay but never close. Returns its longest wait in seconds."""
        longest = 0.0
        with Client(self.server.port) as client:
            client.socket.settimeout(300)
            while not self.is_over.wait(0.2):
                start = time.monotonic()
                try:
                    reply = client.run(*words)
                except (Closed, OSError) as error:
                    self.bystander.errors.append(f"a large {words[0]}: {type(error).__name__}")
                    break
                if reply != OK and DOCUMENT not in reply:
                    self.bystander.errors.append(f"a large {words[0]}: {reply[:100].decode().strip()}")
                longest = max(longest, time.monotonic() - start)
        return longest

    def run(self, kinds: Sequence[str], count: int, seconds: float) -> Outcome:
        terms, connected = self.server.terms(), self.control.info("connected_clients")
        with concurrent.futures.ThreadPoolExecutor() as pool, self.crowd:
            self.crowd.callback(self.is_over.set)
            waits = [pool.submit(self.repeat, "GET", "page:document"), pool.submit(self.repeat, "SET", "page:document", DOCUMENT)]
            for _ in self.load(kinds, count, seconds):
                self.upload()
                self.bystander.step()
                if self.server.peak_memory()[0] > CUTOFF * self.ram:
                    break
            evicted = self.control.info("evicted_clients")
        # Their departure is part of the load.
        if self.server.peak_memory()[0] <= CUTOFF * self.ram:
            wait_until(lambda: self.control.info("connected_clients") <= connected, 30, "the server closes the slow clients' connections")
            self.bystander.step()
        peak, process = self.server.peak_memory()
        figures = [f"{'over ' * (peak > CUTOFF * self.ram)}{min(peak, CUTOFF * self.ram) // MIB:,} MiB", f"{evicted:,} evicted",
                   f"a 100 kB GET waits {waits[0].result():.1f} s, a SET {waits[1].result():.1f} s"]
        if self.bystander.errors:
            figures.append(f"{len(self.bystander.errors):,} other errors")
        failures = [f"{process} exceeded {self.ram // MIB} MiB"] * (peak > self.ram)
        return Outcome(", ".join(figures), failures + self.server.elections_since(terms) + self.bystander.failures())


def run(server: Server, maxmemory: int, options: argparse.Namespace) -> Outcome:
    with contextlib.ExitStack() as stack:
        trial = Trial(server, maxmemory, stack)
        trial.fill()
        return trial.run(options.kinds, options.slow_clients, options.stall)


def rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    maxmemory = (options.maxmemory or 256) * MIB
    prefixes = () if options.spread is None else tuple(options.spread or SPREAD_PREFIXES)
    name = ", ".join([f"{options.slow_clients:,} slow {', '.join(options.kinds)}; limit {recommended_ram(maxmemory) // MIB} MiB",
                      *["spread keys"] * bool(prefixes)])
    on_redis = "n/a"
    if options.redis:
        with servers.redis(options.redis, limit=maxmemory) as server:
            on_redis = run(server, maxmemory, options).summary
    for entry in entries(options, "leader", "follower", "proxy"):
        with servers.martlet(entry, path / entry, ("maxmemory", maxmemory), prefixes, options.set) as server:
            outcome = run(server, maxmemory, options)
        yield Row(name, entry, outcome.summary, on_redis, outcome.failures)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("clients")
    group.add_argument("--slow-clients", type=positive, default=1000, metavar="COUNT",
                       help="how many of each kind (default: 1000)")
    group.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, help="the kinds that stall together (default: all)")
    group.add_argument("--stall", type=positive, default=30, metavar="SECONDS", help="how long they stay after the last message (default: 30)")


TRIALS = {"clients": rows}
