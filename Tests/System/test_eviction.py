#!/usr/bin/env python3
"""Eviction: full nodes remove the right keys, and only those that may go. `tools/bench --only cache` has the times.

usage: test_eviction.py [--long] [FUNCTION...]    (default: all tests)
"""
import concurrent.futures
import contextlib
import functools
import itertools
import subprocess
import sys
import time

import accounting
from harness import CALM, LONG, MARTLET, RawClient, Suite, cluster, folder, request, wait_until
from pipelines import Connection, Refused, get, leader_of, put, wait_served

# Tests for any cluster; for three nodes that they kill; and with clusters of their own.
everywhere, with_faults, by_itself = Suite("eviction"), Suite("eviction"), Suite("eviction")

LIMIT = 4 << 20
VALUE = b"v" * 2000
# About as many keys fill the memory.
FULL = LIMIT // len(VALUE)
# Requests in one pipeline.
DEPTH = 20
# A node counts a write when it applies it, so the last ones may come on top of the limit.
EXCESS = 1.05
HOUR_MS = 3_600_000
LFU = "allkeys-lfu"
ALLKEYS = ("allkeys-lru", LFU, "allkeys-random")
VOLATILE = ("volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl")
# Database 0 is spread over all shards, and each other one is whole in one shard.
SHARDED, WHOLE, OTHER = 0, 1, 2
SETTINGS = (*CALM, "durability=periodic", "plain.database0=sharded")


def connect(nodes, database=WHOLE, number=1):
    return Connection(nodes.nodes[number - 1]["plain_port"], database)


def figures(nodes, name, port="plain_port"):
    """A number in INFO, of each node that runs."""
    found = []
    for node in nodes.nodes:
        if node["state"] == "running":
            with Connection(node[port]) as client:
                found.append(client.info(name))
    return found


def evicted(nodes):
    return sum(figures(nodes, "evicted_keys", "cluster_port"))


def used(nodes):
    return max(figures(nodes, "used_memory"))


def configure(nodes, policy, limit=LIMIT, databases=""):
    """Sets the parameters, and waits until every node has them."""
    wanted = {"maxmemory": str(limit), "maxmemory-policy": policy, "maxmemory-databases": databases}
    with connect(nodes) as client:
        assert client.run("CONFIG", "SET", *itertools.chain(*wanted.items())) == b"OK"
        expected = client.run("CONFIG", "GET", *wanted)
    for node in nodes.nodes:
        with Connection(node["plain_port"]) as client:
            wait_until(lambda: client.run("CONFIG", "GET", *wanted) == expected, 10, "every node has the parameters")


def begin(nodes, policy, limit=LIMIT, databases=""):
    """Empties the cluster and gives it these parameters."""
    configure(nodes, "noeviction", 0)
    with connect(nodes) as client:
        client.run("FLUSHALL")
        wait_until(lambda: used(nodes) < LIMIT / 20, 10, lambda: f"the data is gone: {used(nodes)} bytes")
        wait_until(lambda: not refusal(client, "SET", "room", ""), 10, "writes are taken again")
        client.run("DEL", "room")
    configure(nodes, policy, limit, databases)


def refusal(client, *words):
    """The error that answers a request, or nothing."""
    try:
        client.run(*words)
    except Refused as error:
        return str(error)
    return ""


def names(prefix, count):
    return [f"{prefix}:{number}".encode() for number in range(int(count))]


def write(client, keys, *options):
    """Writes the keys, of which none may be refused, and answers them."""
    client.run_all((request(["SET", key, VALUE, *options]) for key in keys), DEPTH)
    return keys


def present(client, keys):
    """Those of the keys that exist. Asking doesn't count as a use."""
    return list(itertools.compress(keys, client.run_all((request(["EXISTS", key]) for key in keys), 500)))


def share(client, keys):
    return len(present(client, keys)) / len(keys)


def fill(client, words_of):
    """Sends `words_of` 0, 1, 2 and so on until memory is full, and answers how many were taken."""
    for number in range(2 * FULL):
        if error := refusal(client, *words_of(number)):
            assert error.startswith("OOM "), error
            return number
    raise AssertionError("twice the limit was taken")


