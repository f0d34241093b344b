"""Transactions across shards whose commands run at their keys' owners."""
import concurrent.futures
import contextlib
import itertools
import json
import threading
import time

import harness
import proxies
import pytest
import redis
from harness import wait_until
from test_spread import SETTINGS, client_of, configure, raw, spread
from test_spread_database import A, B, C
from test_spread_loans import load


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


def total(nodes, field):
    return sum(client_of(nodes, number).info("everything")[field] for number in (1, 2, 3))


def metric(nodes, name):
    return sum(proxies.metric(node, f'martlet_spread_{name}_total{{prefix="cache:"}}') or 0 for node in nodes.nodes)


def run(client, *commands):
    pipeline = client.pipeline()
    for words in commands:
        pipeline.execute_command(*words)
    return pipeline.execute(raise_on_error=False)


@pytest.mark.parametrize("extra", [[], [("ONCE", "cache:once", "PX", 9000)], [("RENAME", B, C)], [("EXISTS", A, B, "home")]],
                         ids=["plain", "once", "rename", "split"])
def test_a_large_set_stays_where_it_is(nodes, client, extra):
    client.sadd(A, *(f"page:{number:090}" for number in range(10_000)))
    client.set(B, 1)
    before = {name: metric(nodes, name) for name in ("atomic_requests", "borrowed_bytes")}
    with client.pipeline() as pipeline:
        pipeline.watch(A, B, "home")
        pipeline.multi()
        for words in [*extra, ("SET", "home", 1), ("SADD", A, "new"), ("SCARD", A)]:
            pipeline.execute_command(*words)
        assert pipeline.execute()[-2:] == [1, 10_001]
    assert client.sismember(A, "new")
    wait_until(lambda: metric(nodes, "atomic_requests") > before["atomic_requests"], 30, "the transaction is counted")
    assert metric(nodes, "borrowed_bytes") - before["borrowed_bytes"] < 1000


@pytest.mark.parametrize("protocol", [2, 3])
def test_replies_describe_what_the_owners_have_stored(nodes, client, protocol):
    client = client_of(nodes, 2, protocol=protocol)
    client.sadd(A, *range(1000))
    popped, entry, _, deadline, fields, error, _ = run(
        client, ("SPOP", A, 500), ("XADD", B, "*", "f", "v"), ("HSETEX", C, "PX", 90_000, "FIELDS", 1, "f", "v"),
        ("HPEXPIRETIME", C, "FIELDS", 1, "f"), ("HGETALL", C), ("INCR", C), ("SET", "home", 1))
    assert client.smembers(A) == set(map(str, range(1000))) - set(popped)
    assert [found for found, _ in client.xrange(B)] == [entry]
    assert client.execute_command("HPEXPIRETIME", C, "FIELDS", 1, "f") == deadline
    assert fields == {"f": "v"}
    assert "WRONGTYPE" in str(error)


@pytest.mark.parametrize("home", [[], ["home"]])
@pytest.mark.parametrize("protocol", [2, 3])
def test_commands_of_several_slots_are_merged(nodes, client, home, protocol):
    client = client_of(nodes, 3, protocol=protocol)
    keys = [A, *home, "cache:absent", B, A, *(f"{name}:absent" for name in home)]
    values = [None if "absent" in key else key for key in keys]
    pairs = [word for key in filter(None, values) for word in (key, key)]
    assert run(client, ("MSET", A, 0, *pairs), ("MGET", *keys), ("EXISTS", *keys)) == [True, values, 3 + len(home)]
    assert run(client, ("MGET", *keys)) == [values]
    assert run(client, ("DEL", *keys), ("TOUCH", *keys)) == [2 + len(home), 0]
    assert client.dbsize() == 0


