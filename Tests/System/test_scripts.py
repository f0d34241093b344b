#!/usr/bin/env python3
"""Scripts and functions on three nodes: beside redis-server, past their limits, and through restarts and backups."""
import subprocess
import sys

from compare_commands import show
from harness import MARTLET, ROOT, RawClient, Suite, cluster, folder, redis_server, wait_until

suite = Suite("scripts")
# Some replies are nested thousands deep.
sys.setrecursionlimit(20_000)

SCRIPTS = ROOT / "Tests/LuaTests/Scripts"
LIBRARY = "#!lua name=lib\nredis.register_function('add', function(keys) return redis.call('INCR', keys[1]) end)"
TEXT = "return redis.call('INCRBY', KEYS[1], 10)"


def plain(nodes, number):
    return RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 60)


def check_states(nodes):
    """Waits for a comparison of the replicas' states that begins after now."""
    def count():
        with plain(nodes, 1) as client:
            return int(client.run("INFO").split(b"martlet_state_checks:")[1].split(b"\r")[0])
    before = count()
    wait_until(lambda: count() > before + 40, 60, "states are compared")
    for number in (1, 2, 3):
        assert "state differs" not in (nodes.path / f"node-{number}" / "node.log").read_text()


@suite.test_each(2, 3)
def as_redis(version, nodes):
    """the language, its libraries, and each kind of reply and error are those of redis-server"""
    with redis_server() as (port, _), RawClient("127.0.0.1", port) as theirs, plain(nodes, 1) as ours:
        for client in (ours, theirs):
            client.run("HELLO", version)
            assert client.run("FLUSHALL") == b"+OK\r\n"
        differences = []
        for script in (SCRIPTS / "compared.txt").read_text().splitlines():
            reply, other = ours.run("EVAL", script, 0), theirs.run("EVAL", script, 0)
            if reply != other:
                differences.append(f"{script}\n  redis:   {show(other)}\n  martlet: {show(reply)}")
        assert not differences, "\n".join(differences)


@suite.test
def nasty(nodes):
    """scripts that would never end are ended alike on all replicas"""
    with plain(nodes, 2) as client:
        assert client.run("CONFIG", "SET", "script-work-limit", 4_000_000) == b"+OK\r\n"
        for script in (SCRIPTS / "nasty.txt").read_text().splitlines()[::4]:
            assert client.run("EVAL", f"redis.call('INCR', 'begun') {script}", 0).startswith(b"-"), script
        reply = client.run("EVAL", "while true do redis.call('INCR', 'turns') end", 0)
        assert b"script-work-limit" in reply and client.run("EXISTS", "turns") == b":0\r\n"
    check_states(nodes)


@suite.test
def logged(nodes):
    """redis.log writes one line, on one node"""
    with plain(nodes, 1) as client:
        client.run("EVAL", "redis.log(redis.LOG_WARNING, 'first\\nsecond')", 0)

    def count():
        return sum((nodes.path / f"node-{number}" / "node.log").read_text().count('"first\\nsecond"')
                   for number in (1, 2, 3))
    assert wait_until(count, 10, "it is in a log") == 1


@suite.test
def payloads(nodes):
    """FUNCTION DUMP moves libraries to redis-server and back"""
    def payload(client):
        return client.run("FUNCTION", "DUMP").split(b"\r\n", 1)[1][:-2]

    with redis_server() as (port, _), RawClient("127.0.0.1", port) as theirs, plain(nodes, 3) as ours:
        assert ours.run("FUNCTION", "LOAD", "REPLACE", LIBRARY + " -- " + "x" * 500).startswith(b"$")
        assert theirs.run("FUNCTION", "RESTORE", payload(ours)) == b"+OK\r\n"
        assert ours.run("FUNCTION", "RESTORE", payload(theirs), "FLUSH") == b"+OK\r\n"
        assert ours.run("FUNCTION", "LIST", "WITHCODE") == theirs.run("FUNCTION", "LIST", "WITHCODE")


def check_known(nodes, name, key):
    """Every database has the script and the function."""
    nodes.wait_ready()
    with plain(nodes, 1) as client:
        for database in range(16):
            client.run("SELECT", database)
            assert client.run("EVALSHA", name, 1, key) == b":10\r\n"
            assert client.run("FCALL", "add", 1, key) == b":11\r\n"


@suite.test
def kept(nodes):
    """what was loaded is there after all nodes were killed, and in a backup"""
    with plain(nodes, 2) as client:
        name = client.run("SCRIPT", "LOAD", TEXT).split(b"\r\n")[1]
        assert client.run("FUNCTION", "LOAD", "REPLACE", LIBRARY).startswith(b"$")
    # It has each shard take a snapshot.
    with folder() as path, cluster(1) as other:
        for command, target in ((["backup", "--out"], nodes), (["restore"], other)):
            done = subprocess.run([MARTLET, *command, path / "file", "--connect",
                                   f"127.0.0.1:{target.nodes[0]['cluster_port']}"], capture_output=True, text=True)
            assert done.returncode == 0, done.stderr
        assert "1 script, 1 function library" in done.stdout and done.stdout.endswith("restore complete\n"), done.stdout
        check_known(other, name, "restored")
        with plain(other, 1) as client:
            assert client.run("FLUSHALL") == b"+OK\r\n"
        again = subprocess.run(done.args, capture_output=True, text=True)
        assert again.returncode != 0 and "Library lib already exists" in again.stderr, again.stderr
        assert subprocess.run([*done.args, "--replace"], capture_output=True).returncode == 0
    for act in (nodes.kill, nodes.restart):
        for number in (1, 2, 3):
            act(number)
    check_known(nodes, name, "restarted")
    check_states(nodes)


suite.run_on_cluster(["raft.state-check=1s"])
