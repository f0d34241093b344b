"""The Sentinel port: its replies beside those of Redis Sentinel, its settings, and the choice of the master."""
import contextlib
import json
import re
import socket
import subprocess
import time
from collections.abc import Iterator

import pytest
import redis

from certificates import Authority
from harness import (CALM, MARTLET, Closed, LocalCluster, RawClient, can_bind, cluster, end_process, folder,
                     redis_server, request, wait_until)
from sentinels import ADDRESS, agreed_master, connect, fields, live_replicas, replica, standalone, strings

SMALL = ("cluster.shards=3",)
FAILOVER = ("SENTINEL", "FAILOVER", "mymaster")
# What StackExchange.Redis first sends to a sentinel.
STACKEXCHANGE_HANDSHAKE = [("SENTINEL", "MASTERS"), ("INFO", "replication"), ("INFO", "server"), ("PING",)]
LIBRARY = """#!lua name=writers
local function write(keys) return redis.call('incr', keys[1]) end
redis.register_function('plain', write)
redis.register_function{function_name='declared', callback=write, flags={'no-writes'}}"""
# As published by the Redis Sentinel 7.0 that replaced a hung master.
FAILOVER_EVENTS = """\
+sdown master mymaster {old}
+odown master mymaster {old} #quorum 2/2
+new-epoch {epoch}
+try-failover master mymaster {old}
+vote-for-leader {id} {epoch}
+elected-leader master mymaster {old}
+failover-state-select-slave master mymaster {old}
+selected-slave {new_replica} @ mymaster {old}
+failover-state-send-slaveof-noone {new_replica} @ mymaster {old}
+failover-state-wait-promotion {new_replica} @ mymaster {old}
-role-change {new_replica} @ mymaster {old} new reported role is master
+promoted-slave {new_replica} @ mymaster {old}
+failover-state-reconf-slaves master mymaster {old}
+slave-reconf-sent {third_replica} @ mymaster {old}
+slave-reconf-inprog {third_replica} @ mymaster {old}
+slave-reconf-done {third_replica} @ mymaster {old}
-odown master mymaster {old}
+failover-end master mymaster {old}
+switch-master mymaster {old} {new}
+slave {third_replica} @ mymaster {new}
+slave {old_replica} @ mymaster {new}
+sdown {old_replica} @ mymaster {new}
"""
COMPARED = """
    ping; ping a; ping a b; role; role a; get a; select 0; sentinel; sentinel nothing; sentinel master; sentinel masters a
    sentinel masters; SENTINEL Master mymaster; sentinel master other; sentinel master MYMASTER; sentinel myid
    sentinel get-master-addr-by-name mymaster; sentinel get-master-addr-by-name other; sentinel get-master-addr-by-name
    sentinel sentinels mymaster; sentinel sentinels other; sentinel replicas mymaster; sentinel slaves mymaster
    sentinel replicas other; sentinel ckquorum mymaster; sentinel ckquorum other; sentinel|masters; sentinel failover; sentinel failover other
    info sentinel; info nothing; hello; hello 4; hello x; hello 2 nothing; auth; auth a; auth default a; auth a b; auth a b c
    client; client nothing; client getname; client setname é; client setname app; client getname; unsubscribe; subscribe
    subscribe +switch-master; subscribe +switch-master; psubscribe *; ping; ping a; role; sentinel masters; get a
    unsubscribe other; unsubscribe; punsubscribe; punsubscribe; ping
"""


@contextlib.contextmanager
def redis_sentinels(count: int, *lines: str, replicas: int = 0) -> Iterator[RawClient]:
    """Real sentinels of one Redis; yields a connection to the last."""
    with redis_server("--repl-diskless-sync-delay", "0") as (master, _), folder() as path, contextlib.ExitStack() as stack:
        for _ in range(replicas):
            port, _ = stack.enter_context(redis_server("--replicaof", "127.0.0.1", str(master)))
            with RawClient("127.0.0.1", port) as client:
                wait_until(lambda: b"link_status:up" in client.run("INFO"), 10, "the Redis replica is in sync")
        for port in range(master + 1, master + 1 + count):
            file = path / f"{port}.conf"
            file.write_text("\n".join([f"port {port}", "bind 127.0.0.1",
                                       f"sentinel monitor mymaster 127.0.0.1 {master} 2", *lines, ""]))
            stack.callback(end_process, subprocess.Popen(["redis-server", file, "--sentinel"], stdout=subprocess.DEVNULL))
            wait_until(lambda: not can_bind(port), 10, "Redis Sentinel listens")
        client = stack.enter_context(RawClient("127.0.0.1", port))
        wait_until(lambda: not replicas or len(live_replicas(client)) == replicas, 10, "Redis Sentinel finds the replicas")
        yield client


