#!/usr/bin/env python3
"""`martlet bench` itself: it measures any server, checks every reply, and follows leaders that move."""
import concurrent.futures
import contextlib
import json
import re
import socket
import socketserver
import subprocess
import threading
import time

from redis.crc import key_slot

from harness import MARTLET, RawClient, Suite, cluster, redis_server, slots_by_port, wait_until

suite = Suite("bench")


def bench(*words, status=0):
    done = subprocess.run([str(MARTLET), "bench", *map(str, words)], capture_output=True, text=True,
                          timeout=60)
    assert done.returncode == status, f"{words}: status {done.returncode}: {done.stderr}"
    return done


def report(*words):
    return json.loads(bench(*words, "--json").stdout)


def addresses(nodes):
    return ",".join(f"{host}:{port}" for host, port in nodes.addresses())


@suite.test
def every_workload(nodes, port, pid):
    """every command is measured, on redis-server and on a cluster, with every reply right"""
    for target in (["--port", port], ["--cluster", addresses(nodes)]):
        for command in ("ping", "set", "get", "incr", "hset", "hget", "xadd", "xrange",
                        "xreadgroup", "multi"):
            # The report counts the nodes that lead a slot.
            nodes.wait_balanced()
            found = report(*target, "--command", command, "--requests", 5000, "--keys", 2000,
                           "--pipeline", 8, "--clients", 6, "--warmup", 0.1)
            assert found["median"]["requests"] >= 5000, found
            assert found["median"]["throughput"] > 0
            assert found["nodes"] == (1 if target[0] == "--port" else 3), found["nodes"]


@suite.test
def what_is_reported(nodes, port, pid):
    """rounds, percentiles and CPU times are reported"""
    begin = time.monotonic()
    found = report("--port", port, "--seconds", 0.3, "--warmup", 0.1, "--rounds", 3, "--pids", pid)
    # True at any speed: the run contains its rounds, both as requested and as reported.
    assert time.monotonic() - begin >= max(3 * 0.3, sum(one["seconds"] for one in found["rounds"])), found
    assert len(found["rounds"]) == 3
    for one in found["rounds"] + [found["median"]]:
        assert one["seconds"] > 0, one
        assert 0 < one["p50_us"] <= one["p99_us"] <= one["p99_9_us"] <= one["max_us"]
        assert one["server_cpu_s_per_million"] >= 0
        assert 0 < one["generator_cpu"] < 1.5
        assert abs(one["throughput"] - one["requests"] / one["seconds"]) < 1 or one is found["median"]
    assert found["client_bound"] == (found["median"]["generator_cpu"] > 0.9)
    middle = sorted(one["throughput"] for one in found["rounds"])[1]
    assert found["median"]["throughput"] == middle
    text = bench("--port", port, "--seconds", 0.2, "--warmup", 0).stdout
    assert "median" in text and "P99.9" in text, text


@suite.test
def wrong_values(nodes, port, pid):
    """a value that isn't the key's is found"""
    load = ("--port", port, "--command", "get", "--keys", 200, "--requests", 20000, "--warmup", 0)
    bench(*load)
    with RawClient("127.0.0.1", port) as client:
        good = client.run("GET", "key:000000000007").split(b"\r\n")[1]
        assert len(good) == 64
        for value in (good[:-1] + b"!", b"!" + good[1:], good[:-1], good + b"x", b""):
            assert client.run("SET", "key:000000000007", value) == b"+OK\r\n"
            done = bench(*load, "--no-fill", status=70)
            assert "key number 7" in done.stderr, done.stderr
        assert client.run("DEL", "key:000000000007") == b":1\r\n"
        assert "null" in bench(*load, "--no-fill", status=70).stderr
        client.run("SET", "ctr:000000000001", "x")
        load = ("--port", port, "--command", "incr", "--keys", 2, "--requests", 1000, "--warmup", 0)
        assert "not an integer" in bench(*load, status=70).stderr


