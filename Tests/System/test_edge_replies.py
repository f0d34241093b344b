"""Replies where features meet: ONCE with ACL changes, sharded streams with bad arguments, the largest deadlines."""
import socket

import harness
import pytest


@pytest.fixture(scope="module")
def port():
    with harness.cluster(1, ["plain.database0=sharded", "cluster.shards=2"]) as nodes:
        yield nodes.nodes[0]["plain_port"]


@pytest.fixture
def client(port):
    with harness.RawClient("127.0.0.1", port, 60) as made:
        yield made


def queue_transaction(client, key, amount=1):
    client.run("MULTI")
    client.run("ONCE", f"{{{key}}}once", "PX", 600_000)
    assert client.run("EVAL", "return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, f"{{{key}}}n", amount) == b"+QUEUED\r\n"


@pytest.mark.parametrize("rule", ["~other", "allkeys allchannels", "-eval"])
def test_once_recognizes_a_transaction_after_an_acl_change(port, client, rule):
    client.run("ACL", "SETUSER", "shop", "reset", "on", ">secret", "~{*", "+@all")
    with harness.RawClient("127.0.0.1", port, 60) as shop:
        shop.run("AUTH", "shop", "secret")
        queue_transaction(shop, rule)
        assert shop.run("EXEC") == b"*2\r\n+OK\r\n:1\r\n"
        queue_transaction(shop, rule)
        assert client.run("ACL", "SETUSER", "shop", *rule.split()) == b"+OK\r\n"
        assert shop.run("EXEC") == b"*2\r\n+OK\r\n:1\r\n"
    queue_transaction(client, rule, amount=2)
    assert client.run("EXEC").startswith(b"-ONCEMISMATCH")


@pytest.mark.parametrize("line", ["EXPIRE 1.5", "PEXPIREAT x", "EXPIRE 9223372036854775807", "EXPIRE 5 NX XX"])
def test_sharded_stream_refuses_a_bad_deadline_like_any_key(client, line):
    name, *arguments = line.split()
    assert client.run("STREAM.SET", "events", "PARTITIONS", 4, "BY", "user") == client.run("SET", "k", 1) == b"+OK\r\n"
    reply = client.run(name, "events", *arguments)
    assert reply.startswith(b"-ERR") and reply == client.run(name, "k", *arguments)


def test_blocked_reader_of_a_sharded_stream_is_cancelled(port, client):
    client.run("STREAM.SET", "jobs", "PARTITIONS", 4, "BY", "user")
    client.run("XGROUP", "CREATE", "jobs", "g", 0)
    client.run("ACL", "SETUSER", "worker", "on", ">secret", "~*", "+@all")
    with harness.RawClient("127.0.0.1", port, 20) as revoked, harness.RawClient("127.0.0.1", port, 20) as leaving:
        revoked.run("AUTH", "worker", "secret")
        for worker in (revoked, leaving):
            worker.send("XREADGROUP", "GROUP", "g", "a", "BLOCK", 0, "STREAMS", "jobs", ">")
        harness.wait_until(lambda: b"blocked_clients:2" in client.run("INFO", "clients"), 10, "both block")
        leaving.socket.shutdown(socket.SHUT_WR)
        assert leaving.socket.recv(100) == b""
        client.run("ACL", "SETUSER", "worker", "resetkeys")
        client.run("XADD", "jobs", "*", "user", "ann")
        assert revoked.reply().startswith(b"-NOPERM")
    assert b"ann" in client.run("XREADGROUP", "GROUP", "g", "b", "STREAMS", "jobs", ">")


def test_expiretime_of_the_largest_deadline(client):
    client.run("SET", "late", 1, "PXAT", 2**63 - 2)
    assert client.run("EXPIRETIME", "late") == b":9223372036854776\r\n"
