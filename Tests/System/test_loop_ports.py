#!/usr/bin/env python3
"""A cluster port for each loop (listen.loop-step): clients take each loop for a primary, and nothing is passed between
threads."""
import re
import socket
import subprocess

import redis

from harness import (CALM, MARTLET, LocalCluster, RawClient, Suite, cluster, folder, free_base_port,
                     slots_by_port, wait_until)

suite = Suite("ports of loops")
STEP = 10
KEYS = [f"key:{number}" for number in range(300)]


def loop_ports(node: dict[str, int]) -> set[int]:
    return {node["cluster_port"] + STEP, node["cluster_port"] + 2 * STEP}


def ports_told(nodes: LocalCluster, number: int) -> set[int]:
    with nodes.connect(number) as client:
        return set(slots_by_port(client))


def wait_for_ports(nodes: LocalCluster, expected: set[int]) -> None:
    for number in (1, 2, 3):
        wait_until(lambda number=number: ports_told(nodes, number) == expected, 30,
                   lambda number=number: f"node {number} tells of {expected}: {ports_told(nodes, number)}")


def client_of(nodes: LocalCluster) -> redis.RedisCluster:
    return redis.RedisCluster(host="127.0.0.1", port=nodes.nodes[0]["cluster_port"], decode_responses=True)


def forward_count(nodes: LocalCluster) -> int:
    total = 0
    for number in (1, 2, 3):
        with nodes.connect(number) as client:
            total += int(re.findall(rb"martlet_forwards:(\d+)", client.run("INFO", "stats"))[0])
    return total


@suite.test
def no_forwards(nodes: LocalCluster) -> None:
    """a client finds six primaries, and each does its requests itself"""
    before = forward_count(nodes)
    with client_of(nodes) as client:
        assert len(client.get_primaries()) == 6
        for key in KEYS:
            assert client.set(key, key) and client.get(key) == key
    assert forward_count(nodes) == before


@suite.test
def logged(nodes: LocalCluster) -> None:
    """the log names the ports"""
    text = ", event loops on ports {} {}\n".format(*sorted(loop_ports(nodes.nodes[0])))
    log = nodes.path / "node-1" / "node.log"
    wait_until(lambda: text in log.read_text(), 20, log.read_text)


@suite.test
def any_port(nodes: LocalCluster) -> None:
    """each port of a node does what the node leads, and MOVED names a loop's port"""
    first = nodes.nodes[0]
    others = loop_ports(nodes.nodes[1]) | loop_ports(nodes.nodes[2])
    answers = []
    for port in (first["cluster_port"], *loop_ports(first)):
        with RawClient("127.0.0.1", port) as client:
            answers.append([client.run("EXISTS", key) for key in KEYS])
    assert answers[0] == answers[1] == answers[2] and b":1\r\n" in answers[0]
    assert {int(answer.split(b":")[1]) for answer in answers[0] if answer.startswith(b"-MOVED")} == others


@suite.test
def parts_of_a_whole(nodes: LocalCluster) -> None:
    """what a client asks of all primaries counts each key and subscriber once"""
    with client_of(nodes) as client, redis.Redis(port=min(loop_ports(nodes.nodes[0]))).pubsub() as listener:
        assert client.dbsize(target_nodes=client.PRIMARIES) == len(KEYS)
        assert sorted(client.keys(target_nodes=client.PRIMARIES)) == sorted(client.scan_iter(count=7)) == sorted(KEYS)
        listener.subscribe("news")
        assert listener.get_message(timeout=10)
        assert client.pubsub_numsub("news", target_nodes=client.PRIMARIES) == [("news", 1)]
        client.function_load("#!lua name=own\nredis.register_function('one', function() return 1 end)")
        assert client.fcall("one", 1, "key") == 1
    counts = []
    for port in (*loop_ports(nodes.nodes[0]), nodes.nodes[0]["cluster_port"]):
        with redis.Redis(port=port) as one:
            counts.append(one.dbsize())
    assert counts[0] + counts[1] == counts[2] and all(counts), counts


@suite.test
def events(nodes: LocalCluster) -> None:
    """who subscribes on all primaries hears each event once"""
    with client_of(nodes) as client:
        client.config_set("notify-keyspace-events", "E$")
        # It is sent to one node, and reaches the others a moment later.
        for node in client.get_primaries():
            with redis.Redis(port=node.port, decode_responses=True) as one:
                wait_until(lambda: all(one.config_get("notify-keyspace-events").values()), 20, "events are on")
        listeners = [redis.Redis(port=node.port, decode_responses=True).pubsub() for node in client.get_primaries()]
        for listener in listeners:
            listener.subscribe("__keyevent@0__:set")
            assert listener.get_message(timeout=10)
        for key in KEYS:
            client.set(key, 1)
        heard = []
        for listener in listeners:
            while message := listener.get_message(timeout=1):
                heard.append(message["data"])
            listener.close()
        assert sorted(heard) == sorted(KEYS), f"{len(heard)} heard, and not {set(KEYS) - set(heard)}"


