#!/usr/bin/env python3
"""Servers that were started before they were configured, or are configured differently: none serves the wrong data, and
each says what to correct.
"""
import contextlib
import json
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

from harness import MARTLET, RawClient, Suite, admin, end_process, folder, free_base_port, wait_until

SECRET = "0123456789abcdef"

suite = Suite("founding")


class Server:
    """A machine of its own, as far as a loopback address is one."""

    def __init__(self, path: pathlib.Path, number: int, base: int) -> None:
        self.data = path / f"data-{number}"
        self.log = path / f"log-{number}"
        self.host = f"127.0.1.{number}"
        self.base = base
        self.peer = f"{self.host}:{base + 2}"
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, *flags: str) -> None:
        listeners = {"plain": 0, "cluster": 1, "peer": 2}
        words = [f"--listen.{name}={self.host}:{self.base + place}" for name, place in listeners.items()]
        # The harness asks for the admin listener on 127.0.0.1.
        words.append(f"--listen.admin=127.0.0.1:{self.admin_port}")
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [str(MARTLET), "serve", f"--node.data-dir={self.data}", "--journal.segment-size=1mb",
                 "--cluster.shards=2", *words, *flags],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    @property
    def admin_port(self) -> int:
        return self.base + 10 + int(self.host.rpartition(".")[2])

    def stop(self) -> None:
        if self.process:
            end_process(self.process)

    def empty(self) -> None:
        self.stop()
        shutil.rmtree(self.data)

    def missing(self) -> str | None:
        """Why it isn't ready; empty when it is, and None when it doesn't answer."""
        status, body = admin({"admin_port": self.admin_port}, "/readyz")
        return "; ".join(json.loads(body)["missing"]) if status else None

    def warnings(self) -> str:
        status, body = admin({"admin_port": self.admin_port}, "/readyz")
        return "; ".join(json.loads(body)["warnings"]) if status else ""

    def wait_ready(self) -> None:
        wait_until(lambda: self.missing() == "", 30, lambda: f"{self.host} is ready: {self.missing()}")

    def wait_unready(self, why: str) -> str:
        return wait_until(lambda: (text := self.missing()) and why in text and text, 30,
                          lambda: f"{self.host} says that {why!r}: {self.missing()}")

    def run(self, *words: str) -> bytes:
        with RawClient(self.host, self.base) as client:
            return client.run(*words)


@contextlib.contextmanager
def servers(count: int = 3) -> Iterator[list[Server]]:
    with folder() as path:
        base = free_base_port()
        made = [Server(path, number + 1, base) for number in range(count)]
        try:
            yield made
        finally:
            for server in made:
                server.stop()


def seed_flags(members: list[Server]) -> list[str]:
    return ["--cluster.seeds=" + ",".join(member.peer for member in members), f"--cluster.secret={SECRET}"]


def flags(members: list[Server]) -> list[str]:
    """Seeds that bootstrap without `martlet cluster init`."""
    return [*seed_flags(members), "--cluster.bootstrap=auto"]


@suite.test
def founded_apart() -> None:
    """three servers that founded clusters before they had seeds refuse clients, and become one cluster when emptied"""
    with servers() as three:
        for server in three:
            server.start()
            server.wait_ready()
            server.stop()
        for server in three:
            server.start(*flags(three))
        for server in three:
            # They are named as they answer.
            for other in three:
                if other != server:
                    text = server.wait_unready(f"{other.peer} has ")
            assert str(server.data) in text and "empty their data directories" in text, text
            assert server.run("SET", "who", server.host).startswith(b"-CLUSTERDOWN "), server.host
        for server in three:
            server.empty()
        for server in three:
            server.start(*flags(three))
        for server in three:
            server.wait_ready()
        assert three[0].run("SET", "who", "one") == b"+OK\r\n"
        assert {server.run("GET", "who") for server in three} == {b"$3\r\none\r\n"}


