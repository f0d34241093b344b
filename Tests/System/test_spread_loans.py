"""Atomic requests across the shards of database 0, and moves of its keys."""
import concurrent.futures
import contextlib
import itertools
import random
import threading

import harness
import proxies
import pytest
import redis
from harness import wait_until
from redis.backoff import NoBackoff
from redis.crc import key_slot
from redis.retry import Retry
from test_spread import SETTINGS, client_of, configure, connect, key_counts, martlet, raw, spread
from test_spread_database import A, B, C, await_invalidation, next_reply, tracking

NAMES = [f"cache:{number}" for number in range(8)]
TRANSFER = "redis.call('decr', ARGV[1]) return redis.call('incr', ARGV[2])"


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*SETTINGS, "node.loops=2")) as nodes:
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def client(nodes):
    client = client_of(nodes)
    client.flushdb()
    return client


@contextlib.contextmanager
def load(work, count):
    """Calls work(number) again and again in each of so many threads, and at least once."""
    stop = threading.Event()

    def repeat(number):
        work(number)
        while not stop.is_set():
            work(number)

    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        futures = [pool.submit(repeat, number) for number in range(count)]
        try:
            yield
        finally:
            stop.set()
        for future in futures:
            future.result()


def random_request(draw):
    a, b, c = (draw.choice([*NAMES, "home:1", "home:2"]) for _ in range(3))
    value = str(draw.randrange(5))
    return draw.choice([
        ("SET", a, value), ("INCR", a), ("RPUSH", a, value), ("ZADD", a, value, value), ("HSET", a, value, value), ("DEL", a, b), ("MGET", a, b),
        ("RENAME", a, b), ("COPY", a, b, "REPLACE"), ("MSETNX", a, value, b, value), ("LMOVE", a, b, "LEFT", "RIGHT"), ("LRANGE", a, "0", "-1"),
        ("ZUNIONSTORE", a, "2", b, c), ("ZUNION", "2", a, b), ("EXPIRE", a, "9999"), ("PERSIST", a), ("TYPE", a),
        ("EVAL", "redis.call('del', KEYS[1]) return redis.call('copy', ARGV[1], ARGV[2] .. 'x', 'replace')", "1", a, b, c),
        ("EVAL", "redis.call('set', ARGV[1], 1) for i = 1, 3e5 do end return redis.call('del', ARGV[2] .. 'x')", "0", a, b)])


@pytest.mark.parametrize("number", [1, 2, 3])
def test_replies_equal_those_of_a_database_without_rules(nodes, client, number):
    draw = random.Random(number)
    with raw(nodes, number) as tested, raw(nodes, number) as whole:
        whole.run("SELECT", str(number))
        for _ in range(80):
            requests = [random_request(draw) for _ in range(draw.randint(1, 4))]
            for words in [("MULTI",), *requests, ("EXEC",)] if draw.random() < 0.5 else requests:
                assert tested.run(*words) == whole.run(*words), requests
        assert tested.run("DBSIZE") == whole.run("DBSIZE")


@pytest.mark.parametrize("number", [1, 2, 3])
@pytest.mark.parametrize("log", ["log", "cache:log"])
def test_a_pipeline_keeps_its_order_around_undeclared_keys(nodes, client, number, log):
    pipeline = client_of(nodes, number).pipeline(transaction=False)
    for name in NAMES:
        pipeline.eval("redis.call('incr', ARGV[1]) return redis.call('incr', KEYS[1])", 1, log, name)
        pipeline.eval("return redis.call('incr', KEYS[1])", 1, log).incr(log).get(name)
        pipeline.eval_ro("return redis.call('get', ARGV[1]) + redis.call('get', KEYS[1])", 1, log, name)
    assert pipeline.execute() == [reply for n in range(0, 24, 3) for reply in (n + 1, n + 2, n + 3, "1", n + 4)]


def test_pipelined_scripts_of_different_shards_keep_their_order(client):
    pipeline = client.pipeline(transaction=False)
    for name in NAMES * 3:
        pipeline.eval("return redis.call('incr', 'home')", 1, name)
    assert pipeline.execute() == list(range(1, 25))


