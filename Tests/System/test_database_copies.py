"""COPY to another database, beside redis-server."""
import contextlib

import harness
import proxies
import pytest
from messages import Client
from test_spread import SETTINGS, spread

SETUP = ["FLUSHALL", "SET {p}s text PXAT 4000000000000", "HSET {p}h a 1 b 2", "RPUSH {p}l a b", "SADD {p}set 1 2", "ZADD {p}z 1 a",
         "XADD {p}x 1 a 1", "XGROUP CREATE {p}x g 0"]
READS = {"s": "GET", "h": "HLEN", "l": "LLEN", "set": "SCARD", "z": "ZCARD", "x": "XLEN"}


@pytest.fixture(scope="module")
def ports():
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(harness.cluster(3, SETTINGS))
        spread(nodes, "--add", "cache:")
        proxy = stack.enter_context(proxies.running(nodes))
        reference, _ = stack.enter_context(harness.redis_server())
        yield {"redis": reference, "proxy": proxy.port, "cluster port": nodes.nodes[0]["cluster_port"]} | {
            f"node {node['number']}": node["plain_port"] for node in nodes.nodes}


def pipeline(port, lines, protocol=2):
    with Client(port, protocol) as client:
        for line in lines:
            client.send(*line.split())
        return [client.next() for _ in lines]


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("prefix", ["home:", "cache:"])
@pytest.mark.parametrize("entry", ["node 1", "node 2", "proxy"])
def test_replies_equal_those_of_redis(ports, entry, prefix, protocol):
    lines = [line.format(p=prefix) for line in SETUP]
    for name, read in READS.items():
        key = prefix + name
        lines += [f"COPY {key} {key} DB 15", f"COPY {key} {key} DB 15", "SELECT 15", f"{read} {key}", f"PEXPIRETIME {key}",
                  f"COPY {key} {prefix}back REPLACE DB 0", "SELECT 0", f"{read} {prefix}back", f"PEXPIRETIME {prefix}back"]
    lines += ["COPY absent k DB 1", f"COPY {prefix}s k DB 16", f"COPY {prefix}s k DB -1", f"COPY {prefix}s k DB 1 nonsense", "SELECT 1", "DBSIZE"]
    assert pipeline(ports[entry], lines, protocol) == pipeline(ports["redis"], lines, protocol)


def test_a_copy_that_must_be_atomic_is_refused(ports):
    replies = pipeline(ports["node 1"], ["FLUSHALL", "SET k v", "MULTI", "COPY k k DB 1", "EXEC", "SELECT 1", "DBSIZE"])
    assert "another database" in replies[4][0] and replies[-1] == 0


def test_a_refusal_at_either_end_reaches_the_client(ports):
    replies = pipeline(ports["node 2"], ["FLUSHALL", "LOCK.ACQUIRE lock me PX 60000", "COPY lock k DB 1"])
    assert replies[-1].startswith("-ERR") and "lock" in replies[-1]
    with Client(ports["node 2"]) as client:
        client.ok("SET", "large", "x" * (2 << 20))
        client.ok("CONFIG", "SET", "maxmemory-databases", "1:noeviction:1mb")
        try:
            harness.wait_until(lambda: str(client.ask("COPY", "large", "k", "DB", 1, "REPLACE")).startswith("-OOM"), 10, "the quota applies")
        finally:
            client.ok("CONFIG", "SET", "maxmemory-databases", "")


def test_only_the_permissions_of_copy_are_needed(ports):
    replies = pipeline(ports["node 1"], ["FLUSHALL", "SET app:k v", "ACL SETUSER app on >pw ~app:* +copy", "AUTH app pw",
                                         "COPY app:k app:k DB 3", "COPY app:k other DB 3"])
    assert replies[-2] == 1 and replies[-1].startswith("-NOPERM")
