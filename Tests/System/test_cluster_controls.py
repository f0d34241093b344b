"""CLIENT PAUSE, CLIENT KILL, min-replicas-to-write, MONITOR and ACL LOG act on all nodes and proxies."""
import contextlib
import json
import re
import time

import pytest
import redis

import harness
import proxies
from harness import wait_until
from messages import Client, slot_leaders, waiting_replies

SETTINGS = (*harness.CALM, proxies.SECRET, "journal.segment-size=4mb", "node.loops=2", harness.ROUND_ROBIN, "cluster.shards=3")
NOREPLICAS = "-NOREPLICAS Not enough good replicas to write."
FOLLOWER, PROXY = 0, 3
through = pytest.mark.parametrize("source", [FOLLOWER, PROXY], ids=["follower", "proxy"])


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def proxy_ports(nodes):
    with proxies.running(nodes, "proxy.timeout=60s") as first, proxies.running(nodes, "proxy.timeout=60s") as second:
        yield [first.port, second.port]


@pytest.fixture
def members(nodes):
    """The nodes, with the leader of database 0 last."""
    nodes.wait_ready()
    leader = slot_leaders(nodes)(0)
    return sorted(nodes.nodes, key=lambda node: node["number"] == leader)


@pytest.fixture
def ports(members, proxy_ports):
    return [*(node["plain_port"] for node in members), *proxy_ports]


@pytest.fixture
def connect(ports):
    with contextlib.ExitStack() as stack:
        # Unless they are bound first, connections to different ports can share a source address, and CLIENT KILL closes both.
        yield lambda port: stack.enter_context(Client(port, source=("127.0.0.1", 0)))
    with Client(ports[2]) as client:
        client.ok("CLIENT", "UNPAUSE")
        client.ok("CONFIG", "SET", "min-replicas-to-write", 0)
        client.ok("FLUSHDB")


def pause(client, *arguments):
    """Retries, because an overloaded cluster may not drain in time."""
    def is_paused():
        reply = client.ask("CLIENT", "PAUSE", *arguments)
        assert reply == "OK" or reply.startswith("-TRYAGAIN"), reply
        return reply == "OK"

    wait_until(is_paused, 30, "the cluster is paused")


def problems(node):
    return [problem["code"] for problem in json.loads(harness.admin(node, "/topology")[1]).get("problems", [])]


def assert_unanswered(clients):
    time.sleep(0.5)
    assert [waiting_replies(client) for client in clients] == [[]] * len(clients)


@through
def test_pause_stops_fifty_writers(ports, connect, source):
    admin, writers = connect(ports[source]), [connect(port) for port in ports * 10]
    writes = [("INCR n",), ("""EVAL "return redis.call('INCR', 'n')" 0""",), ("MULTI", "INCR n", "EXEC")]
    batches = [writes[number % 3] * 20 for number in range(len(writers))]

    def send_batches():
        for writer, batch in zip(writers, batches, strict=True):
            writer.send_raw("".join(line + "\r\n" for line in batch).encode())

    send_batches()
    pause(admin, 600_000, "WRITE")
    count = admin.ask("GET", "n")
    send_batches()
    time.sleep(0.5)
    assert [connect(port).ask("GET", "n") for port in ports] == [count] * len(ports)
    connect(ports[4]).ok("CLIENT", "UNPAUSE")
    for writer, batch in zip(writers, batches, strict=True):
        assert not [reply for _ in range(2 * len(batch)) if (reply := writer.reply()).startswith(b"-")]
    assert admin.ask("GET", "n") == "2000"


def test_pause_holds_every_kind_of_write_and_ends_by_itself(members, ports, connect):
    admin = connect(ports[PROXY])
    library = "#!lua name=paused\nredis.register_function('f', function() return 1 end)"
    requests = [("PUBLISH", "channel", "m"), ("FUNCTION", "LOAD", library), ("FLUSHALL",), ("EVAL", "return 1", 0)]
    clients = [connect(port) for port in ports[:3] + ports[4:]] + [connect(node["cluster_port"]) for node in members]
    pause(admin, 600_000, "WRITE")
    for client, request in zip(clients, requests + [("SET", "k", "v")] * 3, strict=True):
        client.send(*request)
    assert admin.ask("EVAL", "#!lua flags=no-writes\nreturn 7", 0) == admin.ask("EVAL_RO", "return 7", 0) == 7
    assert_unanswered(clients)
    admin.ok("CLIENT", "UNPAUSE")
    assert [client.next() for client in clients[:4]] == [0, "paused", "OK", 1]
    pause(admin, 100)
    clients[0].ok("SET", "k", "v")