@pytest.mark.parametrize("form", ["EVAL_RO", "EVALSHA_RO", "FCALL_RO"])
def test_a_transaction_with_a_read_only_script_keeps_its_place_in_a_pipeline(nodes, client, form):
    text = "return redis.call('get', ARGV[1])"
    client.function_load(f"#!lua name=l\nredis.register_function{{function_name='f', callback=function(_, ARGV) {text} end, flags={{'no-writes'}}}}", True)
    script = {"EVAL_RO": text, "EVALSHA_RO": client.script_load(text), "FCALL_RO": "f"}[form]
    for number, (declared, other) in itertools.product((1, 2, 3), itertools.permutations((A, B, C), 2)):
        requests = [("SET", other, "before"), ("MULTI",), (form, script, 1, declared, other), ("EXEC",), ("SET", other, "after")]
        with raw(nodes, number) as connection:
            connection.send_raw(b"".join(map(harness.request, requests)))
            assert [connection.reply() for _ in requests][3] == b"*1\r\n$6\r\nbefore\r\n"


@pytest.mark.parametrize("number", [1, 2, 3])
def test_sort_within_a_hash_tag_works_behind_a_sort_by_home_keys(nodes, client, number):
    client.rpush("cache:{a}", "x", "y")
    client.mset({"home:x": 1, "home:y": 2, "cache:{a}x": 2, "cache:{a}y": 1})
    pipeline = client_of(nodes, number).pipeline(transaction=False)
    assert pipeline.sort("cache:{a}", by="home:*").sort("cache:{a}", by="cache:{a}*").execute() == [["x", "y"], ["y", "x"]]


def test_a_script_that_changes_nothing_sorts_by_home_keys(client):
    """The first call stores the script, and the leader tries the later ones as reads."""
    client.rpush(A, 7)
    client.set("home:7", 1)
    for _ in range(3):
        assert client.eval("return redis.call('sort_ro', KEYS[1], 'get', 'home:*')", 1, A) == ["1"]


def test_a_script_finds_thousands_of_keys_in_a_few_runs(client):
    """One run per key would exceed the limit of runs."""
    client.mset({f"cache:{number}": number for number in range(5000)})
    assert client.eval("local sum = 0 for i = 0, 4999 do sum = sum + redis.call('getdel', 'cache:' .. i) end return sum", 0) == sum(range(5000))
    assert client.dbsize() == 0


def test_a_transaction_reveals_the_keys_of_all_its_scripts_at_once(client):
    pipeline = client.pipeline().incr("runs")
    for number in range(400):
        pipeline.eval("return redis.call('incr', KEYS[1] .. ':window')", 1, f"cache:{number}")
    assert pipeline.execute() == [1] * 401


def test_scripts_that_compete_for_the_next_key_all_get_their_turn(nodes, client):
    clients = [client_of(nodes, number % 3 + 1) for number in range(8)]
    with load(lambda number: clients[number].eval("redis.call('set', 'cache:' .. redis.call('incr', 'id'), 1)", 0), 8):
        wait_until(lambda: int(client.get("id") or 0) > 300, 120, "more scripts have run than one may be repeated")
    assert client.dbsize() == int(client.get("id")) + 1


def test_a_script_can_search_the_keys_without_a_rule(client):
    client.mset({"limits:1": 1, "cache:1": 1})
    assert client.eval("return redis.call('keys', 'limits:*')", 0) == ["limits:1"]


def test_loans_of_other_slots_do_not_disturb_a_search_within_a_hash_tag(nodes, client):
    client.set("cache:{a}", 1)
    with load(lambda _: client.pipeline().mset(dict.fromkeys(NAMES, 1)).execute(), 2):
        for _ in range(40):
            assert client.eval("return redis.call('keys', 'cache:{a}*')", 1, "cache:{a}") == ["cache:{a}"]


def test_sort_follows_elements_that_name_keys_without_a_rule(client):
    client.pipeline().hset("user:1", "age", 9).hset("user:2", "age", 3).sadd("users", "user:1", "user:2").execute()
    assert client.sort("users", by="*->age") == ["user:2", "user:1"]


