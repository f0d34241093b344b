"""Reads with bounded staleness, and zones, on three real nodes and through a proxy."""
import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from types import SimpleNamespace

import harness
import proxies
import pytest
from harness import MARTLET, RawClient, admin, wait_until
from pipelines import Connection, Refused, get

sys.path.append(str(harness.ROOT / "tools/lib"))
from partitions.stale_readers import BOUND_MILLISECONDS, StaleReaders  # noqa: E402


def leader_zones(nodes):
    status, body = admin(nodes.nodes[1], "/topology")
    report = json.loads(body) if status == 200 else {"nodes": [], "shards": []}
    zones = {node["id"]: node.get("zone") for node in report["nodes"]}
    return {zones.get(shard.get("leader")) for shard in report["shards"]}


def lead_in(nodes, zone):
    with Connection(nodes.nodes[0]["plain_port"]) as client:
        client.run("CONFIG", "SET", "cluster-leader-zones", zone)
    wait_until(lambda: leader_zones(nodes) == {zone}, 30, lambda: f"zone {zone} leads all shards: {leader_zones(nodes)}")


@pytest.fixture(scope="module")
def nodes():
    """Nodes in zones a, b and c. Zone a leads."""
    base = harness.free_base_port()
    started = SimpleNamespace(nodes=[{"plain_port": base + n, "admin_port": base + 80 + n, "peer_port": base + 10000 + n} for n in range(3)])
    seeds = ",".join(f"127.0.0.1:{node['peer_port']}" for node in started.nodes)
    with harness.folder() as path, contextlib.ExitStack() as stack:
        for node, zone in zip(started.nodes, "abc", strict=True):
            flags = [f"node.data-dir={path / zone}", f"node.zone={zone}", f"cluster.seeds={seeds}", "cluster.secret=0123456789abcdef",
                     "cluster.bootstrap=auto", "cluster.shards=2", "journal.segment-size=1mb", proxies.SECRET, f"listen.cluster=127.0.0.1:{node['plain_port'] + 40}",
                     *(f"listen.{name}=127.0.0.1:{node[f'{name}_port']}" for name in ("plain", "admin", "peer"))]
            log = stack.enter_context(open(path / f"{zone}.log", "wb"))
            process = subprocess.Popen([MARTLET, "serve", *(f"--{flag}" for flag in flags)], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            node["pid"] = process.pid
            stack.callback(process.wait)
            stack.callback(process.kill)
        wait_until(lambda: all(admin(node, "/readyz")[0] == 200 for node in started.nodes), 30, "all nodes are ready")
        lead_in(started, "a")
        yield started


@pytest.fixture(scope="module")
def ports(nodes):
    with proxies.running(nodes, "node.zone=c", "proxy.timeout=60s") as proxy:
        yield {"follower": nodes.nodes[2]["plain_port"], "proxy": proxy.port}


def stale_count(nodes):
    """The reads that the node in zone c has served without its leader."""
    with RawClient("127.0.0.1", nodes.nodes[2]["plain_port"]) as client:
        return int(client.run("INFO", "stats").split(b"martlet_stale_reads:")[1].split()[0])


@pytest.mark.parametrize("way", ["follower", "proxy"])
def test_fifty_connections_of_a_user_read_nearby_and_see_their_writes(nodes, ports, way):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(ports[way])) for _ in range(50)]
        clients[0].run("ACL", "SETUSER", "reports", "on", ">secret", "~my:*", "+@all")
        clients[0].run("CONFIG", "SET", "max-staleness-users", "reports 60000")
        for client in clients:
            client.run("AUTH", "reports", "secret")
        goal = stale_count(nodes) + 2000

        def step():
            for number, client in enumerate(clients):
                value = client.run("INCR", f"my:{number}")
                assert client.run("GET", f"my:{number}") == b"%d" % value
            for number, client in enumerate(clients):
                assert len(set(client.pipeline([get(b"my:%d" % number)] * 20))) == 1
            return stale_count(nodes) >= goal
        wait_until(step, 30, "the follower serves stale reads")
        with pytest.raises(Refused, match="NOPERM"):
            clients[0].pipeline([get(b"my:0"), get(b"theirs")])


def test_other_users_stay_linearizable(nodes, ports):
    before = stale_count(nodes)
    for port in ports.values():
        with Connection(port) as client:
            client.run_all([get(b"none")] * 200, 1)
    assert stale_count(nodes) == before


def test_bound_holds_while_the_other_nodes_hang(nodes, ports):
    def spawn(work):
        (thread := threading.Thread(target=work, daemon=True)).start()
        return thread

    def hang(*hung):
        for node in hung:
            os.kill(node["pid"], signal.SIGSTOP)
        try:
            time.sleep(2 * BOUND_MILLISECONDS / 1000)
        finally:
            for node in hung:
                os.kill(node["pid"], signal.SIGCONT)

    readers = StaleReaders([("127.0.0.1", port) for port in (nodes.nodes[0]["plain_port"], *ports.values())], spawn)
    try:
        for hung in (nodes.nodes[2:], nodes.nodes[:1], nodes.nodes[:2]):
            goal = stale_count(nodes) + 20
            wait_until(lambda goal=goal: stale_count(nodes) >= goal, 30, "the follower serves stale reads")
            hang(*hung)
    finally:
        wrong = readers.finish()
    assert wrong == []


def test_a_deleted_user_is_reported_and_costs_a_restore_only_its_own_bound(nodes, ports):
    with Connection(ports["follower"]) as client, harness.cluster(1) as other:
        for user in ("gone", "kept"):
            client.run("ACL", "SETUSER", user, "on", ">secret")
        client.run("CONFIG", "SET", "max-staleness-users", "gone 1 kept 2")
        client.run("ACL", "DELUSER", "gone")
        wait_until(lambda: b"names the deleted user 'gone'" in admin(nodes.nodes[2], "/topology")[1], 10, "the status warns")
        for verb, port, *words in (("backup", ports["follower"] + 40, "--out"), ("restore", other.nodes[0]["cluster_port"])):
            subprocess.run([MARTLET, verb, "--connect", f"127.0.0.1:{port}", *words, other.path / "backup"], check=True, timeout=300)
        with Connection(other.nodes[0]["plain_port"]) as restored:
            assert restored.run("CONFIG", "GET", "max-staleness-users")[1] == b"kept 2"


def test_a_proxy_warns_of_a_zone_without_nodes(nodes):
    with proxies.running(nodes, "node.zone=C") as proxy:
        wait_until(lambda: "no node is in this proxy's zone 'C'" in proxy.log(), 5, proxy.log)


def test_hello_and_info_name_the_zone(ports):
    for port in ports.values():
        with Connection(port) as client:
            assert client.run("HELLO", 2)[-2:] == [b"availability_zone", b"c"]
            assert b"\r\navailability_zone:c\r\n" in client.run("INFO", "server")


@pytest.mark.parametrize("name, value, error", [
    ("cluster-leader-zones", "a d", "no node is in zone 'd'"), ("cluster-leader-zones", "a,b", "no node is in zone 'a,b'"),
    ("max-staleness-users", "nobody 500", "no such user 'nobody'"), ("max-staleness-users", "default", "pairs of a user"),
    ("max-staleness-users", "default 1s", "must be 0 to 3600000"), ("max-staleness-users", "default 1 default 2", "named twice")])
def test_typos_are_refused(ports, name, value, error):
    with Connection(ports["follower"]) as client:
        before = client.run("CONFIG", "GET", name)
        with pytest.raises(Refused, match=error):
            client.run("CONFIG", "SET", name, value)
        assert client.run("CONFIG", "GET", name) == before