@pytest.mark.parametrize("borrowing", [[], [("RENAMENX", f"cache:{{{B}}}", "home")]])
def test_a_split_command_that_fails_at_one_owner_has_no_effect(client, borrowing):
    client.execute_command("STREAM.SET", B, "PARTITIONS", 2, "BY", "user")
    client.mset({A: 1, "home": 1})
    error, count, *_ = run(client, ("DEL", A, B, "home"), ("INCR", C), *borrowing)
    assert "sharded" in str(error)
    assert (count, client.mget(A, "home", C)) == (1, ["1", "1", "1"])


def test_shipped_writes_must_fit_their_owner(nodes, client):
    configure(nodes, "maxmemory-databases", "0:noeviction:4mb")
    try:
        with pytest.raises(redis.ResponseError, match="quota|maxmemory"):
            run(client, ("SET", A, "x" * 900_000), ("INCR", B))
        assert client.dbsize() == 0
        assert run(client, ("SET", A, "x" * 100_000), ("INCR", B)) == [True, 1]
    finally:
        configure(nodes, "maxmemory-databases", "")


def test_a_write_that_does_not_fit_gets_no_other_refused(nodes, client):
    def write(number):
        if number == 0:
            assert "quota" in str(pytest.raises(redis.ResponseError, run, client, ("SET", A, "x" * 900_000), ("INCR", B)).value)
        else:
            run(client, ("INCR", f"cache:{{{A}}}"), ("INCR", C))

    configure(nodes, "maxmemory-databases", "0:noeviction:4mb")
    try:
        with load(lambda number: write(number + 1), 8):
            for _ in range(20):
                write(0)
    finally:
        configure(nodes, "maxmemory-databases", "")


def test_a_trimmed_range_is_restored_after_its_trial_run(nodes, client):
    for first in range(0, 300_000, 50_000):
        client.rpush(A, *range(first, first + 50_000))
    with client.pipeline() as pipeline, pytest.raises(redis.WatchError):
        pipeline.watch("home")
        client.set("home", 1)
        pipeline.multi()
        pipeline.ltrim(A, 0, 0).incr(B).execute()
    assert (client.llen(A), client.lindex(A, 200_000)) == (300_000, "200000")
    assert run(client, ("LTRIM", A, 1, 2), ("LLEN", A), ("INCR", B)) == [True, 2, 1]
    assert client.lrange(A, 0, -1) == ["1", "2"]


def test_a_slow_command_borrows_its_keys(nodes, client):
    other = f"cache:{{{A}}}"
    client.mset({A: "ab" * 5000, other: "ba" * 5000})
    before = metric(nodes, "borrowed_bytes")
    assert run(client, *[("LCS", A, other, "LEN")] * 25, ("INCR", B)) == [9999] * 25 + [1]
    wait_until(lambda: metric(nodes, "borrowed_bytes") >= before + 20_000, 30, "the values are counted")


def test_large_replies_from_several_owners_do_not_enter_the_log(nodes, client):
    client.mset(dict.fromkeys((A, B, C), "x" * (1 << 20)))
    before = metric(nodes, "borrowed_bytes")
    replies = run(client, ("INCR", "home"), *[("GET", key) for key in (A, B, C)] * 22)
    assert replies[0] == 1 and [len(reply) for reply in replies[1:]] == [1 << 20] * 66
    wait_until(lambda: metric(nodes, "borrowed_bytes") >= before + (3 << 20), 30, "the values are counted")


def test_watched_dead_letters_are_frozen_with_their_stream(nodes, client):
    stream = f"cache:{{{A}}}queue"
    client.execute_command("STREAM.SET", stream, "GROUP", "workers", "MAXDELIVER", 1)
    for _ in range(3):
        client.delete("home")
        entry = client.xadd(stream, {"job": 1})
        client.xreadgroup("workers", "worker", {stream: ">"})
        with raw(nodes, 1) as watcher, raw(nodes, 3) as busy:
            watcher.run("WATCH", f"{stream}:dead")
            # The script delays the other owner's vote.
            busy.send_raw(harness.request(["EVAL", "redis.call('SET', KEYS[1], 1) for i = 1, 1e7 do end", "1", f"cache:{{{B}}}busy"]))
            time.sleep(0.03)
            watcher.send_raw(b"".join(map(harness.request, (["MULTI"], ["SET", "home", "1"], ["INCR", B], ["EXEC"]))))
            time.sleep(0.06)
            assert client.execute_command("XNACK", stream, "workers", "FATAL", "IDS", 1, entry) == 1
            has_committed = client.exists("home")
            reply = [watcher.reply() for _ in range(4)][-1]
            busy.reply()
        assert has_committed or not reply.startswith(b"*2"), "the transaction committed after its watched key had changed"