def test_watch_sees_the_changes_of_every_shard(client):
    client.mset(dict.fromkeys([*NAMES, "home"], 1))
    for changed in [None, "home", "cache:absent", *NAMES]:
        with client.pipeline() as pipeline:
            pipeline.watch(*NAMES[:4], "home", "cache:absent")
            for name in NAMES[4:]:
                pipeline.watch(name)
            assert client.pipeline().mget(NAMES).execute() == [["1"] * 8]
            if changed:
                client.set(changed, 1)
            pipeline.multi()
            with pytest.raises(redis.WatchError) if changed else contextlib.nullcontext():
                pipeline.incr("runs").execute()
    assert client.get("runs") == "1"


@pytest.mark.parametrize("written", [None, "before", "after"])
def test_watch_outlasts_a_move_and_still_sees_writes(nodes, client, written):
    values = {f"new:{number}": 1 for number in range(8)}
    client.mset(values)
    for change in ("--add", "--remove"):
        with contextlib.ExitStack() as stack:
            watchers = []
            for name, command, is_across in itertools.product(values, ("GET", "INCR"), (False, True)):
                watchers.append(stack.enter_context(raw(nodes, len(watchers) % 3 + 1)))
                for words in (("WATCH", name), ("MULTI",), (command, "home" if is_across else f"{{{name}}}")):
                    watchers[-1].run(*words)
            if written == "before":
                client.mset(values)
            spread(nodes, change, "new:")
            if written == "after":
                client.mset(values)
            assert {watcher.run("EXEC")[:2] for watcher in watchers} == {b"*-" if written else b"*1"}


@pytest.mark.parametrize("written", [None, "before", "after"])
def test_a_move_aborts_the_watcher_of_a_missing_key_only_if_it_was_written(nodes, client, written):
    names = [f"new:{number}" for number in range(8)]

    def visit():
        client.mset(dict.fromkeys(names, 1))
        client.delete(*names)

    for change in ("--add", "--remove") * (1 if written else 2):
        visit()
        with contextlib.ExitStack() as stack:
            watchers = []
            for name, other in itertools.product(names, ("home", A)):
                watchers.append(stack.enter_context(raw(nodes, len(watchers) % 3 + 1)))
                for words in (("WATCH", name), ("MULTI",), ("INCR", other)):
                    watchers[-1].run(*words)
            if written == "before":
                visit()
            spread(nodes, change, "new:")
            if written == "after":
                visit()
            assert {watcher.run("EXEC")[:2] for watcher in watchers} == {b"*-" if written else b"*1"}


def test_a_move_aborts_no_transaction_of_a_key_with_one_writer(nodes, client):
    client.mset({f"new:{number}": 0 for number in range(3000)})

    def work(_):
        with client.pipeline() as pipeline:
            names = [f"new:{number}" for number in random.sample(range(3000), 20)]
            pipeline.watch(*names)
            pipeline.multi()
            pipeline.incr(names[0]).execute()

    with load(work, 1):
        spread(nodes, "--add", "new:")
    with load(work, 1):
        spread(nodes, "--remove", "new:")


def transact(connection, *requests):
    for words in [("MULTI",), *requests, ("EXEC",)]:
        connection.send(*words)
        next_reply(connection)


def invalidated_keys(client, reader):
    """Those that precede a marker from each shard, once all loans have ended."""
    markers, keys = {"marker", *(f"{{{key}}}" for key in (A, B, C))}, []
    client.dbsize()
    reader.send("MGET", *markers)
    while markers:
        if (reply := reader.reply()).startswith(b">"):
            names = reply.decode().split()[5::2] or ["all"]
            keys += [name for name in names if name not in markers]
            markers -= set(names)
        else:
            client.mset(dict.fromkeys(markers, 1))
    return sorted(keys)


