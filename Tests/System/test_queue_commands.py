"""Fair queues and the batch commands on three real nodes, through a follower."""
import concurrent.futures
import os

import harness
import pytest
from harness import request, wait_until
from pipelines import Connection, leader_of

IS_LONG = os.environ.get("MARTLET_TEST_LONG") == "1"


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(settings=(*harness.CALM, "cluster.shards=3", "cluster.shards-per-node=0")) as made:
        yield made


@pytest.fixture
def port(nodes):
    return nodes.nodes[leader_of(nodes) % 3]["plain_port"]


@pytest.fixture
def client(port):
    with Connection(port) as made:
        made.run("FLUSHALL")
        yield made


def add(client, tenants):
    for start in range(0, len(tenants), 5000):
        client.pipeline([request(["XADD", "jobs", "*", "tenant", tenant]) for tenant in tenants[start:start + 5000]])


def take(client, *options):
    reply = client.run("XREADGROUP", "GROUP", "g", "c", *options, "STREAMS", "jobs", ">")
    return [fields[1].decode() for _, fields in reply[0][1]] if reply else []


def block(client, pool, port, *words):
    """Starts a blocking request on a connection of its own, and returns once it waits."""
    def blocked_count():
        return int(client.run("INFO", "clients").split(b"blocked_clients:")[1].split()[0])

    def run():
        with Connection(port) as waiter:
            return waiter.run(*words)

    before, future = blocked_count(), pool.submit(run)
    wait_until(lambda: blocked_count() > before, 30, f"{words[0]} waits")
    return future


def test_a_backlog_does_not_delay_a_second_tenant_before_or_after_a_restart(nodes, port, client):
    client.run("STREAM.SET", "jobs", "GROUP", "g", "FAIR", "tenant", "PERKEY", "tenant", 3, "ACKWAIT", 0)
    add(client, ["large"] * (1_000_000 if IS_LONG else 120_000) + ["small"])
    assert "small" in take(client, "COUNT", 1) + take(client, "COUNT", 1)
    assert take(client, "COUNT", 9) == ["large"] * 2
    client.run("SAVE")
    for number in (1, 2, 3):
        nodes.kill(number)
    for number in (1, 2, 3):
        nodes.restart(number)
    nodes.wait_ready()
    with Connection(port) as again:
        add(again, ["other"])
        assert take(again, "COUNT", 9) == ["other"]


def test_ten_thousand_tenants_are_served_once_per_rotation(client):
    tenants = [f"t{number}" for number in range(10_000)]
    add(client, sorted(tenants * 2))
    client.run("STREAM.SET", "jobs", "GROUP", "g", "FAIR", "tenant")
    for _ in range(2):
        assert sorted(tenant for _ in range(20) for tenant in take(client, "COUNT", 500)) == sorted(tenants)


@pytest.mark.parametrize("partitions", [(), ("PARTITIONS", 4, "BY", "tenant")])
def test_resume_wakes_a_blocked_worker_and_maxsize_bounds_its_reply(client, port, partitions):
    client.run("STREAM.SET", "jobs", *partitions, "GROUP", "g", "FAIR", "tenant", "PAUSE")
    add(client, ["a"] * 10)
    assert take(client) == []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        worker = block(client, pool, port, "XREADGROUP", "GROUP", "g", "c", "MAXSIZE", 200, "BLOCK", 50_000, "STREAMS", "jobs", ">")
        client.run("STREAM.SET", "jobs", "GROUP", "g", "RESUME")
        assert len(worker.result()[0][1]) == 3
    assert len(client.run("XREAD", "MAXSIZE", 200, "STREAMS", "jobs", 0)[0][1]) == 3
    assert len(client.run("XREADGROUP", "GROUP", "g", "c", "MAXSIZE", 150, "STREAMS", "jobs", 0)[0][1]) == 2
    assert len(take(client, "MAXCOUNT", 99)) == 7


@pytest.mark.parametrize("options", [("GROUP", "g"), ("GROUP", "g", "FAIR", "tenant"), ("PARTITIONS", 4, "BY", "tenant", "GROUP", "g")])
def test_lag_and_delivery_counts_follow_maxsize_and_xdel(client, options):
    def lag():
        group = client.run("XINFO", "GROUPS", "jobs")[0]
        return group[group.index(b"lag") + 1]

    client.run("STREAM.SET", "jobs", *options)
    add(client, list("abcabc"))
    assert len(take(client, "MAXSIZE", 1)) == 1 and lag() == 5
    assert len(take(client) + take(client) + take(client)) == 5
    assert len(client.run("XREADGROUP", "GROUP", "g", "c", "MAXSIZE", 100, "STREAMS", "jobs", 0)[0][1]) == 1
    assert [pending[3] for pending in client.run("XPENDING", "jobs", "g", "-", "+", 9)] == [2, 1, 1, 1, 1, 1]
    if "FAIR" in options:
        client.run("XDEL", "jobs", client.run("XADD", "jobs", "*", "tenant", "a"))
        assert lag() == 0


def test_a_client_that_waits_for_a_whole_batch_holds_up_no_other(client, port):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        batch = block(client, pool, port, "BLMOVEM", "todo", "doing", "LEFT", "RIGHT", 50, "EXACTLY", 3, "BULK")
        single = block(client, pool, port, "BLMOVEM", "todo", "doing", "LEFT", "RIGHT", 50, "COUNT", 1, "OBO")
        client.run("RPUSH", "todo", 1, 2)
        assert single.result() == [b"1"]
        client.run("RPUSH", "todo", 3, 4, 5)
        assert batch.result() == [b"2", b"3", b"4"]
    assert client.run("BLMOVEM", "todo", "doing", "LEFT", "RIGHT", 0.05, "EXACTLY", 2, "BULK") is None


def test_a_moved_member_wakes_the_next_stage(client, port):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        last = block(client, pool, port, "BZMOVE", "doing", "done", "MAX", 50)
        first = block(client, pool, port, "BZMOVE", "todo", "doing", "MIN", 50, "COUNT", 2)
        client.run("ZADD", "todo", 1, "a", 2, "b", 3, "c")
        assert (first.result(), last.result()) == ([[b"a", b"1"], [b"b", b"2"]], [[b"b", b"2"]])
    assert client.run("BZMOVE", "none", "none", "MIN", 0) is None
