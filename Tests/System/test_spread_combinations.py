"""Spread keys combined with locks, eviction, capture, random numbers, notifications and SORT."""
import collections
import contextlib
import itertools
import json
import os
import random
import signal
import time

import harness
import pytest
import redis
from harness import wait_until
from redis.crc import key_slot
from test_spread import SETTINGS, client_of, configure, connect, martlet, raw, spread
from test_spread_loans import load

SHARDS = range(4)


def shard_of(key):
    return key_slot(key.encode()) // 4096


def key_of(prefix, shard):
    return next(key for number in itertools.count() if shard_of(key := f"{prefix}{number}") == shard)


def leader_of(nodes, shard):
    report = json.loads(harness.admin(nodes.nodes[0], "/topology")[1])
    leader = next(row["leader"] for row in report["shards"] if row["slots"][0][0] == shard * 4096)
    address = next(row["cluster"] for row in report["nodes"] if row["id"] == leader)
    return next(node["number"] for node in nodes.nodes if address.endswith(f":{node['cluster_port']}"))


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def client(nodes):
    client = client_of(nodes)
    client.flushdb()
    return client


@contextlib.contextmanager
def configured(nodes, parameters):
    before = {name: client_of(nodes).config_get(name)[name] for name in parameters}
    try:
        for name, value in parameters.items():
            configure(nodes, name, value)
        yield
    finally:
        for name, value in reversed(before.items()):
            configure(nodes, name, value)


@pytest.mark.parametrize("lagging", [0, 2])
def test_the_token_of_a_free_lock_rises_across_moves(lagging):
    with harness.cluster(3, SETTINGS[1:]) as nodes:
        nodes.hold_leaders()
        # The followers take the last heartbeat for the present when they resume, so the shard's clock loses their pause.
        leader = leader_of(nodes, lagging)
        with nodes.connect(leader) as link:
            link.run("SET", key_of("awake:", lagging), "1")
        followers = [node["pid"] for node in nodes.nodes if node["number"] != leader]
        for pid in followers:
            os.kill(pid, signal.SIGSTOP)
        try:
            time.sleep(0.15)
            os.kill(nodes.nodes[leader - 1]["pid"], signal.SIGKILL)
            time.sleep(4)
        finally:
            for pid in followers:
                os.kill(pid, signal.SIGCONT)
        nodes.restart(leader)
        nodes.wait_ready()
        client, locks = client_of(nodes), [key_of("lock:", shard) for shard in SHARDS]

        def tokens():
            issued = [client.execute_command("LOCK.ACQUIRE", lock, "worker", "PX", 60_000) for lock in locks]
            assert [client.execute_command("LOCK.RELEASE", lock, "worker") for lock in locks] == [1] * 4
            return issued

        history = [tokens()]
        for change in ("--add", "--remove"):
            spread(nodes, change, "lock:")
            history.append(tokens())
    for first, second, third in zip(*history, strict=True):
        assert first < second < third


@pytest.mark.parametrize("limit", [{"maxmemory-policy": "allkeys-lru", "maxmemory": "8mb"}, {"maxmemory-databases": "0:allkeys-lru:12mb"}])
@pytest.mark.parametrize("command", [("TTL",), ("EXPIRE", 9999)])
def test_borrowed_values_evict_nothing(nodes, client, limit, command):
    keys = [key for number in range(600) if shard_of(key := f"cache:{number}")][:400 if "maxmemory" in limit else 330]
    for key in keys:
        client.set(key, "x" * (15_000 if "maxmemory" in limit else 10_000))
    client.mset({f"home:{number}": "x" * 10_000 for number in range(0 if "maxmemory" in limit else 500)} | {"home": 1})
    count = client.dbsize()
    with configured(nodes, limit):
        for _ in range(3):
            pipeline = client.pipeline()
            for key in keys:
                pipeline.execute_command(command[0], key, *command[1:])
            pipeline.execute()
        nodes.wait_reported()
        assert client.dbsize() == count