# How another client creates and deletes the key: at its owner, by shipped commands, and within one loan.
VISITS = {
    "alone": lambda client, key: (client.set(key, 1), client.delete(key)),
    "expiring": lambda client, key: (client.set(key, 1, px=1), wait_until(lambda: not client.exists(key), 30, "the key expires")),
    "shipped": lambda client, key: run(client, ("SET", key, 1), ("INCR", C), ("DEL", key)),
    "borrowed": lambda client, key: client.eval("redis.call('SET', KEYS[1], 1) return redis.call('DEL', KEYS[1])", 2, key, C),
}
# Where the watched key is compared: at its owner alone, in a prepare, in a peek, and on the home shard.
WATCHING_TRANSACTIONS = [[("INCR", f"cache:{{{A}}}")], [("INCR", B)], [("GET", B)], [("EVAL", "return redis.call('INCR', KEYS[1])", 1, B)]]


@pytest.mark.parametrize("key", [A, "home"])
@pytest.mark.parametrize("visit", VISITS)
def test_watch_notices_a_missing_key_that_is_created_and_deleted_again(nodes, client, key, visit):
    for commands, visited in itertools.product(WATCHING_TRANSACTIONS, (key, f"cache:{{{A}}}:other")):
        VISITS[visit](client, key)
        with raw(nodes, 2) as watcher:
            watcher.run("WATCH", key)
            VISITS[visit](client, visited)
            # A loan alone changes nothing.
            client.eval("return redis.call('GET', KEYS[1])", 2, key, C)
            for words in [("MULTI",), *commands]:
                watcher.run(*words)
            assert watcher.run("EXEC")[:2] == (b"*-" if visited == key else b"*1"), commands


@pytest.mark.parametrize("prefix", ["brief", f"cache:{{{A}}}"])
def test_a_burst_of_other_keys_aborts_no_watcher_and_hides_no_write(nodes, client, prefix):
    with contextlib.ExitStack() as stack:
        watchers = []
        for name, commands in itertools.product(("written", "untouched"), WATCHING_TRANSACTIONS):
            watchers.append(stack.enter_context(raw(nodes, 2)))
            for words in [("WATCH", prefix + name), ("MULTI",), *commands]:
                watchers[-1].run(*words)
        client.set(prefix + "written", 1)
        client.delete(prefix + "written")
        client.eval("for i = 1, 70000 do redis.call('SET', KEYS[1] .. i, 1) redis.call('DEL', KEYS[1] .. i) end", 1, prefix)
        assert [watcher.run("EXEC")[:2] for watcher in watchers] == [b"*-"] * 4 + [b"*1"] * 4


def test_a_refusal_names_every_rule_that_causes_it(nodes, client):
    spread(nodes, "--add", "cache:jobs:", "--add", "page:")
    try:
        with pytest.raises(redis.ResponseError, match="--remove 'cache:' --remove 'cache:jobs:'$"):
            client.blpop(["cache:jobs:1", "cache:jobs:2"], 1)
        with pytest.raises(redis.ResponseError, match="--remove 'cache:' --remove 'cache:jobs:' --remove 'page:'"):
            client.eval("return redis.call('DBSIZE')", 0)
    finally:
        spread(nodes, "--remove", "cache:jobs:", "--remove", "page:")


