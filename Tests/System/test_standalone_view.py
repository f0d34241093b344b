"""INFO, CLIENT and WAITAOF give one view of the cluster on every standalone port and proxy."""
import contextlib
import re
import time

import pytest

import harness
import proxies
import shims
from harness import wait_until
from messages import Client

SETTINGS = (*harness.CALM, proxies.SECRET, "journal.segment-size=4mb")


def wait_for_feature_version(client):
    wait_until(lambda: client.ask("HSETEX", "absent", "XX", "FIELDS", 1, "f", "v") == 0, 20, "the shard has its feature version")
    wait_until(lambda: isinstance(client.ask("MODULE", "LIST"), list), 20, "the node has its feature version")


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*SETTINGS, "node.loops=2", harness.ROUND_ROBIN, "cluster.shards=3")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def ports(nodes):
    """Those of the three nodes, then those of two proxies."""
    with proxies.running(nodes, "proxy.timeout=60s") as first, proxies.running(nodes, "proxy.timeout=60s") as second:
        yield [*(node["plain_port"] for node in nodes.nodes), first.port, second.port]


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda port: stack.enter_context(Client(port))


@pytest.fixture
def clients(ports, connect):
    return [connect(port) for port in ports]


def expect(read, wanted):
    """Retries, because an overloaded peer that answers too late is left out of a reply."""
    wait_until(lambda: read() == wanted, 4, lambda: f"{read()} is {wanted}")


def keyspace(client):
    lines = re.findall(r"db(\d+):keys=(\d+),expires=(\d+)", client.ask("INFO"))
    return {int(database): (int(keys), int(expires)) for database, keys, expires in lines}


def named(client, prefix, *filters):
    """The IDs of the listed clients whose names have the prefix."""
    return [int(found) for found in re.findall(rf"^id=(\d+) .* name={prefix}", client.ask("CLIENT", "LIST", *filters), re.M)]


def test_info_keyspace_agrees_with_dbsize(nodes, clients, connect):
    writer = clients[0]
    for database in (0, 7, 15):
        writer.ok("SELECT", database)
        writer.ok("MSET", *(word for number in range(database + 1) for word in (number, "v")))
        writer.ok("SET", "volatile", "v", "EX", 10_000)
        assert writer.ask("DBSIZE") == database + 2
    sharded = [connect(node["cluster_port"]) for node in nodes.nodes]
    wait_until(lambda: any(client.ask("SET", "sharded", "v") == "OK" for client in sharded), 10, "a node takes the key")
    for client in clients:
        expect(lambda: keyspace(client), {0: (2, 1), 7: (9, 1), 15: (17, 1)})
    expect(lambda: sorted(map(keyspace, sharded), key=len), [{}, {}, {0: (1, 0)}])
    writer.ok("FLUSHALL")
    for client in clients:
        expect(lambda: keyspace(client), {})


def test_client_list_covers_nodes_and_proxies(nodes, ports, clients, connect):
    workers = [connect(port) for port in ports * 2]
    other_port = connect(nodes.nodes[0]["cluster_port"])
    for worker in (*workers, other_port):
        worker.ok("CLIENT", "SETNAME", "worker")
    ids = [worker.ask("CLIENT", "ID") for worker in workers]
    assert len(set(ids)) == len(ids) and max(ids) < 2**53
    workers[4].subscribe("channel")
    for client in clients:
        expect(lambda: named(client, "worker"), sorted(ids))
        expect(lambda: named(client, "worker", "TYPE", "pubsub"), [ids[4]])
        expect(lambda: named(client, "worker", "ID", ids[1], ids[3]), [ids[1], ids[3]])
    assert set(named(other_port, "worker")) == {ids[0], ids[5], other_port.ask("CLIENT", "ID")}


@pytest.mark.parametrize(("source", "target"), [(0, 1), (1, 3), (3, 2), (3, 4)])
def test_client_kill_reaches_other_nodes_unless_only_a_type_is_given(ports, connect, source, target):
    operator, victim = connect(ports[source]), connect(ports[target])
    victim_id = victim.ask("CLIENT", "ID")
    address = re.search(r" addr=(\S+)", victim.ask("CLIENT", "INFO"))[1]
    operator.ask("CLIENT", "KILL", "TYPE", "normal")
    assert victim.ask("PING") == "PONG"
    for condition in ("TYPE", "pubsub"), ("ADDR", "other:1"), ("LADDR", "other:1"), ("MAXAGE", 10_000):
        expect(lambda: operator.ask("CLIENT", "KILL", "ID", victim_id, *condition), 0)
    victim.send("WAITAOF", 1, 9, 0)
    expect(lambda: operator.ask("CLIENT", "UNBLOCK", victim_id, "ERROR"), 1)
    assert victim.next().startswith("-UNBLOCKED")
    assert operator.ask("CLIENT", "KILL", "ID", victim_id, "USER", "default", "ADDR", address) == 1
    assert victim.rest() == []


