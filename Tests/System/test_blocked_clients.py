"""A blocked client that is gone, unreachable or no longer permitted takes nothing, and a half-closed one gets its replies."""
import contextlib
import itertools
import socket
import struct

import harness
import pytest

KEYS = (f"queue{number}" for number in itertools.count())
# What prepares the key K, blocks on it, makes it ready and takes from it; and a part of that last reply.
WAITS = {
    "BLPOP": (None, "BLPOP K 0", "RPUSH K job", "LPOP K", b"job"),
    "BLMOVE": (None, "BLMOVE K taken LEFT RIGHT 0", "RPUSH K job", "LPOP K", b"job"),
    "BLMPOP": (None, "BLMPOP 0 1 K LEFT", "RPUSH K job", "LPOP K", b"job"),
    "BZPOPMIN": (None, "BZPOPMIN K 0", "ZADD K 1 job", "ZPOPMIN K", b"job"),
    "XREADGROUP": ("XGROUP CREATE K g $ MKSTREAM", "XREADGROUP GROUP g a BLOCK 0 STREAMS K >", "XADD K * f job",
                   "XREADGROUP GROUP g b STREAMS K >", b"job"),
    "XREAD": (None, "XREAD BLOCK 0 STREAMS K $", "XADD K * f job", "XRANGE K - +", b"job"),
    "LOCK": ("LOCK.ACQUIRE K a PX 600000", "LOCK.ACQUIRE K b PX 600000 BLOCK 0", "LOCK.RELEASE K a",
             "LOCK.ACQUIRE K c PX 600000", b":"),
}


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, [*harness.CALM, "cluster.shards=1", "cluster.balance=false"]) as made:
        with connect(made, 1) as client:
            harness.wait_until(lambda: client.run("LPOP", "none") == b"$-1\r\n", 20, "lists work")
        yield made


def connect(nodes, number):
    return harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 60)


def words(line, key):
    return [key if word == "K" else word for word in line.split()]


def wait_blocked(client, count):
    harness.wait_until(lambda: b"blocked_clients:%d\r" % count in client.run("INFO", "clients"), 10,
                       f"{count} blocked clients")


def leader_and_follower(nodes):
    leader = harness.wait_until(lambda: [n for n in (1, 2, 3) if nodes.slots_led_by(n)], 20, "a leader")[0]
    return leader, leader % 3 + 1


@pytest.mark.parametrize("how", ["close", "close at once", "reset", "kill", "delete user", "revoke"])
@pytest.mark.parametrize("command", WAITS)
def test_cancelled_wait_takes_nothing(nodes, command, how):
    prepare, block, produce, take, expected = WAITS[command]
    for number in leader_and_follower(nodes):
        key = next(KEYS)
        with connect(nodes, number) as producer, connect(nodes, number) as worker:
            if prepare:
                assert not producer.run(*words(prepare, key)).startswith(b"-")
            assert producer.run("ACL", "SETUSER", key, "on", ">secret", "~*", "+@all") == b"+OK\r\n"
            assert worker.run("AUTH", key, "secret") == b"+OK\r\n"
            wait_blocked(producer, 0)
            worker.send(*words(block, key))
            if how != "close at once":
                wait_blocked(producer, 1)
            if how.startswith("close"):
                worker.socket.shutdown(socket.SHUT_WR)
                assert worker.socket.recv(100) == b""
            elif how == "reset":
                worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                worker.close()
                wait_blocked(producer, 0)
            elif how == "kill":
                assert producer.run("CLIENT", "KILL", "USER", key) == b":1\r\n"
            elif how == "delete user":
                assert producer.run("ACL", "DELUSER", key) == b":1\r\n"
            else:
                assert producer.run("ACL", "SETUSER", key, "resetkeys") == b"+OK\r\n"
            producer.run(*words(produce, key))
            assert expected in producer.run(*words(take, key))
            if how == "revoke":
                assert worker.reply().startswith(b"-NOPERM")
                assert worker.run("PING") == b"+PONG\r\n"


def test_unrelated_acl_change_keeps_the_wait_and_revocation_ends_monitor(nodes):
    with connect(nodes, 1) as admin, connect(nodes, 1) as worker, connect(nodes, 1) as monitor:
        admin.run("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all")
        assert worker.run("AUTH", "app", "secret") == monitor.run("AUTH", "app", "secret") == b"+OK\r\n"
        assert monitor.run("MONITOR") == b"+OK\r\n"
        worker.send("BLPOP", "kept", 0)
        wait_blocked(admin, 1)
        admin.run("ACL", "SETUSER", "app", "-monitor")
        admin.run("RPUSH", "kept", "job")
        assert b"job" in worker.reply()
        assert monitor.is_closed(20)


@pytest.mark.parametrize("count", [1, 20_000])
@pytest.mark.parametrize("tail", [b"", b"*2\r\n$4\r\nINCR", b"BLPOP never 0\r\nINCR behind\r\n"])
def test_half_closed_client_gets_all_replies(nodes, count, tail):
    for number in leader_and_follower(nodes):
        key = next(KEYS)
        with connect(nodes, number) as client:
            client.send_raw(harness.request(["INCR", key]) * count + tail)
            client.socket.shutdown(socket.SHUT_WR)
            assert client.socket.makefile("rb").read() == b"".join(b":%d\r\n" % (n + 1) for n in range(count))


def test_workers_of_a_hung_node_take_nothing(nodes):
    leader, follower = leader_and_follower(nodes)
    with contextlib.ExitStack() as stack:
        producer, observer, *workers = (stack.enter_context(connect(nodes, n)) for n in [leader] + [follower] * 21)
        for worker in workers:
            worker.send("BRPOP", "jobs", 0)
        wait_blocked(observer, 20)
        # This wait ends last, and the lock shows its queue without serving it.
        producer.run("LOCK.ACQUIRE", "witness", "a", "PX", 600_000)
        observer.send("LOCK.ACQUIRE", "witness", "b", "PX", 600_000, "BLOCK", 0)
        harness.wait_until(lambda: b"waiting\r\n:1" in producer.run("LOCK.INFO", "witness"), 10, "the lock's waiter")
        nodes.pause(follower)
        try:
            harness.wait_until(lambda: b"waiting\r\n:0" in producer.run("LOCK.INFO", "witness"), 5, "the waits end")
            producer.run("LPUSH", "jobs", *range(20))
            assert producer.run("LLEN", "jobs") == b":20\r\n"
        finally:
            nodes.resume(follower)
        assert sorted(int(worker.reply().split()[-1]) for worker in workers) == list(range(20))