def normalized(reply: bytes) -> bytes:
    """Masks ids, ports and times."""
    reply = re.sub(rb"[0-9a-f]{40}|(?<=127.0.0.1:)\d+|(?<=\nid\r\n:)\d+", b"#", reply)
    varying = rb"(port|127.0.0.1|last-[a-z-]+|link-pending-commands|-milliseconds|-refresh|-time|-offset|config-epoch)"
    return re.sub(varying + rb"\r\n\$\d+\r\n\d+\r\n", rb"\1 #", reply)


def compare(ours: RawClient, theirs: RawClient, commands: str) -> None:
    for command in re.split(r"[;\n]", commands.strip()):
        expected = theirs.run(*command.split()).replace(b"version\r\n$6\r\n7.0.15", b"version\r\n$5\r\n7.4.0")
        assert normalized(ours.run(*command.split())) == normalized(expected), command


@pytest.fixture(scope="module")
def calm() -> Iterator[LocalCluster]:
    with cluster(3, CALM + SMALL) as nodes:
        agreed_master(nodes)
        with connect(nodes.nodes[0]) as client:
            wait_until(lambda: len(live_replicas(client)) == 2, 10, "the replicas are listed")
        yield nodes


def test_replies_match_redis_sentinel(calm):
    with redis_sentinels(3, replicas=2) as theirs, connect(calm.nodes[0]) as ours:
        wait_until(lambda: strings(theirs.run("SENTINEL", "SENTINELS", "mymaster")).count("sentinel") == 2, 10,
                   "the Redis sentinels find each other")
        for version in 2, 3:
            compare(ours, theirs, f"hello {version}" + COMPARED)
        assert b"redis_mode:sentinel\r\n" in ours.run("INFO")
        listed = strings(ours.run("SENTINEL", "SENTINELS", "mymaster"))
        assert [str(node["sentinel_port"]) in listed for node in calm.nodes] == [False, True, True]


def test_pipelines_are_answered_after_a_half_close(calm):
    with connect(calm.nodes[0]) as client:
        for byte in request(["PING", "split"]) + b"\r\n  \r\n":
            client.send_raw(bytes([byte]))
        client.send_raw(b"sentinel masters\r\n" * 500 + b"PING last\r\n")
        client.socket.shutdown(socket.SHUT_WR)
        assert strings(client.reply()) == ["split"]
        assert all(fields(client.reply())["name"] == "mymaster" for _ in range(500))
        assert strings(client.reply()) == ["last"] and client.is_closed(30)


@pytest.mark.parametrize("data", [b"*129\r\n", b"*1\r\n$1025\r\n", b"*1\r\n:1\r\n", b'ping "a\r\n', b"x" * 1100],
                         ids=["arguments", "length", "type", "quotes", "line"])
def test_invalid_requests_end_the_connection(calm, data):
    with connect(calm.nodes[0]) as client:
        client.send_raw(data)
        assert client.reply().startswith(b"-ERR Protocol error") and client.is_closed(30)


def compare_writing_scripts(ours: RawClient, theirs: RawClient) -> None:
    write = "return redis.call('incr', KEYS[1])"
    [sha] = {strings(client.run("SCRIPT", "LOAD", write))[0] for client in (ours, theirs)}
    calls = [("EVAL", write), ("evalsha", sha), ("EVAL", "return redis.pcall('incr', KEYS[1]).err"), ("EVAL_RO", write),
             ("EVAL", f"#!lua flags=no-writes\n{write}"), ("FCALL", "declared")]
    # Redis refuses these when they are queued, and Martlet at EXEC.
    flagged = [("EVAL", "#!lua\nreturn 1"), ("FCALL", "plain")]
    for call in calls + flagged:
        expected = theirs.run(*call, 1, "a")
        assert ours.run(*call, 1, "a") == expected, call
        assert [ours.run(*words) for words in (["MULTI"], [*call, 1, "a"], ["EXEC"])][-1] == b"*1\r\n" + expected, call
    # With PUBLISH, the transaction is logged.
    replies = [ours.run(*words) for words in (["MULTI"], ["PUBLISH", "a", "b"], ["EVAL", write, 1, "a"], ["EXEC"])]
    assert replies[-1].startswith(b"*2\r\n:0\r\n-READONLY ")