@suite.test
def check_of_redis_cli(nodes: LocalCluster) -> None:
    """redis-cli finds the cluster in order, and each key once, by whichever port it begins"""
    for port in (nodes.nodes[1]["cluster_port"], *loop_ports(nodes.nodes[1])):
        done = subprocess.run(["redis-cli", "--cluster", "check", f"127.0.0.1:{port}"],
                              capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 and f"{len(KEYS)} keys in 6 masters" in done.stdout, done.stdout + done.stderr


@suite.test
def backup(nodes: LocalCluster) -> None:
    """a backup has all keys, and FLUSHALL on one loop's port removes only that loop's"""
    with folder() as path, client_of(nodes) as client, redis.Redis(port=min(loop_ports(nodes.nodes[0]))) as one:
        address = f"127.0.0.1:{nodes.nodes[0]['cluster_port']}"
        subprocess.run([str(MARTLET), "backup", "--connect", address, "--out", str(path / "file")], check=True,
                       capture_output=True)
        own = one.dbsize()
        one.flushall()
        assert client.dbsize(target_nodes=client.PRIMARIES) == len(KEYS) - own
        client.flushall()
        client.function_flush()
        subprocess.run([str(MARTLET), "restore", "--connect", address, str(path / "file")], check=True,
                       capture_output=True)
        assert client.dbsize(target_nodes=client.PRIMARIES) == len(KEYS)


@suite.test
def turned_off(nodes: LocalCluster) -> None:
    """a node that starts again without the setting is named by its cluster port"""
    nodes.kill(3)
    file = nodes.path / "local.json"
    changed, count = re.subn(r"(loop-step\W+)\d+", r"\g<1>0", file.read_text())
    assert count == 1
    file.write_text(changed)
    nodes.restart(3)
    nodes.wait_ready()
    wait_for_ports(nodes, loop_ports(nodes.nodes[0]) | loop_ports(nodes.nodes[1]) | {nodes.nodes[2]["cluster_port"]})
    with client_of(nodes) as client:
        # Not DBSIZE: leaderships still move back to the node.
        assert all(client.exists(key) for key in KEYS)


@suite.test
def impossible_ports(nodes: LocalCluster) -> None:
    """a node whose loops can't have their ports doesn't start, and says why"""
    for step, loops, text in ((10_000, 8, "ports up to 65535"), (40, 2, "another port than listen.plain")):
        with folder() as path:
            base = free_base_port()
            done = subprocess.run(
                [str(MARTLET), "serve", "--node.data-dir", str(path / "data"), "--node.loops", str(loops),
                 "--listen.loop-step", str(step), "--listen.cluster", f"127.0.0.1:{base}",
                 "--listen.plain", f"127.0.0.1:{base + 40}", "--listen.admin", f"127.0.0.1:{base + 81}",
                 "--listen.peer", f"127.0.0.1:{base + 10000}"], capture_output=True, text=True, timeout=60)
            assert done.returncode != 0 and text in done.stderr, done.stderr


@suite.test
def local_start(nodes: LocalCluster) -> None:
    """martlet local refuses a step whose ports meet others, names the port, and leaves nothing behind"""
    base = free_base_port()
    for step, port in ((1, base + 1), (20, base + 40), (39, base + 40)):
        with folder() as path:
            done = LocalCluster(path / "new").local("start", "--base-port", base, "--set", "node.loops=2",
                                                    "--set", f"listen.loop-step={step}", check=False)
            assert done.returncode and "loop-step" in done.stderr and f"port {port}" in done.stderr, done.stderr
            assert not (path / "new" / "local.json").exists()


@suite.test
def local_add(nodes: LocalCluster) -> None:
    """martlet local add refuses nodes whose ports meet others or are taken, or that nobody lets in, and adds none of them"""
    with cluster(1, ("node.loops=2", "listen.loop-step=3")) as one:
        base = one.nodes[0]["cluster_port"]
        done = one.local("start", "--nodes", 4, check=False)
        assert done.returncode and "loop-step" in done.stderr and f"port {base + 3}" in done.stderr, done.stderr
        with socket.create_server(("127.0.0.1", base + 1 + 3)):
            done = one.local("add", check=False)
        assert done.returncode and f"another process listens on port {base + 4}" in done.stderr, done.stderr
        with socket.socket(type=socket.SOCK_DGRAM) as gossip:
            gossip.bind(("127.0.0.1", one.nodes[0]["peer_port"] + 1))
            done = one.local("add", check=False)
        assert done.returncode and "nothing was added" in done.stderr, done.stderr
        one.local("stop")
        done = one.local("add", check=False)
        assert done.returncode and "no running node" in done.stderr, done.stderr
        assert len(one.local("start")) == 1
        assert len(one.local("add")) == 2
        done = one.local("start", "--nodes", 1, check=False)
        assert done.returncode and "can only add" in done.stderr, done.stderr


def main() -> None:
    # With 16 shards, all five that a node leads are now and then of one loop.
    with cluster(3, ("cluster.shards=30", "node.loops=2", f"listen.loop-step={STEP}", *CALM)) as nodes:
        def is_balanced() -> bool:
            with nodes.connect() as client:
                slots = slots_by_port(client)
            return all(sum(slots.get(port, 0) for port in loop_ports(node)) >= 5400 for node in nodes.nodes)

        wait_until(is_balanced, 60, "leaders are spread")
        wait_for_ports(nodes, {port for node in nodes.nodes for port in loop_ports(node)})
        suite.check_all(nodes)
    suite.end()


if __name__ == "__main__":
    main()