def test_a_read_only_transaction_is_not_logged(nodes, client):
    names = [f"cache:{number}" for number in range(400)] + ["home"]
    client.mset(dict.fromkeys(names[::2], "v"))
    # For this long after the fixture's flush, reads take the logged route.
    time.sleep(2.1)
    with proxies.running(nodes) as proxy:
        for reader in [client_of(nodes, 2), redis.Redis("127.0.0.1", proxy.port, decode_responses=True)]:
            before = total(nodes, "martlet_entries_applied")
            for _ in range(30):
                assert run(reader, *(("GET", name) for name in names)) == ["v", None] * 200 + ["v"]
            # A loan would take hundreds. The margin is for a shard's own entries.
            assert total(nodes, "martlet_entries_applied") - before < 30


def test_a_read_only_transaction_of_any_width_is_not_logged(nodes, client):
    names = [f"cache:{number}" for number in range(70_000)]
    client.mset({name: name for name in names[::1000]})
    values = [None if number % 1000 else name for number, name in enumerate(names)]
    time.sleep(2.1)
    before = total(nodes, "martlet_entries_applied")
    assert run(client, ("MGET", *names), *(("GET", name) for name in names[:40_000])) == [values, *values[:40_000]]
    assert total(nodes, "martlet_entries_applied") - before < 30


def test_a_wide_reader_finds_a_moving_token_exactly_once(nodes, client):
    """Its keys are read and validated in several rounds each."""
    names = [f"cache:{number}" for number in range(70_000)]
    client.set(names[0], "token")
    moves = itertools.pairwise(itertools.cycle(names[:50]))

    def move(_):
        source, target = next(moves)
        assert run(client, ("DEL", source), ("SET", target, "token")) == [1, True]

    time.sleep(2.1)
    with load(move, 1):
        assert [run(client_of(nodes, number), ("MGET", *names))[0].count("token") for number in (1, 2, 3)] == [1] * 3


def test_readers_find_a_moving_token_exactly_once(nodes, client):
    places = [A, B, "home", C]
    client.set(A, "token")
    moves = itertools.pairwise(itertools.cycle(places))
    readers = [client_of(nodes, number) for number in (1, 2, 3)]

    def move(_):
        source, target = next(moves)
        assert run(client, ("DEL", source), ("SET", target, "token")) == [1, True]

    def read(reader):
        return [run(reader, *(("GET", place) for place in places)).count("token") for _ in range(150)]

    with load(move, 1), concurrent.futures.ThreadPoolExecutor(3) as pool:
        assert set(itertools.chain(*pool.map(read, readers))) == {1}


def test_readers_see_all_of_a_flush_or_none(nodes, client):
    places = [A, B, "home", C]
    readers = [client_of(nodes, number) for number in (1, 2, 3)]
    has_ended = threading.Event()

    def read(reader):
        counts = set()
        while not has_ended.wait(0.001):
            counts.add(run(reader, *(("GET", place) for place in places)).count(None))
        return counts

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        counts = pool.map(read, readers)
        try:
            for _ in range(150):
                assert run(client, *(("SET", place, 1) for place in places)) == [True] * 4
                time.sleep(0.01)
                client.flushdb()
        finally:
            has_ended.set()
        assert set(itertools.chain(*counts)) <= {0, 4}


@pytest.mark.parametrize("watched", ["home", C])
def test_clients_that_abort_leave_no_trace_in_the_replies_of_others(nodes, client, watched):
    numbers = []

    def work(number):
        with client_of(nodes, number % 3 + 1).pipeline() as pipeline:
            for _ in range(8):
                try:
                    if number % 2:
                        pipeline.watch(watched)
                        pipeline.multi()
                        pipeline.incr(watched)
                    numbers.append(pipeline.incr(A).rpush(B, number).execute()[-2:])
                except redis.WatchError:
                    continue

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        list(pool.map(work, range(50)))
    assert 200 < len(numbers) < 400
    assert sorted(numbers) == [[number, number] for number in range(1, len(numbers) + 1)]
    assert (client.get(A), client.llen(B), client.get(watched)) == (str(len(numbers)), len(numbers), str(len(numbers) - 200))


