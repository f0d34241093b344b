"""Spread keys combined with locks, eviction, capture, random numbers, notifications and SORT."""
import collections
import concurrent.futures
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
from test_spread import SETTINGS, client_of, configure, connect, contents, martlet, raw, spread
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


def clock_lag(nodes, shard):
    """A lower bound of how many seconds the shard's clock is behind."""
    def deadline():
        with nodes.connect(leader_of(nodes, shard)) as link:
            link.run("SET", key, 1, "PX", 60_000)
            reply = link.run("PEXPIRETIME", key)
            link.run("DEL", key)
        return reply.startswith(b":") and max(0, int(reply[1:]))

    key, before = key_of("awake:", shard), time.time()
    return before + 60 - wait_until(deadline, 10, "the shard has a leader") / 1000


def set_back_clock(nodes, shard):
    """The followers take the last heartbeat for the present when they resume, so the shard's clock loses their pause.

    So do the clocks of the leader's other shards, if they are awake."""
    leader = leader_of(nodes, shard)
    with nodes.connect(leader) as link:
        link.run("SET", key_of("awake:", shard), "1")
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


def assert_fair(winners):
    counts = collections.Counter(map(shard_of, winners))
    # Fair draws miss these bounds less than once in a million runs.
    assert all(6 <= counts[shard] <= 58 for shard in SHARDS) and len(set(winners)) > 100, counts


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
        set_back_clock(nodes, lagging)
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
@pytest.mark.parametrize(("command", "borrows"), [(("TTL",), True), (("EXPIRE", 9999), True), (("GETEX", "EX", 9999), False)])
def test_the_values_of_other_shards_evict_nothing(nodes, client, limit, command, borrows):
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
            if borrows:
                pipeline.eval("return 1", 0)
            pipeline.set("home", 2).execute()
        nodes.wait_reported()
        assert client.dbsize() == count


def test_the_dropped_copies_of_a_large_key_refuse_no_write(nodes, client):
    queue, taken = key_of("cache:", 1), key_of("cache:", 2)
    for _ in range(50):
        client.rpush(queue, *["x" * 2000] * 100)
    with configured(nodes, {"maxmemory": "12mb"}), concurrent.futures.ThreadPoolExecutor() as pool:
        moves = pool.submit(lambda: [client.lmove(queue, taken) for _ in range(20)])
        other = client_of(nodes)
        while not moves.done():
            other.set("session", 1)
        moves.result()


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
    assert_fair(winners)


def test_a_large_script_does_not_draw_again(nodes, client):
    script = "local key = 'cache:' .. math.random(0, 3999) redis.call('exists', key) return key .. ' ' .. ARGV[1]:sub(-3)"
    client, winners = client_of(nodes, leader_of(nodes, 0)), []
    for number in range(100, 220):
        winner, echo = client.eval_ro(script, 0, "x" * (1 << 20) + str(number)).split()
        assert echo == str(number)
        winners.append(winner)
    assert_fair(winners)


def test_a_command_beside_a_script_does_not_draw_again(client):
    script = "local key = redis.call('spop', KEYS[1]) redis.call('incr', key) return key"
    winners = []
    for number in range(120):
        client.sadd("tickets", *(key_of(f"cache:{number}:{copy}:", shard) for shard in SHARDS for copy in range(10)))
        winners.append(client.pipeline().spop("tickets", 39).eval(script, 1, "tickets").execute()[1])
    assert_fair(winners)


@pytest.mark.parametrize("pause", ["", "for i = 1, 3e6 do end"], ids=["inline", "worker"])
@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize(("form", "call"), [("EVAL", "incr"), ("EVAL_RO", "get")])
def test_monitor_shows_only_the_last_run(nodes, client, form, call, in_transaction, pause):
    home, key = leader_of(nodes, 0), key_of("cache:", 2)
    client = client_of(nodes, home)
    with raw(nodes, home) as monitor:
        monitor.run("MONITOR")
        pipeline = client.pipeline(transaction=in_transaction)
        pipeline.execute_command(form, f"redis.call('{call}', 'first')", 0)
        pipeline.execute_command(form, f"redis.call('{call}', 'second') {pause} redis.call('{call}', '{key}')", 0).execute()
        client.eval("redis.call('incr', 'last')", 0)
        lines = []
        while not (line := monitor.reply().decode()).endswith('"last"\r\n'):
            lines.append(line)
    assert [line.split('"')[-2] for line in lines if " lua]" in line] == ["first", "second", key]
    assert sum("'second'" in line for line in lines) == 1


