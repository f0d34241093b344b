"""Scripts that run for seconds, on three nodes through a follower: failover, backups, splits and hard limits."""
import json
import pathlib
import re
import resource
import subprocess
import time

import harness
import pytest

# Writes before and after ARGV[1] empty iterations.
SPIN = "redis.call('INCR', KEYS[1]) for i = 1, ARGV[1] do end return redis.call('INCR', KEYS[1])"
ITERATIONS = 300_000_000
ONE_SHARD = ("cluster.shards=1", "cluster.balance=false")


def connect(nodes, number):
    return harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 300)


def shards(nodes, number=1):
    return json.loads(harness.admin(nodes.nodes[number - 1], "/topology")[1])["shards"]


def leader_and_follower(nodes):
    nodes.wait_ready()
    leader = harness.wait_until(lambda: [n for n in (1, 2, 3) if nodes.slots_led_by(n)], 20, "a leader")[0]
    return leader, leader % 3 + 1


def start_script(client, observer, key):
    client.send("EVAL", SPIN, 1, key, ITERATIONS)
    harness.wait_until(lambda: observer.run("SCRIPT", "KILL").startswith(b"-UNKILLABLE"), 30, "the script runs")


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, *ONE_SHARD)) as made:
        yield made


def test_clients_get_busy_until_the_script_is_killed(nodes):
    _, follower = leader_and_follower(nodes)
    with connect(nodes, follower) as client, connect(nodes, follower) as other:
        assert other.run("CONFIG", "SET", "busy-reply-threshold", 500, "script-work-limit", 4_000_000_000) == b"+OK\r\n"
        client.send("EVAL_RO", "while true do end", 0)
        harness.wait_until(lambda: other.run("GET", "k").startswith(b"-BUSY "), 30, "the shard is busy")
        assert other.run("SET", "k", 1).startswith(b"-BUSY ")
        assert other.run("SCRIPT", "KILL") == b"+OK\r\n"
        assert client.reply().startswith(b"-ERR Script killed by user")
        assert other.run("GET", "k") == b"$-1\r\n"
        assert other.run("CONFIG", "SET", "busy-reply-threshold", 0) == b"+OK\r\n"


def test_script_is_applied_once_when_its_leader_is_killed(nodes):
    leader, follower = leader_and_follower(nodes)
    with connect(nodes, follower) as client, connect(nodes, follower) as other:
        start_script(client, other, "killed")
        nodes.kill(leader)
        harness.wait_until(lambda: other.run("GET", "killed").startswith(b"$"), 120, "the shard answers")
        assert other.run("GET", "killed") == b"$1\r\n2\r\n"
    nodes.restart(leader)


def test_backup_and_split_that_meet_a_script_have_all_of_it():
    settings = (*harness.CALM, "cluster.shards=1", "plain.database0=sharded")
    with harness.cluster(3, settings) as nodes, harness.folder() as folder:
        _, follower = leader_and_follower(nodes)
        with connect(nodes, follower) as client, connect(nodes, follower) as other:
            assert client.run("MSET", *[word for n in range(300) for word in (n, "x" * 30_000)]) == b"+OK\r\n"
            address = "{}:{}".format(*nodes.addresses()[0])
            start_script(client, other, "n")
            assert other.run("CONFIG", "SET", "cluster-split-size", "6mb") == b"+OK\r\n"
            subprocess.run([harness.MARTLET, "backup", "--connect", address, "--out", folder / "b"], check=True)
            assert client.reply() == b":2\r\n"
            harness.wait_until(lambda: len(shards(nodes)) == 2, 90, "the shard splits")
            assert (client.run("GET", "n"), client.run("DBSIZE")) == (b"$1\r\n2\r\n", b":301\r\n")
            assert client.run("FLUSHALL") == b"+OK\r\n"
            subprocess.run([harness.MARTLET, "restore", folder / "b", "--connect", address], check=True)
            assert (client.run("GET", "n"), client.run("DBSIZE")) == (b"$1\r\n2\r\n", b":301\r\n")