def hold_protected_keys(client):
    """Makes a key of each kind that never goes, all with deadlines; answers a function that checks them."""
    def pay():
        return client.pipeline([request(words) for words in (
            ["MULTI"], ["ONCE", "{pay}once", "PX", HOUR_MS], ["XADD", "{pay}ledger", "*", "amount", 1], ["EXEC"])])[-1]

    assert client.run("LOCK.ACQUIRE", "lock", "me", "PX", HOUR_MS)
    assert client.run("RATE.LIMIT", "rate", 1, HOUR_MS)[0] == 1
    token = client.run("CACHE.FETCH", "leased", HOUR_MS)[1]
    paid = pay()
    assert client.run("PEXPIRE", "{pay}ledger", HOUR_MS) == 1

    def check():
        assert not client.run("LOCK.ACQUIRE", "lock", "another", "PX", HOUR_MS), "the lock is gone"
        assert client.run("RATE.LIMIT", "rate", 1, HOUR_MS)[0] == 0, "the rate limit is gone"
        assert client.run("CACHE.FILL", "leased", token, "value", "PX", HOUR_MS) == 1, "the lease is gone"
        assert pay() == paid, "the reply of ONCE is gone"
        assert client.run("XLEN", "{pay}ledger") == 1, "the stream is gone"
    return check


@everywhere.test_each(*ALLKEYS, *VOLATILE)
def each_policy(policy, nodes):
    """writes go on at the limit; locks, rate limits, leases, replies of ONCE and streams stay"""
    begin(nodes, policy)
    before = evicted(nodes)
    with connect(nodes, SHARDED) as sharded, connect(nodes, WHOLE) as whole:
        assert f"maxmemory_policy:{policy}\r".encode() in whole.run("INFO", "memory")
        clients = (sharded, whole)
        checks = [hold_protected_keys(client) for client in clients]
        lasting, passing = names("lasting", FULL / 10), names("passing", FULL)
        for client in clients:
            write(client, lasting)
        for client in clients:
            # Later than the deadlines of the protected keys, which volatile-ttl would take first.
            write(client, passing, "PX", 2 * HOUR_MS)
            assert used(nodes) < EXCESS * LIMIT, used(nodes)
        assert used(nodes) > 0.75 * LIMIT, f"too much was evicted: {used(nodes)} bytes are left"
        for client in clients:
            assert (share(client, lasting) == 1) == (policy in VOLATILE), share(client, lasting)

        def missing():
            return sum(len(lasting + passing) - len(present(client, lasting + passing)) for client in clients)
        wait_until(lambda: evicted(nodes) - before == missing(), 10,
                   lambda: f"evicted_keys counts the {missing()} keys that are gone, not {evicted(nodes) - before}")
        for check in checks:
            check()


@everywhere.test_each("allkeys-lru", LFU)
def used_keys_stay(policy, nodes):
    """old keys that GET, TOUCH or CACHE.FETCH use stay, and so do those written last"""
    begin(nodes, policy)
    with connect(nodes, SHARDED) as client:
        hot = {command: write(client, names(command, 40)) for command in ("GET", "TOUCH", "CACHE.FETCH")}
        cold = write(client, names("cold", 100))
        for turn in range(20):
            for command, keys in hot.items():
                client.pipeline([request([command, key, *[1000] * (command == "CACHE.FETCH")]) for key in keys])
            last = write(client, names(f"new:{turn}", FULL / 8))[-DEPTH:]
            assert share(client, last) == 1, "keys that were just written are gone"
        shares = {command: share(client, keys) for command, keys in hot.items()}
        assert min(shares.values()) >= 0.95 and share(client, cold) < 0.6, (shares, share(client, cold))


@everywhere.test
def nearest_deadlines(nodes):
    """volatile-ttl removes the keys whose deadlines are nearest"""
    begin(nodes, "volatile-ttl")
    with connect(nodes) as client:
        late = write(client, names("late", FULL / 4), "PX", 3 * HOUR_MS)
        soon = write(client, names("soon", FULL / 2), "PX", HOUR_MS)
        between = write(client, names("between", FULL / 2), "PX", 2 * HOUR_MS)
        assert share(client, late) == share(client, between) == 1 and share(client, soon) < 0.6


