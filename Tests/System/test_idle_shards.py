"""Idle shards sleep on three real nodes, and wake for requests, deadlines and failures."""
import concurrent.futures
import contextlib
import json
import os
import signal

import harness
import proxies
import pytest
from harness import RawClient, admin, wait_until
from pipelines import Connection

GROUP_COUNT = 17


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(settings=("journal.segment-size=1mb", proxies.SECRET)) as made:
        made.hold_leaders()
        yield made


def idle_count(node):
    with RawClient("127.0.0.1", node["plain_port"]) as client:
        return int(client.run("INFO", "replication").split(b"martlet_groups_idle:")[1].split()[0])


def wait_asleep(nodes):
    wait_until(lambda: all(idle_count(node) == GROUP_COUNT for node in nodes.nodes), 60,
               lambda: f"all shards sleep: {[idle_count(node) for node in nodes.nodes]}")


def leaders(node):
    """By shard, the admin port of its leader."""
    report = json.loads(admin(node, "/topology")[1])
    ports = {member["id"]: int(member["admin"].rsplit(":", 1)[1]) for member in report["nodes"]}
    return {shard["id"]: ports.get(shard.get("leader")) for shard in report["shards"]}


def test_fifty_connections_wake_all_shards_through_each_node_and_a_proxy(nodes):
    with proxies.running(nodes) as proxy, contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(50) as pool:
        ports = [proxy.port, *(node["plain_port"] for node in nodes.nodes)]
        clients = [stack.enter_context(Connection(ports[number % 4], number // 4 % 16)) for number in range(50)]
        wait_asleep(nodes)
        assert list(pool.map(lambda number: clients[number].run("SET", f"k{number}", number), range(50))) == [b"OK"] * 50
        wait_asleep(nodes)
        assert list(pool.map(lambda number: int(clients[number].run("GET", f"k{number}")), range(50))) == list(range(50))


def test_deadlines_wake_a_shard(nodes):
    port = nodes.nodes[0]["plain_port"]
    with Connection(port, 3) as client, Connection(port, 4) as worker, Connection(port, 5) as waiter:
        client.run("SET", "brief", "v", "PX", 5000)
        worker.run("LOCK.ACQUIRE", "lock", "first", "PX", 5000)
        worker.socket.sendall(harness.request(["LOCK.ACQUIRE", "lock", "second", "PX", 1000, "BLOCK", 50000]))
        assert waiter.run("BLPOP", "nothing", 5) is None
        assert worker.reply() is not None
    # INFO reads the replicas' counts, and wakes no shard.
    with RawClient("127.0.0.1", port) as observer:
        wait_until(lambda: b"expires=1" not in observer.run("INFO", "keyspace"), 30, "the key has expired")


def test_a_silent_pattern_subscriber_keeps_no_shard_awake_and_hears_the_next_event(nodes):
    with Connection(nodes.nodes[0]["plain_port"]) as subscriber, Connection(nodes.nodes[1]["plain_port"]) as client:
        client.run("CONFIG", "SET", "notify-keyspace-events", "E$")
        subscriber.run("PSUBSCRIBE", "__keyevent@*")
        wait_asleep(nodes)
        client.run("SET", "heard", 1)
        assert subscriber.reply() == [b"pmessage", b"__keyevent@*", b"__keyevent@0__:set", b"heard"]


@pytest.mark.parametrize("how", [signal.SIGSTOP, signal.SIGKILL], ids=["hang", "crash"])
def test_followers_replace_a_lost_leader_without_a_request(nodes, how):
    lost, survivor = nodes.nodes[0], nodes.nodes[1]
    nodes.wait_leads(1)
    for database in range(16):
        with Connection(survivor["plain_port"], database) as client:
            client.run("SET", "value", "old")
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(Connection(lost["plain_port"], database)) for database in range(16)]
        wait_asleep(nodes)
        assert lost["admin_port"] in leaders(survivor).values()
        os.kill(lost["pid"], how)
        try:
            wait_until(lambda: not {None, lost["admin_port"]} & set(leaders(survivor).values()), 30, "all shards have other leaders")
            for database in range(16):
                with Connection(survivor["plain_port"], database) as client:
                    assert client.run("SET", "value", "new", "GET") == b"old"
            if how == signal.SIGSTOP:
                for reader in readers:
                    reader.socket.sendall(harness.request(["GET", "value"]))
        finally:
            nodes.resume(1) if how == signal.SIGSTOP else nodes.restart(1)
        if how == signal.SIGSTOP:
            assert [reader.reply() for reader in readers] == [b"new"] * 16


def test_a_write_fits_as_soon_as_maxmemory_is_raised_even_with_rare_heartbeats():
    with harness.cluster(settings=("raft.election-timeout=3s", "cluster.shards=1", "journal.segment-size=1mb")) as made:
        with Connection(made.nodes[0]["plain_port"]) as client:
            for _ in range(2):
                client.run("CONFIG", "SET", "maxmemory", 1)
                wait_until(lambda: all(idle_count(node) == 2 for node in made.nodes), 60, "the shard sleeps")
                client.run("CONFIG", "SET", "maxmemory", 0)
                assert client.run("SET", "fits", 1) == b"OK"


def test_each_of_four_event_loops_leads_a_shard():
    with harness.cluster(settings=("node.loops=4", "cluster.shards=8", "cluster.join-delay=1s", "journal.segment-size=1mb"),
                         settled=False) as made:
        def leading_loops():
            led = leaders(made.nodes[0])
            return [len({shard % 10000 % 4 for shard in led if led[shard] == node["admin_port"]}) for node in made.nodes]

        wait_until(lambda: leading_loops() == [4, 4, 4], 120, lambda: f"all event loops lead: {leading_loops()}")
