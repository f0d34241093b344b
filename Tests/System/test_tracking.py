#!/usr/bin/env python3
"""CLIENT TRACKING and MONITOR on three nodes, with one loop a node and with two."""
import contextlib
import itertools
import re
import threading

import redis
from redis.cache import CacheConfig

from harness import CALM, ROUND_ROBIN, Suite, cluster, options_of, redis_server, request, wait_until
from messages import Client, compare, connect, databases_at, loops_of, names_at, slot_leaders

suite = Suite("tracking")

# Connection a reads, r gets what a redirects, and w writes through another node. Where nothing must come, a later
# invalidation shows that nothing did.
MODES = """
    a CLIENT TRACKING ON; w SET k 1; a GET k; a GET k; w SET k 2; w SET k 3; a GET k; w DEL k; a GET k; w SET k 4

    a CLIENT TRACKING ON; a MGET k l; a HGET h f; a EXISTS e; a TTL t; a ZRANGE z 0 1; a XLEN x; a SCARD s; a LLEN q
    w SET l 1; w HSET h f v; w SET e 1; w SET t 1; w ZADD z 1 a; w XADD x 1 f v; w SADD s a; w RPUSH q a; w SET k 1

    w SET k 1; a CLIENT TRACKING ON; a MGET k l; w SET k 2 NX; w DEL l; w PERSIST k; w LPUSH k a; w SET l 1; w EXPIRE k 100
    a GET k; w RENAME k m; a GET n; w COPY m n

    a CLIENT TRACKING ON; a SET k 1; a INCR k; a GETSET k 1; w SET k 2; a GET l; a SET l 1; a GET l; w SET l 2

    a CLIENT TRACKING ON; a MULTI; a GET k; a GET l; a EXEC; w SET k 1; a MULTI; a SET l 1; a GET m; a EXEC; w SET m 1

    a CLIENT TRACKING ON; a EVAL "return redis.call('GET', KEYS[1])" 1 k; w EVAL "redis.call('SET', KEYS[1], 1)" 1 k
    a EVAL_RO "return redis.call('GET', KEYS[1])" 1 k; w MULTI; w INCR k; w INCR k; w EXEC

    a CLIENT TRACKING ON; a GET k; w FLUSHDB; a GET l; w SET l 1

    a CLIENT TRACKING ON; a GET k; a CLIENT TRACKING OFF; w SET k 1; a GET l; a CLIENT TRACKING ON; a GET m; w SET l 1; w SET m 1

    a CLIENT TRACKING ON; a GET k; a RESET; a CLIENT TRACKINGINFO; w SET k 1

    a CLIENT TRACKING ON NOLOOP; a MGET k l; a SET k 1; w SET l 1; a GET k; w SET k 2

    a CLIENT TRACKING ON OPTIN; a GET k; a CLIENT CACHING YES; a CLIENT TRACKINGINFO; a CLIENT CACHING YES; a GET l; a GET m
    a CLIENT CACHING YES; a MULTI; a GET n; a GET o; a EXEC; w SET k 1; w SET m 1; w SET l 1; w SET n 1; w SET o 1

    a CLIENT TRACKING ON OPTOUT; a CLIENT CACHING NO; a GET k; a GET l; w SET k 1; w SET l 1

    a CLIENT TRACKING ON BCAST; w SET k 1; w SET k 2; a SET l 1; w DEL none; w DEL k; w FLUSHDB

    a CLIENT TRACKING ON BCAST PREFIX user: PREFIX job: NOLOOP; a GET k; w SET k 1; a SET user:1 1; w SET user:2 1; w SET job: 1
    a CLIENT TRACKING ON BCAST PREFIX k; w SET k 2; a CLIENT TRACKINGINFO

    a CLIENT TRACKING ON; r CLIENT TRACKING ON; a GET k; r GET k; w SET k 1; r GET k; w SET k 2
"""
REDIRECTS = """
    r SUBSCRIBE __redis__:invalidate; a CLIENT TRACKING ON REDIRECT <r>; a CLIENT GETREDIR; a CLIENT TRACKINGINFO; a GET k
    w SET k 1; w SET k 2; a GET k; a SET k 3; a GET k; w FLUSHDB

    r SUBSCRIBE __redis__:invalidate; a CLIENT TRACKING ON REDIRECT <r> BCAST PREFIX k; w SET l 1; w SET k 1

    r PING; a CLIENT TRACKING ON REDIRECT <r>; a GET k; w SET k 1

    a CLIENT TRACKING ON; a GET k; w SET k 1
"""
REFUSALS = """
    a CLIENT TRACKING ON REDIRECT 999999; a CLIENT TRACKING ON REDIRECT x; a CLIENT TRACKING ON REDIRECT; a CLIENT TRACKING ON NOSUCH
    a CLIENT TRACKING ON REDIRECT <a> REDIRECT <a>; a CLIENT TRACKING ON PREFIX k
    a CLIENT TRACKING ON BCAST OPTIN; a CLIENT TRACKING ON BCAST PREFIX k PREFIX ke; a CLIENT CACHING YES; a CLIENT GETREDIR

    a CLIENT TRACKING ON OPTIN OPTOUT

    a CLIENT TRACKING ON; a CLIENT GETREDIR; a CLIENT TRACKING ON BCAST; a CLIENT CACHING YES; a CLIENT CACHING NO; a CLIENT CACHING x
    a CLIENT TRACKING OFF NOLOOP; a CLIENT TRACKING ON OPTIN; a CLIENT TRACKING ON OPTOUT; a CLIENT CACHING NO; a CLIENT TRACKING OFF
    a CLIENT TRACKING ON BCAST PREFIX key; a CLIENT TRACKING ON BCAST PREFIX k; a CLIENT TRACKING ON; a CLIENT TRACKINGINFO
"""
MONITORED = r"""
    r MONITOR; a SET k "a \"b\" \\ \r\n\t\x00\xff"; a get k; a SELECT 3; a GET k; a PING; a NOSUCH; a GET; a CONFIG GET timeout
    a PUBLISH channel x; a ECHO last

    r MONITOR; a AUTH secret; a AUTH user secret; a HELLO 2 AUTH user secret; a ECHO last

    r MONITOR; a ECHO first; r RESET; a ECHO second; r ECHO third
"""


