"""INFO, the status and the metrics stay true through a proxy and through failures."""
import contextlib
import json
import re
import subprocess

import pytest

import harness
import proxies
from harness import wait_until
from messages import Client
from proxies import metric

SETTINGS = (proxies.SECRET, "journal.segment-size=4mb", "node.loops=2", harness.ROUND_ROBIN, "cluster.shards=3",
            "limits.max-memory=64mb")
DATABASES = range(16)


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        yield nodes


@pytest.fixture(scope="module")
def sidecars(nodes):
    with proxies.running(nodes, "proxy.timeout=60s") as first, proxies.running(nodes, "proxy.timeout=60s") as second:
        yield first, second


@pytest.fixture
def clients(nodes, sidecars):
    """One of each proxy, then one of each event loop of node 1."""
    nodes.wait_ready()
    ports = [proxy.port for proxy in sidecars] + [nodes.nodes[0]["plain_port"]] * 2
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(port)) for port in ports]
        for client in clients:
            expect(lambda: followers(client), 2)
        yield clients


def expect(read, wanted):
    wait_until(lambda: read() == wanted, 20, lambda: f"{read()} is {wanted}")


def info(client, *sections):
    return dict(line.split(":", 1) for line in client.ask("INFO", *sections).split("\r\n") if ":" in line)


def followers(client):
    return int(info(client, "replication")["connected_slaves"])


def work(client):
    """Raises each of `counters` by one in every database."""
    for database in DATABASES:
        client.ok("SELECT", database)
        client.ok("SET", "k", "v")
        assert [client.ask("GET", "k"), client.ask("STRLEN", "absent")] == ["v", 0]
        assert client.ask("LPUSH", "k", 1).startswith("-WRONGTYPE")


def counters(client):
    fields = info(client, "all")
    names = "keyspace_hits keyspace_misses cmdstat_get cmdstat_strlen errorstat_WRONGTYPE".split()
    histogram = client.ask("LATENCY", "HISTOGRAM", "get")
    return [int(re.search(r"\d+", fields.get(name, "0"))[0]) for name in names] + [histogram[1][1] if histogram else 0]


def after(rounds):
    return [rounds * len(DATABASES)] * 6


def reset(clients, by):
    def is_reset():
        by.ok("CONFIG", "RESETSTAT")
        return all(counters(client) == after(0) for client in clients)

    wait_until(is_reset, 20, "all counters are 0")


def test_proxy_traffic_counts_once(nodes, sidecars, clients):
    def totals(name):
        return [metric(node, f"martlet_{name}") for node in nodes.nodes]

    def received():
        return sum(metric(proxy.admin, "martlet_proxy_requests_total") for proxy in sidecars)

    direct = totals("requests_total")
    for client in clients[:2]:
        work(client)
    assert received() >= 2 * 5 * len(DATABASES)
    expect(lambda: totals("proxied_requests_total"), [received()] * 3)
    assert totals("requests_total") == direct
    expect(lambda: totals("proxied_clients"), [2] * 3)

    def is_shown():
        work(clients[0])
        topology, history = (json.loads(harness.admin(nodes.nodes[1], path)[1]) for path in ("/topology", "/history"))
        status = subprocess.check_output(
            [harness.MARTLET, "cluster", "status", "--connect", f"127.0.0.1:{nodes.nodes[1]['admin_port']}"], text=True)
        return ([proxy["requests"] > 0 for proxy in topology["proxies"]] == [True, False]
                and any(history.get("proxies", {}).get("requests", []))
                and re.search(r"^PROXY .*\n\w+ +127.0.0.1 +1 +[1-9]\d* +0$", status, re.MULTILINE))

    wait_until(is_shown, 20, "the status and the history show the busy proxy")