@suite.test
def wrong_use(nodes, port, pid):
    """wrong use and unreachable servers are refused"""
    bench("--port", port, "--clients", 0, status=64)
    bench("--port", port, "--command", "nothing", status=64)
    bench("--cluster", "nowhere", status=64)
    bench("--port", port, "--pids", "x", status=64)
    bench("--port", port, "--rate", 0, status=64)
    assert "refuses the database" in bench("--port", port, "--database", 16, status=64).stderr
    bench("--servers", addresses(nodes), "--clients", 2, status=64)
    bench("--servers", addresses(nodes), "--cluster", addresses(nodes), status=64)
    bench("--port", 1, status=69)


@suite.test
def moved_leaders(nodes, port, pid):
    """a load goes on when leaders move"""
    moved = []

    def stall():
        time.sleep(2)
        node = nodes.nodes[1]
        before = view(nodes, 1).get(node["cluster_port"], 0)
        nodes.pause(2)
        try:
            wait_until(lambda: nodes.slots_led_by(2) == 0, 20, "others lead what node 2 led")
            moved.append(before)
        finally:
            nodes.resume(2)

    thread = threading.Thread(target=stall)
    thread.start()
    found = report("--cluster", addresses(nodes), "--command", "get", "--keys", 5000,
                   "--seconds", 8, "--clients", 12, "--pipeline", 4)
    thread.join()
    assert moved and moved[0] > 0, f"no leader moved: {moved}"
    assert found["rounds"][0]["moved"] > 0, found["rounds"][0]
    assert found["median"]["requests"] > 1000


class Member(socketserver.ThreadingTCPServer):
    """One of two servers that pass for a cluster. The first leads all slots until it has some keys, and then half of them."""
    allow_reuse_address = daemon_threads = True

    def __init__(self, values):
        super().__init__(("127.0.0.1", 0), Handler)
        self.port, self.values = self.server_address[1], values
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def leader(self, slot):
        return self.ports[int(slot >= 8192 and len(self.values) >= 200)]

    def answer(self, words):
        if words[0] == b"CLUSTER":
            return b"*2\r\n" + b"".join(b"*3\r\n:%d\r\n:%d\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n" % (
                first, first + 8191, self.leader(first)) for first in (0, 8192))
        slot = key_slot(words[1])
        if self.leader(slot) != self.port:
            return b"-MOVED %d 127.0.0.1:%d\r\n" % (slot, self.leader(slot))
        if words[0] == b"SET":
            self.values[words[1]] = words[2]
            return b"+OK\r\n"
        value = self.values.get(words[1])
        return b"$-1\r\n" if value is None else b"$%d\r\n%s\r\n" % (len(value), value)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        # The benchmark exits with replies unread.
        with contextlib.suppress(ConnectionError):
            self.serve()

    def serve(self):
        while line := self.rfile.readline():
            words = []
            for _ in range(int(line[1:])):
                size = int(self.rfile.readline()[1:])
                words.append(self.rfile.read(size + 2)[:size])
            self.wfile.write(self.server.answer(words))


@suite.test
def moved_while_filling(nodes, port, pid):
    """keys whose slots move to a new leader while they are written are written there"""
    values = {}
    members = [Member(values), Member(values)]
    for member in members:
        member.ports = [each.port for each in members]
    bench("--cluster", f"127.0.0.1:{members[0].port}", "--command", "get", "--keys", 2000,
          "--requests", 2000, "--clients", 4, "--warmup", 0.1)
    assert len(values) == 2000, len(values)
    for member in members:
        member.shutdown()
        member.server_close()


class Primary(socketserver.ThreadingTCPServer):
    """Passes for a server with replicas, and notes the names of its requests."""
    allow_reuse_address = daemon_threads = True

    def __init__(self, confirmation):
        super().__init__(("127.0.0.1", 0), Handler)
        self.port, self.confirmation, self.names = self.server_address[1], confirmation, []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, words):
        self.names.append(words[0])
        return b"+OK\r\n" if words[0] == b"SET" else self.confirmation


@suite.test
def confirmed(nodes, port, pid):
    """set-waitaof counts a pipeline only when a replica has synced it"""
    words = ["--command", "set-waitaof", "--pipeline", 3, "--clients", 1, "--requests", 30, "--warmup", 0]
    with Primary(b"*2\r\n:1\r\n:2\r\n") as server:
        assert report("--port", server.port, *words)["median"]["requests"] == 30
        assert server.names[:40] == [b"SET", b"SET", b"SET", b"WAITAOF"] * 10, server.names
        server.shutdown()
    with Primary(b"*2\r\n:1\r\n:0\r\n") as server:
        assert "answers WAITAOF with" in bench("--port", server.port, *words, status=70).stderr
        server.shutdown()


