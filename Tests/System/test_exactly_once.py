"""Clients without retries get exact replies while the leader of their shard is killed or paused."""
import concurrent.futures
import threading
import time

import harness
import pytest
import redis
from harness import RawClient, request, wait_until


class Clients:
    """Each repeats a pipeline whose replies show any repeated, lost or reordered command."""

    def __init__(self, ports):
        self.stop = threading.Event()
        self.rounds = [0] * 8
        self.pool = concurrent.futures.ThreadPoolExecutor(len(self.rounds))
        self.results = [self.pool.submit(self.run, number, ports[number % len(ports)]) for number in range(len(self.rounds))]

    def run(self, number, port):
        text, flag, queue = (f"{name}:{number}" for name in ("text", "flag", "queue"))
        with RawClient("127.0.0.1", port, 60) as client, RawClient("127.0.0.1", port, 60) as worker:
            assert client.run("MSET", text, "", flag, 1) == b"+OK\r\n"
            while not self.stop.is_set():
                length = self.rounds[number]
                steps = [
                    (["SETNX", flag, 2], ":0"), (["DEL", flag], ":1"), (["STRLEN", text], f":{length}"),
                    (["MULTI"], "+OK"), (["APPEND", text, "x"], "+QUEUED"), (["EXEC"], f"*1\r\n:{length + 1}"),
                    (["EVAL", "return redis.call('incr', KEYS[1])", 1, flag], ":1"), (["RPUSH", queue, length], ":1"),
                ]
                worker.send("BLPOP", queue, 0)
                client.send_raw(b"".join(request(words) for words, _ in steps))
                assert [client.reply().decode().strip() for _ in steps] == [reply for _, reply in steps]
                assert worker.reply() == request([queue, length])
                self.rounds[number] += 1

    def wait_for_progress(self):
        before = list(self.rounds)
        wait_until(lambda: any(result.done() for result in self.results)
                   or all(now > then + 5 for now, then in zip(self.rounds, before, strict=True)), 60, "all clients go on")

    def __enter__(self):
        self.wait_for_progress()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for result in self.results:
            result.result()


@pytest.fixture(scope="module")
def nodes():
    """Two of the five have no replica of database 0."""
    with harness.cluster(5) as cluster:
        yield cluster


def leader(nodes):
    """Of database 0, which is in slot 0."""
    nodes.wait_ready()
    with redis.Redis("127.0.0.1", nodes.nodes[0]["cluster_port"]) as client:
        [port] = [row[2][1] for row in client.execute_command("CLUSTER", "SLOTS") if row[0] == 0]
    return next(node for node in nodes.nodes if node["cluster_port"] == port)


@pytest.mark.parametrize(("fault", "repair"), [("pause", "resume"), ("kill", "restart")])
def test_clients_of_other_nodes_notice_nothing(nodes, fault, repair):
    victim = leader(nodes)
    with Clients([node["plain_port"] for node in nodes.nodes if node["id"] != victim["id"]]) as clients:
        getattr(nodes, fault)(victim["number"])
        clients.wait_for_progress()
        getattr(nodes, repair)(victim["number"])
        clients.wait_for_progress()


def test_clients_of_a_leader_outlast_its_pause(nodes):
    victim = leader(nodes)
    with Clients([victim["plain_port"]]) as clients:
        nodes.pause(victim["number"])
        time.sleep(5.5)  # longer than a request may otherwise take
        nodes.resume(victim["number"])
        clients.wait_for_progress()


def test_watch_ignores_earlier_writes_beside_slow_scripts(nodes):
    slow = "for i = 1, 3e6 do end return redis.call('incr', KEYS[1])"
    port = nodes.nodes[0]["plain_port"]
    with RawClient("127.0.0.1", port, 60) as client, RawClient("127.0.0.1", port, 60) as other:
        for count in range(1, 6):
            # One entry changes the key, and is still being applied when WATCH arrives.
            other.send_raw(request(["SET", "watched", count]) + 3 * request(["EVAL", slow, 1, "slow"]))
            assert other.reply() == b"+OK\r\n"
            for words in (["WATCH", "watched"], ["MULTI"], ["INCR", "watched"]):
                client.run(*words)
            assert client.run("EXEC") == b"*1\r\n:%d\r\n" % (count + 1)
            for _ in range(3):
                other.reply()