def test_a_paused_write_is_killed_with_its_client(ports, connect):
    admin = connect(ports[FOLLOWER])
    script = admin.ask("SCRIPT", "LOAD", "return redis.call('INCR', 'n')")
    writers = [connect(port) for port in ports * 2]
    ids = [writer.ask("CLIENT", "ID") for writer in writers]
    pause(admin, 600_000, "WRITE")
    for number, writer in enumerate(writers):
        writer.send(*[("INCR", "n"), ("EVALSHA", script, 0)][number % 2])
    assert_unanswered(writers)
    assert [admin.ask("CLIENT", "KILL", "ID", number) for number in ids] == [1] * len(ids)
    # These follow the news of the closed clients to the leader.
    assert [connect(port).ask("EVAL_RO", "return 1", 0) for port in ports] == [1] * len(ports)
    admin.ok("CLIENT", "UNPAUSE")
    assert [connect(port).ask("INCR", "n") for port in ports] == [1, 2, 3, 4, 5]


def test_clients_that_leave_a_pause_do_not_lock_others_out():
    with harness.cluster(1, ["cluster.shards=1", "node.loops=1", "limits.max-clients=20"]) as single:
        port = single.nodes[0]["plain_port"]
        with Client(port) as admin:
            pause(admin, 600_000, "WRITE")
            for _ in range(30):
                with Client(port) as writer:
                    writer.ok("CLIENT", "SETNAME", "leaving")
                    writer.send("INCR", "n")
                wait_until(lambda: admin.ask("CLIENT", "LIST").count("name=leaving") <= 5, 5, "a quarter of maxclients stay")
            admin.ok("CLIENT", "UNPAUSE")
            wait_until(lambda: admin.ask("GET", "n") == "5", 5, "their writes run")


@pytest.mark.parametrize("port, database", [("plain_port", 1), ("cluster_port", 0)])
def test_a_library_can_cancel_a_pause_of_everything(members, ports, connect, port, database):
    pause(connect(ports[PROXY]), 600_000)
    with redis.Redis("127.0.0.1", members[1][port], database, client_name="rescue", socket_timeout=20, retry=None) as client:
        assert client.client_unpause()
    assert [connect(port).ask("INCR", "n") for port in ports] == [1, 2, 3, 4, 5]


def test_the_status_says_why_writes_stop(members, ports, connect):
    def wait_for(*codes):
        wait_until(lambda: all({"clients-paused", "too-few-replicas"} & {*problems(node)} == {*codes} for node in members), 5, codes)

    admin = connect(ports[PROXY])
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 3)
    pause(admin, 600_000, "WRITE")
    wait_for("clients-paused", "too-few-replicas")
    admin.ok("CLIENT", "UNPAUSE")
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 2)
    wait_for()


def test_pause_on_the_cluster_port_stays_local(members, ports, connect):
    admin, local = connect(members[2]["cluster_port"]), connect(ports[2])
    admin.ok("CLIENT", "PAUSE", 600_000, "WRITE")
    local.send("INCR", "n")
    assert connect(ports[FOLLOWER]).ask("INCR", "n") == 1
    admin.ok("CLIENT", "UNPAUSE")
    assert local.next() == 2


@through
def test_kill_by_user_and_address(ports, connect, source):
    admin, bystanders = connect(ports[source]), [connect(port) for port in ports]
    admin.ok("ACL", "SETUSER", "app", "on", ">leaked", "~*", "+@all")
    victims = [connect(port) for port in ports * 10]
    for victim in victims:
        wait_until(lambda victim=victim: victim.ask("AUTH", "app", "leaked") == "OK", 10, "the user is known")
    assert admin.ask("CLIENT", "KILL", "USER", "app") == len(victims)
    assert [victim.rest() for victim in victims] == [[]] * len(victims)
    for number, client in enumerate(bystanders):
        address = re.search(r" addr=(\S+)", client.ask("CLIENT", "INFO"))[1]
        words, reply = [(("ADDR", address), 1), ((address,), "OK")][number % 2]
        assert admin.ask("CLIENT", "KILL", *words) == reply
        assert client.rest() == []