@everywhere.test
def changed_keys_stay(nodes):
    """a key that loses its TTL while it is the next to go stays"""
    begin(nodes, "volatile-ttl")
    with connect(nodes) as client, connect(nodes) as writer:
        waiting = names("old", 0.8 * FULL)
        client.run_all((request(["SET", key, VALUE, "PX", HOUR_MS + 1000 * number]) for number, key in enumerate(waiting)), DEPTH)
        saved, count = [], len(waiting)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for turn in range(FULL // DEPTH):
                writing = pool.submit(write, writer, names(f"new:{turn}", DEPTH), "PX", 2 * HOUR_MS)
                # One by one, so that one of them is nearly always on its way through the log.
                for _ in range(min(5, len(waiting))):
                    if client.run("PERSIST", key := waiting.pop(0)):
                        saved.append(key)
                writing.result()
                waiting = present(client, waiting[:200]) + waiting[200:]
        assert 0 < len(saved) < count - len(waiting), "PERSIST and evictions never met"
        assert present(client, saved) == saved


@everywhere.test
def many_writers(nodes):
    """clients that write at once, through all nodes, are never refused"""
    begin(nodes, LFU)

    def run(number):
        with connect(nodes, number % 3, number % len(nodes.nodes) + 1) as client:
            write(client, names(f"writer:{number}", FULL))

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(run, range(6)))
    wait_until(lambda: used(nodes) <= LIMIT, 10, lambda: f"memory is below the limit: {used(nodes)}")
    assert used(nodes) > 0.75 * LIMIT, used(nodes)


@everywhere.test
def only_protected_keys(nodes):
    """a stream pushes all other keys out; then writes are refused, and a lock is still released"""
    begin(nodes, LFU)
    with connect(nodes) as client, connect(nodes, OTHER) as cache:
        assert client.run("LOCK.ACQUIRE", "lock", "me", "PX", HOUR_MS)
        cached = write(cache, names("cached", FULL / 2))
        add = ["XADD", "stream", "*", "field", 10 * VALUE]
        count = fill(client, lambda _: add)
        # The last few keys are too small to make room for it, so the refusal doesn't wait for them.
        assert len(present(cache, cached)) < 10, "a write was refused though keys could go"
        wait_until(lambda: not present(cache, cached), 10, "the last keys go")
        assert refusal(client, *add).startswith("OOM "), "a write was refused that had room without them"
        assert client.run("XLEN", "stream") == count > 0.08 * FULL, count
        assert refusal(client, "SET", "key", 20 * VALUE).startswith("OOM ")
        assert client.run("LOCK.RELEASE", "lock", "me") == 1
        assert client.run("XTRIM", "stream", "MAXLEN", 0) == count
        wait_until(lambda: not refusal(client, "SET", "key", VALUE), 10, "writes are taken again")


@everywhere.test_each("noeviction", *VOLATILE)
def nothing_may_go(policy, nodes):
    """without TTLs, full memory refuses writes and loses nothing"""
    begin(nodes, policy)
    with connect(nodes) as client:
        count = fill(client, lambda number: ["SET", f"key:{number}", 10 * VALUE])
        assert count > 0.08 * FULL and share(client, names("key", count)) == 1, count


@everywhere.test
def cold_database(nodes):
    """a database that nobody uses gives way to one in use, also where another node leads it"""
    begin(nodes, LFU)
    database = next((number for number in range(2, 16) if leader_of(nodes, number) != leader_of(nodes, WHOLE)), OTHER)
    with connect(nodes, WHOLE) as cold, connect(nodes, database) as hot:
        write(cold, names("cold", FULL))
        keys = names("hot", 0.6 * FULL)

        def misses():
            missing = [key for key, value in zip(keys, hot.run_all(map(get, keys), 100), strict=True) if value is None]
            return len(write(hot, missing))

        # Without a common level the database that is written would keep evicting its own keys.
        wait_until(lambda: misses() < len(keys) / 50, 3, lambda: f"the keys in use stay: {misses()} are missing")
        assert 0.15 * FULL < cold.run("DBSIZE") < 0.4 * FULL, cold.run("DBSIZE")


@everywhere.test
def cache_and_queue(nodes):
    """a database stays within its quota, while one with noeviction keeps every job, also when memory is full"""
    begin(nodes, "allkeys-lru", databases=f"{WHOLE}:noeviction {OTHER}:{LFU}:1mb")
    with connect(nodes, WHOLE) as queue, connect(nodes, OTHER) as cache, connect(nodes, SHARDED) as rest:
        for client, policy in ((queue, "noeviction"), (cache, LFU), (rest, "allkeys-lru")):
            assert f"maxmemory_policy:{policy}\r".encode() in client.run("INFO", "memory"), policy
        jobs = write(queue, names("job", FULL / 10), "PX", HOUR_MS)
        queue.run("RPUSH", "jobs", *jobs)
        others = write(rest, names("other", FULL / 10))
        write(cache, names("cached", FULL))
        assert 0.7 * FULL / 4 < cache.run("DBSIZE") < EXCESS * FULL / 4, cache.run("DBSIZE")
        assert share(rest, others) == 1, "one database's quota cost another its keys"
        write(rest, names("more", 2 * FULL))
        # The caches make room for the queue, too.
        later = write(queue, names("later", FULL / 4))
        assert queue.run("LRANGE", "jobs", 0, -1) == jobs and share(queue, jobs + later) == 1
        assert used(nodes) < EXCESS * LIMIT, used(nodes)