@pytest.mark.parametrize("options", ["", "BCAST"])
def test_a_loan_invalidates_only_changed_keys_and_only_once(nodes, client, options):
    client.mset({A: 1, B: 1})
    # It waits until the owners have executed the write.
    client.dbsize()
    with tracking(nodes, options) as (reader, _):
        # These keep the feeds open, however long a loan takes.
        reader.run("MGET", *(f"{{{key}}}other" for key in (A, B, C)))
        transact(reader, ("MGET", A, B, C))
        assert invalidated_keys(client, reader) == []
        client.pipeline().incr(A).mget(B, C).execute()
        assert invalidated_keys(client, reader) == [A]
        client.mset({B: 1, C: 1})
        assert invalidated_keys(client, reader) == sorted([B, C])


def test_a_write_across_shards_invalidates_with_its_reply(nodes, client):
    with tracking(nodes) as (reader, _):
        for _ in range(30):
            client.delete(A, B, C)
            client.dbsize()
            reader.send("MGET", A, B, C)
            next_reply(reader)
            reader.send("MSETNX", A, 1, B, 1, C, 1)
            pushes = list(iter(reader.reply, b":1\r\n"))
            reader.send("GET", "home")
            pushes += iter(reader.reply, b"_\r\n")
            assert all(key.encode() in b"".join(pushes) for key in (A, B, C)), pushes


def test_a_loan_respects_noloop_of_a_broadcast(nodes, client):
    with tracking(nodes, "BCAST NOLOOP") as (reader, _):
        transact(reader, ("INCR", A), ("INCR", B))
        assert invalidated_keys(client, reader) == []


def test_a_write_that_races_with_the_end_of_a_loan_invalidates(nodes, client):
    for write in [("SET", A, 1), ("SET", A, 1), ("DEL", A)] * 10:
        with tracking(nodes) as (reader, _):
            transact(reader, ("MGET", A, B))
            client.execute_command(*write)
            await_invalidation(reader, A)


def test_a_transaction_wakes_clients_on_other_shards(nodes, client):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        popped = [pool.submit(client_of(nodes, 2).blpop, name, 50) for name in NAMES]
        wait_until(lambda: sum("b" in row["flags"] for row in client.client_list()) == 8, 30, "all are blocked")
        pipeline = client.pipeline()
        for name in NAMES:
            pipeline.rpush(name, "x")
        pipeline.execute()
        assert [future.result()[0] for future in popped] == NAMES


def test_large_values_travel_in_pages(client):
    values = {name: name * 150_000 for name in NAMES}
    assert client.msetnx(values)
    assert client.eval("return redis.call('mget', unpack(KEYS))", len(NAMES), *NAMES) == list(values.values()) == client.mget(NAMES)