@through
def test_min_replicas(ports, connect, source):
    admin, clients = connect(ports[source]), [connect(port) for port in ports * 10]
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 3)
    assert admin.ask("CONFIG", "GET", "min-replicas-to-write") == ["min-replicas-to-write", "3"]
    for client in clients:
        assert [client.ask("INCR", "n"), client.ask("GET", "n"), client.ask("PUBLISH", "c", "m")] == [NOREPLICAS, None, 0]
    assert admin.ask("EVAL", "#!lua\nreturn 1", 0) == admin.ask("FLUSHALL") == NOREPLICAS
    # Without a shebang, only the writes of a script fail.
    assert admin.ask("EVAL", "return redis.call('INCR', 'n')", 0).startswith(NOREPLICAS)
    reader = admin.ask("SCRIPT", "LOAD", "redis.pcall('INCR', 'n') return redis.call('EXISTS', 'n') + redis.call('PUBLISH', 'c', 'm')")
    assert [client.ask("EVALSHA", reader, 0) for client in clients] == [0] * len(clients)
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 2)
    assert [client.ask("INCR", "n") for client in clients] == list(range(1, 51))


@through
def test_monitor_shows_every_client_once(ports, connect, source):
    monitor, clients = connect(ports[source]), [connect(port) for port in ports * 2]
    monitor.ok("MONITOR")
    for word in ("first", "second"):
        for client in clients:
            client.ask("ECHO", word)
        expected = [f'[0 127.0.0.1:{client.socket.getsockname()[1]}] "ECHO" "{word}"' for client in clients]
        assert sorted(monitor.next().split(" ", 1)[1] for _ in clients) == sorted(expected)


@through
def test_acl_log_counts_every_failed_login(ports, connect, source):
    admin = connect(ports[source])
    admin.ok("ACL", "LOG", "RESET")
    for port in ports * 2:
        assert connect(port).ask("AUTH", "nobody", "guess").startswith("-WRONGPASS")
    expected = [["count", 10, "reason", "auth", "context", "toplevel"]]
    wait_until(lambda: [entry[:6] for entry in admin.ask("ACL", "LOG")] == expected, 5, lambda: admin.ask("ACL", "LOG"))


def test_parameters_can_be_written_back(ports, connect):
    admin = connect(ports[FOLLOWER])
    for name in ("maxmemory-clients", "min-replicas-to-write", "min-slaves-max-lag"):
        admin.ok("CONFIG", "SET", *admin.ask("CONFIG", "GET", name))


def test_controls_with_a_node_that_fails_and_returns(nodes, members, ports, connect):
    admin, victim = connect(ports[FOLLOWER]), connect(ports[PROXY])
    admin.ok("ACL", "SETUSER", "other", "on", "nopass", "+@all")
    wait_until(lambda: victim.ask("AUTH", "other", "x") == "OK", 10, "the user is known")
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 2)
    nodes.kill(members[2]["number"])
    assert admin.ask("CLIENT", "KILL", "USER", "other").startswith("-ERR matching clients may remain")
    assert victim.rest() == []
    wait_until(lambda: admin.ask("SET", "k", "v") == NOREPLICAS, 30, "the new leader misses a follower")
    admin.ok("CONFIG", "SET", "min-replicas-to-write", 0)

    pause(admin, 600_000, "WRITE")
    nodes.restart(members[2]["number"])
    with proxies.running(nodes) as proxy:
        nodes.wait_ready()
        latecomers = [connect(ports[2]), connect(proxy.port)]
        for client in latecomers:
            client.send("INCR", "n")
        assert_unanswered(latecomers)
        admin.ok("CLIENT", "UNPAUSE")
        assert sorted(client.next() for client in latecomers) == [1, 2]