def test_an_aborted_transaction_is_not_heard_of(nodes, client):
    configure(nodes, "notify-keyspace-events", "KA")
    try:
        with raw(nodes, 2) as subscriber, raw(nodes, 3) as blocked, client.pipeline() as pipeline:
            subscriber.run("SUBSCRIBE", f"__keyspace@0__:{A}")
            blocked.send("BLPOP", A, "0")
            wait_until(lambda: total(nodes, "blocked_clients"), 30, "the client is blocked")
            pipeline.watch("home")
            client.set("home", 1)
            pipeline.multi()
            with pytest.raises(redis.WatchError):
                pipeline.lpush(A, "aborted").incr(B).execute()
            assert run(client, ("RPUSH", A, "committed"), ("INCR", B)) == [1, 1]
            assert blocked.reply().endswith(b"committed\r\n")
            assert [subscriber.reply().split()[-1] for _ in range(2)] == [b"rpush", b"lpop"]
    finally:
        configure(nodes, "notify-keyspace-events", "")


def test_shipped_commands_are_counted_once(nodes, client):
    expected = {("hincrby", "failed_calls"): 1} | {
        (name, "calls"): count for name, count in [("hincrby", 2), ("hlen", 4), ("exists", 2), ("del", 1), ("exec", 3)]}
    # A peer that takes over 400 ms to answer RESETSTAT or INFO is left out, which can only lower the counts.
    for _ in range(3):
        client.flushdb()
        client.config_resetstat()
        run(client, ("HINCRBY", A, "f", 1), ("HINCRBY", B, "f", "x"), ("HLEN", A), ("HLEN", C))
        run(client, ("HLEN", A), ("HLEN", B), ("EXISTS", A, B, C))
        run(client, ("EXISTS", A, B, "home"), ("DEL", A, B, C))
        # The owners count a write when they commit it, which this read awaits.
        assert client.mget(A, B, C) == [None] * 3
        stats = client.info("commandstats")
        counts = {(name, field): stats.get(f"cmdstat_{name}", {}).get(field, 0) for name, field in expected}
        assert all(counts[key] <= expected[key] for key in expected), counts
        if counts == expected:
            break
    assert counts == expected


def test_a_write_pause_holds_a_transaction_that_writes_only_at_owners(nodes, client):
    with raw(nodes, 2) as writer:
        client.client_pause(60_000, all=False)
        try:
            writer.send_raw(b"".join(map(harness.request, [("MULTI",), ("INCR", A), ("INCR", B), ("EXEC",)])))
            for _ in range(20):
                assert run(client, ("GET", A), ("GET", B)) == [None, None]
        finally:
            client.client_unpause()
        assert [writer.reply() for _ in range(4)][-1] == b"*2\r\n:1\r\n:1\r\n"


def test_a_paused_transaction_stops_borrowing(nodes, client):
    def entries():
        return sum(shard["commit"] for shard in json.loads(harness.admin(nodes.nodes[0], "/topology")[1])["shards"])

    def is_quiet():
        before = entries()
        # Longer than the interval of the nodes' reports.
        time.sleep(1.5)
        return entries() - before < 4

    writers = [client_of(nodes, number % 3 + 1) for number in range(12)]
    with load(lambda number: run(writers[number], ("INCR", A), ("INCR", B)), len(writers)):
        # Only some pauses meet a transaction that is on its way.
        for _ in range(4):
            count = client.get(A)
            wait_until(lambda count=count: client.get(A) != count, 30, "the writers run")
            client.client_pause(60_000, all=False)
            try:
                wait_until(is_quiet, 15, "the shards log nothing")
            finally:
                client.client_unpause()
    assert client.get(A) == client.get(B)


