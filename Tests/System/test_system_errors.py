#!/usr/bin/env python3
"""What the system refuses a server, or does to it: none of this ends it, nor loses what it has.

The errors are made by a library that stands between the server and the system (shims.py).
"""
import contextlib
import errno
import os
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from harness import MARTLET, ROOT, Closed, RawClient, Skip, Suite, end_process, folder, free_base_port, wait_until
from shims import fault, preloaded

FOLDER = 73
NOBODY = 65534

suite = Suite("system errors")


class Node:
    """A `martlet serve` in `path`, with these settings as flags and variables beside ours."""

    def __init__(self, path: Path, *flags: str, variables: dict[str, str] | None = None,
                 program: Sequence[str] = (str(MARTLET),), user: int | None = None, base: int | None = None) -> None:
        self.base = base or free_base_port()
        self.log = path / "log"
        settings = {"node.data-dir": path / "data", "journal.segment-size": "1mb", "listen.plain": "off",
                    "listen.cluster": f"127.0.0.1:{self.base}", "listen.peer": f"127.0.0.1:{self.base + 10000}",
                    "listen.admin": f"127.0.0.1:{self.base + 80}"}
        words = [f"--{key}={value}" for key, value in settings.items()]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([*program, "serve", *words, *flags], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, user=user, env=os.environ | (variables or {}))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        end_process(self.process)

    def ask(self, *words: str) -> bytes:
        """The reply; empty when there is none."""
        with contextlib.suppress(OSError, Closed), RawClient("127.0.0.1", self.base, 2) as client:
            return client.run(*words)
        return b""

    def text(self) -> str:
        return self.log.read_text()

    def wait_for(self, reply: bytes, *words: str) -> None:
        """Until the reply begins so."""
        def comes() -> bool:
            assert self.process.poll() is None, self.text()[-2000:]
            return self.ask(*words).startswith(reply)
        wait_until(comes, 20, lambda: f"{words}: {self.ask(*words)!r}\n{self.text()[-2000:]}")


@suite.test
def unreadable_folder() -> None:
    """a folder that can't be read for a moment ends the start, and everything is there at the next one"""
    with folder() as path:
        with Node(path) as node:
            node.wait_for(b"+OK", "SET", "kept", "1")
        for call, place in (("readdir", "/journal-0"), ("access", "/journal-0.head"), ("access", "/identity"),
                            ("access", "/layout")):
            with Node(path, variables=fault(call, errno.EIO, place)) as node:
                assert node.process.wait(60) == FOLDER, f"{call} {place}: {node.text()}"
                assert f"{place}: i/o error" in node.text(), node.text()
        with Node(path) as node:
            node.wait_for(b"$1\r\n1", "GET", "kept")


@suite.test_each("fdatasync", "fsync")
def interrupted_sync(call: str) -> None:
    """a sync that a signal interrupts is made again"""
    with folder() as path, Node(path, variables=fault(call, errno.EINTR)) as node:
        for number in range(20):
            node.wait_for(b"+OK", "SET", f"key:{number}", "1")


@suite.test
def no_new_blocks() -> None:
    """where the log needs new blocks and there are none, writes are refused and reads go on, until there is room"""
    with folder() as path:
        full = path / "full"
        with Node(path, variables=fault("pwrite", errno.ENOSPC, "/segment-", while_there=full)) as node:
            node.wait_for(b"+OK", "SET", "kept", "1")
            full.touch()
            node.wait_for(b"-MISCONF Errors writing to the journal: No space left on device", "SET", "new", "1")
            assert node.ask("GET", "kept") == b"$1\r\n1\r\n"
            full.unlink()
            node.wait_for(b"+OK", "SET", "new", "2")


