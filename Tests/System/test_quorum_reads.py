"""With default settings, a leader answers only what a quorum has confirmed, and logs no read or empty poll for that."""
import contextlib
import os
import pathlib
import select
import signal
import subprocess

import harness
import pytest
from harness import request
from pipelines import Connection, leader_of

POLL = ("EVAL", "return redis.call('lpop', KEYS[1])", 1, "jobs")
UNLOGGED = [(("GET", "x"), b"1"), (("DEL", "session"), 0), (("SET", "x", 2, "NX"), None), (("LPOP", "jobs"), None), (POLL, None)]


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3) as started:
        started.hold_leaders()
        with Connection(started.nodes[0]["plain_port"]) as client:
            client.run("SET", "x", 1)
            client.run(*POLL)
        yield started


@pytest.mark.parametrize(("words", "reply"), UNLOGGED)
def test_a_leader_that_hears_no_follower_answers_nothing(nodes, words, reply):
    leader = nodes.nodes[leader_of(nodes) - 1]
    with Connection(leader["plain_port"]) as client, Connection(leader["plain_port"]) as other:
        assert client.run(*words) == reply
        with contextlib.ExitStack() as stopped:
            for node in nodes.nodes:
                if node is not leader:
                    os.kill(node["pid"], signal.SIGSTOP)
                    stopped.callback(os.kill, node["pid"], signal.SIGCONT)
                    harness.wait_until(lambda pid=node["pid"]: is_stopped(pid), 10, "the follower has stopped")
            client.socket.sendall(request(words))
            # Each takes an iteration of the leader's event loop.
            for _ in range(3):
                other.run("PING")
            assert not select.select([client.socket], [], [], 0)[0]
        assert client.reply() == reply


@pytest.mark.parametrize("words", [("XREADGROUP", "GROUP", "g", "c", "STREAMS", "missing", ">"), ("LPOP", "x"), ("LLEN", "x")])
def test_an_error_counts_once(nodes, words):
    with Connection(nodes.nodes[leader_of(nodes) - 1]["plain_port"]) as client:
        before = client.info("total_error_replies")
        client.socket.sendall(request(words))
        assert client.socket.recv(1000).startswith(b"-")
        assert client.info("total_error_replies") == before + 1


def is_stopped(pid):
    return all(stat.read_text().rpartition(")")[2].split()[0] == "T" for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"))


def test_reads_and_empty_polls_are_not_logged_beside_a_spread_rule(nodes):
    subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--add", "c:"], check=True, timeout=300)
    requests = [*UNLOGGED, *((("GET", f"c:{number}"), None) for number in range(20))]
    for node in nodes.nodes:
        with Connection(node["plain_port"]) as client:
            before = client.info("martlet_entries_applied")
            for words, reply in requests * 40:
                assert client.run(*words) == reply
            # The end of the move and the periodic state checks are logged too. One kind of request alone would add 40.
            assert client.info("martlet_entries_applied") - before < 40
