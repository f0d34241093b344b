"""A three-member etcd cluster, and a load generator for it that reports the same metrics as `martlet bench`.

The client implements just enough gRPC for one small unary call at a time. etcd's JSON gateway would add server work, and a
general gRPC library would take more CPU from the servers.
"""
import contextlib
import http.client
import random
import selectors
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Generator, Iterator, Sequence

import harness

from .load_generator import VALUE_BYTES, Load
from .processes import cpu_seconds
from .rounds import Result

# HTTP/2 frame types and flags (RFC 9113).
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK, END_STREAM, END_HEADERS = 1, 1, 4
TIMEOUT_SECONDS = 30
# Yields the method and message of each call, and is sent its response.
Operation = Generator[tuple[bytes, bytes], bytes, None]


def is_healthy(port: int) -> bool:
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=2)) as connection:
        connection.request("GET", "/health")
        return connection.getresponse().status == 200
    return False


def is_leader(port: int) -> bool:
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=2)) as connection:
        connection.request("GET", "/metrics")
        return b"\netcd_server_is_leader 1\n" in connection.getresponse().read()
    return False


@contextlib.contextmanager
def running(program: str) -> Iterator[tuple[list[int], list[int]]]:
    """Three members with default settings; yields their client ports and pids."""
    with contextlib.ExitStack() as stack:
        folder, base = stack.enter_context(harness.folder()), harness.free_base_port()
        log = stack.enter_context(open(folder / "log", "ab"))
        members = {port: f"http://127.0.0.1:{port + 40}" for port in range(base, base + 3)}
        pids = []
        for port, peer_url in members.items():
            url = f"http://127.0.0.1:{port}"
            process = subprocess.Popen(
                [program, "--name", str(port), "--listen-client-urls", url, "--advertise-client-urls", url,
                 "--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url,
                 "--initial-cluster", ",".join(f"{name}={address}" for name, address in members.items())],
                cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            # After SIGTERM, the last leader would wait to transfer its leadership.
            stack.callback(process.wait)
            stack.callback(process.kill)
            pids.append(process.pid)
        harness.wait_until(lambda: all(map(is_healthy, members)), TIMEOUT_SECONDS, "etcd is healthy")
        yield list(members), pids


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number: int, value: int | bytes) -> bytes:
    """A Protocol Buffers field."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
                            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        self.stream = -1
        self.input = self.body = b""

    def send(self, method: bytes, message: bytes) -> None:
        self.stream += 2
        self.body = b""
        path = b"/etcdserverpb." + method
        # HPACK: POST, http, then :path, :authority, content-type and te as literals.
        headers = b"\x83\x86\x04%c%s\x01\x09localhost\x0f\x10\x10application/grpc\x00\x02te\x08trailers" % (len(path), path)
        self.socket.sendall(frame(HEADERS, END_HEADERS, self.stream, headers)
                            + frame(DATA, END_STREAM, self.stream, struct.pack(">BI", 0, len(message)) + message))

    def receive(self) -> bytes | None:
        """Reads once. Returns the response's fields after its `ResponseHeader`, or None while it is incomplete."""
        received, response = self.socket.recv(65536), None
        assert received, "etcd closed a connection"
        self.input += received
        while len(self.input) >= (end := 9 + int.from_bytes(self.input[:3])):
            kind, flags, payload, self.input = self.input[3], self.input[4], self.input[9:end], self.input[end:]
            assert kind not in (RST_STREAM, GOAWAY), f"etcd aborted a call: {payload!r}"
            if kind == DATA:
                self.body += payload
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == HEADERS and flags & END_STREAM:
                # A failed call has trailers but no message.
                assert self.body, f"etcd failed a call: {payload!r}"
                message = self.body[5:]
                response = message[2 + message[1]:]
        return response


def put(key: bytes, lease: int) -> Operation:
    yield b"KV/Put", field(1, key) + field(2, b"x" * VALUE_BYTES)


def lock(key: bytes, lease: int) -> Operation:
    """Creates the key under a lease if it is absent, then deletes it."""
    create_revision_is_zero = field(2, 1) + field(3, key) + field(5, 0)
    create = field(2, field(1, key) + field(3, lease))
    response = yield b"KV/Txn", field(1, create_revision_is_zero) + field(2, create)
    assert response.startswith(field(2, 1)), f"etcd did not grant the lock {key!r}"
    response = yield b"KV/DeleteRange", field(1, key)
    assert response == field(2, 1), f"etcd did not release the lock {key!r}"


OPERATIONS: dict[str, Callable[[bytes, int], Operation]] = {"set": put, "lock": lock}


def completions(connections: Sequence[Connection], load: Load, lease: int) -> Iterator[float]:
    """Runs the load indefinitely and yields each operation's latency in seconds, from its scheduled time if the rate is fixed."""
    # Each run has its own locks, since the previous one may have ended while holding some.
    prefix = b"lck:%x:" % lease if load.command == "lock" else b"key:"
    start, draws = time.monotonic(), random.Random(load.seed)
    idle = {number: start + (number / load.rate if load.rate else 0) for number in range(load.clients)}
    active: dict[int, tuple[Operation, float]] = {}
    with selectors.DefaultSelector() as selector:
        for number, connection in enumerate(connections):
            selector.register(connection.socket, selectors.EVENT_READ, number)
        while True:
            now = time.monotonic()
            for number in [number for number, due in idle.items() if due <= now]:
                operation = OPERATIONS[load.command](b"%s%012d" % (prefix, draws.randrange(number, load.keys, load.clients)), lease)
                active[number] = operation, idle.pop(number)
                connections[number].send(*next(operation))
            events = selector.select(0.001 if idle else TIMEOUT_SECONDS)
            assert events or idle, "etcd is not answering"
            for event, _ in events:
                if (response := connections[event.data].receive()) is None:
                    continue
                operation, due = active[event.data]
                try:
                    connections[event.data].send(*operation.send(response))
                except StopIteration:
                    now = time.monotonic()
                    idle[event.data] = due + load.clients / load.rate if load.rate else now
                    yield now - due


def measure(ports: Sequence[int], pids: Sequence[int], load: Load) -> Result:
    assert load.pipeline == 1
    with contextlib.ExitStack() as stack:
        connections = [Connection(ports[number % len(ports)]) for number in range(load.clients)]
        for connection in connections:
            stack.enter_context(connection.socket)
        lease = time.time_ns()
        connections[0].send(b"Lease/LeaseGrant", field(1, 86_400) + field(2, lease))
        while connections[0].receive() is None:
            pass
        completed = completions(connections, load, lease)

        def run_for(seconds: float) -> list[float]:
            end, latencies = time.monotonic() + seconds, [next(completed)]
            while time.monotonic() < end:
                latencies.append(next(completed))
            return latencies

        run_for(load.warmup)
        before, own_cpu, begin = {pid: cpu_seconds([pid]) for pid in pids}, time.process_time(), time.monotonic()
        latencies = run_for(load.seconds)
        seconds, count = time.monotonic() - begin, len(latencies)
        costs = [(cpu_seconds([pid]) - before[pid]) / count * 1e6 for pid in pids]
        return {"requests": count, "seconds": seconds, "throughput": count / seconds, "p99_us": sorted(latencies)[count * 99 // 100] * 1e6,
                "server_cpu_s_per_million": sum(costs), "busiest_server_cpu_s_per_million": max(costs),
                "generator_cpu": (time.process_time() - own_cpu) / seconds}
