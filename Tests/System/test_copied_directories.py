"""Nodes that start on a copy of their data directory: a stale one loses no write, and a current one needs no flag."""
import contextlib
import json
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Iterator

import pytest

from harness import MARTLET, Closed, RawClient, admin, wait_until
from test_founding import Server, flags, servers

OLD, NEW, OK = b"$3\r\nold\r\n", b"$3\r\nnew\r\n", b"+OK\r\n"


def topology(node: Server) -> dict:
    status, body = admin({"admin_port": node.admin_port}, "/topology")
    return json.loads(body) if status == 200 else {}


def attempt(node: Server, *words: str) -> bytes | None:
    """The reply, unless the node is unavailable."""
    with contextlib.suppress(OSError, Closed), RawClient(node.host, node.base, timeout=0.5) as client:
        reply = client.run(*words)
        return None if reply.startswith(b"-") else reply
    return None


def run(node: Server, *words: str) -> bytes:
    return wait_until(lambda: attempt(node, *words), 10, lambda: f"{words} is answered: {node.missing()}")


def kill(*nodes: Server) -> None:
    for node in nodes:
        node.process.kill()
        node.process.wait()


def copy_of(node: Server) -> pathlib.Path:
    return shutil.copytree(node.data, f"{node.data}-copy")


def live_copy_of(node: Server) -> pathlib.Path:
    """Peers can't recognize this copy by its start history."""
    node.process.send_signal(signal.SIGSTOP)
    tasks = pathlib.Path(f"/proc/{node.process.pid}/task")
    wait_until(lambda: all(") T " in path.read_text() for path in tasks.glob("*/stat")), 10, "the node is paused")
    copy = copy_of(node)
    node.process.send_signal(signal.SIGCONT)
    return copy


def restore(node: Server, copy: pathlib.Path) -> None:
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)


def assert_waits(copy: Server, peer: Server) -> None:
    def has_warned() -> bool:
        assert attempt(peer, "GET", "key") is None, "served without the only node that has the write"
        return "data directory is a copy" in copy.warnings()
    wait_until(has_warned, 10, "the copy says why it waits")


def wait_caught_up(node: Server) -> None:
    wait_until(lambda: "copied data directory has caught up" in node.log.read_text(), 10, node.warnings)


class Trio:
    """Three nodes, of which the last leads the shard of database 0."""

    def __init__(self, nodes: list[Server]) -> None:
        self.flags = [*flags(nodes), "--node.loops=2"]
        self.start(*nodes)
        for node in nodes:
            node.wait_ready()
        assert run(nodes[0], "SET", "key", "old") == OK
        leader = wait_until(
            lambda: next((shard.get("leader") for shard in topology(nodes[0])["shards"] if shard["keys"]), None),
            10, "the key's shard is reported")
        self.nodes = sorted(nodes, key=lambda node: topology(node)["node"] == leader)

    def start(self, *nodes: Server) -> None:
        for node in nodes:
            node.start(*self.flags)


@pytest.fixture
def trio() -> Iterator[Trio]:
    with servers() as nodes:
        made = Trio(nodes)
        yield made
        kill(*nodes)


def test_stale_copy_forms_no_quorum_with_a_node_that_was_down(trio: Trio) -> None:
    a, b, c = trio.nodes
    kill(c, b)
    copy = copy_of(b)
    trio.start(b)
    assert run(a, "SET", "key", "new") == OK
    kill(a, b)
    restore(b, copy)
    # A restart must not make the copy look like an original.
    trio.start(b)
    wait_until(lambda: topology(b).get("directory"), 10, "the copy has started")
    kill(b)
    trio.start(b, c)
    assert_waits(b, c)
    trio.start(a)
    assert run(c, "GET", "key") == NEW
    wait_caught_up(b)