@suite.test
def reload_without_log_file() -> None:
    """`systemctl reload` is harmless without a log file, and needs no program that a small Debian lacks"""
    unit = (ROOT / "deploy/systemd/martlet.service").read_text()
    line = next(line for line in unit.splitlines() if line.startswith("ExecReload="))
    words = shlex.split(line.partition("=")[2].replace("$$", "$"))
    assert words[0] == "/bin/sh", words
    with folder() as path, Node(path) as node:
        node.wait_for(b"+OK", "SET", "key", "1")
        # The shell's own commands only.
        subprocess.run(words, check=True, env={"MAINPID": str(node.process.pid), "PATH": ""})
        node.wait_for(b"+OK", "SET", "key", "2")
        node.process.send_signal(signal.SIGTERM)
        assert node.process.wait(60) == 0, node.text()


@suite.test
def hanging_name() -> None:
    """a name whose servers don't answer keeps no other node from being found"""
    with folder() as path, contextlib.ExitStack() as stack:
        names = ("a", "b", "c")
        bases = {name: free_base_port() for name in names}
        seeds = ",".join(f"{name}.test:{base + 10000}" for name, base in bases.items())
        hangs = path / "hangs"

        def start(name: str) -> Node:
            (path / name).mkdir(exist_ok=True)
            return stack.enter_context(Node(
                path / name, "--cluster.secret", "a secret for tests", "--cluster.seeds", seeds, "--cluster.bootstrap", "auto",
                f"--advertise.peer={name}.test:{bases[name] + 10000}", base=bases[name],
                variables=fault("getaddrinfo", path="c.test", while_there=hangs)))
        nodes = {name: start(name) for name in names}
        for node in nodes.values():
            wait_until(lambda node=node: "is ready: cluster" in node.text(), 30, node.text)
        hangs.touch()
        end_process(nodes["c"].process)
        end_process(nodes["b"].process)
        # The node that stays asks for the lost one again and again.
        time.sleep(6)
        start("b")
        wait_until(lambda: any(node.ask("SET", "{key}", "1") == b"+OK\r\n" for node in nodes.values()), 30,
                   nodes["a"].text)


@suite.test
def only_version_six() -> None:
    """a node on `::` hears the others' packets where sockets have IPv6 only unless they ask for more"""
    if os.geteuid() != 0:
        raise Skip("needs root")
    script = 'ip link set lo up && echo 1 >/proc/sys/net/ipv6/bindv6only && exec "$@"'
    with folder() as path, Node(path, "--listen.peer=[::]:17000", "--advertise.host=127.0.0.1",
                                program=("unshare", "--net", "sh", "-c", script, "sh", str(MARTLET))) as node:
        wait_until(lambda: "started: peer" in node.text(), 20, node.text)
        # The system tells the sender at once when nobody takes a packet.
        probe = ("import socket; s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.connect(('127.0.0.1', 17000)); "
                 "s.send(b'x'); raise SystemExit(s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))")
        done = subprocess.run(["nsenter", "--target", str(node.process.pid), "--net", "python3", "-c", probe],
                              check=False, timeout=60)
        assert done.returncode == 0, os.strerror(done.returncode)


@suite.test
def changed_environment() -> None:
    """the program does what it is told, also when a preloaded library changes the environment"""
    done = subprocess.run([str(MARTLET), "health", "--connect", "127.0.0.1:1"], check=False, capture_output=True,
                          text=True, timeout=60, env=os.environ | preloaded() | {"SET_VARIABLE": "1"})
    assert done.returncode == 69 and "127.0.0.1:1 can't be reached" in done.stderr, (done.stdout, done.stderr)


@suite.test
def quiet_start() -> None:
    """a start by an ordinary user leaves nothing in the system's log"""
    if os.geteuid() != 0:
        raise Skip("needs root")
    with folder() as path:
        os.chown(path, NOBODY, NOBODY)
        # The user may not be allowed to look at the program's folder.
        program = shutil.copy(MARTLET, path / "martlet")
        with Node(path, program=(str(program),), variables=preloaded(), user=NOBODY) as node:
            wait_until(lambda: "is ready: cluster" in node.text(), 20, node.text)
            lines = node.text().splitlines()
            assert all(line[:2] == "20" for line in lines), lines


if __name__ == "__main__":
    suite.check_all()
    suite.end()