def test_captured_evictions_are_those_that_happen(nodes, client):
    assert client.execute_command("STREAM.SET", "events", "CAPTURE", "cache:hot:", "EVENTS", "$e")
    keys, draw, events = [f"cache:hot:{number}" for number in range(1000)], random.Random(1), collections.defaultdict(list)
    filler, cold = client_of(nodes, 2), itertools.count()

    def fill(_):
        filler.pipeline(transaction=False).mset({f"cache:cold:{next(cold)}": "x" * 4000 for _ in range(20)}).execute(raise_on_error=False)

    def drain():
        if entries := client.xrange("events"):
            client.xdel("events", *(identifier for identifier, _ in entries))
        for _, fields in entries:
            events[fields["key"]].append(fields["event"])

    with configured(nodes, {"maxmemory-policy": "allkeys-random", "maxmemory": "3mb"}), load(fill, 1):
        for _ in range(60):
            pipeline = client.pipeline()
            for key in draw.sample(keys, 200):
                pipeline.set(key, "v" * 200, nx=True)
            pipeline.execute()
            drain()

    def differences():
        drain()
        return [key for key, value in zip(keys, client.mget(keys), strict=True) if (value is not None) != (events[key][-1:] == ["set"])]

    wait_until(lambda: not differences(), 30, lambda: f"the last event of each key tells whether it exists: {differences()}")
    assert any("evicted" in history for history in events.values())
    assert not [history for history in events.values() if any(a == b for a, b in itertools.pairwise(history))]


@pytest.mark.parametrize(("draw", "tickets", "in_transaction"), [
    ("redis.call('SRANDMEMBER', KEYS[1])", "tickets", False),
    ("redis.call('SPOP', KEYS[1])", key_of("cache:tickets", 2), False),
    ("math.random(0, 3999)", "tickets", True)])
def test_a_draw_is_not_repeated_for_a_loan(nodes, client, draw, tickets, in_transaction):
    client.sadd(tickets, *range(4000))
    script = f"local key = 'cache:' .. {draw} redis.call('incr', key) return key"
    clients = [client_of(nodes, number) for number in (1, 2, 3)]
    winners = [clients[number % 3].pipeline(transaction=in_transaction).eval(script, 1, tickets).execute()[0] for number in range(120)]
    counts = collections.Counter(map(shard_of, winners))
    # Fair draws miss these bounds less than once in a million runs.
    assert all(6 <= counts[shard] <= 58 for shard in SHARDS) and len(set(winners)) > 100, counts


def test_the_events_of_a_key_keep_their_order_across_loans(nodes, client):
    home = leader_of(nodes, 0)
    shard = next(shard for shard in SHARDS if leader_of(nodes, shard) != home)
    key, bystander = key_of("cache:", shard), 6 - home - leader_of(nodes, shard)
    writer = client_of(nodes, home)
    with configured(nodes, {"notify-keyspace-events": "KA"}), raw(nodes, bystander) as subscriber:
        subscriber.run("SUBSCRIBE", f"__keyspace@0__:{key}")
        for _ in range(3):
            # Both feeds queue up on their links.
            nodes.pause(bystander)
            try:
                for _ in range(5):
                    writer.set(key, 1)
                    writer.pipeline().delete(key).incr("logouts").execute()
            finally:
                nodes.resume(bystander)
            assert [subscriber.reply().split()[-1] for _ in range(10)] == [b"set", b"del"] * 5


def test_sort_within_a_hash_tag_works_during_a_move(nodes, client):
    client.rpush("new:{a}list", 1, 2)
    client.mset({"new:{a}price1": 9, "new:{a}price2": 5, "new:{a}price3": 7} | {f"new:{{a}}{number}": "x" * 50_000 for number in range(36)})
    for number in (1, 2, 3):
        client.hset(f"new:{{a}}item{number}", "name", f"n{number}")
    by, get = "new:{a}price*", "new:{a}item*->name"
    sort = ("SORT_RO", "new:{a}list", "BY", by)
    # The owner's part of the quota stops the move at this slot.
    with configured(nodes, {"maxmemory-databases": "0:noeviction:5mb"}):
        martlet("spread", connect(nodes), "--add", "new:", "--detach")
        try:
            wait_until(lambda: "waiting (OOM" in martlet("spread", connect(nodes)), 60, "the move is stuck")
            assert client.execute_command(*sort, "GET", get) == ["n2", "n1"]
            assert client.pipeline().execute_command(*sort).execute() == [["2", "1"]]
            assert client.eval("return redis.call('sort_ro', KEYS[1], 'by', ARGV[1])", 1, "new:{a}list", by) == ["2", "1"]
            assert client.pipeline(transaction=False).lpop("new:{a}list").execute_command(*sort).execute() == ["1", ["2"]]
            with pytest.raises(redis.ResponseError, match="changing shards"):
                client.pipeline().lpop("new:{a}list").execute_command(*sort).execute()
            assert client.llen("new:{a}list") == 1
        finally:
            spread(nodes, "--cancel")
