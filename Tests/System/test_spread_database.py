"""Commands on all keys, tracking, notifications and WAIT while keys of database 0 change shards."""
import concurrent.futures
import contextlib
import itertools
import os
import re
import signal
import threading
from collections.abc import Callable, Iterator

import harness
import proxies
import pytest
import redis
from harness import LocalCluster, RawClient, wait_until
from redis.crc import key_slot
from test_spread import SETTINGS, client_of, configure, raw, spread

KEYS = {f"{prefix}:{number}": "" for prefix in ("cache", "home") for number in range(1000)}
# One key of each shard but the home shard.
A, B, C = (next(key for number in itertools.count() if key_slot((key := f"cache:x{number}").encode()) // 4096 == shard) for shard in (1, 2, 3))
UNDECLARED = "local value = redis.call('get', KEYS[1]) redis.call('get', ARGV[1]) return value"


@pytest.fixture(scope="module")
def nodes() -> Iterator[LocalCluster]:
    with harness.cluster(3, SETTINGS) as nodes:
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def client(nodes: LocalCluster) -> redis.Redis:
    client = client_of(nodes)
    client.flushall()
    return client


@contextlib.contextmanager
def repeating(*actions: Callable[[], object]) -> Iterator[list[int]]:
    """Repeats each action on its own thread, and counts the runs."""
    stop, counts = threading.Event(), [0] * len(actions)

    def repeat(number: int) -> None:
        while not stop.is_set():
            actions[number]()
            counts[number] += 1

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        futures = [pool.submit(repeat, number) for number in range(len(actions))]
        try:
            yield counts
        finally:
            stop.set()
            for future in futures:
                future.result()


def rotation(client: redis.Redis) -> Callable[[], object]:
    """Renames one key to the next shard, if it exists."""
    script = "for i = 1, 4 do if redis.call('exists', KEYS[i]) == 1 then return redis.call('rename', KEYS[i], KEYS[i % 4 + 1]) end end"
    return lambda: client.eval(script, 4, C, B, A, "home")


@contextlib.contextmanager
def tracking(nodes: LocalCluster, options: str = "") -> Iterator[tuple[RawClient, RawClient]]:
    """A tracked connection, and the one that gets its invalidations."""
    with raw(nodes, 2) as reader, raw(nodes, 3) as other:
        for connection in (reader, other):
            connection.run("HELLO", "3")
        target = [other.run("CLIENT", "ID")[1:-2]] if options == "REDIRECT" else []
        assert reader.run("CLIENT", "TRACKING", "ON", *options.split(), *target) == b"+OK\r\n"
        yield reader, other if target else reader


def next_reply(connection: RawClient) -> bytes:
    while (reply := connection.reply()).startswith(b">"):
        pass
    assert not reply.startswith(b"-"), reply
    return reply


def await_invalidation(connection: RawClient, key: str) -> None:
    while not (push := connection.reply()).endswith(b"invalidate\r\n_\r\n") and f"\n{key}\r".encode() not in push:
        pass


def test_a_key_that_is_renamed_across_shards_is_seen_once(nodes: LocalCluster, client: redis.Redis) -> None:
    def check() -> None:
        assert client.dbsize() == len(client.keys()) == len(list(client.scan_iter())) == 1 and client.randomkey()

    client.set(A, 1)
    with repeating(rotation(client_of(nodes, 2)), rotation(client_of(nodes, 3)), check, check) as counts:
        wait_until(lambda: min(counts) >= 10, 120, lambda: f"both loans and counts make progress: {counts}")


@pytest.mark.parametrize("flush", ["FLUSHDB", "FLUSHALL"])
def test_no_key_escapes_a_flush(nodes: LocalCluster, client: redis.Redis, flush: str) -> None:
    other = client_of(nodes, db=5)
    other.set("key", 1)
    with repeating(rotation(client_of(nodes, 2)), rotation(client_of(nodes, 3))):
        for _ in range(10):
            client.set(A, 1)
            client.execute_command(flush)
            assert client.pipeline().exists(A, B, C, "home").execute() == [0]
    assert other.dbsize() == (flush == "FLUSHDB")


def test_scan_options_and_page_sizes(client: redis.Redis) -> None:
    client.mset(KEYS)
    client.sadd(A, 1)
    assert list(client.scan_iter(_type="set")) == list(client.scan_iter(match="cache:x*", count=2**63 - 1)) == [A]
    cursor, page = client.scan(0, count=500)
    assert 0 < cursor < 2**53 and 300 < len(page) < 700
    for words in ("SCAN x", "SCAN 0 COUNT 0", "FLUSHDB NOW"):
        with pytest.raises(redis.ResponseError, match="invalid cursor|syntax error"):
            client.execute_command(words)


def test_moves_change_no_count_and_no_scan(nodes: LocalCluster, client: redis.Redis) -> None:
    def check() -> None:
        assert client.dbsize() == len(KEYS) and sorted(client.keys()) == sorted(KEYS)

    def scan() -> None:
        assert sorted(client.scan_iter(count=300)) == sorted(KEYS)

    client.mset(KEYS)
    cursor, seen = client.scan(0, count=400)
    with repeating(check, scan):
        for change in ("--remove", "--add"):
            spread(nodes, change, "cache:")
            cursor, page = client.scan(cursor, count=400)
            seen += page
    while cursor:
        cursor, page = client.scan(cursor)
        seen += page
    assert sorted(seen) == sorted(KEYS)


def test_a_proxy_that_missed_the_first_rule_reaches_all_keys(nodes: LocalCluster, client: redis.Redis) -> None:
    spread(nodes, "--remove", "cache:")
    client.mset({A: 1, B: 1, "home": 1})
    with proxies.running(nodes, "proxy.timeout=60s") as proxy, proxy.connect() as connection:
        assert connection.run("DBSIZE") == b":3\r\n"
        proxy.process.send_signal(signal.SIGSTOP)
        try:
            connection.send_raw(f"DBSIZE\r\nSET {C} 1\r\nDBSIZE\r\nFLUSHDB\r\nSET {A} 1\r\nDBSIZE\r\n".encode())
            spread(nodes, "--add", "cache:")
        finally:
            proxy.process.send_signal(signal.SIGCONT)
        assert [connection.reply().strip() for _ in range(6)] == [b":3", b"+OK", b":4", b"+OK", b"+OK", b":1"]


@pytest.mark.parametrize("options", ["", "OPTIN", "BCAST", "NOLOOP", "REDIRECT"])
def test_tracking_covers_loans_and_detours(nodes: LocalCluster, client: redis.Redis, options: str) -> None:
    reads = ([("GET", A)], [("MULTI",), ("GET", A), ("GET", B), ("EXEC",)], [("LCS", A, B)], [("EVAL_RO", UNDECLARED, "1", A, B)])
    for requests, is_across in itertools.product(reads, (False, True)):
        # This waits for the previous loan, whose invalidations must not count.
        client.dbsize()
        with tracking(nodes, options) as (reader, listener):
            for words in [("CLIENT", "CACHING", "YES")] * (options == "OPTIN") + requests:
                reader.send(*words)
                next_reply(reader)
            client.pipeline(transaction=is_across).incr(A).incr(C).execute()
            await_invalidation(listener, A)


def test_moves_invalidate_and_only_writes_notify(nodes: LocalCluster, client: redis.Redis) -> None:
    configure(nodes, "notify-keyspace-events", "KAm")
    with client_of(nodes, 2).pubsub() as events:
        def expect(*expected: tuple[str, str]) -> None:
            # Each shard's events are in order, so none follows those of the markers.
            markers, seen = {"marker", *(f"{{{key}}}" for key in (A, B, C))}, []
            client.mset(dict.fromkeys(markers, 1))
            while markers:
                message = events.get_message(timeout=30)
                if (key := message["channel"].split(":", 1)[1]) in markers:
                    markers.remove(key)
                else:
                    seen.append((key, message["data"]))
            assert sorted(seen) == sorted(expected)

        events.psubscribe("__keyspace@0__:*")
        assert events.get_message(timeout=30)["type"] == "psubscribe"
        client.pipeline().set(A, 1).rename(A, B).execute()
        expect((A, "set"), (A, "rename_from"), (B, "rename_to"))
        script = "redis.call('get', KEYS[1]) redis.call('set', KEYS[1], 1) redis.call('del', ARGV[1])"
        client.eval(script, 1, A, B)
        expect((A, "keymiss"), (A, "set"), (B, "del"))
        client.pipeline().incr("home").eval(script, 1, B, A).execute()
        expect(("home", "incrby"), (B, "keymiss"), (B, "set"), (A, "del"))
        for change in ("--remove", "--add"):
            with tracking(nodes) as (reader, _):
                reader.send("GET", B)
                next_reply(reader)
                spread(nodes, change, "cache:")
                client.incr(B)
                await_invalidation(reader, B)
        expect((B, "incrby"), (B, "incrby"))
    configure(nodes, "notify-keyspace-events", "")


@pytest.mark.parametrize("command", ["WAIT 2 0", "WAITAOF 1 2 0"])
def test_wait_covers_the_return_of_borrowed_keys(nodes: LocalCluster, client: redis.Redis, command: str) -> None:
    # Each value returns in its own commit, and only that entry has the mark in lower case.
    keys = [f"cache:{{{A}}}:{number}" for number in range(12)]
    script = "for i = 2, #KEYS do redis.call('setrange', KEYS[i], 600000, ARGV[1]:lower() .. KEYS[i] .. '.') end"
    with raw(nodes, 1) as connection:
        assert connection.run("EVAL", script, len(keys) + 1, "home", *keys, command) == b"$-1\r\n"
        assert connection.run(*command.split()).endswith(b":2\r\n")
    try:
        for node in nodes.nodes:
            os.kill(node["pid"], signal.SIGSTOP)
        for number in (1, 2, 3):
            marks = {f"{command.lower()}{key}.".encode() for key in keys}
            for path in (nodes.path / f"node-{number}/data").rglob("*"):
                if path.is_file():
                    marks -= set(re.findall(rb"wait[^.]{,60}\.", path.read_bytes()))
            assert not marks
    finally:
        for node in nodes.nodes:
            os.kill(node["pid"], signal.SIGCONT)


@pytest.mark.parametrize("db", [0, 1])
def test_a_queued_flushall_is_whole_or_refused_after_a_new_rule(db: int) -> None:
    with harness.cluster(1, SETTINGS) as nodes, raw(nodes, 1) as connection:
        clients = [client_of(nodes, db=number) for number in range(3)]
        assert all(client.set(A, 1) for client in clients)
        assert connection.run("SELECT", db) + connection.run("MULTI") + connection.run("FLUSHALL") == b"+OK\r\n+OK\r\n+QUEUED\r\n"
        spread(nodes, "--add", "cache:")
        with pytest.raises(redis.ResponseError, match="spread"):
            clients[db].pipeline().flushall().execute()
        assert all(client.exists(A) for client in clients)
        reply = connection.run("EXEC")
        assert [client.exists(A) for client in clients] == [reply != b"*1\r\n+OK\r\n"] * 3, reply


def test_wait_counts_the_replicas_of_a_write_across_shards(nodes: LocalCluster, client: redis.Redis) -> None:
    assert client.msetnx({A: 1, B: 1}) and client.wait(2, 0) == 2
    nodes.kill(3)
    try:
        # This waits until every shard has a leader.
        assert client.dbsize() == 2
        assert client.rename(A, C) and client.wait(2, 100) == 1
        assert client.execute_command("WAITAOF", 0, 2, 100)[1] < 2
    finally:
        nodes.restart(3)
        nodes.wait_ready()