def test_acl_log_has_ids_and_times(ports, connect):
    began = time.time()
    first, second = connect(ports[1]), connect(ports[1])

    def deny(client, user):
        assert client.ask("AUTH", user, "wrong").startswith("-WRONGPASS")
        entries = [dict(zip(entry[::2], entry[1::2], strict=True)) for entry in client.ask("ACL", "LOG")]
        return {entry["username"]: entry for entry in entries}

    created = deny(first, "a")["a"]
    assert began - 60 < created["timestamp-created"] / 1000 < time.time() + 60
    wait_until(lambda: deny(first, "a")["a"]["timestamp-last-updated"] > created["timestamp-created"], 5, "the time advances")
    deny(second, "b")
    log = deny(second, "a")
    assert log["a"]["entry-id"] == created["entry-id"] != log["b"]["entry-id"]
    assert log["a"]["timestamp-created"] == created["timestamp-created"]
    assert first.info("acl_access_denied_auth") == log["a"]["count"] + 1


def test_peak_memory_outlasts_the_data(clients):
    client = clients[0]
    assert client.ask("SETRANGE", "large", 8 << 20, "x") > 8 << 20
    wait_until(lambda: client.info("used_memory") > 8 << 20, 10, "the node has the value")
    client.ask("DEL", "large")
    wait_until(lambda: client.info("used_memory") < 8 << 20, 10, "the value is freed")
    assert client.info("used_memory_peak") > 8 << 20


def test_reported_version(clients):
    for wrong in "7.2", "7.2.x", "7.2.0.1", "7.2.0\r\nrole:slave":
        assert "such as 7.2.0" in clients[0].ask("CONFIG", "SET", "redis-version", wrong)
    clients[0].ok("CONFIG", "SET", "redis-version", "7.4.1")
    for client in clients:
        expect(lambda: client.ask("HELLO")[3], "7.4.1")
        assert "redis_version:7.4.1\r\n" in client.ask("INFO", "server")


def test_newer_commands(clients):
    script = "return {redis.call('ZSCAN','z',0,'NOSCORES')[2], redis.call('DELIFEQ','k','v'), redis.call('DEL','z')}"
    for client in clients:
        wait_for_feature_version(client)
        client.ok("SET", "k", "v")
        assert client.ask("ZADD", "z", 1, "member") == 1
        assert client.ask("EVAL", script, 0) == [["member"], 1, 1]
        assert client.ask("WAITAOF", 1, 1, 0) == [1, 1]
        assert client.ask("WAITAOF", 1, 2, 0) == [1, 2]
        assert client.ask("WAITAOF", 1, 3, 20) in ([1, 1], [1, 2])
        for words in ("MOVE", "k", 1), ("SWAPDB", 0, 1):
            assert re.match("-ERR .* shard", client.ask(*words))
    for words, error in ((2, 0, 0), "between 0 and 1"), ((0, -1, 0), "must be positive"), ((0, 0, -1), "timeout is negative"):
        assert clients[0].ask("WAITAOF", *words).endswith(error)


def test_without_a_quorum(nodes, clients):
    """The last test on this cluster: one node hangs and another is dead."""
    clients[0].ok("FLUSHALL")
    clients[0].ok("SET", "k", "v")
    for client in clients:
        client.ok("CLIENT", "SETNAME", "survivor")
    survivors = [clients[0], *clients[3:]]
    ids = sorted(client.ask("CLIENT", "ID") for client in survivors)
    # A second write tells the followers that the first one is committed.
    clients[0].ok("SET", "k", "w")
    assert clients[0].ask("WAITAOF", 1, 2, 0) == [1, 2]
    nodes.kill(3)
    nodes.pause(2)
    try:
        for client in survivors[:2]:
            expect(lambda: keyspace(client), {0: (1, 0)})
            expect(lambda: named(client, "survivor"), ids)
    finally:
        nodes.resume(2)


def test_waitaof_counts_fsyncs_in_periodic_mode(tmp_path, monkeypatch, connect):
    hang = tmp_path / "hang"
    with harness.cluster(3, (*SETTINGS, "durability=periodic", "cluster.shards=1", "cluster.shards-per-node=0")) as nodes:
        slow, *others = sorted(nodes.nodes, key=lambda node: nodes.slots_led_by(node["number"]))
        with monkeypatch.context() as patch:
            for name, value in shims.fault("fdatasync", error=0, while_there=hang).items():
                patch.setenv(name, value)
            nodes.restart(slow["number"])
        nodes.wait_ready()
        client = connect(others[0]["plain_port"])
        wait_for_feature_version(client)
        assert client.ask("WAITAOF", 1, 2, 0) == [1, 2]
        hang.touch()
        try:
            client.ok("SET", "k", "v")
            assert client.ask("WAITAOF", 1, 1, 0) == [1, 1]
            assert client.ask("WAITAOF", 1, 2, 500)[1] < 2
            client.send("WAITAOF", 1, 2, 0)
        finally:
            hang.unlink()
        assert client.next() == [1, 2]