@pytest.fixture(scope="module")
def unequal():
    """One follower counts on 1 GiB of memory: half of its address space."""
    with harness.cluster(3, (*harness.CALM, *ONE_SHARD, "node.loops=1")) as made:
        _, follower = leader_and_follower(made)
        made.kill(follower)
        subprocess.run([harness.MARTLET, "local", "restart", str(follower), "--dir", made.path], check=True,
                       preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (2 << 30, 2 << 30)))
        made.local("status")
        with connect(made, follower) as client:
            probe = ("EVAL", "return #string.rep('x', 2e9)", 0)
            harness.wait_until(lambda: re.search(rb"at most [1-4]\d\d MiB", client.run(*probe)), 30, "the leader knows the small node")
            yield made, client


@pytest.mark.parametrize("step", [
    "t[i] = text .. i", "redis.call('SET', i, text)", "redis.call('RPUSH', 'list', text)",
    "redis.pcall('SETRANGE', i, 1e8, 'x')", "redis.call('PUBLISH', 'c', text)"])
def test_script_at_the_memory_limit_changes_nothing_and_kills_no_replica(unequal, step):
    nodes, client = unequal
    assert client.run("SET", "kept", 1) == b"+OK\r\n"
    reply = client.run("EVAL", f"redis.call('DEL', 'kept') local t, text = {{}}, string.rep('x', 3e4) for i = 1, 1e9 do {step} end", 0)
    assert b"memory limit" in reply and reply.endswith(b"Nothing was written\r\n")
    assert client.run("KEYS", "*") == b"*1\r\n$4\r\nkept\r\n"
    check_peak_memory(nodes)


def test_scripts_of_one_transaction_share_the_memory_limit(unequal):
    nodes, client = unequal
    client.run("MULTI")
    for key in range(8):
        client.run("EVAL", "redis.call('SETRANGE', KEYS[1], 2e8, 'x')", 1, key)
    stored = 8 - client.run("EXEC").count(b"Nothing was written")
    assert 0 < stored < 8 and client.run("DEL", *range(8)) == b":%d\r\n" % stored
    check_peak_memory(nodes)


def check_peak_memory(nodes):
    for node in nodes.nodes:
        status = pathlib.Path(f"/proc/{node['pid']}/status").read_text()
        assert int(re.search(r"VmHWM:\s+(\d+)", status)[1]) < 1 << 20


def test_aborted_script_evicts_no_keys_of_other_shards():
    with harness.cluster(1, harness.CALM) as nodes:
        with connect(nodes, 1) as client, connect(nodes, 1) as other:
            assert client.run("CONFIG", "SET", "maxmemory", "20mb", "maxmemory-policy", "allkeys-lru",
                              "script-work-limit", 100_000_000) == b"+OK\r\n"
            other.run("SELECT", 7)
            assert other.run("MSET", *[word for n in range(100) for word in (n, "x" * 50_000)]) == b"+OK\r\n"
            reply = client.run("EVAL", "local s = string.rep('x', 1e5) for i = 1, 500 do redis.call('SET', i, s) end while true do end", 0)
            assert b"script-work-limit" in reply and other.run("DBSIZE") == b":100\r\n"
        log = nodes.path / "node-1" / "node.log"
        harness.wait_until(lambda: "was aborted by script-work-limit" in log.read_text(), 10, "the abort is logged")


@pytest.mark.parametrize("offset", [0, 1])
def test_a_follower_that_replays_scripts_does_not_take_over(offset):
    """Followers campaign in a fixed order, so each of them is the late one once."""
    with harness.cluster(3, (*harness.CALM, *ONE_SHARD)) as nodes:
        leader, _ = leader_and_follower(nodes)
        late, current = (leader + offset) % 3 + 1, (leader + 1 - offset) % 3 + 1
        with connect(nodes, current) as client, connect(nodes, late) as observer:
            client.run("EVAL", "return 1", 0)
            nodes.pause(late)
            try:
                count, end = 0, time.monotonic() + 4
                while time.monotonic() < end:
                    count = int(client.run("EVAL", "for i = 1, 3e6 do end return redis.call('INCR', 'runs')", 0)[1:])
                harness.wait_until(lambda: b"martlet_busy_shards:0" in client.run("INFO", "everything"), 30, "it has caught up")
            finally:
                nodes.resume(late)
            harness.wait_until(lambda: b"martlet_busy_shards:1" in observer.run("INFO", "everything"), 30, "the replay begins")
            nodes.kill(leader)
            assert client.run("INCR", "runs") == b":%d\r\n" % (count + 1)
            assert nodes.slots_led_by(current)
