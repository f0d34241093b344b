"""A node that returns from a disk snapshot, or with a corrupt last WAL write, loses no write and is repaired by itself."""
import pathlib
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest
from harness import MARTLET, wait_until
from test_copied_directories import NEW, OK, OLD, Trio, attempt, kill, run, topology
from test_founding import Server, servers

# Longer than the 1.5 s within which a snapshot looks like a crash at a peer's last contact.
OUTSIDE_WINDOW_SECONDS = 2.5
Snapshot = dict[pathlib.Path, bytes]


@pytest.fixture
def trio() -> Iterator[Trio]:
    with servers() as nodes:
        yield Trio(nodes)
        kill(*nodes)


def snapshot_of(node: Server) -> Snapshot:
    node.process.send_signal(signal.SIGSTOP)
    tasks = pathlib.Path(f"/proc/{node.process.pid}/task")
    wait_until(lambda: all(") T " in path.read_text() for path in tasks.glob("*/stat")), 10, "the node is paused")
    files = {path: path.read_bytes() for path in node.data.rglob("*") if path.is_file()}
    node.process.send_signal(signal.SIGCONT)
    return files


def roll_back(node: Server, files: Snapshot) -> None:
    """Like a disk snapshot, this leaves a valid copy marker."""
    for path in node.data.rglob("*"):
        if path.is_file() and path not in files:
            path.unlink()
    for path, contents in files.items():
        if path.name != "copy-marker":
            path.write_bytes(contents)


def assert_waits(forgetful: Server, peer: Server) -> None:
    def has_warned() -> bool:
        assert attempt(peer, "GET", "key") is None, "served without the only node that has the write"
        return all("may lack acknowledged writes" in node.warnings() for node in (forgetful, peer))
    wait_until(has_warned, 15, lambda: f"both nodes say why they wait: {peer.warnings()}")
    problems = [problem for problem in topology(peer)["problems"] if problem["code"] == "unconfirmed-data-directory"]
    assert problems and all("Start " in str(problem) and "martlet cluster recover" in str(problem) for problem in problems)


def assert_repaired(node: Server, other: Server) -> None:
    """The node completes a quorum without `other`."""
    node.wait_ready()
    wait_until(lambda: subprocess.run([MARTLET, "health", "--cluster", f"--connect=127.0.0.1:{node.admin_port}"],
                                      check=False, capture_output=True, timeout=60).returncode == 0, 20, node.warnings)
    kill(other)
    assert run(node, "SET", "other", "value") == OK
    assert run(node, "GET", "key") == NEW


@pytest.mark.parametrize("witness", ["stopped before the snapshot", "stopped after the snapshot"])
def test_snapshot_forms_no_quorum_with_a_node_that_was_down(trio: Trio, witness: str) -> None:
    a, b, c = trio.nodes
    if "before" in witness:
        kill(c)
        time.sleep(OUTSIDE_WINDOW_SECONDS)
    files = snapshot_of(b)
    time.sleep(OUTSIDE_WINDOW_SECONDS)
    if "after" in witness:
        kill(c)
    assert run(a, "SET", "key", "new") == OK
    kill(a, b)
    roll_back(b, files)
    trio.start(b, c)
    assert_waits(b, c)
    trio.start(a)
    assert_repaired(b, a)


@pytest.mark.parametrize("age", ["recent", "of an earlier start"])
def test_rolled_back_follower_is_repaired(trio: Trio, age: str) -> None:
    a, b, c = trio.nodes
    files = snapshot_of(b)
    if age != "recent":
        kill(b)
        trio.start(b)
        b.wait_ready()
    for _ in range(20):
        assert run(c, "SET", "key", "new") == OK
    kill(b)
    roll_back(b, files)
    trio.start(b)
    assert_repaired(b, a)


@pytest.mark.parametrize("part", ["value", "batch header"])
def test_corrupt_last_write_is_not_lost(trio: Trio, part: str) -> None:
    a, b, c = trio.nodes
    kill(a)
    assert run(c, "SET", "key", "new") == OK
    kill(b, c)
    flipped = 0
    for path in b.data.glob("journal-*/segment-*.log"):
        contents = bytearray(path.read_bytes())
        if (place := contents.find(b"\r\nnew\r\n")) >= 0:
            contents[place + 2 if part == "value" else contents.rindex(b"MBAT", 0, place)] ^= 1
            path.write_bytes(contents)
            flipped += 1
    assert flipped == 1
    # A second start finds a clean WAL, and must remember.
    trio.start(b)
    wait_until(lambda: "the last write is invalid" in b.log.read_text() and topology(b).get("directory"), 10, "the node has started")
    kill(b)
    trio.start(a, b)
    assert_waits(b, a)
    trio.start(c)
    assert_repaired(b, c)


@pytest.mark.parametrize("order", ["together", "one by one"])
def test_killed_majority_resumes_without_the_third_node(trio: Trio, order: str) -> None:
    a, b, c = trio.nodes
    for node in (c, b, a):
        kill(node)
        if order == "one by one":
            time.sleep(OUTSIDE_WINDOW_SECONDS)
    trio.start(a, b)
    assert run(b, "GET", "key") == OLD


def test_operator_can_override_the_wait(trio: Trio) -> None:
    a, b, c = trio.nodes
    kill(c)
    time.sleep(OUTSIDE_WINDOW_SECONDS)
    kill(a, b)
    trio.start(b, c)
    assert_waits(b, c)
    subprocess.run([MARTLET, "cluster", "recover", "--yes", f"--connect=127.0.0.1:{b.admin_port}"], check=True, timeout=120)
    assert run(c, "GET", "key") == OLD