@suite.test
def confirmed_after_replies(nodes, port, pid):
    """set-then-waitaof sends WAITAOF only when the pipeline is answered"""
    sets = [b"SET"] * 3
    with socket.create_server(("127.0.0.1", 0)) as listener, concurrent.futures.ThreadPoolExecutor(1) as pool:
        words = ["--command", "set-then-waitaof", "--pipeline", 3, "--clients", 1, "--requests", 3, "--warmup", 0, "--rounds", 1]
        run = pool.submit(report, "--servers", f"127.0.0.1:{listener.getsockname()[1]}", *words)
        with listener.accept()[0] as connection:
            assert re.findall(rb"SET|WAITAOF", connection.recv(65536)) == sets
            connection.sendall(b"+OK\r\n" * 3)
            assert re.findall(rb"SET|WAITAOF", connection.recv(65536)) == [b"WAITAOF"]
            connection.sendall(b"*2\r\n:1\r\n:2\r\n")
            assert run.result()["median"]["requests"] == 3


@suite.test
def several_servers(nodes, port, pid):
    """--servers sends every key to every server, and the busiest process is reported"""
    with redis_server() as (first, first_pid), redis_server() as (second, _):
        found = report("--servers", f"127.0.0.1:{first},127.0.0.1:{second}", "--command", "get", "--keys", 100, "--clients", 2,
                       "--requests", 10000, "--warmup", 0, "--pids", f"{first_pid},{pid}")
        assert found["nodes"] == 2, found
        total = found["median"]["server_cpu_s_per_million"]
        assert total / 2 <= found["median"]["busiest_server_cpu_s_per_million"] <= total, found
        for each in (first, second):
            with RawClient("127.0.0.1", each) as client:
                assert client.run("DBSIZE") == b":100\r\n"


class SlowServer(Primary):
    def answer(self, words):
        time.sleep(0.01)
        return super().answer(words)


@suite.test
def fixed_rate(nodes, port, pid):
    """--rate never sends early, and counts latency from the scheduled time"""
    # Both are lower bounds, which hold at any speed.
    begin = time.monotonic()
    bench("--port", port, "--rate", 100, "--pipeline", 2, "--clients", 3, "--requests", 102, "--warmup", 0)
    assert time.monotonic() - begin >= 1
    with SlowServer(None) as server:
        found = report("--port", server.port, "--rate", 1000, "--clients", 1, "--requests", 40, "--warmup", 0)
        # Each request falls at least 9 ms further behind.
        assert found["median"]["max_us"] >= 40 * 9000, found
        server.shutdown()


def view(nodes, number):
    with nodes.connect(number) as client:
        return slots_by_port(client)


@suite.test
def failover(nodes, port, pid):
    """the failover probe kills a leader, measures the gap, and checks what was acknowledged"""
    nodes.wait_ready()
    victim = next(node for node in nodes.nodes
                  if view(nodes, 1).get(node["cluster_port"], 0) >= 1000)
    found = json.loads(bench(
        "failover", "--cluster", addresses(nodes), "--victim", f"127.0.0.1:{victim['cluster_port']}",
        "--pid", victim["pid"], "--before", 2, "--after", 5, "--json").stdout)
    assert len(found["keys"]) == 8 and len({key["slot"] for key in found["keys"]}) == 8
    for key in found["keys"]:
        assert key["writes"] > 10 and key["longest_gap_ms"] >= key["calm_gap_ms"] > 0, key
    assert found["longest_gap_ms"] == max(key["longest_gap_ms"] for key in found["keys"])
    assert nodes.local("status")[victim["number"] - 1]["state"] == "stopped"
    nodes.restart(victim["number"])


def main():
    with cluster(3) as nodes, redis_server() as (port, pid):
        suite.check_all(nodes, port, pid)
    suite.end()


if __name__ == "__main__":
    main()
