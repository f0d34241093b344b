"""Large scripts in several databases at once: one passes maxmemory, none fails because of another, and replay repeats each decision."""
import contextlib
import resource
import struct
import subprocess

import harness
import pytest
from dump_payloads import sealed
from pipelines import Connection, Refused
from test_point_in_time import RETAINED, data, martlet, point, wait_reaches

LOAD = "local v = string.rep('x', 10000) for i = 1, ARGV[1] do redis.call('SET', i, v) end return redis.call('DBSIZE')"
DATABASES = range(8)


def load_all(nodes, count, refusals=("OOM ",)):
    """Sends one script per database, all at once and through all nodes. A refused one counts as 0 keys."""
    def outcome(client):
        try:
            return client.reply()
        except Refused as error:
            assert str(error).startswith(refusals)
            return 0

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(nodes.nodes[n % nodes.count]["plain_port"], n)) for n in DATABASES]
        for client in clients:
            # The forecast learns that the script is small.
            client.run_all([harness.request(["EVAL", LOAD, 0, 0])] * 3, 1)
        for client in clients:
            client.socket.sendall(harness.request(["EVAL", LOAD, 0, count]))
        return [outcome(client) for client in clients]


def sizes(nodes):
    with Connection(nodes.nodes[0]["plain_port"]) as client:
        return [client.run("SELECT", n) and client.run("DBSIZE") for n in DATABASES]


@pytest.mark.parametrize("loops", [1, 2])
def test_one_script_passes_maxmemory_and_replay_agrees(loops):
    settings = (*harness.CALM, *RETAINED, "limits.max-memory=64mb", f"node.loops={loops}")
    with harness.cluster(3, settings) as nodes, harness.cluster(1) as target:
        nodes.hold_leaders()
        stored = load_all(nodes, 4000)
        assert sorted(stored) == [0] * 6 + [4000] * 2
        moment = point(harness.client_of(nodes, 1))
        wait_reaches(moment, data(nodes))
        for node in nodes.nodes:
            nodes.kill(node["number"])
        martlet("recover", data(nodes), "--to", moment, "--out", target.path / "backup")
        subprocess.run([harness.MARTLET, "restore", target.path / "backup", "--connect", "{}:{}".format(*target.addresses()[0])],
                       check=True)
        assert sizes(target) == stored
        nodes.start()
        nodes.wait_ready()
        assert sizes(nodes) == stored


def test_workers_fit_into_the_address_space():
    """Eight threads' arenas and two loads of 300 MB would exceed it."""
    with harness.cluster(1, (*harness.CALM, "limits.max-memory=400mb")) as nodes:
        nodes.kill(1)
        subprocess.run([harness.MARTLET, "local", "restart", "1", "--dir", nodes.path], check=True,
                       preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (2400 << 20, 2400 << 20)))
        nodes.wait_ready()
        stored = load_all(nodes, 30_000, refusals=("OOM ", "ERR the script was ended when it had reached its memory limit"))
        assert stored.count(30_000) in (1, 2) and sizes(nodes) == stored


@pytest.fixture(scope="module")
def single():
    with harness.cluster(1, (*harness.CALM, "limits.max-memory=1gb")) as nodes:
        yield nodes


def test_scripts_that_fit_together_all_succeed(single):
    assert load_all(single, 4000) == [4000] * 8


def test_compressed_restore_may_expand_beyond_the_allowance(single):
    length, body = 1 + 264 * 520_000, b"\0a" + b"\xe0\xff\0" * 520_000
    payload = sealed(struct.pack(">BBBIBI", 0, 0xC3, 0x80, len(body), 0x80, length) + body + b"\x09\0")
    with Connection(single.nodes[0]["plain_port"], 9) as client:
        script = "redis.call('RESTORE', 'k', 0, ARGV[1]) return redis.call('STRLEN', 'k')"
        assert client.run("EVAL", script, 0, payload) == length