def fill_large_values(client, prefix, count):
    """One value of each type that takes several slices. Returns a function that reads them all."""
    batches = [range(first, first + 1000) for first in range(0, count, 1000)]
    with client.pipeline(transaction=False) as pipeline:
        pipeline.set(f"{prefix}string", "".join(map(str, range(count * 20))), ex=9999)
        pipeline.execute_command("JSON.SET", f"{prefix}json", "$", str([f"item {number}" for number in range(count * 5)]).replace("'", '"'))
        for batch in batches:
            pipeline.hset(f"{prefix}hash", mapping={number: "v" * 20 for number in batch})
            pipeline.rpush(f"{prefix}list", *(f"{number:040}" for number in batch))
            pipeline.sadd(f"{prefix}set", *batch).zadd(f"{prefix}zset", {number: number % 7 for number in batch})
            for number in batch:
                pipeline.xadd(f"{prefix}stream", {"job": f"{number:040}"}, id=number + 1)
        pipeline.execute_command("HEXPIRE", f"{prefix}hash", 9999, "FIELDS", 1, count - 1)
        pipeline.execute_command("SEXPIRE", f"{prefix}set", 9999, "MEMBERS", 1, 5)
        pipeline.xgroup_create(f"{prefix}stream", "workers", 0).xreadgroup("workers", "one", {f"{prefix}stream": ">"}, count // 2)
        pipeline.execute()

    def read():
        reads = ("GET {}string", "JSON.GET {}json", "HGETALL {}hash", "LRANGE {}list 0 -1", "SMEMBERS {}set", "ZRANGE {}zset 0 -1 WITHSCORES",
                 "XRANGE {}stream - +", "XPENDING {}stream workers", f"HEXPIRE {{}}hash 9999 XX FIELDS 2 0 {count - 1}",
                 "SEXPIRE {}set 9999 XX MEMBERS 2 4 5", "EXPIRE {}string 9999 XX")
        return [hash(str(client.execute_command(*line.format(prefix).split()))) for line in reads]

    return read


def test_large_values_move_and_are_borrowed_in_slices():
    names = [f"new:{kind}" for kind in ("string", "json", "hash", "list", "set", "zset", "stream")]
    with harness.cluster(3, (*SETTINGS[1:], "raft.election-timeout=1s", "journal.snapshot-after=2mb", "raft.state-check=1s")) as nodes:
        client = client_of(nodes)
        read = fill_large_values(client, "new:", 25_000)
        before = read()
        spread(nodes, "--add", "new:")
        wait_until(lambda: key_counts(nodes)[0] < len(names), 30, "keys have left the home shard")
        assert read() == before
        assert client.eval("for _, key in ipairs(KEYS) do redis.call('RENAME', key, key .. '~') redis.call('RENAME', key .. '~', key) end "
                           "return #KEYS", len(names), *names) == len(names)
        assert read() == before
        martlet("spread", connect(nodes), "--remove", "new:", "--detach")
        wait_until(lambda: "moving: 0 %" not in martlet("spread", connect(nodes)), 60, "keys are moving")
        for number in (2, 3):
            nodes.kill(number)
        nodes.start()
        nodes.wait_ready(60)
        wait_until(lambda: "moving" not in martlet("spread", connect(nodes)), 120, "the move is done")
        assert read() == before and sorted(client.keys()) == sorted(names)


def test_a_transaction_respects_the_quota_of_other_shards(nodes, client):
    configure(nodes, "maxmemory-databases", "0:noeviction:4mb")
    try:
        with pytest.raises(redis.ResponseError, match="quota|maxmemory"):
            for number in range(100):
                client.pipeline().set("home", 1).set(f"cache:{{a}}{number}", "x" * 100_000).execute()
        assert client.pipeline().delete(*client.keys()).execute() == [number + 1]
    finally:
        configure(nodes, "maxmemory-databases", "")


def test_every_type_moves_in_both_directions(nodes, client):
    for number in range(12):
        for line in ("SET {}s v EX 9999", "HSET {}h a 1 b 2", "HEXPIRE {}h 9999 FIELDS 1 a", "RPUSH {}l" + " x" * 300, "SADD {}set 1 a",
                     "SEXPIRE {}set 9999 MEMBERS 1 a",
                     "ZADD {}z 1 a", "STREAM.SET {}q GROUP g MAXDELIVER 1", "XADD {}q 1 a 1", "XADD {{{}q}}:dead 1 a 1", "LOCK.ACQUIRE {}lock me PX 999999"):
            client.execute_command(*line.format(f"new:{number}").split())

    def state():
        reads = ("GET {}s", "HGETALL {}h", "LLEN {}l", "SMEMBERS {}set", "ZSCORE {}z a", "XINFO GROUPS {}q", "XLEN {{{}q}}:dead", "TYPE {}lock",
                 "SEXPIRE {}set 9999 XX MEMBERS 2 a 1")
        return ([client.execute_command(*line.format(f"new:{number}").split()) for number in range(12) for line in reads],
                {key: client.ttl(key) > 0 for key in client.keys()})

    before, others = state(), key_counts(nodes)
    spread(nodes, "--add", "new:")
    assert state() == before
    wait_until(lambda: key_counts(nodes) != others and min(key_counts(nodes)) > 0, 30, "every shard has keys")
    spread(nodes, "--remove", "new:")
    assert state() == before
    wait_until(lambda: key_counts(nodes)[1:] == [0, 0, 0], 30, "only the home shard has keys")


def test_a_move_waits_for_memory_and_can_be_cancelled(nodes, client):
    values = {f"new:{{a}}{number}": "x" * 50_000 for number in range(36)} | {f"new:{number}": "y" for number in range(100)}
    client.mset(values)
    configure(nodes, "maxmemory-databases", "0:noeviction:5mb")
    try:
        assert "moving: " in martlet("spread", connect(nodes), "--add", "new:", "--detach")
        wait_until(lambda: "waiting (OOM" in martlet("spread", connect(nodes)), 60, "the move reports its obstacle")
        assert "another move" in martlet("spread", connect(nodes), "--add", "other:", succeeds=False)
        assert client.blpop("new:{a}list", 0.1) is None
        assert spread(nodes, "--cancel") == "spread prefixes: cache:\n"
    finally:
        configure(nodes, "maxmemory-databases", "")
    assert client.mget(values) == list(values.values()) and client.dbsize() == len(values)


def test_full_nodes_can_move_keys_between_their_own_shards(nodes, client):
    values = {f"new:{number}": "x" * 4000 for number in range(500)}
    client.mset(values)
    configure(nodes, "maxmemory", "1mb")
    try:
        with raw(nodes) as connection:
            wait_until(lambda: connection.run("SET", "home", "1").startswith(b"-OOM"), 30, "memory is full")
        spread(nodes, "--add", "new:")
        spread(nodes, "--remove", "new:")
    finally:
        configure(nodes, "maxmemory", "0")
    assert client.mget(values) == list(values.values())


def test_a_hung_owner_blocks_no_key_of_another_shard():
    with harness.cluster(3, (*SETTINGS, "cluster.replicas=1")) as nodes:
        spread(nodes, "--add", "cache:")
        ports = [node["cluster_port"] for node in nodes.nodes]
        leaders = [ports.index(row[2][1]) + 1 for row in sorted(redis.Redis(port=ports[0]).execute_command("CLUSTER", "SLOTS"))]
        names = {leaders[key_slot(name.encode()) // 4096]: name for name in NAMES}
        healthy, hung = set(leaders) - {leaders[0]}
        client = client_of(nodes, leaders[0])
        nodes.pause(hung)
        with raw(nodes, leaders[0]) as connection:
            assert connection.run("MSETNX", names[healthy], "5", names[hung], "5").startswith(b"-CLUSTERDOWN")
        assert client.pipeline().incr(names[healthy]).incr("home").execute() == [1, 1]
        nodes.resume(hung)


def test_transfers_stay_atomic_through_moves_and_crashes():
    accounts = [f"{prefix}:{number}" for prefix in ("bank", "bank", "home") for number in range(20)]
    ballast = {f"bank:ballast:{number}": str(number) for number in range(5000)}
    with harness.cluster(3, (*SETTINGS[1:], "raft.election-timeout=1s")) as nodes, proxies.running(nodes, "proxy.timeout=60s") as proxy:
        clients = [redis.Redis(port=proxy.port, decode_responses=True, socket_timeout=120, retry=Retry(NoBackoff(), 0)) for _ in range(50)]
        clients[0].mset(dict.fromkeys(accounts, 0) | ballast)
        counts = [itertools.count(1) for _ in clients]

        def work(number):
            client, (source, target), own = clients[number], random.sample(accounts, 2), f"bank:count:{number}"
            assert client.pipeline().decr(source).incr(target).incr(own).execute()[2] == next(counts[number])
            assert client.incr(own) == next(counts[number])
            client.eval(TRANSFER, 1, source, source, target)
            assert sum(map(int, client.pipeline().mget(set(accounts)).execute()[0])) == 0

        with load(work, 50):
            for number, option in ((1, "--add"), (2, "--remove"), (3, "--add")):
                martlet("spread", connect(nodes), option, "bank:", "--detach")
                wait_until(lambda: "moving: 0 %" not in martlet("spread", connect(nodes)), 60, "keys have moved")
                nodes.kill(number)
                nodes.restart(number)
                nodes.wait_ready(60)
                wait_until(lambda: "moving" not in martlet("spread", connect(nodes)), 120, "the move is done")
        assert clients[0].mget(ballast) == list(ballast.values()) and clients[0].dbsize() == len(ballast) + 90
