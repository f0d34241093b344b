"""The Sentinel port: its replies beside those of Redis Sentinel, its settings, and the choice of the master."""
import contextlib
import json
import re
import socket
import subprocess
import time
from collections.abc import Iterator

import pytest

from certificates import Authority
from harness import (CALM, MARTLET, Closed, LocalCluster, RawClient, can_bind, cluster, end_process, folder,
                     redis_server, request, wait_until)
from sentinels import ADDRESS, agreed_master, connect, fields, master_port, strings

SMALL = ("cluster.shards=3",)
COMPARED = """
    ping; ping a; ping a b; role; role a; get a; select 0; sentinel; sentinel nothing; sentinel master; sentinel masters a
    sentinel masters; SENTINEL Master mymaster; sentinel master other; sentinel master MYMASTER; sentinel myid
    sentinel get-master-addr-by-name mymaster; sentinel get-master-addr-by-name other; sentinel get-master-addr-by-name
    sentinel sentinels mymaster; sentinel sentinels other; sentinel replicas mymaster; sentinel slaves mymaster
    sentinel replicas other; sentinel ckquorum mymaster; sentinel ckquorum other; sentinel|masters
    info sentinel; info nothing; hello; hello 4; hello x; hello 2 nothing; auth; auth a; auth default a; auth a b; auth a b c
    client; client nothing; client getname; client setname é; client setname app; client getname; unsubscribe; subscribe
    subscribe +switch-master; subscribe +switch-master; psubscribe *; ping; ping a; role; sentinel masters; get a
    unsubscribe other; unsubscribe; punsubscribe; punsubscribe; ping
"""


@contextlib.contextmanager
def redis_sentinels(count: int, *lines: str) -> Iterator[RawClient]:
    """Real sentinels of one Redis; yields a connection to the last."""
    with redis_server() as (master, _), folder() as path, contextlib.ExitStack() as stack:
        for port in range(master + 1, master + 1 + count):
            file = path / f"{port}.conf"
            file.write_text("\n".join([f"port {port}", "bind 127.0.0.1",
                                       f"sentinel monitor mymaster 127.0.0.1 {master} 2", *lines, ""]))
            stack.callback(end_process, subprocess.Popen(["redis-server", file, "--sentinel"], stdout=subprocess.DEVNULL))
            wait_until(lambda: not can_bind(port), 10, "Redis Sentinel listens")
        yield stack.enter_context(RawClient("127.0.0.1", port))


def normalized(reply: bytes) -> bytes:
    """Masks ids, ports and times."""
    reply = re.sub(rb"[0-9a-f]{40}|(?<=127.0.0.1:)\d+|(?<=\nid\r\n:)\d+", b"#", reply)
    varying = rb"(port|127.0.0.1|last-[a-z-]+|link-pending-commands|-milliseconds|-refresh|-time|config-epoch)"
    return re.sub(varying + rb"\r\n\$\d+\r\n\d+\r\n", rb"\1 #", reply)


def compare(ours: RawClient, theirs: RawClient, commands: str) -> None:
    for command in re.split(r"[;\n]", commands.strip()):
        assert normalized(ours.run(*command.split())) == normalized(theirs.run(*command.split())), command


@pytest.fixture(scope="module")
def calm() -> Iterator[LocalCluster]:
    with cluster(3, CALM + SMALL) as nodes:
        agreed_master(nodes)
        yield nodes


def test_replies_match_redis_sentinel(calm):
    with redis_sentinels(3) as theirs, connect(calm.nodes[0]) as ours:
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


def test_failover_says_how_to_move_the_master(calm):
    with connect(calm.nodes[0]) as client:
        assert b"restart its node" in client.run("SENTINEL", "FAILOVER", "mymaster")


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


def test_a_hung_master_is_replaced_and_a_minority_names_none():
    with cluster(3, SMALL) as nodes:
        old = agreed_master(nodes)
        first, second = (node for node in nodes.nodes if node["number"] != old["number"])
        with connect(first) as by_name, connect(second) as by_pattern:
            by_name.run("SUBSCRIBE", "+switch-master")
            by_pattern.run("HELLO", 3)
            by_pattern.run("PSUBSCRIBE", "+s*")
            nodes.pause(old["number"])
            events = [f"mymaster 127.0.0.1 {old['plain_port']} 127.0.0.1 {node['plain_port']}" for node in (first, second)]
            assert by_name.reply() in [request(["message", "+switch-master", event]) for event in events]
            assert by_pattern.reply() in [b">" + request(["pmessage", "+s*", "+switch-master", event])[1:] for event in events]
        last = agreed_master(nodes, without=[old])
        nodes.kill((second if last["number"] == first["number"] else first)["number"])
        wait_until(lambda: master_port(last) is None, 10, "an isolated master stops naming itself")
        with connect(last) as client:
            begin = time.monotonic()
            client.send_raw(request(["SENTINEL", "MASTERS"]) + request(["PING"]))
            assert fields(client.reply())["flags"] == "s_down,master" and client.reply() == b"+PONG\r\n"
            # A lower bound holds on any machine.
            assert time.monotonic() - begin > 0.7, "the answer was not held"
            assert client.run("SENTINEL", "CKQUORUM", "mymaster").startswith(b"-NOQUORUM")
            with pytest.raises(Closed):
                client.run(*ADDRESS)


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
            assert first.run("PING") == b"+PONG\r\n" and b"max number of clients" in second.reply()
        wait_until(lambda: ping() == b"+PONG\r\n", 10, "a closed connection no longer counts")


def test_an_older_local_cluster_keeps_its_ports():
    with cluster(1, SMALL) as nodes:
        port, file = nodes.nodes[0]["sentinel_port"], nodes.path / "local.json"
        state = json.loads(file.read_text())
        del state["hasSentinel"]
        file.write_text(json.dumps(state))
        nodes.restart(1)
        assert nodes.nodes[0]["sentinel_port"] is None and can_bind(port)


@pytest.mark.parametrize("address, complaint", [("127.0.0.1:6379", "another port than listen.plain"),
                                                ("0.0.0.0:26379", "advertise.sentinel")])
def test_contradictory_settings_are_refused(address, complaint):
    done = subprocess.run([MARTLET, "serve", "--check", f"--listen.sentinel={address}"], capture_output=True, text=True)
    assert done.returncode != 0 and complaint in done.stderr
