"""Cluster clients with default settings across a failover, and reads from listed replicas."""
import asyncio
import contextlib
import os
import signal
import time

import pytest
import redis
import redis.asyncio
from redis.backoff import NoBackoff
from redis.crc import key_slot
from redis.retry import Retry

import harness
from messages import decode

SETTINGS = ("node.loops=2", harness.ROUND_ROBIN, "journal.segment-size=1mb")
GO_REDIS = "go-redis(,go1.25.0)"
KEYS = [f"key:{number}" for number in range(60)]
LAST_SLOT_KEY = next(key for key in map(str, range(1 << 20)) if key_slot(key.encode()) == 16383)
OK = b"+OK\r\n"


def connect(node, library="", is_read_only=False):
    client = harness.RawClient("127.0.0.1", node["cluster_port"], 30)
    assert not library or client.run("CLIENT", "SETINFO", "LIB-NAME", library) == OK
    assert not is_read_only or client.run("READONLY") == OK
    return client


def slot_map(node, library="other", is_read_only=False):
    """The ports of each range, the leader's first."""
    with redis.Redis("127.0.0.1", node["cluster_port"], single_connection_client=True, retry=Retry(NoBackoff(), 0)) as client:
        client.client_setinfo("LIB-NAME", library)
        client.execute_command("READONLY" if is_read_only else "READWRITE")
        return {range(first, last + 1): [entry[1] for entry in entries]
                for first, last, *entries in client.execute_command("CLUSTER", "SLOTS")}


def keys_led_by(node):
    ranges = [slots for slots, ports in slot_map(node).items() if ports[0] == node["cluster_port"]]
    return [key for key in KEYS if any(key_slot(key.encode()) in slots for slots in ranges)]


def leader_first(nodes):
    return sorted(nodes.nodes, key=lambda node: not keys_led_by(node))


def moved(key, node):
    return f"-MOVED {key_slot(key.encode())} 127.0.0.1:{node['cluster_port']}\r\n".encode()


def kill(node):
    """Unlike `martlet local kill`, returns before the election."""
    os.kill(node["pid"], signal.SIGKILL)
    harness.wait_until(lambda: harness.admin(node, "/readyz")[0] == 0, 10, "the node has ended")


@contextlib.contextmanager
def cluster(shards, *settings):
    with harness.cluster(3, (*SETTINGS, f"cluster.shards={shards}", *settings)) as nodes:
        harness.wait_until(lambda: sum(bool(keys_led_by(node)) for node in nodes.nodes) == min(shards, 3), 30, "leaders are spread")
        yield nodes


def wait_listed(nodes):
    harness.wait_until(lambda: all(len(ports) == 3 for node in nodes.nodes for ports in slot_map(node, GO_REDIS, True).values()),
                       3, "followers are listed")


@pytest.fixture(scope="module")
def single_shard():
    with cluster(1, *harness.CALM) as nodes:
        wait_listed(nodes)
        yield leader_first(nodes)


def test_followers_are_listed_after_readonly(single_shard):
    leader, follower, _ = single_shard
    assert list(slot_map(follower).values()) == [[leader["cluster_port"]]]
    with connect(leader) as first, connect(follower, is_read_only=True) as client:
        name = first.run("CLUSTER", "MYID").split()[1]
        assert b"slave" not in first.run("CLUSTER", "NODES")
        assert client.run("CLUSTER", "NODES").count(b"slave " + name) == 2
        assert client.run("CLUSTER", "REPLICAS", name).count(b"slave " + name) == 2
        assert client.run("CLUSTER", "SHARDS").count(b"\nreplica\r") == 2
        assert client.run("CLUSTER", "MYSHARDID").split()[1] == name


