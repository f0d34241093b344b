"""Drives the programs of Tests/System/clients/counters.

A program takes a mode and addresses, and keeps one client with default options. For each input line it increments that key and
prints one line: the result or the error. It prints `unsupported` if its library lacks the mode.
"""
import contextlib
import itertools
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

from harness import ROOT
from partitions.network import CLIENTS, command_on
from recovery.verdict import Request

PROGRAMS = ROOT / "Tests/System/clients/counters"
INTERVAL_SECONDS = 0.1
Command = list[str | pathlib.Path]


def installed(scratch: pathlib.Path) -> dict[str, Command]:
    """The clients of tools/setup --extended."""
    subprocess.run(["go", "build", "-o", scratch / "go-redis-5", PROGRAMS / "go-redis-5.go"], check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(scratch / "go-cache")})
    python: Command = [sys.executable, PROGRAMS / "python.py"]
    return {
        "redis-py": [*python, "redis"],
        "redis-py asyncio": [*python, "redis.asyncio"],
        "valkey-py": [*python, "valkey"],
        "coredis": [*python, "coredis"],
        "Valkey GLIDE": [*python, "glide"],
        "ruby-redis": ["ruby", PROGRAMS / "ruby.rb", "redis"],
        "Predis": ["php", PROGRAMS / "php.php", "predis"],
        "phpredis": ["php", PROGRAMS / "php.php", "phpredis"],
        "go-redis 5": [scratch / "go-redis-5"],
        "node-redis 4": ["env", "NODE_PATH=/usr/share/nodejs", "node", PROGRAMS / "node.js", "redis"],
    }


class Client:
    """A program on the clients' host that gets one request at a time, each for a new key with the next prefix."""

    def __init__(self, command: Command, prefixes: list[str], log: pathlib.Path) -> None:
        self.requests: list[Request] = []
        self.is_supported = True
        self._log = log
        with log.open("ab") as errors:
            self._process = subprocess.Popen(command_on(CLIENTS, *command), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                             stderr=errors, bufsize=0, process_group=0)
        self._thread = threading.Thread(target=self._drive, args=(prefixes,), daemon=True)
        self._thread.start()

    def has_exited(self) -> bool:
        return not self._thread.is_alive()

    def has_started(self) -> bool:
        assert not (self.has_exited() and self.is_supported), f"{self._log.stem} exited: {self._log.read_text()}"
        return not self.is_supported or any(request.is_acknowledged for request in self.requests)

    def stop(self) -> None:
        if self._process.returncode is None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._thread.join()

    def _drive(self, prefixes: list[str]) -> None:
        assert self._process.stdin and self._process.stdout
        with self._process.stdin as keys, self._process.stdout as replies:
            for number, prefix in enumerate(itertools.cycle(prefixes)):
                key, sent = f"{prefix}:{number}", time.monotonic()
                with contextlib.suppress(BrokenPipeError):
                    keys.write(f"{key}\n".encode())
                reply = replies.readline().decode(errors="replace")
                self.is_supported = reply != "unsupported\n"
                if not reply or not self.is_supported:
                    return
                self.requests.append(Request(key, sent, time.monotonic(), reply.strip()))
                time.sleep(INTERVAL_SECONDS)