@everywhere.test
def quota_without_eviction(nodes):
    """a quota with noeviction refuses the writes of its database only, also without maxmemory"""
    begin(nodes, "noeviction", 0, f"{WHOLE}:noeviction:1mb sharded:{LFU}")
    with connect(nodes, WHOLE) as client, connect(nodes, OTHER) as other, Connection(nodes.nodes[0]["cluster_port"]) as sharded:
        count = fill(client, lambda number: ["SET", f"key:{number}", VALUE])
        assert 0.8 * FULL / 4 < count < EXCESS * FULL / 4 and client.run("DBSIZE") == count, count
        assert share(other, write(other, names("key", FULL / 2))) == 1
        assert f"maxmemory_policy:{LFU}\r".encode() in sharded.run("INFO", "memory")


@everywhere.test
def collections_go(nodes):
    """hashes, lists, sets and sorted sets go, each as a whole"""
    begin(nodes, "allkeys-lru")
    elements = [b"%0100d" % number for number in range(20)]
    pairs = [word for pair in enumerate(elements) for word in pair]
    kinds = {"HSET": (pairs, "HLEN"), "RPUSH": (elements, "LLEN"), "SADD": (elements, "SCARD"), "ZADD": (pairs, "ZCARD")}
    with connect(nodes, SHARDED) as client:
        for command, (words, _) in kinds.items():
            client.run_all((request([command, key, *words]) for key in names(command, 100)), DEPTH)
        write(client, names("string", 2 * FULL))
        for command, (_, length) in kinds.items():
            lengths = set(client.pipeline([request([length, key]) for key in names(command, 100)]))
            assert 0 in lengths and lengths <= {0, len(elements)}, (command, lengths)


