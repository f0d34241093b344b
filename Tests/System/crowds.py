"""Many connections that run the same function at once."""
import concurrent.futures
import socket
import threading
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from harness import request

SIZE = 50
MODES = ("one by one", "pipeline", "MULTI")

Command = Sequence[str | int | float]
Result = TypeVar("Result")


class Client:
    """One connection, which never retries. Replies are plain RESP2 values, and an error reply raises."""

    def __init__(self, port: int, number: int) -> None:
        self.number = number
        self._socket = socket.create_connection(("127.0.0.1", port), 60)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb")

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def __call__(self, *words: str | int | float) -> Any:
        return self.pipeline([words])[0]

    def pipeline(self, commands: Sequence[Command]) -> list[Any]:
        self._socket.sendall(b"".join(map(request, commands)))
        return [self._read() for _ in commands]

    def _read(self) -> Any:
        line = self._input.readline().decode()
        kind, rest = line[:1], line[1:-2]
        match kind:
            case "+":
                return rest
            case ":":
                return int(rest)
            case "$" | "*" if rest == "-1":
                return None
            case "$":
                return self._input.read(int(rest) + 2)[:-2].decode()
            case "*":
                return [self._read() for _ in range(int(rest))]
        raise AssertionError(line or "the server closed the connection")

    def transaction(self, *commands: Command) -> Any:
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]

    def batch(self, commands: Sequence[Command], mode: str) -> list[Any]:
        """Sends independent commands in one of the MODES. Transactions have five commands, and are pipelined."""
        if mode == "one by one":
            return [self(*command) for command in commands]
        if mode == "pipeline":
            return self.pipeline(commands)
        wrapped = [command for start in range(0, len(commands), 5) for command in (["MULTI"], *commands[start:start + 5], ["EXEC"])]
        replies = self.pipeline(wrapped)
        return [item for command, reply in zip(wrapped, replies, strict=True) if command == ["EXEC"] for item in reply]


class Crowd:
    """SIZE clients of one port, each with a thread. Calling it runs a command on a further connection."""

    def __init__(self, port: int) -> None:
        self._clients = [Client(port, number) for number in range(SIZE)]
        self._observer = Client(port, SIZE)
        self._threads = concurrent.futures.ThreadPoolExecutor(SIZE)

    def close(self) -> None:
        for client in (*self._clients, self._observer):
            client.close()
        self._threads.shutdown()

    def __call__(self, *words: str | int | float) -> Any:
        return self._observer(*words)

    def each(self, work: Callable[[Client], Result]) -> list[Result]:
        """Starts `work` on all clients together, and returns their results in order."""
        barrier = threading.Barrier(SIZE)

        def start(client: Client) -> Result:
            barrier.wait()
            return work(client)

        futures = [self._threads.submit(start, client) for client in self._clients]
        concurrent.futures.wait(futures)
        return [future.result() for future in futures]

    def batches(self, count: int, command: Callable[[str], Command], mode: str) -> list[list[Any]]:
        """Each client's replies to `count` commands. `command` gets a name that no other call gets."""
        return self.each(lambda client: client.batch([command(f"{client.number}:{step}") for step in range(count)], mode))

    def replies(self, count: int, command: Callable[[str], Command], mode: str) -> list[Any]:
        return [reply for batch in self.batches(count, command, mode) for reply in batch]