def test_proxy_shows_the_memory_of_a_node(nodes, clients):
    client = clients[0]
    client.ask("SETRANGE", "large", 8 << 20, "x")
    wait_until(lambda: int(info(client, "memory")["used_memory"]) > 8 << 20, 20, "the value shows")
    fields = info(client, "memory")
    assert 8 << 20 < int(fields["martlet_database_memory"]) <= int(fields["used_memory"]) < 20 << 20
    assert int(fields["used_memory"]) <= int(fields["used_memory_peak"])
    assert int(fields["maxmemory"]) == 64 << 20 and re.fullmatch("node-[123]", fields["martlet_memory_node"])
    client.ok("CONFIG", "SET", "maxmemory", "48mb")
    assert client.info("maxmemory") == 48 << 20
    client.ask("DEL", "large")
    wait_until(lambda: client.info("used_memory") < 8 << 20, 20, "the value is freed")


@pytest.mark.parametrize("resetter", [0, 3])
def test_reset_reaches_all_nodes_and_proxies(clients, resetter):
    work(clients[0])
    reset(clients, clients[resetter])
    work(clients[1])
    for client in clients:
        expect(lambda: counters(client), after(1))


def test_once_counts_on_one_replica(nodes, clients):
    reset(clients, clients[0])
    for client in clients[1:3]:
        for database in DATABASES:
            client.ok("SELECT", database)
            client.ok("MULTI")
            client.ask("ONCE", f"once-{id(client)}", "PX", 600_000)
            client.ask("TYPE", "absent")
            client.ask("EVAL", "return redis.call('LLEN', 'absent')", 0)
            assert client.ask("EXEC") == ["OK", "none", 0]
            # Tells the followers that the transaction is committed.
            client.ok("SET", "k", "v")
        assert client.ask("WAITAOF", 1, 2, 0) == [1, 2]
    assert sum(metric(node, "martlet_keyspace_misses_total") for node in nodes.nodes) == 4 * len(DATABASES)
    assert sum(metric(node, 'martlet_commands_total{command="llen"}') or 0 for node in nodes.nodes) == 2 * len(DATABASES)


@pytest.mark.parametrize(("fail", "recover", "number"), [("pause", "resume", 2), ("kill", "restart", 3)])
def test_failure_of_a_peer(nodes, clients, fail, recover, number):
    nodes.wait_leads(number)
    reset(clients, clients[2])
    work(clients[0])
    # The last client's event loop is not asked before the failure.
    for client in clients[:3]:
        expect(lambda: counters(client), after(1))
    assert metric(nodes.nodes[number - 1], "martlet_keyspace_hits_total") > 0
    with contextlib.ExitStack() as stack:
        getattr(nodes, fail)(number)
        try:
            assert [counters(client) for client in clients] == [after(1)] * 4
            for client in clients:
                expect(lambda: followers(client), 1)
            clients[0].ok("SET", "k", "v")
            assert clients[0].ask("WAIT", followers(clients[0]), 0) == 1
            late = stack.enter_context(Client(stack.enter_context(proxies.running(nodes)).port))
            assert counters(late) == after(0)
        finally:
            getattr(nodes, recover)(number)
        nodes.wait_ready()
        for client in (*clients, late):
            expect(lambda: followers(client), 2)
        assert [counters(client) for client in (*clients, late)] == [after(1)] * 4 + [after(0)]
        nodes.wait_leads(number)
        work(clients[0])
        expect(lambda: [counters(client) for client in (*clients, late)], [after(2)] * 4 + [after(1)])


