"""Reads on the standalone port of a follower: served by its replica, never stale, and as the leader would answer them."""
import concurrent.futures
import contextlib
import itertools
import threading

import harness
import pytest
from followers import follower_port
from harness import RawClient, request, wait_until
from pipelines import Connection, get, leader_of


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3) as started:
        started.hold_leaders()
        yield started


def served_count(client, requests):
    before = client.info("martlet_follower_reads")
    client.pipeline(requests)
    return client.info("martlet_follower_reads") - before


@contextlib.contextmanager
def serving_follower(nodes):
    port = follower_port(nodes)
    with Connection(port) as client:
        wait_until(lambda: served_count(client, [get(b"none")] * 100) == 100, 20, "the follower serves a whole pipeline")
        client.port = port
        yield client


def test_every_node_reads_what_any_node_has_acknowledged(nodes):
    with serving_follower(nodes) as follower, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(node["plain_port"])) for node in nodes.nodes]
        before = follower.info("martlet_follower_reads")
        for writer, reader in list(itertools.product(clients, clients)) * 30:
            assert writer.run("INCR", "acknowledged") == int(reader.run("GET", "acknowledged"))
        assert follower.info("martlet_follower_reads") > before


@pytest.mark.parametrize("protocol", [2, 3])
def test_pipelines_get_the_replies_of_single_requests(nodes, protocol):
    """Covers runs of reads on the leader, on a follower, and forwarded, which SCAN brings about."""
    reads = [["GET", "text"], ["GET", "none"], ["GET", "hash"], ["HGETALL", "hash"], ["GET", "long"], ["STRLEN", "long"], ["GET"],
             ["MGET", "text", "none"], ["LRANGE", "list", 0, "x"], ["LRANGE", "list", 0, -1], ["ZSCORE", "scores", "m"]] * 3
    with serving_follower(nodes) as follower:
        follower.pipeline([request(words) for words in (
            ["SET", "text", "a\r\nb"], ["SET", "long", "x" * 1_500_000], ["HSET", "hash", *range(3000)], ["RPUSH", "list", *range(50)],
            ["ZADD", "scores", 1.5, "m"])])
    with RawClient("127.0.0.1", nodes.nodes[leader_of(nodes) - 1]["plain_port"]) as leader:
        leader.run("HELLO", protocol)
        expected = [leader.run(*words) for words in reads]
    for node, prefix in itertools.product(nodes.nodes, ([], [["SCAN", 0]])):
        with RawClient("127.0.0.1", node["plain_port"]) as client:
            client.run("HELLO", protocol)
            client.send_raw(b"".join(map(request, prefix + reads)))
            replies = [client.reply() for _ in prefix + reads][len(prefix):]
            assert [words for words, reply, wanted in zip(reads, replies, expected, strict=True) if reply != wanted] == []


def test_permissions_tracking_and_miss_events_apply(nodes):
    with serving_follower(nodes) as client, RawClient("127.0.0.1", client.port) as other:
        client.run("ACL", "SETUSER", "narrow", "on", "nopass", "~mine", "+get")
        other.run("AUTH", "narrow", "any")
        other.send_raw((get(b"mine") + get(b"theirs")) * 8)
        assert [other.reply()[:3] for _ in range(16)] == [b"$-1", b"-NO"] * 8
        client.run("ACL", "DELUSER", "narrow")
    with serving_follower(nodes) as client, RawClient("127.0.0.1", client.port) as other:
        other.run("HELLO", 3)
        other.run("CLIENT", "TRACKING", "ON")
        other.run("GET", "tracked")
        client.run("SET", "tracked", 1)
        assert b"invalidate" in other.reply()
        client.run("CONFIG", "SET", "notify-keyspace-events", "Em")
        other.run("SUBSCRIBE", "__keyevent@0__:keymiss")
        client.run("GET", "missing")
        assert b"missing" in other.reply()
        client.run("CONFIG", "SET", "notify-keyspace-events", "")


@pytest.mark.parametrize(("policy", "read"), [("volatile-lfu", "GET"), ("volatile-lru", "GET"), ("allkeys-lfu", "SORT_RO")])
def test_keys_that_are_read_only_through_a_follower_are_not_evicted(nodes, policy, read):
    """With one TTL for all keys, the hot ones are the oldest, and so they are neighbors in the expiry heap."""
    hot = [f"hot:{number}" for number in range(500)]
    reads = [request(["GET", key]) for key in hot] if read == "GET" else [request(["SORT_RO", "ids", "BY", "nosort", "GET", "hot:*"])]

    def write(keys):
        client.pipeline([request(["SET", key, "x" * 1000, "EX", 900]) for key in keys])

    with serving_follower(nodes) as client:
        client.run("FLUSHALL")
        client.run("CONFIG", "SET", "maxmemory-databases", f"0:{policy}:8mb")
        try:
            client.run("RPUSH", "ids", *range(len(hot)))
            write(hot)
            evicted = client.info("evicted_keys")
            for turn in range(60):
                client.pipeline(reads * 4)
                write(f"cold:{turn}:{number}" for number in range(500))
            assert client.info("evicted_keys") > evicted + 10_000
            assert client.run("EXISTS", *hot) == len(hot)
        finally:
            client.run("CONFIG", "SET", "maxmemory-databases", "")


def test_reads_never_go_back_and_writes_count_once_across_a_failover(nodes):
    leader = leader_of(nodes)
    ports = [node["plain_port"] for node in nodes.nodes if node["number"] != leader]
    acknowledged, done = [0], threading.Event()

    def read():
        with Connection(ports[0]) as first, Connection(ports[1]) as second:
            seen = 0
            for client in itertools.takewhile(lambda _: not done.is_set(), itertools.cycle((first, second))):
                least = max(seen, acknowledged[0])
                seen = int(client.run("GET", "counter") or 0)
                assert seen >= least
            return first.info("martlet_follower_reads") + second.info("martlet_follower_reads")

    with concurrent.futures.ThreadPoolExecutor() as pool, Connection(ports[0]) as writer:
        reading = pool.submit(read)
        try:
            for number in range(1, 1001):
                if number == 300:
                    killing = pool.submit(nodes.kill, leader)
                if number == 700:
                    killing.result()
                before, acknowledged[0] = writer.pipeline([get(b"counter"), request(["INCR", "counter"])])
                assert (int(before or 0), acknowledged[0]) == (number - 1, number)
        finally:
            done.set()
        assert reading.result() > 0


def test_setting_turns_them_off():
    with harness.cluster(3, ["raft.follower-reads=false"]) as nodes, Connection(follower_port(nodes)) as client:
        client.run("LASTSAVE")  # Waits for the newest feature version.
        assert sum(served_count(client, [get(b"none")]) for _ in range(50)) == 0
        assert client.info("martlet_read_index_requests") == 0
