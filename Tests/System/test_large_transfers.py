"""Transactions and replies of hundreds of megabytes, on three nodes."""
import socket
import threading

import harness
import pytest
from bulk.replicas import Replicas


def bulk(word):
    return b"$%d\r\n%s\r\n" % (len(word), word)


def array(*words):
    return b"*%d\r\n" % len(words) + b"".join(map(bulk, words))


def exchange(node, requests, expected):
    """Sends a pipeline while reading its replies."""
    with socket.create_connection(("127.0.0.1", node["plain_port"]), 300) as connection:
        sender = threading.Thread(target=connection.sendall, args=(requests + b"QUIT\r\n",))
        sender.start()
        replies = connection.makefile("rb").read()
        sender.join()
    is_equal = replies == expected + b"+OK\r\n"
    assert is_equal, (len(replies), len(expected), replies[-200:])


@pytest.fixture(scope="module")
def replicas():
    with harness.cluster(3, harness.CALM) as nodes:
        yield Replicas(nodes)


def test_transaction_above_max_write_size_and_its_data_in_one_reply(replicas):
    leader, follower, _ = replicas.nodes()
    jobs = [b"%08d" % number * 100 for number in range(100_000)]
    exchange(follower, b"MULTI\r\n" + b"".join(array(b"RPUSH", b"jobs", job) for job in jobs) + b"EXEC\r\n",
             b"+OK\r\n" + b"+QUEUED\r\n" * len(jobs) + b"*100000\r\n" + b"".join(b":%d\r\n" % (n + 1) for n in range(len(jobs))))
    # The script of another shard ends last, so that the first large reply has to wait for it.
    script = array(b"EVAL", b"redis.call('PUBLISH', 'c', 1) return redis.call('LRANGE', 'jobs', 0, 19999)", b"0")
    for node in leader, follower:
        exchange(node, b"SELECT 1\r\nEVAL 'for i = 1, 1e8 do end' 0\r\nSELECT 0\r\nLRANGE jobs 0 -1\r\nPING\r\n" + script + b"LLEN jobs\r\n",
                 b"+OK\r\n$-1\r\n+OK\r\n" + array(*jobs) + b"+PONG\r\n" + array(*jobs[:20_000]) + b":100000\r\n")


def test_commands_above_max_write_size_as_django_and_celery_send_them(replicas):
    _, follower, _ = replicas.nodes()
    value = b"0123456789" * (7 << 20)
    exchange(follower, array(b"SET", b"large", value) + b"GETDEL large\r\n", b"+OK\r\n" + bulk(value))
    result = array(b"SETEX", b"large", b"900", value) + array(b"PUBLISH", b"large", value)
    exchange(follower, b"MULTI\r\n" + result + b"EXEC\r\nGETDEL large\r\n", b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n" + bulk(value))


def test_large_transaction_keeps_watch_local_commands_and_permissions(replicas):
    _, follower, _ = replicas.nodes()
    exchange(follower, b"ACL SETUSER app on >secret +@all ~app:*\r\n", b"+OK\r\n")
    script = array(b"EVAL", b"return redis.pcall('GET', 'other').err and 1", b"0")
    queued = b"MULTI\r\n" + b"".join(array(b"APPEND", b"app:text", b"x" * 100_000) + b"ECHO %d\r\n" % n + script for n in range(90))
    accepted = b"+OK\r\n" + b"+QUEUED\r\n" * 270
    watch = b"AUTH app secret\r\nWATCH app:text\r\n"
    exchange(follower, watch + b"SET app:text ''\r\n" + queued + b"EXEC\r\n", b"+OK\r\n" * 3 + accepted + b"*-1\r\n")
    exchange(follower, watch + queued + b"EXEC\r\n", b"+OK\r\n" * 2 + accepted + b"*270\r\n"
             + b"".join(b":%d\r\n%s:1\r\n" % ((n + 1) * 100_000, bulk(b"%d" % n)) for n in range(90)))


def test_huge_pipeline_of_a_client_that_reads_only_after_sending(replicas):
    _, follower, _ = replicas.nodes()
    word, count = b"x" * 1000, 30_000
    with socket.create_connection(("127.0.0.1", follower["plain_port"]), 60) as connection:
        connection.sendall((array(b"ECHO", word) + array(b"EXISTS", word * 4)) * count + b"QUIT\r\n")
        assert connection.makefile("rb").read().count(bulk(word) + b":0\r\n") == count