def test_the_replica_port_answers_like_a_redis_replica(calm):
    master = agreed_master(calm)
    with redis_sentinels(1, replicas=1) as sentinel, RawClient("127.0.0.1", live_replicas(sentinel)[0]) as theirs:
        with replica(next(node for node in calm.nodes if node != master)) as ours:
            compare(ours, theirs, """hello; get a; set a 1; del a; blpop a 0; getex a; flushall; function flush; publish a b; dbsize
                multi; get a; incr a; exec; multi; get a; eval return(1) 0; exec; eval return(redis.call('get','a')) 0
                script load return(2); evalsha a 0; fcall a 0; select 3; set a 1; reset; set a 1; hello 3; set a 1""")
            assert strings(ours.run("ROLE")) == ["slave", "127.0.0.1", f":{master['plain_port']}", "connected", ":0"]
            assert {"role:slave", f"master_port:{master['plain_port']}", "master_link_status:up"} < set(strings(ours.run("INFO")))
            assert ours.run("BACKUP.WRITE", 0, "a", 0, "x").startswith(b"-READONLY")
            assert all(b"whole cluster" in ours.run(*words) for words in (("CLIENT", "PAUSE", 1), ("SCRIPT", "FLUSH")))
            port = str(ours.socket.getpeername()[1])
            assert strings(ours.run("CONFIG", "GET", "port"))[1] == port and f"tcp_port:{port}" in strings(ours.run("INFO"))
            with standalone(master) as writer, RawClient("127.0.0.1", int(strings(theirs.run("ROLE"))[2][1:])) as their_writer:
                for client in writer, their_writer:
                    assert strings(client.run("FUNCTION", "LOAD", "REPLACE", LIBRARY)) == ["writers"]
            wait_until(lambda: b"writers" in theirs.run("FUNCTION", "LIST"), 30, "Redis's replica has the library")
            compare_writing_scripts(ours, theirs)
            assert ours.run("EXISTS", "a") == b":0\r\n"


def test_replicas_see_every_acknowledged_write(calm):
    with contextlib.ExitStack() as stack:
        writers, readers = ([stack.enter_context(port(node)) for node in calm.nodes] for port in (standalone, replica))
        assert all(b"role:master" in writer.run("INFO", "replication") for writer in writers)
        for number in range(100):
            assert writers[number % 3].run("SET", "fresh", number) == b"+OK\r\n"
            assert [strings(reader.run("GET", "fresh")) for reader in readers] == [[str(number)]] * 3
    sentinel = redis.Sentinel([("127.0.0.1", calm.nodes[0]["sentinel_port"])])
    master = agreed_master(calm)
    assert {port for _, port in sentinel.discover_slaves("mymaster")} == {node["replica_port"] for node in calm.nodes if node != master}
    with sentinel.slave_for("mymaster") as reader:
        assert reader.get("fresh") == b"99" and reader.role()[0] == b"slave"


def test_failover_moves_the_master_and_closes_nothing(calm):
    for node in calm.nodes:
        old = agreed_master(calm)
        with connect(node) as client, connect(node) as subscriber, standalone(old) as remaining:
            subscriber.run("PSUBSCRIBE", "*")
            client.send_raw(request(FAILOVER) + request(ADDRESS))
            assert client.reply() == b"+OK\r\n"
            assert int(strings(client.reply())[1]) == agreed_master(calm)["plain_port"] != old["plain_port"]
            channels = [line.split()[0] for line in FAILOVER_EVENTS.splitlines() if "down " not in line]
            assert [strings(subscriber.reply())[2] for _ in channels] == channels
            assert remaining.run("SET", "stays", 1) == b"+OK\r\n"


def discovered_ports(node, *handshake) -> tuple[int, list[int]]:
    """The ports of the master and the replicas that a sentinel names after `handshake`."""
    with connect(node) as client:
        for words in handshake:
            assert not client.run(*words).startswith(b"-")
        port = strings(client.run(*ADDRESS))[1]
        assert fields(client.run("SENTINEL", "MASTER", "mymaster"))["port"] == port
        return int(port), live_replicas(client)


def is_writable(client: RawClient) -> bool:
    role = next(line for line in strings(client.run("INFO", "replication")) if line.startswith("role:"))
    reply = client.run("SET", "promoted", 1).split()[0]
    assert (role, reply) in [("role:master", b"+OK"), ("role:slave", b"-READONLY")]
    return role == "role:master"


