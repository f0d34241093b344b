"""A script sent once by EVAL is known to that node's EVALSHA, as ioredis expects."""
import hashlib
from collections.abc import Iterator

import pytest

import harness

SCRIPT = "return redis.call('INCR', KEYS[1])"
SHA = hashlib.sha1(SCRIPT.encode()).hexdigest()


@pytest.fixture(scope="module")
def nodes() -> Iterator[harness.LocalCluster]:
    with harness.cluster(3, (*harness.CALM, "cluster.shards=4", "journal.segment-size=1mb")) as cluster:
        yield cluster


def connect(nodes: harness.LocalCluster, number: int) -> harness.RawClient:
    return harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], timeout=60)


def test_transactions_run_whole_in_every_database_until_a_flush(nodes: harness.LocalCluster) -> None:
    with connect(nodes, 1) as client, connect(nodes, 2) as other:
        for key in ("first", "after-flush"):
            assert client.run("EVAL", SCRIPT, 1, key + ":eval") == b":1\r\n"
            for database in range(16):
                pipeline = [("SELECT", database), ("MULTI",), ("INCR", key), ("EVALSHA", SHA, 1, key), ("EXEC",)]
                client.send_raw(b"".join(map(harness.request, pipeline)))
                assert [client.reply() for _ in pipeline][-1] == b"*2\r\n:1\r\n:2\r\n", database
            assert other.run("SCRIPT", "FLUSH") == b"+OK\r\n"
            for database in range(16):
                client.run("SELECT", database)
                assert client.run("EVALSHA", SHA, 1, key).startswith(b"-NOSCRIPT"), database


def test_acls_and_monitor_see_only_the_clients_command(nodes: harness.LocalCluster) -> None:
    with connect(nodes, 3) as admin, connect(nodes, 3) as client:
        assert admin.run("ACL", "SETUSER", "app", "on", ">secret", "~*", "+evalsha", "+select", "+incr") == b"+OK\r\n"
        assert admin.run("EVAL", SCRIPT, 1, "acl") == b":1\r\n"
        assert client.run("AUTH", "app", "secret") == b"+OK\r\n"
        client.run("SELECT", 15)
        admin.run("MONITOR")
        assert client.run("EVALSHA", SHA, 1, "acl") == b":1\r\n"
        client.run("SELECT", 0)
        sent = (line for line in iter(admin.reply, None) if b" lua] " not in line)
        assert [next(sent).split(b'"')[1] for _ in range(2)] == [b"EVALSHA", b"SELECT"]