def test_the_admin_port_masks_credentials_in_key_names():
    token = "Xk39QzaB7mPw2LcV8nRt5YhD"
    # Nodes report 64 bytes of a slow command's key, which leaves too little of the last token to look like one.
    long = "a:" * 24
    shown = {f"session:{token}": "session:…", f"laravel:{token}": "laravel:Xk39QzaB…", long + token: f"{long}Xk39QzaB…", "cart:7": "cart:7"}
    with harness.cluster(1, ["cluster.shards=1"]) as nodes, harness.client_of(nodes, 1) as client:
        def keys(path, part):
            return {entry["key"] for entry in json.loads(harness.admin(nodes.nodes[0], path)[1]).get(part, []) if "key" in entry}

        client.config_set("slowlog-log-slower-than", 0)
        # One at a time, because a node reports only its five slowest commands of each second.
        for count, key in enumerate(shown, 1):
            client.get(key)
            wait_until(lambda: len(keys("/history", "slow")) == count, 30, f"{key} is listed")
        assert keys("/history", "slow") == set(shown.values())

        assert client.execute_command("LOCK.ACQUIRE", f"lock:sess:{token}", "me", "PX", 600_000)
        for stream in (f"token:{token}", "EmailNotificationsQueue"):
            client.xadd(stream, {"a": 1})
            client.xgroup_create(stream, "readers", 0)
        wait_until(lambda: len(keys("/topology", "streams")) == 2 and keys("/topology", "locks"), 30, "the streams and the lock are listed")
        assert keys("/topology", "streams") == {"token:…", "EmailNotificationsQueue"} and keys("/topology", "locks") == {"lock:sess:…"}


def test_a_full_queue_is_named():
    with harness.cluster(1, ["cluster.shards=1", "limits.max-memory=32mb"]) as nodes:
        nodes.wait_ready()
        node = nodes.nodes[0]
        with Client(node["plain_port"]) as client:
            client.ok("SELECT", 3)

            def is_refused():
                return client.run("LPUSH", "queue:mail", "j" * 50_000).startswith(b"-OOM")

            def status():
                command = [harness.MARTLET, "cluster", "status", "--connect", f"127.0.0.1:{node['admin_port']}"]
                return " ".join(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())

            assert any(is_refused() for _ in range(2000))
            wait_until(lambda: is_refused() and "out of memory: queue 'queue:mail' in database 3" in status(), 20, status)
            assert "Start more workers" in status()
            length = client.ask("LLEN", "queue:mail")
            expect(lambda: [info(client, "memory")[f"martlet_backlog_{name}"] for name in ("queue", "database", "length")],
                   ["queue:mail", "3", str(length)])
            assert client.info("martlet_memory_reserve") > 0
            page = harness.admin(node, "/metrics")[1].decode()
            assert re.search(rf'^martlet_backlog_length{{.*database="3",queue="queue:mail"}} {length}$', page, re.MULTILINE)


def test_the_status_names_the_top_user_address_and_keys():
    with harness.cluster(1, ["cluster.shards=1", "node.loops=2"]) as nodes, contextlib.ExitStack() as stack:
        nodes.wait_ready()
        node = nodes.nodes[0]

        def status():
            command = [harness.MARTLET, "cluster", "status", "--connect", f"127.0.0.1:{node['admin_port']}"]
            return subprocess.run(command, capture_output=True, text=True, check=False).stdout

        clients = [stack.enter_context(Client(node["plain_port"])) for _ in range(3)]
        clients[0].ok("ACL", "SETUSER", "reports", "on", ">pw", "~*", "+@all")
        for client in clients:
            wait_until(lambda: client.run("AUTH", "reports", "pw") == b"+OK\r\n", 20, "the user logs in")
            client.ok("SELECT", 3)
        assert "TOP USER" not in status()

        def top_under_load():
            clients[0].send_raw(b"*2\r\n$3\r\nGET\r\n$4\r\nhot\x1b\r\n*2\r\n$3\r\nGET\r\n$11\r\nsess:secret\r\n" * 2000)
            for _ in range(4000):
                clients[0].reply()
            return json.loads(harness.admin(node, "/topology")[1]).get("top", {})

        wait_until(lambda: sum(key["requests"] >= 1000 for key in top_under_load().get("keys", [])) == 2, 40, "two keys are hot")
        top, text = top_under_load(), status()
        assert {(key["key"], key["database"]) for key in top["keys"]} == {("hot\x1b", 3), ("sess:…", 3)}
        assert (top["users"][0]["name"], top["users"][0]["connections"]) == ("reports", 3)
        assert top["addresses"][0]["name"] == "127.0.0.1" and top["addresses"][0]["requests"] >= 2000
        assert re.search(r"TOP USER.*\nreports +3 ", text) and "hot\\x1b" in text and "sess:secret" not in text