@suite.test
def newcomer() -> None:
    """a cluster goes on beside a server that has founded its own, and both say which folder to empty"""
    with servers(4) as four:
        *three, late = four
        for server in three:
            server.start(*flags(three))
        late.start()
        for server in four:
            server.wait_ready()
        assert three[0].run("SET", "who", "one") == b"+OK\r\n"
        late.stop()
        late.start(*flags(three))
        text = late.wait_unready("there are other clusters")
        assert f"empty {late.data}" in text, text
        assert late.run("GET", "who").startswith(b"-CLUSTERDOWN ")
        for server in three:
            wait_until(lambda server=server: f"{late.peer} has another cluster" in server.warnings(), 30,
                       lambda server=server: f"{server.host} names the newcomer: {server.warnings()}")
            assert server.missing() == "" and server.run("GET", "who") == b"$3\r\none\r\n"
        late.empty()
        late.start(*flags(three))
        late.wait_ready()
        assert late.run("GET", "who") == b"$3\r\none\r\n"


@suite.test
def emptied_founder() -> None:
    """a cluster that grew from one server goes on when that one starts empty, and its advice brings the server back"""
    with servers(4) as four:
        first, *others = four
        quick = ["--cluster.join-delay=1s", "--cluster.leave-delay=2s", "--cluster.balance-period=5s"]
        first.start(f"--cluster.secret={SECRET}", *quick)
        first.wait_ready()
        assert first.run("SET", "who", "one") == b"+OK\r\n"
        for server in others:
            server.start(*flags([first]), *quick)
        for server in others:
            server.wait_ready()
        status = json.loads(admin({"admin_port": first.admin_port}, "/topology")[1])
        subprocess.run([str(MARTLET), "cluster", "remove", status["node"], "--connect",
                        f"127.0.0.1:{others[0].admin_port}"], check=True, timeout=180, capture_output=True)
        first.empty()
        first.start(f"--cluster.secret={SECRET}")
        text = first.wait_unready("expects it to be a member of existing cluster")
        assert first.run("SET", "who", "two").startswith(b"-LOADING ")
        for server in others:
            assert server.run("GET", "who") == b"$3\r\none\r\n", server.missing()
        named = [server for server in others if f"add {server.peer} to cluster.seeds" in text]
        assert len(named) == 1, text
        first.stop()
        first.start(*flags(named))
        first.wait_ready()
        assert first.run("GET", "who") == b"$3\r\none\r\n"


@suite.test
def service() -> None:
    """a service waits until it is told what it is, and keeps serving what it has"""
    with servers(1) as (server,):
        server.start("--service")
        server.wait_unready("cluster.standalone = true")
        server.stop()
        server.start("--service", "--cluster.standalone=true")
        server.wait_ready()
        assert server.run("SET", "key", "value") == b"+OK\r\n"
        server.stop()
        server.start("--service")
        server.wait_ready()
        assert server.run("GET", "key") == b"$5\r\nvalue\r\n"


@suite.test
def copied_host() -> None:
    """two servers with the same host found no cluster, say why, and do when one is corrected"""
    with servers() as three:
        for server in three:
            server.start(*flags(three), f"--advertise.peer={three[0 if server is three[1] else three.index(server)].peer}")
        for server in three:
            server.wait_unready(f"both advertise {three[0].peer}")
        three[1].stop()
        three[1].start(*flags(three))
        for server in three:
            server.wait_ready()


@suite.test
def passwords() -> None:
    """a password that differs on one server is named by all"""
    with servers() as three:
        for server in three:
            server.start(*flags(three), f"--security.password={'other' if server is three[2] else 'one'}")
        for server in three:
            server.wait_ready()
            wait_until(lambda server=server: "security.password" in server.warnings(), 30,
                       lambda server=server: f"{server.host} warns: {server.warnings()}")


@suite.test
def lost_disks() -> None:
    """after the loss of most disks, a list with a server that is gone is named, and a corrected one founds a cluster"""
    with servers() as three:
        gone = Server(three[0].data.parent, 9, three[0].base)
        stale = flags([*three[:2], gone])
        for server in three:
            server.start(*stale)
        for server in three[:2]:
            text = server.wait_unready(f"no answer from {gone.peer}")
            assert "replace it in cluster.seeds" in text, text
        for server in three:
            server.stop()
            server.start(*flags(three))
        for server in three:
            server.wait_ready()


if __name__ == "__main__":
    suite.check_all()
    suite.end()
