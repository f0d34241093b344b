"""A client that sends requests and closes without reading has them executed, as in Redis."""
import itertools
import socket
import struct

import harness
import proxies
import pytest

KEYS = (f"counter{number}" for number in itertools.count())
CLIENT_COUNT, STEP_COUNT = 10, 5
# What stands between two writes, and makes the second one wait.
BARRIERS = {
    "PUBLISH": ["PUBLISH changed k"],
    "read": ["GET other", "PUBLISH changed k", "GET other"],
    "INFO": ["INFO keyspace"],
    "SCRIPT LOAD": ["SCRIPT LOAD return(1)"],
    "publishing script": ["EVAL redis.call('PUBLISH','changed','k') 0", "PUBLISH changed k"],
    "SELECT": ["SELECT 9", "FLUSHDB", "PUBLISH changed k", "SELECT 0"],
    "REPLY SKIP": ["CLIENT REPLY SKIP", "PUBLISH changed k"],
    "REPLY OFF": ["CLIENT REPLY OFF", "PUBLISH changed k"],
    "transaction": ["WATCH other", "MULTI", "PUBLISH changed k", "EXEC"],
}


@pytest.fixture(scope="module")
def ports():
    settings = [*harness.CALM, "cluster.shards=1", "cluster.balance=false", "node.loops=2", proxies.SECRET]
    with harness.cluster(3, settings) as nodes, proxies.running(nodes) as proxy, harness.redis_server() as (redis, _):
        leader = harness.wait_until(lambda: [n for n in (1, 2, 3) if nodes.slots_led_by(n)], 20, "a leader")[0]
        yield {"redis": redis, "leader": nodes.nodes[leader - 1]["plain_port"],
               "follower": nodes.nodes[leader % 3]["plain_port"], "proxy": proxy.port}


def encode(lines):
    return b"".join(harness.request(line.split()) for line in lines)


def reset(client):
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


def wait_for_count(port, key, count):
    with harness.RawClient("127.0.0.1", port, 60) as observer:
        def counted():
            return int(observer.run("INCRBY", key, 0)[1:])
        harness.wait_until(lambda: counted() == count, 10, lambda: f"{count} writes, not {counted()}")
        harness.wait_until(lambda: b"name=leaving" not in observer.run("CLIENT", "LIST"), 10, "the sessions end")


@pytest.mark.parametrize("barrier", BARRIERS)
@pytest.mark.parametrize("server", ["redis", "leader", "follower", "proxy"])
def test_received_requests_run(ports, server, barrier):
    key = next(KEYS)
    lines = ["CLIENT SETNAME leaving", *[f"INCR {key}", *BARRIERS[barrier]] * STEP_COUNT]
    for tail, leave in itertools.product([[], ["QUIT", f"INCR {key}"]], [harness.RawClient.close, reset]):
        for _ in range(CLIENT_COUNT):
            client = harness.RawClient("127.0.0.1", ports[server])
            if server == "redis":
                # Redis reads nothing from a connection that was reset before it was accepted.
                client.run("PING")
            client.send_raw(encode(lines + tail))
            leave(client)
    wait_for_count(ports[server], key, 4 * CLIENT_COUNT * STEP_COUNT)


@pytest.mark.parametrize("server", ["leader", "follower", "proxy"])
def test_input_that_arrives_during_a_wait_runs(ports, server):
    """The second part is still in the kernel when a reply meets the reset socket."""
    key = next(KEYS)
    with harness.RawClient("127.0.0.1", ports[server], 60) as client:
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.send_raw(encode(["PING", *[f"INCR {key}", "PUBLISH changed k"] * 100]))
        assert client.reply() == b"+PONG\r\n"
        client.send_raw(encode([f"INCR {key}"] * 3))
        reset(client)
    wait_for_count(ports[server], key, 103)


@pytest.mark.parametrize("wait", ["WAIT 9 0", "WAITAOF 0 9 0"])
@pytest.mark.parametrize("server", ["leader", "follower", "proxy"])
def test_an_endless_wait_ends_with_its_client(ports, server, wait):
    key = next(KEYS)
    for leave in (harness.RawClient.close, reset):
        client = harness.RawClient("127.0.0.1", ports[server], 60)
        client.send_raw(encode(["CLIENT SETNAME leaving", f"INCR {key}", wait]))
        assert [client.reply()[:1], client.reply()[:1]] == [b"+", b":"]
        leave(client)
    wait_for_count(ports[server], key, 2)