def test_keys_that_no_loan_can_bring_are_refused(client):
    tag = "cache:{" + key_of("", 2) + "}"
    client.mset({f"{tag}a": 1, "home": 1})
    scan = "redis.call('incr', ARGV[1]) return redis.call('keys', ARGV[2])"
    assert client.eval(scan, 1, f"{tag}a", f"{tag}a", f"{tag}*") == [f"{tag}a"]
    with pytest.raises(redis.ResponseError, match="can't scan"):
        client.eval(scan, 1, f"{tag}a", "home", f"{tag}*")
    assert client.get("home") == "1"
    read = f"return redis.call('get', '{tag}a')"
    assert client.pipeline().incr("home").eval_ro(read, 1, f"{tag}a").execute() == [2, "2"]
    assert client.get(f"{tag}a") == "2"
    count, error = client.pipeline().incr("home").eval_ro(read, 0).execute(raise_on_error=False)
    assert count == 3 and "must declare its keys" in str(error)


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
                    writer.eval("return redis.call('del', KEYS[2])", 2, "logouts", key)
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


def test_a_transaction_that_can_never_fit_evicts_nothing(nodes, client):
    client.mset({f"{prefix}:{number}": "x" * 100 for prefix in ("cache", "home") for number in range(500)})
    with configured(nodes, {"maxmemory-policy": "allkeys-lru", "maxmemory": "3mb"}):
        with pytest.raises(redis.ResponseError, match="writes alone need more"):
            client.pipeline().mset({f"cache:{number}": 1 for number in range(120_000)}).execute()
        assert client.dbsize() == 1000


@pytest.mark.parametrize("limit", [{"maxmemory": "1mb"}, {"maxmemory-databases": "0:noeviction:1mb"}])
def test_loans_and_moves_at_full_memory_lose_nothing(nodes, client, limit):
    data = {f"{prefix}:{number}": f"{number:5}" * 1000 for prefix in ("cache", "new") for number in range(300)}
    client.mset(data)
    keys = [*(key_of("cache:", shard) for shard in SHARDS), "new:0"]
    with configured(nodes, {"maxmemory-policy": "noeviction"} | limit):
        nodes.wait_reported()
        with pytest.raises(redis.ResponseError, match="maxmemory|quota"):
            client.pipeline().append(keys[1], "x").append(keys[2], "x").execute()
        assert client.pipeline().mget(list(data)).execute() == [list(data.values())]
        assert client.eval("return redis.call('mget', unpack(ARGV))", 0, *keys) == [data[key] for key in keys]
        assert client.pipeline().expire(keys[1], 9999).expire(keys[2], 9999).execute() == [True, True]
        assert client.ttl(keys[1]) > 0
        assert client.rename(keys[1], keys[2])
        data[keys[2]] = data.pop(keys[1])
        assert client.pipeline().getdel(keys[3]).getdel(keys[4]).execute() == [data.pop(key) for key in keys[3:]]
        martlet("spread", connect(nodes), "--add", "new:", "--detach")
        outcome = "spread prefixes: cache: new:\n" if "maxmemory" in limit else "waiting (OOM"
        wait_until(lambda: outcome in martlet("spread", connect(nodes)), 20, lambda: martlet("spread", connect(nodes)))
        assert contents(client) == data
        doomed = list(data)[::2]
        assert client.eval("return redis.call('del', unpack(ARGV))", 0, *doomed) == len(doomed)
    spread(nodes, "--add", "new:")
    assert contents(client) == dict(list(data.items())[1::2])
    spread(nodes, "--remove", "new:")


def test_a_lent_key_is_not_read_while_the_home_shard_is_down():
    # With one replica for each shard, the home shard can fail alone.
    with harness.cluster(3, (*SETTINGS, "cluster.replicas=1")) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        home = leader_of(nodes, 0)
        shard = next(shard for shard in SHARDS if leader_of(nodes, shard) != home)
        owner, key, other = leader_of(nodes, shard), key_of("cache:", shard), key_of("cache:other:", shard)
        client_of(nodes).mset({key: 0, other: "free"})
        configure(nodes, "script-work-limit", "1000000000")
        with raw(nodes, home) as writer:
            writer.send("EVAL", "for i = 1, 2e8 do end return redis.call('incr', KEYS[2])", 2, "home", key)
            wait_until(lambda: client_of(nodes, home).info("stats")["martlet_busy_shards"], 10, "the script has the key")
            # The write is acknowledged, but its value can't be returned.
            os.kill(nodes.nodes[owner - 1]["pid"], signal.SIGKILL)
            assert writer.reply() == b":1\r\n"
        nodes.kill(home)
        nodes.restart(owner)
        with contextlib.ExitStack() as stack:
            reads = [("GET", key), ("MGET", key, other), ("EVAL_RO", "return redis.call('get', KEYS[1])", 1, key), ("SET", key, 5, "NX", "GET")]
            readers = [(stack.enter_context(raw(nodes, number)), words) for number in (owner, 6 - home - owner) for words in reads]
            for reader, _ in readers:
                wait_until(lambda reader=reader: reader.run("GET", other) == b"$4\r\nfree\r\n", 30, "the owner serves its other keys")
            for reader, words in readers:
                reader.send(*words)
            assert {reader.reply().split()[0] for reader, _ in readers} == {b"-CLUSTERDOWN"}
        nodes.restart(home)
        nodes.wait_ready()
        assert client_of(nodes, owner).get(key) == "1"