def test_min_replicas_holds_at_every_owner():
    with harness.cluster(4, (*SETTINGS, "cluster.balance=false")) as nodes:
        spread(nodes, "--add", "cache:")
        configure(nodes, "min-replicas-to-write", "2")
        status = json.loads(harness.admin(nodes.nodes[0], "/topology")[1])
        home = {replica["node"] for shard in status["shards"] if 0 in shard.get("databases", []) for replica in shard["replicas"]}
        outsider = next(node["name"] for node in status["nodes"] if node["id"] not in home)
        number = int(outsider.rsplit("-", 1)[1])
        client = client_of(nodes, number % 4 + 1)
        client.mset({A: 0, B: 0, "home": 0})
        nodes.kill(number)

        def is_refused(key):
            try:
                return not client.set(key, 0)
            except redis.ResponseError as error:
                return "NOREPLICAS" in str(error)

        wait_until(lambda: is_refused(A) and is_refused(B) and not is_refused("home"), 60, "only the owners lack a replica")
        script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
        for write in (
            lambda: run(client, ("INCR", A), ("INCR", B)), lambda: run(client, ("INCR", "home"), ("DEL", B)),
            lambda: run(client, ("RENAME", A, B)), lambda: client.rename(A, B), lambda: client.eval(script, 2, A, B),
            lambda: client.eval("#!lua\n" + script, 2, "home", B),
        ):
            with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
                write()
        # The later ones find their keys already borrowed.
        pipeline = client.pipeline(transaction=False)
        for _ in range(10):
            pipeline.eval("return redis.call('EXISTS', KEYS[1], KEYS[2])", 2, A, B).rename(A, B).eval(script, 2, A, B)
        replies = pipeline.execute(raise_on_error=False)
        assert [reply for reply in replies if "NOREPLICAS" not in str(reply)] == [2] * 10
        assert run(client, ("GET", A), ("GET", B), ("GET", "home")) == ["0"] * 3
        assert client.eval("return redis.call('GET', KEYS[1]) .. redis.call('GET', KEYS[2])", 2, A, B) == "00"


def test_a_command_that_allocates_much_borrows_its_key(client):
    assert run(client, ("SETRANGE", A, 6_000_000, "x"), ("INCR", B), ("STRLEN", A)) == [6_000_001, 1, 6_000_001]
    assert (client.strlen(A), client.get(B)) == (6_000_001, "1")


def test_a_transaction_of_more_keys_than_a_loan_holds_lets_others_pass(nodes, client):
    names = [f"cache:many:{number}" for number in range(120_000)]
    for first in range(0, len(names), 20_000):
        client.mset(dict.fromkeys(names[first:first + 20_000], ""))
    other, count = client_of(nodes, 3), itertools.count(1)
    started = threading.Event()

    def increment(_):
        number = next(count)
        assert run(other, ("INCR", A), ("INCR", B)) == [number, number]
        started.set()

    with load(increment, 1), raw(nodes, 2) as deleter:
        started.wait(30)
        requests = [("MULTI",), *(("DEL", name) for name in names), ("EXEC",)]
        sender = threading.Thread(target=deleter.send_raw, args=[b"".join(map(harness.request, requests))])
        sender.start()
        assert [deleter.reply() for _ in requests][-1] == b"*120000\r\n" + b":1\r\n" * len(names)
        sender.join()
    assert client.dbsize() == 2


def test_one_command_may_have_more_keys_than_a_loan_holds(client):
    values = {f"cache:many:{number}": str(number) for number in range(150_000)} | {"home": "at home", f"{A}:dead": "a family"}
    assert client.pipeline().mset(values).incr(B).execute() == [True, 1]
    assert client.pipeline().mget(values).get(B).execute() == [list(values.values()), "1"]
    assert client.pipeline().delete(*values, "cache:missing").execute() == [len(values)]
    assert client.keys() == [B]