@pytest.mark.parametrize("greeting", [("CLIENT", "SETINFO", "lib-name", "SE.Redis-suffix"), ("SENTINEL", "MASTERS")], ids=["name", "probe"])
def test_stackexchange_redis_has_one_writable_endpoint(calm, greeting):
    """That library keeps every endpoint that a sentinel has named, and alternates between the writable ones."""
    def reconnect(port, greeting=greeting):
        client = stack.enter_context(RawClient("127.0.0.1", port, 60))
        client.run(*greeting)
        return client

    def writable_ports():
        for port in endpoints:
            try:
                endpoints[port].run("PING")
            except (Closed, ConnectionError):
                endpoints[port] = reconnect(port)
        with contextlib.suppress(Closed, ConnectionError):
            ports = [port for port, client in endpoints.items() if is_writable(client)]
            assert len(ports) <= 1
            return ports

    with contextlib.ExitStack() as stack:
        endpoints = {}
        bystanders = [reconnect(node["replica_port"], ("CLIENT", "SETINFO", "lib-name", "redis-py")) for node in calm.nodes]
        for failovers in range(3):
            if failovers:
                with connect(calm.nodes[0]) as sentinel:
                    assert sentinel.run(*FAILOVER) == b"+OK\r\n"
            master, replicas = discovered_ports(agreed_master(calm), *STACKEXCHANGE_HANDSHAKE)
            endpoints |= {port: reconnect(port) for port in (master, *replicas) if port not in endpoints}
            wait_until(lambda: writable_ports() == [master], 10, "only the master is writable")
        assert len(endpoints) == len(calm.nodes)
        assert not any(map(is_writable, bystanders))


def test_a_resumed_master_executes_nothing_for_stackexchange_redis():
    def promoted():
        client = stack.enter_context(replica(old))
        client.run("CLIENT", "SETINFO", "lib-name", "SE.Redis")
        with contextlib.suppress(Closed, ConnectionError):
            return is_writable(client) and client

    with cluster(3, SMALL) as nodes, contextlib.ExitStack() as stack:
        old = agreed_master(nodes)
        client = wait_until(promoted, 10, "the master's replica port is writable")
        nodes.pause(old["number"])
        client.send_raw(request(["PING"]) + request(["SET", "late", 1]))
        new = agreed_master(nodes, without=[old])
        nodes.resume(old["number"])
        with pytest.raises((Closed, ConnectionError)):
            client.reply()
        with standalone(new) as reader:
            assert reader.run("EXISTS", "late") == b":0\r\n"


def test_other_clients_discover_the_standalone_port(calm):
    master = agreed_master(calm)
    with standalone(master) as client:
        for name, rule in ("informed", "+info"), ("uninformed", "-info"):
            assert client.run("ACL", "SETUSER", name, "on", ">secret", "+@all", rule) == b"+OK\r\n"
        calm.wait_reported()
        assert discovered_ports(master, ("AUTH", "informed", "secret"), *STACKEXCHANGE_HANDSHAKE)[0] == master["replica_port"]
        masters, info = STACKEXCHANGE_HANDSHAKE[:2]
        for handshake in [], [masters], [info], [masters, ("INFO",)], [("AUTH", "uninformed", "secret"), masters, info]:
            assert discovered_ports(master, *handshake)[0] == master["plain_port"], handshake
        assert client.run("ACL", "DELUSER", "informed", "uninformed") == b":2\r\n"


def test_subscriptions_are_limited(calm):
    with connect(calm.nodes[0]) as client:
        assert [client.run("SUBSCRIBE", number)[:1] for number in range(129)] == [b"*"] * 128 + [b"-"]


def test_a_stopping_master_is_replaced_for_good(calm):
    old = agreed_master(calm)
    calm.restart(old["number"])
    new = agreed_master(calm, without=[old])
    calm.wait_ready()
    assert agreed_master(calm)["number"] == new["number"]
    calm.restart(old["number"])
    calm.wait_ready()
    assert agreed_master(calm)["number"] == new["number"]