@pytest.mark.parametrize("ending", [("READWRITE",), ("RESET",), ("CLIENT", "TRACKING", "ON")])
def test_a_replica_shows_every_acknowledged_write(single_shard, ending):
    leader, follower, _ = single_shard
    # One reader for each event loop.
    with connect(leader) as writer, connect(follower, is_read_only=True) as one, connect(follower, is_read_only=True) as two:
        assert writer.run("FLUSHALL") == OK
        for reader in (one, two):
            for _ in range(30):
                assert writer.run("APPEND", "k", "x") == reader.run("STRLEN", "k")
            for words in (("DBSIZE",), ("KEYS", "*"), ("RANDOMKEY",), ("XREAD", "BLOCK", 1, "STREAMS", "s", 0),
                          ("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "k")):
                assert reader.run(*words) == writer.run(*words)
            assert reader.run(*ending).startswith(b"+")
            assert reader.run("GET", "k") == moved("k", leader)


def test_a_read_does_not_overtake_a_redirected_write(single_shard):
    leader, follower, _ = single_shard
    with connect(follower, is_read_only=True) as client:
        client.send_raw(b"".join(map(harness.request, [("GET", "new"), ("SET", "new", 1), ("GET", "new")])))
        assert [client.reply() for _ in range(3)] == [b"$-1\r\n", moved("new", leader), moved("new", leader)]
        harness.wait_until(lambda: client.run("GET", "new") == b"$-1\r\n", 10, "reads are accepted again")


@pytest.mark.parametrize("strategy", [None, *redis.cluster.LoadBalancingStrategy])
def test_redis_py_sees_each_key_once(single_shard, strategy):
    with redis.RedisCluster("127.0.0.1", single_shard[1]["cluster_port"], load_balancing_strategy=strategy, decode_responses=True) as client:
        keys = [*KEYS, LAST_SLOT_KEY]
        assert client.flushall()
        for key in keys:
            assert client.set(key, key) and client.get(key) == key
        assert sorted(client.scan_iter()) == sorted(keys)
        assert client.dbsize(target_nodes=client.ALL_NODES) == len(keys)


def test_redis_py_5_0_learns_the_followers_from_a_slot_without_keys(single_shard):
    with connect(single_shard[0], "redis-py") as client:
        assert client.run("CLIENT", "SETINFO", "LIB-VER", "5.0.8") == OK
        rows = decode(client.run("CLUSTER", "SLOTS"))
        assert [(first, last, len(nodes)) for first, last, *nodes in rows] == [(0, 16383, 1), (16384, 16384, 3)]


def test_redis_py_keeps_a_primary_that_loses_only_the_last_slot(single_shard):
    leader, follower, _ = (node["cluster_port"] for node in single_shard)
    with redis.RedisCluster("127.0.0.1", leader) as client:
        assert len(client.get_nodes()) == 3
        client.nodes_manager.move_slot(redis.exceptions.MovedError(f"16383 127.0.0.1:{follower}"))
        assert {node.port for node in client.get_primaries()} == {leader, follower}


def test_redis_py_scans_every_key_across_a_restart():
    with harness.cluster(3, (*SETTINGS, "cluster.shards=6", "cluster.balance=false")) as nodes:
        with redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"], decode_responses=True) as client:
            client.mset_nonatomic(dict.fromkeys(KEYS, 1))
            assert sorted(client.scan_iter()) == sorted(KEYS)
        last = leader_first(nodes)[0]
        own = keys_led_by(last)

        def scan(node):
            with redis.Redis("127.0.0.1", node["cluster_port"], decode_responses=True) as client:
                return set(client.scan_iter(count=3))

        seen = set().union(*(scan(node) for node in nodes.nodes if node is not last))
        assert own and seen.isdisjoint(own)
        nodes.restart(last["number"])
        nodes.wait_ready()
        assert keys_led_by(last) != own
        assert seen | scan(last) == set(KEYS)


@pytest.mark.parametrize("shards", [1, 6])
def test_redis_py_survives_the_kill_of_its_only_startup_node(shards):
    async def run(victim):
        keys = keys_led_by(victim)
        with redis.RedisCluster("127.0.0.1", victim["cluster_port"]) as client:
            async with redis.asyncio.RedisCluster("127.0.0.1", victim["cluster_port"]) as other:
                kill(victim)
                assert sorted(await asyncio.gather(asyncio.to_thread(client.incr, keys[0]), other.incr(keys[0]))) == [1, 2]
            assert set(client.scan_iter()) == {keys[0].encode()}

    with cluster(shards, "raft.heartbeat=250ms", "raft.election-timeout=1s") as nodes:
        asyncio.run(run(leader_first(nodes)[0]))


def test_go_redis_reads_through_a_kill_and_is_prompted_to_reload():
    with cluster(6, "raft.election-timeout=1s") as nodes:
        wait_listed(nodes)
        victim, survivor, _ = nodes.nodes
        with connect(survivor) as admin:
            assert admin.run("CONFIG", "SET", "cluster-balance", "no") == OK
        # A shard that has left the victim in the last 3 s counts as failed over, and prompts no reload.
        time.sleep(4)
        lost, kept = keys_led_by(victim)[0], keys_led_by(survivor)[0]
        with connect(survivor, GO_REDIS, True) as reader, connect(survivor, GO_REDIS) as client, \
                connect(survivor, GO_REDIS) as pipeline, connect(survivor, "other", True) as other, connect(victim) as writer:
            assert other.run("GET", lost) == moved(lost, victim)
            assert writer.run("APPEND", lost, "x") == reader.run("STRLEN", lost)
            assert reader.run("INCR", kept) == b":1\r\n"
            kill(victim)
            assert reader.run("STRLEN", lost) == b":1\r\n"
            harness.wait_until(lambda: all(victim["cluster_port"] not in ports for ports in slot_map(survivor).values()), 10, "elections")
            harness.wait_until(lambda: client.run("GET", kept) == moved(kept, survivor), 5, "a redirection to the same node")
            for key in set(keys_led_by(survivor)) - {lost, kept}:
                pipeline.send_raw(harness.request(("INCR", key)) * 2)
                assert [pipeline.reply(), pipeline.reply(), other.run("INCR", key)] == [b":1\r\n", b":2\r\n", b":3\r\n"]
            # The stop and the last election prompt once each.
            assert sum(client.run("GET", key).startswith(b"-") for key in keys_led_by(survivor)) <= 1


def test_a_node_without_a_quorum_redirects_unless_its_peers_have_stopped():
    with cluster(6) as nodes:
        node, *peers = nodes.nodes
        keys = keys_led_by(node)
        with connect(node) as one, connect(node) as two:
            for peer in peers:
                nodes.pause(peer["number"])
            try:
                for client in (one, two):
                    harness.wait_until(lambda: all(client.run("GET", key) in [moved(key, peer) for peer in peers] for key in keys),
                                       6, "clients are sent to the peers")
                assert not keys_led_by(node)
            finally:
                for peer in peers:
                    nodes.resume(peer["number"])
            nodes.wait_ready()
            for peer in peers:
                kill(peer)
            # Each refusal takes a second, so these outlast the time after which the node counts as cut off.
            harness.wait_until(lambda: all(client.run("GET", key).startswith(b"-CLUSTERDOWN") for client in (one, two) for key in keys[:2]),
                               6, "the cluster is down")