def compare_at(nodes, reader, dialogues, protocols, **more):
    """Compares dialogues in which a and r are clients of the node `reader`."""
    writer = reader % 3 + 1
    ports = {name: nodes.nodes[number - 1]["plain_port"] for name, number in (("a", reader), ("r", reader), ("w", writer))}
    with redis_server() as (port, _), connect(nodes, reader) as ours, Client(port) as theirs:
        compare(dialogues, ports, port, protocols, reset=lambda: (ours.ok("FLUSHDB"), theirs.ok("FLUSHDB")), **more)


def leader_of_database_0(nodes):
    return slot_leaders(nodes)(0)


@suite.test_each("its own node", "another node")
def modes(answering, nodes):
    """answers the reads, and in all modes the client gets what redis-server sends"""
    reader = leader_of_database_0(nodes)
    if answering == "another node":
        reader = reader % 3 + 1
    compare_at(nodes, reader, MODES, (3,))
    compare_at(nodes, reader, REDIRECTS + REFUSALS, (2, 3))


@suite.test
def cluster_listener(nodes):
    """on the cluster listener reads and prefixes are tracked too"""
    key = names_at(nodes, 2, "tracked")[0]
    with connect(nodes, 2, "cluster", 3) as reader, connect(nodes, 2, "cluster", 3) as listener, \
            connect(nodes, 2, "cluster") as writer:
        reader.ok("CLIENT", "TRACKING", "ON")
        listener.ok("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "tracked")
        assert reader.ask("GET", key) is None
        writer.ok("SET", key, 1)
        assert reader.next() == listener.next() == ["invalidate", [key]]


@suite.test
def all_databases(nodes):
    """a key is invalidated whichever node leads its database, also when it expires"""
    with connect(nodes, 1, protocol=3) as reader, connect(nodes, 2, protocol=3) as listener, connect(nodes, 3) as writer:
        reader.ok("CLIENT", "TRACKING", "ON")
        listener.ok("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "short")
        for database in range(16):
            for client in (reader, writer):
                client.ok("SELECT", database)
            key = f"short{database}"
            writer.ok("SET", key, 1, "PX", 100 if database < 3 else 100_000)
            assert listener.next() == ["invalidate", [key]]
            # On a slow machine the key may be gone already.
            was_there = reader.ask("GET", key) == "1"
            if database >= 3:
                assert was_there and writer.ask("DEL", key) == 1
            assert listener.next() == ["invalidate", [key]]
            if not was_there:
                reader.send("PING")
                while reader.next() != "PONG":
                    pass
                continue
            assert reader.next() == ["invalidate", [key]]


@suite.test
def redirects(nodes):
    """REDIRECT reaches a client of any node and loop, and tells when it is gone"""
    with contextlib.ExitStack() as stack:
        writer = stack.enter_context(connect(nodes, 2))
        targets, readers = ([stack.enter_context(connect(nodes, number, protocol=protocol)) for number in (2, 1, 1, 1)]
                            for protocol in (2, 3))
        ids = [target.ask("CLIENT", "ID") for target in targets]
        for target, target_id in zip(targets, ids, strict=True):
            target.subscribe("__redis__:invalidate")
            for index, reader in enumerate(readers):
                reader.ok("CLIENT", "TRACKING", "OFF")
                reader.ok("CLIENT", "TRACKING", "ON", "REDIRECT", target_id)
                key = f"{target_id}:{index}"
                reader.run("GET", key)
                writer.ok("SET", key, 1)
                assert target.next() == ["message", "__redis__:invalidate", [key]]
        assert readers[0].ask("CLIENT", "KILL", "ID", ids[-1]) == 1
        assert targets[-1].rest() == []
        for index, reader in enumerate(readers):
            reader.run("GET", f"broken{index}")
            writer.ok("SET", f"broken{index}", 1)
            assert reader.next() == ["tracking-redir-broken", ids[-1]]


@suite.test
def no_overtaking(nodes):
    """an invalidation follows the reply that it concerns, though a slow request holds that reply back"""
    with contextlib.ExitStack() as stack:
        reader, writer = stack.enter_context(connect(nodes, 1, protocol=3)), stack.enter_context(connect(nodes, 3))
        slow, quick = databases_at(nodes, 3)[0], databases_at(nodes, 2)[0]
        reader.ok("CLIENT", "TRACKING", "ON")
        writer.ok("SELECT", quick)
        stop = threading.Event()

        def write():
            while not stop.is_set():
                writer.run("INCR", "hot")

        thread = threading.Thread(target=write)
        thread.start()
        stack.callback(thread.join)
        stack.callback(stop.set)
        commands = [["SELECT", slow], ["EVAL", "for i = 1, 20000 do end", 1, "slow"], ["SELECT", quick], ["GET", "hot"]]
        for _ in range(100):
            reader.send_raw(b"".join(map(request, commands)))
            # One may come before the reply too. Alone it would leave the old value in the client's cache.
            replies = (reply for reply in iter(reader.next, ...) if not isinstance(reply, list))
            assert list(itertools.islice(replies, len(commands)))[:3] == ["OK", None, "OK"]
            assert reader.next() == ["invalidate", ["hot"]]


@suite.test
def monitor(nodes):
    """MONITOR shows what redis-server shows, also of requests that another node answers"""
    def comparable(line):
        line = re.sub(rb"^\+\d{10}\.\d{6} \[(\d+) 127.0.0.1:\d+\]", rb"\1", line)
        # Martlet shows a request when it comes, Redis when it is done: of SELECT they name different databases.
        return re.sub(rb'^\d+ "SELECT"', b"SELECT", line)

    compare_at(nodes, leader_of_database_0(nodes) % 3 + 1, MONITORED, (2, 3), comparable=comparable)


@suite.test
def monitor_of_a_node(nodes):
    """MONITOR on the cluster port shows each client of its node, on both listeners and all loops, and none of other nodes"""
    with contextlib.ExitStack() as stack:
        monitors = [stack.enter_context(connect(nodes, 1, "cluster")) for _ in range(2)]
        clients = [stack.enter_context(connect(nodes, 1, listener)) for listener in ("plain", "cluster") for _ in range(3)]
        stranger = stack.enter_context(connect(nodes, 2))
        stranger.ok("SELECT", databases_at(nodes, 1)[0])
        for each in monitors:
            each.ok("MONITOR")
        for client in clients:
            stranger.ok("SET", "strange", 1)
            client.run("ECHO", "here")
            for each in monitors:
                line = each.next()
                assert line.endswith(f' [0 127.0.0.1:{client.socket.getsockname()[1]}] "ECHO" "here"'), line


def read_until_invalidated(reader, key):
    """Reads invalidations until one covers the key."""
    while (push := reader.next())[1] is not None and key not in push[1]:
        assert push[0] == "invalidate", push


@suite.test
def failover(nodes):
    """when a leader is stopped or killed, what was read there is invalidated, and redis-py's cache gives no old value"""
    # Each of the two clusters meets one of the faults.
    fault = nodes.kill if loops_of(nodes) == 1 else nodes.restart
    database = databases_at(nodes, 3)[0]
    with connect(nodes, 1, protocol=3) as reader, connect(nodes, 1, protocol=3) as listener, connect(nodes, 2) as writer, \
            connect(nodes, 1) as watcher, \
            redis.Redis(**options_of(nodes, 1), db=database, protocol=3, cache_config=CacheConfig()) as cached:
        def write(value):
            wait_until(lambda: writer.ask("SET", "cached", value) == "OK", 20, "the key is written")

        def is_cached(value):
            """Whether redis-py gives the value, and without asking."""
            before = cached.get("cached"), watcher.info("martlet_forwards"), watcher.info("keyspace_hits")
            return before == (cached.get("cached"), watcher.info("martlet_forwards"), watcher.info("keyspace_hits")) \
                and before[0] == value

        for client in (reader, writer):
            client.ok("SELECT", database)
        write("old")
        reader.ok("CLIENT", "TRACKING", "ON")
        listener.ok("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "cached")
        assert reader.ask("GET", "cached") == "old"
        wait_until(lambda: is_cached(b"old"), 5, "redis-py keeps the value")
        fault(3)
        for value in ("new", "newer"):
            write(value)
            wait_until(lambda: is_cached(value.encode()), 10, f"redis-py has {value!r}")
        for client in (reader, listener):
            read_until_invalidated(client, "cached")
        # The prefix is known to the new leader too.
        wait_until(lambda: writer.ask("SET", "cached:last", 1) == "OK", 20, "the key is written")
        while listener.next()[1] != ["cached:last"]:
            pass


for loops in (1, 2):
    suite.name = f"tracking, node.loops={loops}"
    with cluster(3, [*CALM, "durability=periodic", f"node.loops={loops}", ROUND_ROBIN]) as nodes:
        nodes.hold_leaders()
        suite.check_all(nodes)
suite.end()