def test_a_hung_master_is_replaced_with_the_events_of_redis_sentinel():
    with cluster(3, [*SMALL, "sentinel.master-name=mymaster,other"]) as nodes:
        old = agreed_master(nodes)
        first, second = (node for node in nodes.nodes if node != old)
        with connect(first) as by_name, connect(second) as by_pattern, standalone(first) as bystander:
            wait_until(lambda: len(live_replicas(by_pattern)) == 2, 10, "the replicas are listed")
            own_id = strings(by_pattern.run("SENTINEL", "MYID"))[0]
            epoch = int(fields(by_pattern.run("SENTINEL", "MASTER", "other"))["config-epoch"]) + 1
            by_name.run("SUBSCRIBE", "+switch-master")
            by_pattern.run("HELLO", 3)
            by_pattern.run("PSUBSCRIBE", "*")
            nodes.pause(old["number"])
            new = agreed_master(nodes, without=[old])
            roles = {"old": old, "new": new, "third": second if new == first else first}
            names = {role: f"127.0.0.1 {node['plain_port']}" for role, node in roles.items()}
            names |= {f"{role}_replica": "slave 127.0.0.1:{0} 127.0.0.1 {0}".format(node["replica_port"]) for role, node in roles.items()}
            for name in "mymaster", "other":
                assert by_name.reply() == request(["message", "+switch-master", f"{name} {names['old']} {names['new']}"])
            events = (" ".join(words[2:]) for words in map(strings, iter(by_pattern.reply, None)) if "other" not in words[3])
            expected = FAILOVER_EVENTS.format(**names, epoch=epoch, id=own_id).splitlines()
            assert [next(events) for _ in expected] == expected
            with connect(second) as client:
                assert live_replicas(client) == [roles["third"]["replica_port"]]
            assert any(event.startswith("+sdown sentinel") for event in events)
            nodes.resume(old["number"])
            assert expected[-1].replace("+sdown", "-sdown") in events
            assert bystander.run("SET", "a", 1) == b"+OK\r\n"


def test_a_master_without_a_successor_is_not_named(calm):
    master = agreed_master(calm)
    last, other = (node for node in calm.nodes if node != master)
    with connect(last) as client:
        calm.kill(other["number"])
        calm.kill(master["number"])
        wait_until(lambda: b"status=sdown" in client.run("INFO"), 10, "the master is down")
        begin = time.monotonic()
        client.send_raw(request(["SENTINEL", "MASTERS"]) + request(["PING"]))
        assert fields(client.reply())["flags"] == "s_down,master" and client.reply() == b"+PONG\r\n"
        # A lower bound holds on any machine.
        assert time.monotonic() - begin > 0.7, "the answer was not held"
        with connect(last) as asking, pytest.raises(Closed):
            asking.run(*ADDRESS)
        wait_until(lambda: client.run("SENTINEL", "CKQUORUM", "mymaster").startswith(b"-NOQUORUM"), 10, "the quorum is lost")
    calm.start()


@pytest.mark.parametrize("is_protected", [True, False])
def test_acl_users_and_the_right_to_fail_over(is_protected):
    settings = [*SMALL, "security.password=data", *["sentinel.password=watch"] * is_protected]
    with cluster(1, settings) as nodes, standalone(nodes.nodes[0]) as admin, connect(nodes.nodes[0]) as client:
        admin.run("AUTH", "data")
        assert client.run(*FAILOVER).startswith(b"-NOAUTH" if is_protected else b"-NOPERM")
        assert client.run("AUTH", "default", "watch") == b"+OK\r\n" and client.run(*FAILOVER).startswith(b"-NOPERM")
        assert admin.run("ACL", "SETUSER", "app", "on", ">secret") == b"+OK\r\n"
        assert client.run("AUTH", "app", "watch").startswith(b"-WRONGPASS")
        assert {"AUTH", "app", "sentinel|failover"} < set(strings(admin.run("ACL", "LOG")))
        assert client.run("HELLO", 3, "AUTH", "app", "secret").startswith(b"%")
        for rules, may_discover, may_fail_over in [
                ("-@all", False, False), ("+@all", True, True), ("-@dangerous", False, False), ("+sentinel|masters", True, False),
                ("-@all +sentinel|failover", False, True), ("+sentinel -sentinel|failover", True, False), ("(+@admin)", True, True)]:
            assert admin.run("ACL", "SETUSER", "app", *rules.split()) == b"+OK\r\n"
            assert client.run("SENTINEL", "MASTERS").startswith(b"*" if may_discover or not is_protected else b"-NOPERM"), rules
            assert client.run(*FAILOVER).startswith(b"-NOGOODSLAVE" if may_fail_over else b"-NOPERM"), rules
        assert admin.run("ACL", "SETUSER", "app", "+sentinel|nothing").startswith(b"-ERR")
        admin.run("ACL", "SETUSER", "app", "+subscribe", "resetchannels", "&+sdown")
        assert client.run("SUBSCRIBE", "+sdown").startswith(b">")
        assert client.run("SUBSCRIBE", "+odown").startswith(b"-NOPERM" if is_protected else b">")
        admin.run("ACL", *(["SETUSER", "app", "resetchannels"] if is_protected else ["DELUSER", "app"]))
        with pytest.raises(Closed):
            client.run("PING")


