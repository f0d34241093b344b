"""Rules that spread key prefixes of database 0 over the shards."""
import concurrent.futures
import contextlib
import datetime
import itertools
import json
import re
import signal
import subprocess

import harness
import proxies
import pytest
import redis
from harness import MARTLET, wait_until
from redis.crc import key_slot

SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards=4", "cluster.shards-per-node=0")
KEYS = {f"{prefix}:{number}": f"{prefix}{number}" for prefix in ("cache", "home") for number in range(400)}


def martlet(*words, succeeds=True):
    done = subprocess.run([MARTLET, *map(str, words)], capture_output=True, text=True, timeout=300)
    assert (done.returncode == 0) == succeeds and done.returncode >= 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def connect(nodes):
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def client_of(nodes, number=1, **options):
    return redis.Redis(**harness.options_of(nodes, number) | {"socket_timeout": 60}, decode_responses=True, **options)


def rules(nodes, number=1):
    texts = client_of(nodes, number).execute_command("BACKUP.CLUSTER")[3]
    return dict(zip(texts[::2], texts[1::2], strict=True)).get("spread-rules")


def spread(nodes, *words, **options):
    said = martlet("spread", connect(nodes), "--quiet", *words, **options)
    wait_until(lambda: len({rules(nodes, number + 1) for number in range(nodes.count)}) == 1, 30, "all nodes have the rules")
    return said


def configure(nodes: harness.LocalCluster, name: str, value: str) -> None:
    clients = [client_of(nodes, number + 1) for number in range(nodes.count)]
    clients[0].config_set(name, value)
    wait_until(lambda: len({client.config_get(name)[name] for client in clients}) == 1, 30, f"all nodes have {name}")


def key_counts(nodes):
    return [shard["keys"] for shard in json.loads(harness.admin(nodes.nodes[0], "/topology")[1])["shards"]]


def contents(client):
    keys = list(itertools.islice(client.scan_iter(count=70), 5000))
    assert len(keys) == len(set(keys)) == client.dbsize()
    return dict(zip(keys, client.mget(keys), strict=True))


def raw(nodes, number=1):
    return harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 60)


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*SETTINGS, "journal.segment-size=4mb", "journal.retention=1d", "journal.retention-min-free=1mb")) as nodes:
        assert spread(nodes, "--add", "cache:") == "spread prefixes: cache:\n"
        yield nodes


@pytest.fixture
def client(nodes):
    client = client_of(nodes)
    client.flushdb()
    return client