def test_stale_copy_gives_no_quorum_to_a_deposed_leader(trio: Trio) -> None:
    a, b, c = trio.nodes
    c.process.send_signal(signal.SIGSTOP)
    # New processes have no links to the paused leader, whose socket buffers would otherwise tell it the next term.
    kill(a, b)
    trio.start(b)
    wait_until(lambda: topology(b).get("directory"), 10, "the node has started")
    copy = live_copy_of(b)
    trio.start(a)
    assert run(a, "SET", "key", "new") == OK
    kill(a, b)
    restore(b, copy)
    trio.start(b)
    wait_until(lambda: topology(b).get("directory"), 10, "the copy has started")
    c.process.send_signal(signal.SIGCONT)
    assert_waits(b, c)
    trio.start(a)
    wait_caught_up(b)
    kill(a)
    assert run(b, "GET", "key") == NEW


def test_copy_of_a_whole_cluster_opens_and_then_restarts_normally(trio: Trio) -> None:
    a, b, _ = trio.nodes
    kill(*trio.nodes)
    for node in trio.nodes:
        restore(node, copy_of(node))
    trio.start(*trio.nodes)
    for node in trio.nodes:
        wait_caught_up(node)
    kill(*trio.nodes)
    b.data = b.data.rename(f"{b.data}-renamed")
    trio.start(a, b)
    assert run(b, "GET", "key") == OLD


@pytest.mark.parametrize("way_out", ["delete the marker", "recover"])
def test_moved_directory_can_serve_while_a_node_is_down(trio: Trio, way_out: str) -> None:
    a, b, _ = trio.nodes
    kill(*trio.nodes)
    restore(b, copy_of(b))
    trio.start(a, b)
    assert_waits(b, a)
    wait_until(lambda: "runs on a copied data directory" in a.warnings(), 10, "the peer names the cause too")
    if way_out == "recover":
        subprocess.run([MARTLET, "cluster", "recover", "--yes", f"--connect=127.0.0.1:{a.admin_port}"],
                       check=True, timeout=120)
    else:
        assert f"delete {b.data}/copy-marker" in b.warnings()
        kill(b)
        (b.data / "copy-marker").unlink()
        trio.start(b)
    assert run(b, "GET", "key") == OLD


def test_peer_explains_an_outage_that_a_copy_causes(trio: Trio) -> None:
    a, b, c = trio.nodes
    kill(b, c)
    restore(b, copy_of(b))
    trio.start(b)

    def problems() -> str:
        return str(topology(a).get("problems"))
    wait_until(lambda: "2 of 2 shards can't elect a leader" in problems(), 30, problems)
    assert not any(text in problems() for text in ("delayed", "one more node failure", "cluster recover"))
    trio.start(c)
    wait_until(lambda: "copied" not in problems(), 30, problems)


def test_health_tells_a_node_from_its_empty_twin(trio: Trio) -> None:
    node = trio.nodes[0]
    kill(node)
    volume, node.data = node.data, node.data.with_name("unmounted")
    trio.start(node)
    node.wait_unready("martlet cluster replace")
    twin = topology(node)["node"]
    node.stop()
    node.data = volume
    trio.start(node)

    def health() -> str:
        return subprocess.run([MARTLET, "health", "--cluster", f"--connect=127.0.0.1:{node.admin_port}"],
                              capture_output=True, text=True, timeout=60).stderr
    wait_until(lambda: f"(ID {twin}," in (text := health()) and f"martlet cluster forget {twin}" in text, 30, health)


def test_single_node_opens_a_copy_that_was_restored_in_place() -> None:
    with servers(1) as (node,):
        node.start()
        assert run(node, "SET", "key", "old") == OK
        kill(node)
        copy = copy_of(node)
        node.start()
        node.wait_ready()
        kill(node)
        assert "is a copy" not in node.log.read_text()
        for journal in node.data.glob("journal-*/"):
            shutil.rmtree(journal)
        shutil.copytree(copy, node.data, dirs_exist_ok=True)
        node.start()
        wait_caught_up(node)
        assert run(node, "GET", "key") == OLD
