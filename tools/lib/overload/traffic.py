"""Applications that send requests at a fixed rate however slowly they are answered, time out, and retry."""
import collections
import dataclasses
import selectors
import socket
import time

# redis-py, Jedis and go-redis close a connection whose request has timed out, and retry on another one.
TIMEOUT_SECONDS = 1.0
ATTEMPTS = 3
# Keeps the connections of a long run within the ephemeral ports.
SOURCE_ADDRESSES = [f"127.0.0.{number}" for number in range(2, 10)]


@dataclasses.dataclass
class Call:
    """One call of the application, in seconds since the traffic began."""
    issued: float
    attempts: int = 0
    attempted: float = 0
    # None if every attempt failed.
    answered: float | None = None


class Traffic:
    """A pool of connections with one request each. A reply must be one line."""

    def __init__(self, port: int, request: bytes) -> None:
        self.port, self.request = port, request
        self.calls: list[Call] = []
        self.errors: collections.Counter[str] = collections.Counter()
        self.most_connections = 0
        self._selector = selectors.DefaultSelector()
        self._idle: list[socket.socket] = []
        # In the order of their attempts.
        self._busy: dict[socket.socket, Call] = {}
        self._opened = 0
        self._start = time.monotonic()

    def now(self) -> float:
        return time.monotonic() - self._start

    def close(self) -> None:
        for connection in [*self._idle, *self._busy]:
            connection.close()
        self._selector.close()

    def saturate(self, connections: int, seconds: float) -> float:
        """Keeps that many calls in progress. Returns the calls answered per second."""
        start = self.now()
        while self.now() < start + seconds:
            while len(self._busy) < connections:
                self._issue(self.now())
            self._poll(0.01)
        return self.answered_per_second(start, start + seconds)

    def offer(self, rate: float, seconds: float) -> None:
        """Issues calls at a fixed rate. Some may still be in progress afterwards."""
        start, count = self.now(), 0
        while (now := self.now()) < start + seconds:
            while (due := start + count / rate) <= now:
                self._issue(due)
                count += 1
            self._poll(min(0.005, due - now))

    def finish(self) -> None:
        while self._busy:
            self._poll(0.01)

    def answered_per_second(self, start: float, end: float) -> float:
        return sum(call.answered is not None and start <= call.answered < end for call in self.calls) / (end - start)

    def _issue(self, due: float) -> None:
        self.calls.append(Call(due))
        self._attempt(self.calls[-1])

    def _attempt(self, call: Call) -> None:
        if call.attempts == ATTEMPTS:
            return
        call.attempts += 1
        call.attempted = self.now()
        if self._idle:
            connection = self._idle.pop()
        else:
            connection = socket.socket()
            connection.setblocking(False)
            connection.bind((SOURCE_ADDRESSES[self._opened % len(SOURCE_ADDRESSES)], 0))
            connection.connect_ex(("127.0.0.1", self.port))
            self._opened += 1
            self._selector.register(connection, selectors.EVENT_READ)
        self._busy[connection] = call
        self.most_connections = max(self.most_connections, len(self._busy) + len(self._idle))
        try:
            connection.send(self.request)
        except BlockingIOError:
            self._selector.modify(connection, selectors.EVENT_WRITE)
        except OSError:
            self._fail(connection, "disconnected")

    def _fail(self, connection: socket.socket, reason: str) -> None:
        self.errors[reason] += 1
        self._selector.unregister(connection)
        connection.close()
        if connection in self._busy:
            self._attempt(self._busy.pop(connection))
        else:
            self._idle.remove(connection)

    def _poll(self, seconds: float) -> None:
        for key, events in self._selector.select(seconds):
            connection = key.fileobj
            assert isinstance(connection, socket.socket)
            if connection.fileno() < 0:
                continue
            try:
                if events & selectors.EVENT_WRITE:
                    connection.send(self.request)
                    self._selector.modify(connection, selectors.EVENT_READ)
                    continue
                reply = connection.recv(4096)
            except OSError:
                reply = b""
            if not reply or reply.startswith(b"-"):
                self._fail(connection, reply[1:].split(b" ")[0].decode() or "disconnected")
            else:
                self._busy.pop(connection).answered = self.now()
                self._idle.append(connection)
        while self._busy:
            connection, call = next(iter(self._busy.items()))
            if self.now() < call.attempted + TIMEOUT_SECONDS:
                break
            self._fail(connection, "timeout")