def test_every_node_and_proxy_sees_one_database(nodes, client):
    client.mset(KEYS)
    expected = [sum(key_slot(key.encode()) // 4096 == shard for key in KEYS if key.startswith("cache")) for shard in range(4)]
    expected[0] += 400
    wait_until(lambda: key_counts(nodes) == expected, 30, lambda: f"{key_counts(nodes)} is {expected}")
    with proxies.running(nodes, "proxy.timeout=60s") as proxy:
        for other in (client_of(nodes, 2), client_of(nodes, 3), redis.Redis(port=proxy.port, decode_responses=True)):
            assert contents(other) == KEYS and sorted(other.keys()) == sorted(KEYS)
            pipeline = other.pipeline(transaction=False)
            for key in KEYS:
                pipeline.get(key)
            assert pipeline.execute() == list(KEYS.values())
    assert {client.randomkey()[0] for _ in range(50)} == {"c", "h"}
    wait_until(lambda: client.info("keyspace")["db0"]["keys"] == 800, 30, "INFO counts all shards")
    assert client.delete("cache:1", "cache:2", "home:1", "absent") == 3


@pytest.mark.parametrize("flush", ["FLUSHDB", "FLUSHALL"])
def test_the_cluster_port_keeps_its_own_keys(nodes, client, flush):
    cluster = redis.RedisCluster(host="127.0.0.1", port=nodes.nodes[0]["cluster_port"])
    cluster.set("cache:1", "other")
    client.mset(KEYS)
    assert contents(client) == KEYS
    client.execute_command(flush)
    assert client.exists(*KEYS) == 0 and cluster.getdel("cache:1") == b"other"


def test_a_job_is_never_visible_before_its_cache_entry(nodes, client):
    def produce(number):
        pipeline = client_of(nodes, number % 3 + 1).pipeline(transaction=False)
        for job in range(12):
            pipeline.set(f"cache:{number}:{job}", "x" * 20_000).lpush("jobs", f"cache:{number}:{job}")
        pipeline.execute()

    def consume(number):
        worker = client_of(nodes, number % 3 + 1)
        for _ in range(12):
            assert worker.strlen(worker.brpop("jobs", 50)[1]) == 20_000

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        for future in [pool.submit(work, number) for work in (consume, produce) for number in range(25)]:
            future.result()


def test_atomic_requests_within_one_slot(client):
    for first, second in (("cache:{a}1", "cache:{a}2"), ("home", "other")):
        with client.pipeline() as pipeline:
            pipeline.watch(first, second)
            pipeline.multi()
            assert pipeline.set(first, 1).publish("news", "x").rename(first, second).execute() == [True, 0, True]
        script = client.register_script("return redis.call('incr', ARGV[1])")
        assert script([first], [second]) == 2
        client.rpush(first, second[-1])
        assert client.sort(first, by="nosort", get=f"{second[:-1]}*") == ["2"]


@pytest.mark.parametrize("words", [
    ("BLPOP", "list", "cache:2", "0"), ("SORT", "list", "GET", "cache:*", "STORE", "home"), ("SORT", "list", "BY", "*", "STORE", "home"),
    ("EVAL", "redis.call('del', 'home', 'cache:1') return redis.pcall('keys', 'c*')", "0"),
    *(("EVAL", f"return redis.call({call})", "0") for call in ("'keys', '*'", "'scan', 0", "'dbsize'", "'flushdb'"))])
def test_a_request_that_no_loan_can_serve_names_the_rule(nodes, client, words):
    client.mset({"home": "h", "cache:1": "c"})
    client.rpush("list", 1, "cache:1")
    with raw(nodes, 2) as connection:
        reply = connection.run(*words)
    assert reply.startswith(b"-CROSSSLOT") and b"martlet spread --remove 'cache:'" in reply
    assert contents(client) == {"home": "h", "cache:1": "c", "list": None}


def test_a_transaction_can_flush_another_database(nodes):
    assert client_of(nodes).pipeline().select(1).set("a", 1).flushdb().dbsize().execute() == [True, True, True, 0]


def test_dead_letters_stay_with_their_stream(client):
    client.execute_command("STREAM.SET cache:jobs GROUP g MAXDELIVER 1")
    client.xadd("cache:jobs", {"a": 1})
    client.xadd("{cache:jobs}:dead", {"a": 2})
    assert len(client.xread({"cache:jobs": 0, "{cache:jobs}:dead": 0})) == 2


def test_notifications_and_tracking(nodes, client):
    configure(nodes, "notify-keyspace-events", "Ex")
    with client_of(nodes, 2).pubsub() as events, raw(nodes, 3) as tracked:
        events.subscribe("__keyevent@0__:expired")
        assert events.get_message(timeout=30)["type"] == "subscribe"
        tracked.run("HELLO", "3")
        tracked.run("CLIENT", "TRACKING", "ON")
        for key in ("cache:1", "cache:2", "cache:3", "cache:4", "home"):
            assert tracked.run("GET", key) == b"_\r\n"
            client.set(key, 1, px=20)
            assert events.get_message(timeout=30)["data"] == key
            assert b"invalidate" in tracked.reply()
    client.config_set("notify-keyspace-events", "")


def test_a_mistake_changes_no_rule(nodes, client):
    before = rules(nodes)
    for words, complaint in ((("--cancel",), "nothing to cancel"), (("--cancel", "--add", "a"), "combined"), (("--add", "new:*"), "without '*'"),
                             (("--add", ""), "not a prefix"), (("--remove", "cahce:"), "no rule"), (("--add", "x" * 1000), "exceed")):
        assert complaint in spread(nodes, *words, succeeds=False)
    assert rules(nodes) == before
    with pytest.raises(redis.ResponseError, match="changed meanwhile"):
        client.execute_command("SPREAD.SET", f"{int(before.split()[0]) + 1} 0 =home:")


def test_requests_that_were_routed_before_a_rule_follow_their_keys(nodes, client):
    with raw(nodes) as queued, raw(nodes, 2) as watching, raw(nodes, 3) as popping, raw(nodes) as reading, raw(nodes) as tracked:
        for words in (("MULTI",), ("SET", "home", "1"), ("SET", "new:1", "1")):
            queued.run(*words)
        for words in (("WATCH", "new:2"), ("MULTI",), ("SET", "home", "1")):
            watching.run(*words)
        for words in (("HELLO", "3"), ("CLIENT", "TRACKING", "ON"), ("GET", "new:2")):
            tracked.run(*words)
        popping.send("BLPOP", "new:list", "0")
        reading.send("XREAD", "BLOCK", "0", "STREAMS", "new:stream", "$")
        wait_until(lambda: sum("b" in row["flags"] for row in client.client_list()) == 2, 30, "both are blocked")
        spread(nodes, "--add", "new:")
        client.set("new:2", "changed")
        client.rpush("new:list", "element")
        client.xadd("new:stream", {"field": 1})
        assert queued.run("EXEC") == b"*2\r\n+OK\r\n+OK\r\n" and watching.run("EXEC") == b"*-1\r\n"
        assert b"element" in popping.reply() and b"field" in reading.reply() and b"invalidate" in tracked.reply()
        assert contents(client) == {"home": "1", "new:1": "1", "new:2": "changed", "new:stream": None}
        client.flushdb()
        queued.run("MULTI")
        queued.run("SET", "new:1", "1")
        assert "(none)" in spread(nodes, "--remove", "new:", "--remove", "cache:")
        assert queued.run("EXEC") == b"*1\r\n+OK\r\n"
    assert client.eval("return redis.call('dbsize')", 0) == 1
    spread(nodes, "--add", "cache:")


def test_backup_export_and_recovery(nodes, client, tmp_path):
    client.mset(KEYS)
    martlet("backup", connect(nodes), "--out", tmp_path / "backup")
    martlet("export", connect(nodes), "--out", tmp_path / "dump.rdb")
    with harness.cluster(1, ("cluster.shards=3", "cluster.shards-per-node=0")) as target:
        martlet("restore", tmp_path / "backup", connect(target))
        assert "cache:" in spread(target) and contents(client_of(target)) == KEYS
        client_of(target).flushall()
        spread(target, "--remove", "cache:", "--add", "home:")
        martlet("import", tmp_path / "dump.rdb", connect(target))
        assert contents(client_of(target)) == KEYS

    data = [nodes.path / f"node-{number}/data" for number in (1, 2, 3)]
    client.flushdb()
    flushed = datetime.datetime.now(datetime.UTC).isoformat()
    wait_until(lambda: any(end > flushed for end in re.findall(r"recoverable from .* to (\S+)", martlet("recover", *data))), 30,
               "the history of every shard has the flush")
    point = max(word for word in martlet("recover", *data).split() if word.endswith("/db0"))
    martlet("recover", *data, "--before-flush", point, "--out", tmp_path / "recovered")
    martlet("restore", tmp_path / "recovered", connect(nodes), "--keep-existing")
    assert contents(client) == KEYS


def test_a_quota_bounds_all_shards_together(nodes, client):
    configure(nodes, "maxmemory-databases", "0:allkeys-lru:4mb")
    try:
        for number in range(100):
            client.mset({f"cache:{number}:{part}": "x" * 4000 for part in range(30)})
        assert 100 < client.dbsize() < 1050
    finally:
        client.config_set("maxmemory-databases", "")


def test_the_home_shard_regains_the_whole_quota_without_rules():
    with harness.cluster(1, SETTINGS) as nodes:
        spread(nodes, "--add", "cache:")
        client, values = client_of(nodes), dict.fromkeys(KEYS, "x" * 10_000)
        client.mset(values)
        configure(nodes, "maxmemory-databases", "0:allkeys-lru:12mb")
        spread(nodes, "--remove", "cache:")
        assert client.dbsize() == len(values) and contents(client) == values


def test_keys_survive_splits_and_restarts():
    with harness.cluster(3, (*SETTINGS[:-2], "cluster.shards=1", "cluster.shards-per-node=0", "cluster.join-delay=1s",
                             "cluster.balance-period=1s", "cluster.split-size=1mb")) as nodes:
        spread(nodes, "--add", "cache:")
        client = client_of(nodes)
        client.mset(KEYS)
        for key in KEYS:
            client.expire(key, 3600)
        cursor, seen = client.scan(0, count=100)
        ballast = {f"cache:ballast:{number}": "x" * 5000 for number in range(600)}
        client.mset(ballast)
        wait_until(lambda: len(key_counts(nodes)) >= 4, 120, "the shard and both halves split")
        assert client.delete(*ballast) == len(ballast)
        while cursor:
            cursor, page = client.scan(cursor, count=100)
            assert cursor < 2**53
            seen += page
        assert set(seen) == set(KEYS)
        for number in (1, 2, 3):
            with contextlib.closing(client_of(nodes, number)) as node:
                node.save()
        for number in (1, 2, 3):
            nodes.kill(number)
        nodes.start()
        nodes.wait_ready(60)
        client = client_of(nodes, 2)
        assert contents(client) == KEYS and all(client.ttl(key) > 0 for key in KEYS)
        wait_until(lambda: sum(counts := key_counts(nodes)) == 800 and min(counts) > 0, 30, "every shard has its part")


def test_the_count_of_moved_keys_survives_a_leader_change():
    with harness.cluster(1, SETTINGS) as nodes:
        spread(nodes, "--add", "other:")
        client_of(nodes).mset({f"cache:{number}": "x" * 1000 for number in range(12_000)})
        # The move stalls once a destination has used up its part of the quota.
        configure(nodes, "maxmemory-databases", "0:noeviction:2mb")
        command = subprocess.Popen([MARTLET, "spread", connect(nodes), "--add", "cache:"], stderr=subprocess.PIPE, text=True)
        try:
            def progress(text):
                """The count in the next line with this text. A line comes every second."""
                for line in itertools.islice(command.stderr, 60):
                    if text in line:
                        return int(re.search(r"(\d+) keys? so far", line)[1])
                pytest.fail(f"no line says {text!r}")

            before = progress("waiting")
            assert before > 0
            # The command's next answer comes from a leader that has already moved more keys than its predecessor.
            command.send_signal(signal.SIGSTOP)
            nodes.restart(1)
            nodes.wait_ready()
            configure(nodes, "maxmemory-databases", "0:noeviction:16mb")
            wait_until(lambda: sum(key_counts(nodes)[1:]) > 2 * before, 30, lambda: f"more keys have moved: {key_counts(nodes)}")
            command.send_signal(signal.SIGCONT)
            assert 2 * before < progress("at least") < 12_000
            assert "so far" not in martlet("spread", connect(nodes))
            configure(nodes, "maxmemory-databases", "")
            command.communicate(timeout=300)
            assert command.returncode == 0
        finally:
            command.send_signal(signal.SIGCONT)
            harness.end_process(command)
