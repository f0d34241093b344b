"""Single Martlet and Redis processes, for measuring memory and startup time."""
import abc
import contextlib
import pathlib
import re
import subprocess
import time

import harness

from .processes import resident_bytes


class Server(abc.ABC):
    """A server process in a folder of its own, which can be stopped and started again."""

    # What INFO says while a snapshot or a rewrite is under way.
    BUSY = re.compile(rb"(rdb_bgsave|aof_rewrite)_in_progress:1")

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.port = harness.free_base_port()

    @abc.abstractmethod
    def words(self) -> list[str]:
        """The command line."""

    def start(self) -> None:
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                self.words(), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self) -> None:
        """SIGTERM; the server must end cleanly."""
        self.process.terminate()
        status = self.process.wait(60)
        assert status in (0, -15, 143), f"status {status}: {self.log()}"

    def log(self) -> str:
        return (self.folder / "log").read_text()[-2000:]

    def connect(self) -> harness.RawClient:
        return harness.RawClient("127.0.0.1", self.port, 30)

    def resident(self) -> int:
        return resident_bytes(self.process.pid)

    def settled(self) -> int:
        """Resident bytes, once nothing is being written and they no longer change."""
        last, since = self.resident(), time.monotonic()
        with self.connect() as client:
            while time.monotonic() - since < 2:
                time.sleep(0.1)
                now = self.resident()
                if abs(now - last) > 1 << 16 or self.BUSY.search(client.run("INFO")):
                    last, since = now, time.monotonic()
        return last

    def wait_answer(self, key: str, expected: bytes, seconds: float = 120) -> None:
        """Asks every 2 ms, each time by a new connection, until the answer is right."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert self.process.poll() is None, self.log()
            with contextlib.suppress(OSError, harness.Closed), self.connect() as client:
                if client.run("GET", key) == expected:
                    return
            time.sleep(0.002)
        raise AssertionError(f"GET {key} is not answered: {self.log()}")


class Martlet(Server):
    def words(self) -> list[str]:
        return [str(harness.MARTLET), "serve", "--node.data-dir", "data",
                "--limits.entry-cache", "16mb", "--listen.cluster", f"127.0.0.1:{self.port}",
                "--listen.peer", f"127.0.0.1:{self.port + 10000}",
                "--listen.admin", f"127.0.0.1:{self.port + 80}", "--listen.plain", "off"]


class Redis(Server):
    def words(self) -> list[str]:
        return ["redis-server", "--port", str(self.port), "--bind", "127.0.0.1", "--save", "",
                "--appendonly", "yes", "--appendfsync", "everysec"]
