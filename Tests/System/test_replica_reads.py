"""All replicas serve reads: of a busy proxy, of a busy node without a replica, and of database 0 with spread rules."""
import concurrent.futures
import contextlib
import subprocess
import threading
from collections.abc import Callable, Iterator

import harness
import proxies
import pytest
from harness import LocalCluster, RawClient, request, wait_until
from pipelines import Connection, get, leader_of
from redis.crc import key_slot

SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards-per-node=0")
DELEGATED, SERVED = "martlet_delegated_reads", "martlet_follower_reads"


def count(port: int, name: str) -> int:
    with RawClient("127.0.0.1", port, 60) as client:
        return int(client.run("INFO", "stats").split(f"{name}:".encode())[1].split()[0])


def repeat_until_counted(step: Callable[[], None], ports: list[int], name: str, least: int = 1000) -> None:
    goals = {port: count(port, name) + least for port in ports}

    def is_counted() -> bool:
        for _ in range(5):
            step()
        return all(count(port, name) >= goal for port, goal in goals.items())
    wait_until(is_counted, 60, f"{name} rises on {ports}")


class Readers(contextlib.ExitStack):
    """Fifty connections that read a counter while two of them raise it."""

    def __init__(self, port: int) -> None:
        super().__init__()
        self.clients = [self.enter_context(Connection(port)) for _ in range(50)]
        self.newest = self.clients[0].integer("INCR", "counter")

    def step(self) -> None:
        reads, write = [get(b"counter")] * 16, [request(["INCR", "counter"])]
        self.clients.append(self.clients.pop(0))
        # Each piece is sent by itself, so a write can arrive while its connection's reads are with a follower.
        plans = [[reads, write + reads] if number in (20, 49) else [reads] for number in range(50)]
        for turn in range(2):
            for client, pieces in zip(self.clients, plans, strict=True):
                if turn < len(pieces):
                    client.socket.sendall(b"".join(pieces[turn]))
        for client, pieces in zip(self.clients, plans, strict=True):
            values = [self.newest] + [int(client.reply()) for piece in pieces for _ in piece]
            assert values == sorted(values) and values[-1] <= self.newest + 2
            assert len(pieces) == 1 or values[16] < values[17]
        self.newest += 2

    def run_during(self, action: Callable[[int], None], number: int) -> None:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(action, number)
            while not done.done():
                self.step()
            done.result()


@pytest.fixture(scope="module")
def nodes() -> Iterator[LocalCluster]:
    with harness.cluster(3, (*SETTINGS, "cluster.shards=3")) as started:
        started.hold_leaders()
        yield started


@pytest.fixture(scope="module")
def proxy(nodes: LocalCluster) -> Iterator[proxies.Proxy]:
    with proxies.running(nodes, "proxy.timeout=60s") as started:
        yield started


def followers_of(nodes: LocalCluster) -> dict[int, int]:
    leader = leader_of(nodes)
    return {node["number"]: node["plain_port"] for node in nodes.nodes if node["number"] != leader}


def test_only_a_busy_proxy_uses_followers(nodes: LocalCluster, proxy: proxies.Proxy) -> None:
    with Connection(proxy.port) as client:
        client.run_all([get(b"none")] * 10_000, 500)
    assert count(proxy.port, DELEGATED) == 0
    with Readers(proxy.port) as readers:
        repeat_until_counted(readers.step, list(followers_of(nodes).values()), SERVED)


@pytest.mark.parametrize("setup", [["HELLO", 3], ["SELECT", 9], ["AUTH", "narrow", "any"]], ids=lambda words: words[0])
def test_followers_give_the_replies_of_the_leader(proxy: proxies.Proxy, setup: list[object]) -> None:
    reads = [["GET", "my:text"], ["GET", "my:none"], ["GET", "my:hash"], ["HGETALL", "my:hash"], ["MGET", "my:text", "my:none"]] * 6
    unusual = [["GET", "theirs"], ["GET", "my:long"], ["GET"], ["ECHO", "x"]]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(proxy.connect()) for _ in range(24)]
        clients[0].run("ACL", "SETUSER", "narrow", "on", "nopass", "~my:*", "+@all")
        assert not any(client.run(*setup).startswith(b"-") for client in clients)
        clients[0].run("MSET", "my:text", setup[0], "my:long", "x" * 300_000)
        clients[0].run("HSET", "my:hash", "field", "value")
        plans = [reads] * 20 + [[*reads, words, reads[0]] for words in unusual]
        expected = {tuple(words): clients[0].run(*words) for words in reads + unusual}
        encoded = [b"".join(map(request, plan)) for plan in plans]

        def step() -> None:
            for client, pipeline in zip(clients, encoded, strict=True):
                client.send_raw(pipeline)
            for client, plan in zip(clients, plans, strict=True):
                assert [words for words in plan if client.reply() != expected[tuple(words)]] == []
        repeat_until_counted(step, [proxy.port], DELEGATED, 3000)
    with proxy.connect() as client:
        client.run("ACL", "DELUSER", "narrow")