@everywhere.test
def large_writes(nodes):
    """a write of half the limit makes room for itself; one above the limit is refused and evicts nothing"""
    begin(nodes, LFU)
    with connect(nodes) as client:
        keys = write(client, names("key", 0.8 * FULL))
        assert refusal(client, "SET", "huge", b"h" * (2 * LIMIT)).startswith("OOM ")
        assert refusal(client, "SETRANGE", "huge", 2 * LIMIT, "h").startswith("OOM ")
        assert client.run("SET", "small", "s") == b"OK" and share(client, keys) == 1
        large = b"l" * (LIMIT // 2)
        assert client.run("SET", "large", large) == b"OK"
        wait_until(lambda: used(nodes) <= LIMIT, 10, lambda: f"memory is below the limit: {used(nodes)}")
        assert client.run("GET", "large") == large
        assert 0.25 < share(client, keys) < 0.65, share(client, keys)


@everywhere.test
def large_value_goes(nodes):
    """a large hash goes and is freed; nothing else is evicted for it meanwhile"""
    begin(nodes, "volatile-ttl", 0)
    with connect(nodes) as client:
        client.run_all((request(["HSET", "large", *itertools.chain(*((number, b"v" * 100) for number in range(first, first + 1000)))])
                        for first in range(0, 100_000, 1000)), 1)
        client.run("PEXPIRE", "large", HOUR_MS)
        keys = write(client, names("key", FULL / 2), "PX", 2 * HOUR_MS)
        configure(nodes, "volatile-ttl")
        wait_until(lambda: used(nodes) < LIMIT, 10, lambda: f"the hash is freed: {used(nodes)}")
        assert client.run("EXISTS", "large") == 0 and share(client, keys) == 1, share(client, keys)


@everywhere.test
def halved(nodes):
    """when maxmemory is halved, reads and writes go on, and about half of the keys stay"""
    begin(nodes, LFU, 4 * LIMIT)
    with connect(nodes, SHARDED) as client:
        write(client, names("key", 4 * FULL))
        client.run("CONFIG", "SET", "maxmemory", 2 * LIMIT)
        numbers = itertools.count()

        def has_shrunk():
            key = b"new:%d" % next(numbers)
            assert client.pipeline([put(key, VALUE), get(key)]) == [b"OK", VALUE]
            return used(nodes) <= 2 * LIMIT

        wait_until(has_shrunk, 10, lambda: f"memory is below the new limit: {used(nodes)}")
        assert 1.4 * FULL < client.run("DBSIZE") < 2 * FULL, client.run("DBSIZE")


@everywhere.test
def clients_notice(nodes):
    """WATCH, a subscriber of `evicted` and a tracking client notice an eviction"""
    begin(nodes, "volatile-ttl")
    port = nodes.nodes[-1]["plain_port"]
    with connect(nodes) as client, Connection(port, WHOLE) as watcher, Connection(port, WHOLE) as unconcerned, \
            Connection(port) as subscriber, RawClient("127.0.0.1", port, 50) as tracker:
        client.run("CONFIG", "SET", "notify-keyspace-events", "Ee")
        configure(nodes, "volatile-ttl")
        channel = f"__keyevent@{WHOLE}__:evicted".encode()
        subscriber.run("SUBSCRIBE", channel)
        write(client, [b"victim"], "PX", HOUR_MS)
        write(client, [b"lasting"])
        watcher.run("WATCH", "victim")
        unconcerned.run("WATCH", "lasting")
        for words in (["HELLO", 3], ["SELECT", WHOLE], ["CLIENT", "TRACKING", "ON"], ["GET", "victim"]):
            assert not tracker.run(*words).startswith(b"-"), words
        write(client, names("key", 1.2 * FULL), "PX", 2 * HOUR_MS)
        assert client.run("EXISTS", "victim") == 0
        transaction = [request(words) for words in (["MULTI"], ["EXISTS", "lasting"], ["EXEC"])]
        assert watcher.pipeline(transaction)[-1] is None
        assert unconcerned.pipeline(transaction)[-1] == [1]
        assert subscriber.reply() == [b"message", channel, b"victim"]
        assert tracker.reply() == b">2\r\n$10\r\ninvalidate\r\n*1\r\n$6\r\nvictim\r\n"
        client.run("CONFIG", "SET", "notify-keyspace-events", "")


@everywhere.test
def bad_values(nodes):
    """a bad policy or list of databases is refused with the parameter's name, and changes nothing"""
    begin(nodes, LFU, databases="1:noeviction")
    bad = {"maxmemory-policy": ["", "lru", "allkeys-ttl", "allkeys-lru allkeys-lfu"],
           "maxmemory-databases": ["1", "1:", ":noeviction", "16:noeviction", "-1:noeviction", "one:noeviction", "1:lru",
                                   "1:allkeys-lru:much", "1:allkeys-lru:-1", "1:allkeys-lru:1mb:2mb", "2:allkeys-lru 3",
                                   "2:noeviction 2:allkeys-lru"]}
    with connect(nodes) as client:
        before = client.run("CONFIG", "GET", *bad)
        for name, values in bad.items():
            for value in values:
                error = refusal(client, "CONFIG", "SET", name, value)
                assert error.startswith("ERR ") and name in error, (name, value, error)
        assert LFU in refusal(client, "CONFIG", "SET", "maxmemory-policy", "lru"), "the error doesn't say what is allowed"
        assert client.run("CONFIG", "GET", *bad) == before


@contextlib.contextmanager
def without_leader(nodes):
    """Kills the leader of the whole database, and yields a connection to another node. At the end it is back."""
    victim = leader_of(nodes, WHOLE)
    nodes.kill(victim)
    try:
        with connect(nodes, WHOLE, victim % 3 + 1) as client:
            wait_served(client)
            yield client
    finally:
        nodes.restart(victim)
        nodes.wait_ready()
        nodes.wait_balanced()


def restart_all(nodes):
    nodes.local("stop")
    nodes.start()
    nodes.wait_ready()
    nodes.wait_balanced()


@with_faults.test
def heat_after_failover(nodes):
    """a new leader knows which keys were read, though they are the oldest"""
    begin(nodes, LFU)
    with connect(nodes) as client:
        hot = write(client, names("hot", FULL / 10))
        cold = write(client, names("cold", 0.7 * FULL))
        # Followers are told once in a half-life, which is ten requests for each key. Nothing shows when they have been.
        end = time.monotonic() + 3
        for turn in itertools.count():
            client.run_all(map(get, hot), 100)
            if turn * len(hot) > 60 * FULL and time.monotonic() > end:
                break
    with without_leader(nodes) as client:
        write(client, names("new", FULL))
        assert share(client, hot) >= 0.95 and share(client, cold) < 0.7, (share(client, hot), share(client, cold))


@with_faults.test
def replicas_stay_equal(nodes):
    """replicas stay equal through evictions, reads, snapshots, a new leader and a restart"""
    begin(nodes, LFU)

    def churn(client, prefix):
        for turn in range(4):
            client.run_all(map(get, write(client, names(f"{prefix}:{turn}", FULL / 2))[::3]), 100)

    snapshots = figures(nodes, "martlet_snapshots_taken")
    with connect(nodes) as client:
        # A snapshot is due only when the log is twice as long as the last one.
        def has_taken_snapshots():
            churn(client, "first")
            return all(now > then for now, then in zip(figures(nodes, "martlet_snapshots_taken"), snapshots, strict=True))

        wait_until(has_taken_snapshots, 20, "every node takes a snapshot")
        configure(nodes, "noeviction", 2 * LIMIT)
        # A write follows all evictions that were under way.
        write(client, [b"last"])
        keys = sorted(client.run("KEYS", "*"))
    with without_leader(nodes) as client:
        assert sorted(client.run("KEYS", "*")) == keys
        client.run("CONFIG", "SET", "maxmemory", LIMIT, "maxmemory-policy", LFU)
        churn(client, "second")
    with connect(nodes) as client:
        churn(client, "third")
        # Two rounds of checks for each shard, since the first may have begun earlier.
        goals = [count + 2 * 16 for count in figures(nodes, "martlet_state_checks")]
        wait_until(lambda: write(client, [b"last"]) and all(
            count >= goal for count, goal in zip(figures(nodes, "martlet_state_checks"), goals, strict=True)), 20, "states are compared")
    assert figures(nodes, "martlet_state_differences") == [0, 0, 0]
    for node in nodes.nodes:
        log = (nodes.path / f"node-{node['number']}" / "node.log").read_text()
        assert "state differs" not in log and "diverged from" not in log, log[-3000:]


@with_faults.test
def after_restart(nodes):
    """policies and quotas hold after all nodes restart; with the heat lost, the oldest keys are not the first to go"""
    begin(nodes, LFU, databases=f"{OTHER}:volatile-ttl:1mb")
    with connect(nodes) as client:
        keys = write(client, names("key", 0.8 * FULL))
        before = client.run("CONFIG", "GET", "maxmemory*")
    restart_all(nodes)
    with connect(nodes) as client, connect(nodes, OTHER) as other:
        assert client.run("CONFIG", "GET", "maxmemory*") == before
        assert share(client, keys) == 1
        write(client, names("new", FULL / 2))
        oldest, newest = share(client, keys[:len(keys) // 4]), share(client, keys[len(keys) // 2:])
        assert share(client, keys) < 0.8 and oldest > newest - 0.2, (oldest, newest)
        write(other, names("key", FULL / 2), "PX", HOUR_MS)
        assert other.run("DBSIZE") < EXCESS * FULL / 4, other.run("DBSIZE")


@by_itself.test
def smaller_follower():
    """a follower with less memory than the others stays within its limit; the settings file gives the policy"""
    with cluster(3, [*SETTINGS, f"limits.eviction-policy={LFU}"]) as nodes:
        with open(nodes.path / "node-3" / "node.toml", "a") as file:
            file.write(f"\n[limits]\nmax-memory = {LIMIT}\n")
        nodes.restart(3)
        nodes.wait_ready()
        nodes.wait_balanced()
        database = next(number for number in range(1, 16) if leader_of(nodes, number) != 3)
        with connect(nodes, database) as client, connect(nodes, number=3) as follower:
            assert follower.info("maxmemory") == LIMIT != client.info("maxmemory")
            most = 0
            for turn in range(3 * FULL // DEPTH):
                write(client, names(f"key:{turn}", DEPTH))
                most = max(most, follower.info("used_memory"))
            assert 0.75 * LIMIT < most < EXCESS * LIMIT, most


@by_itself.test
def backup():
    """a cache's backup is restored with every key and its policies, or fails instead of evicting to make room"""
    def attempt(nodes, *words):
        return subprocess.run([MARTLET, *words, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}"],
                              capture_output=True, text=True, timeout=120)

    def run(nodes, *words):
        done = attempt(nodes, *words)
        assert done.returncode == 0, done.stderr

    def contents(nodes):
        with connect(nodes, SHARDED) as sharded, connect(nodes) as whole:
            return sorted(sharded.run("KEYS", "*")), sorted(whole.run("KEYS", "*")), whole.run("CONFIG", "GET", "maxmemory*")

    with folder() as place:
        with cluster(1, SETTINGS) as nodes:
            configure(nodes, LFU)
            for database in (SHARDED, WHOLE):
                with connect(nodes, database) as client:
                    write(client, names("key", 0.7 * FULL))
            assert evicted(nodes) > 0
            # Keys go up to a sixteenth ahead of the limit, by how fast they come.
            configure(nodes, LFU, LIMIT * 11 // 10, f"{WHOLE}:allkeys-lru")
            run(nodes, "backup", "--out", place / "backup")
            expected = contents(nodes)
        with cluster(1, SETTINGS) as nodes:
            configure(nodes, LFU, LIMIT // 2)
            done = attempt(nodes, "restore", place / "backup")
            assert done.returncode != 0 and "nothing was restored" in done.stderr, done.stderr
            assert contents(nodes)[:2] == ([], [])
            done = attempt(nodes, "restore", place / "backup", "--skip-memory-check")
            assert done.returncode != 0 and "OOM" in done.stderr, done.stderr
            # The policy is back in force, and frees only its margin below the limit.
            assert LFU.encode() in contents(nodes)[2]
            assert evicted(nodes) < FULL // 2 // 8, evicted(nodes)
        with cluster(1, SETTINGS) as nodes:
            run(nodes, "restore", place / "backup")
            assert contents(nodes) == expected and evicted(nodes) == 0


@by_itself.test
def restore_that_evicts():
    """a restore fails when the cluster's own policy evicts keys meanwhile"""
    def run(nodes, *words):
        return subprocess.run([MARTLET, *words, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}"],
                              capture_output=True, text=True, timeout=120)

    with folder() as place:
        with cluster(1, SETTINGS) as nodes, connect(nodes) as client:
            write(client, names("job", FULL))
            assert run(nodes, "backup", "--out", place / "backup").returncode == 0
        with cluster(3, [*SETTINGS, f"limits.max-memory={LIMIT // 2}", f"limits.eviction-policy={LFU}"]) as nodes:
            nodes.hold_leaders()
            done = run(nodes, "restore", place / "backup")
            assert done.returncode == 65 and "has evicted" in done.stderr, done.stderr


@by_itself.test
def counted_memory():
    """used_memory grows within 10 % of the resident size, for small keys and for large ones of each type"""
    def ratio(case):
        counted, resident = accounting.growth(case, 1000 if case.is_large else 1_000_000)
        return round(counted / resident, 3)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        ratios = dict(zip((case.name for case in accounting.CASES), pool.map(ratio, accounting.CASES), strict=True))
    assert all(0.9 <= value <= 1.1 for value in ratios.values()), ratios


def main():
    chosen = set(sys.argv[1:]) - {"--long"}

    def check(name, suites, node_count=0, settings=(), policies=None):
        """Of the tests for each policy, only those for `policies` are run, if these are given."""
        def is_wanted(test):
            function, values = (test.func, test.args) if isinstance(test, functools.partial) else (test, ())
            return (not chosen or function.__name__ in chosen) and (LONG or not policies or set(values) <= policies)

        part = Suite(f"eviction, {name}")
        part.tests = [test for suite in suites for test in suite.tests if is_wanted(test)]
        if not part.tests:
            return
        if node_count:
            with cluster(node_count, [*SETTINGS, *settings]) as nodes:
                if node_count == 3:
                    nodes.wait_balanced()
                part.check_all(nodes)
        else:
            part.check_all()

    checks = ("raft.state-check=1s", "journal.snapshot-after=1mb")
    check("1 node", [everywhere], 1)
    check("3 nodes", [everywhere, with_faults], 3, checks, {"allkeys-lru", "volatile-ttl", "noeviction"})
    check("3 nodes, 2 loops", [everywhere, *[with_faults] * LONG], 3, ["node.loops=2", *checks], {LFU, "volatile-random"})
    check("own cluster", [by_itself])
    everywhere.end()


if __name__ == "__main__":
    main()