def test_every_master_name_is_listed():
    with cluster(1, [*SMALL, "sentinel.master-name=jobs,cache"]) as nodes, redis.Redis(port=nodes.nodes[0]["sentinel_port"]) as client:
        assert {name: master["port"] for name, master in client.sentinel_masters().items()} == dict.fromkeys(
            ["jobs", "cache"], nodes.nodes[0]["plain_port"])
        assert client.role() == [b"sentinel", [b"jobs", b"cache"]] and client.info()["master1"]["name"] == "cache"


def test_name_password_tls_and_advertised_addresses(tmp_path):
    authority = Authority(tmp_path)
    settings = ["sentinel.master-name=shop", "sentinel.password=watch", "security.password=data",
                "advertise.plain=localhost:1234", "advertise.sentinel=localhost:5678", *authority.settings()]
    with cluster(2, [*SMALL, *settings]) as nodes, redis_sentinels(1, "requirepass watch") as theirs:
        with connect(nodes.nodes[0]) as plaintext:
            assert b"only connections with TLS" in plaintext.run("PING")
        for login in "auth watch", "auth default watch", "hello 3 auth default watch setname app":
            with authority.connect(nodes.nodes[0]["sentinel_port"]) as ours, RawClient(*theirs.socket.getpeername()) as fresh:
                compare(ours, fresh, "ping; sentinel masters; subscribe a; info; hello 3; auth data; auth other watch;"
                        f"hello 3 auth default data; role; {login}; ping; client getname")
        with authority.connect(nodes.nodes[0]["sentinel_port"]) as client:
            client.run("AUTH", "watch")
            peer = wait_until(lambda: fields(client.run("SENTINEL", "SENTINELS", "shop")), 10, "the peer is listed")
            master = fields(client.run("SENTINEL", "MASTER", "shop"))
            assert (peer["ip"], peer["port"], master["ip"], master["port"]) == ("localhost", "5678", "localhost", "1234")
            assert client.run(*ADDRESS) == b"*-1\r\n"


def test_connections_count_as_clients():
    with cluster(1, [*SMALL, "limits.max-clients=1"]) as nodes:
        def ping() -> bytes:
            with contextlib.suppress(ConnectionError), connect(nodes.nodes[0]) as client:
                return client.run("PING")
            return b""

        with connect(nodes.nodes[0]) as first, connect(nodes.nodes[0]) as second:
            assert first.run("PING") == b"+PONG\r\n" and b"max number of clients" in second.run("PING")
        wait_until(lambda: ping() == b"+PONG\r\n", 10, "a closed connection no longer counts")


def test_an_older_local_cluster_keeps_its_ports():
    with cluster(1, SMALL) as nodes:
        port, file = nodes.nodes[0]["sentinel_port"], nodes.path / "local.json"
        state = json.loads(file.read_text())
        del state["hasSentinel"], state["hasReplicaPorts"]
        file.write_text(json.dumps(state))
        nodes.restart(1)
        assert nodes.nodes[0]["sentinel_port"] is None and can_bind(port) and nodes.nodes[0]["replica_port"] is None


@pytest.mark.parametrize("setting, complaint", [
    ("listen.sentinel=127.0.0.1:6379", "another port than listen.plain"),
    ("listen.replica=127.0.0.1:6379", "another port than listen.plain"), ("listen.replica=0.0.0.0:6380", "without a password"),
    ("advertise.replica=127.0.0.1:6379", "another address than the standalone port"),
    *((f"sentinel.master-name={names}", "different names") for names in ("a,a", "a,", "a b", "[]"))])
def test_contradictory_settings_are_refused(setting, complaint):
    done = subprocess.run([MARTLET, "serve", "--check", f"--{setting}"], capture_output=True, text=True)
    assert done.returncode != 0 and complaint in done.stderr


def test_a_wildcard_listener_needs_an_advertised_host_in_a_cluster():
    done = subprocess.run([MARTLET, "serve", "--check", "--listen.sentinel=0.0.0.0:26379", f"--cluster.secret={'x' * 32}",
                           "--cluster.seeds=127.0.0.1:17000,127.0.0.1:17001,127.0.0.1:17002"], capture_output=True, text=True)
    assert done.returncode != 0 and "advertise.host" in done.stderr and "listen.sentinel" in done.stderr