def test_followers_serve_home_and_spread_keys_in_order(nodes: LocalCluster) -> None:
    """A writer raises the home key first, so no pipeline may read it lower than a spread key before it."""
    subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--add", "cache:"], check=True, timeout=300)
    spread = list({key_slot(key) * 3 // 16384: key for key in (b"cache:%d" % number for number in range(30))}.values())
    done = threading.Event()

    def write() -> None:
        with Connection(nodes.nodes[0]["plain_port"]) as writer:
            writes = [request(["INCR", key]) for key in (b"home", *spread)]
            while not done.is_set():
                writer.pipeline([*writes, request(["MULTI"]), *writes, request(["EXEC"])])

    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(node["plain_port"])) for node in nodes.nodes]
        for key in (b"home", *spread):
            def is_served(key: bytes = key) -> bool:
                before = [client.info(SERVED) for client in clients]
                value = clients[0].integer("INCR", key)
                assert all(client.pipeline([get(key)] * 20) == [b"%d" % value] * 20 for client in clients)
                return sorted(client.info(SERVED) - served for client, served in zip(clients, before, strict=True)) == [0, 20, 20]
            wait_until(is_served, 60, f"both followers serve {key}")
            clients[0].run("SET", key, 0)
        stack.callback(done.set)
        writing, newest = pool.submit(write), 0
        while newest < 100 and not writing.done():
            for client in clients:
                for key in spread:
                    first, _, other, last = map(int, client.pipeline([get(b"home"), get(b"home"), get(key), get(b"home")]))
                    assert newest <= first <= last and first - 1 <= other <= last
                    newest = last
    writing.result()


def test_reads_of_spread_keys_on_followers_count_as_accesses(nodes: LocalCluster) -> None:
    with Connection(next(iter(followers_of(nodes).values()))) as client:
        keys = [b"cache:used:%d" % number for number in range(12)]
        client.pipeline([request(["SET", key, 1]) for key in keys])
        ages = [request(["OBJECT", "IDLETIME", key]) for key in keys]
        wait_until(lambda: min(client.pipeline(ages)) >= 2, 30, "the keys are idle")
        before = client.info(SERVED)
        wait_until(lambda: client.run_all(map(get, keys), 1) and max(client.pipeline(ages)) < 2, 30, "the leaders know of the reads")
        assert client.info(SERVED) > before


def test_no_stale_read_or_error_while_replicas_hang_and_die(nodes: LocalCluster, proxy: proxies.Proxy) -> None:
    with Readers(proxy.port) as readers:
        for fail, recover in ((nodes.pause, nodes.resume), (nodes.kill, nodes.restart)):
            followers = followers_of(nodes)
            repeat_until_counted(readers.step, list(followers.values()), SERVED)
            readers.run_during(fail, min(followers))
            repeat_until_counted(readers.step, [proxy.port], DELEGATED)
            recover(min(followers))
            nodes.wait_ready()
        readers.run_during(nodes.kill, leader_of(nodes))
        repeat_until_counted(readers.step, [proxy.port], DELEGATED)


def test_node_without_a_replica_uses_followers() -> None:
    with harness.cluster(4, (*SETTINGS, "cluster.shards=1", "node.loops=2")) as nodes, contextlib.ExitStack() as stack:
        groups = {port: stack.enter_context(Readers(port)) for port in followers_of(nodes).values()}

        def is_delegated() -> bool:
            for readers in groups.values():
                readers.newest = readers.clients[0].integer("INCR", "counter")
                for _ in range(5):
                    readers.step()
            return sum(count(port, DELEGATED) for port in groups) >= 1000
        wait_until(is_delegated, 60, "a node delegates reads")
