"""Undoing a flush while queues are busy, and restores that can't fit."""
import collections
import concurrent.futures
import itertools
import re
import threading

import harness
import proxies
import pytest
import redis
from harness import wait_until
from test_undo import ask_leader, backup, martlet, relay

OLD = [b"old:%d" % number for number in range(500)]
LARGE = [b"%04d" % number * 250 for number in range(900)]


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, proxies.SECRET, "cluster.shards=2", "cluster.shards-per-node=0", "journal.segment-size=4mb")) as nodes:
        yield nodes


@pytest.fixture
def connect(nodes):
    return f"--connect=127.0.0.1:{nodes.nodes[2]['cluster_port']}"


def database(nodes, number):
    return redis.Redis(**harness.options_of(nodes, 2) | {"socket_timeout": 60}, db=number)


@pytest.fixture
def client(nodes):
    client = database(nodes, 0)
    client.flushall()
    return client


@pytest.fixture
def flush(client, connect):
    """Takes a backup, flushes, and returns a function that restores it."""
    def flush():
        saved = backup(connect)
        client.flushall()
        return lambda *options, to=connect, status=0: martlet("restore", "-", to, *options, stdin=saved, status=status)
    return flush


def read(client, group, consumer="c", **options):
    return [entry for _, entries in client.xreadgroup(group, consumer, {"events": ">"}, **options) for entry in entries]


def test_kept_keys_are_named_and_copied(nodes, client, flush):
    client.mset({f"key:{number:02}": "old" for number in range(30)} | {"same": 1, "missing": 1})
    client.set("key:00", "old", ex=3600)
    client.rpush("large", *LARGE)
    client.rpush("lost", *LARGE)
    restore = flush()
    client.mset({f"key:{number:02}": "new" for number in range(30)} | {"same": 1})
    client.rpush("large", "new")
    said = restore("--keep-existing")
    assert "kept list 'large' in database 0\nkept string 'key:00' in database 0\n" in said and "and 11 more" in said
    assert "restored 2 keys, kept 32 existing keys (1 unchanged" in said and "--merge-queues" in said
    assert len(re.findall("^kept ", restore("--list-kept"), re.MULTILINE)) == 31

    for _ in range(2):
        assert "the old version is 'old:large' in database 0" in restore("--kept-prefix", "old:")
    assert (len(client.keys("old:*")), client.lrange("old:large", 0, -1), client.get("old:key:00")) == (31, LARGE, b"old")
    assert client.ttl("old:key:00") > 0 and client.get("key:00") == b"new"
    wait_until(lambda: [client.info("keyspace").get("db0", {}).get(name) for name in ("keys", "expires")] == [65, 1], 30,
               lambda: f"no hidden key is counted: {client.info('keyspace')}")

    other = database(nodes, 9)
    other.set("key:29", "mine")
    assert "not copied, because 'key:29' in database 9 exists" in restore("--kept-db", 9, status=65)
    assert (other.dbsize(), other.mget("key:28", "key:29"), other.llen("large")) == (31, [b"old", b"mine"], 900)


def test_an_expired_version_is_not_reported_as_copied(client, flush):
    for milliseconds in (2000, 10_000, 40_000):
        client.set("key", "old", px=milliseconds)
        end = client.pexpiretime("key")
        restore = flush()
        # It has the key's deadline and shard, so it shows whether the backup came in time.
        client.set("clock", 1, pxat=max(end, 1))
        if client.exists("clock"):
            break
    else:
        pytest.fail("no backup was taken within the TTL")
    client.set("key", "new")
    wait_until(lambda: not client.exists("clock"), 60, "the TTL has passed")
    assert "the old version has expired" in restore("--kept-db", 1)


def test_mistaken_options_change_nothing(client, flush):
    client.rpush("jobs", "old")
    restore = flush()
    for options, text in [(["--merge-queues"], "--pop-from right for Sidekiq"), (["--merge-queues", "--pop-from", "rihgt"], "'left'"),
                          (["--pop-from", "left"], "needs --merge-queues"), (["--replace", "--kept-db", 1], "exclude each other"),
                          (["--kept-db", 0], "being restored"), (["--kept-db", 16], "0 to 15"), (["--kept-prefix", ""], "is empty")]:
        assert text in restore(*options, status=64)
    assert client.dbsize() == 0


def test_busy_lists_get_each_job_once_and_the_old_ones_in_order(nodes, client, flush):
    client.lpush("busy", *OLD)
    client.lpush("idle", *OLD)
    client.lpush("drained", *OLD)
    restore = flush()
    client.lpush("idle", "new")
    client.lpush("busy", "first")
    restore("--keep-existing", "--match", "drained")
    assert client.rpop("drained", 1000) == OLD
    stop, pushed, popped = threading.Event(), [b"first"], []

    def produce(port):
        producer = redis.Redis(port=port, socket_timeout=60)
        while not stop.wait(0.002):
            producer.lpush("busy", job := b"new:%d" % len(pushed))
            pushed.append(job)

    def work(port):
        worker = redis.Redis(port=port, socket_timeout=60)
        while (job := worker.brpop("busy")[1]) != b"end":
            popped.append(job)

    with proxies.running(nodes, "proxy.timeout=60s") as proxy, concurrent.futures.ThreadPoolExecutor() as pool:
        producer, worker = pool.submit(produce, proxy.port), pool.submit(work, proxy.port)
        try:
            for run in [pool.submit(restore, "--merge-queues", "--pop-from", "right") for _ in range(2)]:
                run.result()
            wait_until(lambda: OLD[-1] in popped, 30, "the old jobs are done")
            assert "restored 0 keys" in restore("--merge-queues", "--pop-from", "right")
            assert "skipped list 'busy'" in restore("--keep-existing", "--match", "busy", "--match", "idle")
        finally:
            stop.set()
            producer.result()
            client.lpush("busy", "end")
        worker.result()
    assert collections.Counter(popped) == collections.Counter(OLD + pushed)
    start = popped.index(OLD[0])
    assert popped[start:start + len(OLD)] == OLD
    assert (client.rpop("idle", 1000), client.exists("drained")) == ([*OLD, b"new"], 0)


def test_only_a_restore_that_wrote_a_key_blocks_another(client, connect):
    client.rpush("jobs", "a", "b")
    saved = backup(connect)
    merge = ("--merge-queues", "--pop-from", "left")

    def restore(*options):
        return martlet("restore", "-", connect, *options, stdin=saved)

    for options in ["--keep-existing"], merge:
        assert "(1 unchanged" in restore(*options)
    client.delete("jobs")
    client.rpush("jobs", "new")
    assert "merged 1 queue" in restore(*merge, "--kept-prefix", "old:")
    assert client.lpop("jobs", 9) == [b"a", b"b", b"new"]
    for options in ["--keep-existing"], merge:
        said = restore(*options)
        assert "skipped list 'jobs' in database 0" in said and "kept 0 existing keys" in said and "--replace --match KEY" in said
    assert client.dbsize() == 0
    client.set("other", 1)
    restore("--replace", "--match", "jobs")
    assert (client.lrange("jobs", 0, -1), client.get("other")) == ([b"a", b"b"], b"1")

    client.flushall()
    restore("--keep-existing")
    client.delete("jobs")
    assert "skipped 1 key" in restore(*merge)
    assert "restored 1 key" in restore("--keep-existing"), "the merge wrote nothing"


@pytest.mark.parametrize("end", ["left", "right"])
def test_a_list_with_repeated_jobs_is_merged_only_if_it_does_not_continue_the_old_one(client, flush, end):
    words = ["".join(letters) for length in (1, 2, 3, 4) for letters in itertools.product("ab", repeat=length)]
    pairs = [(old, live + "n") for old in words[-16:] for live in words] + [("abac", "acn"), ("aabaaab", "aabaaan"), ("aabaaab", "aabaaab"[1:])]
    step = 1 if end == "left" else -1

    def push(side):
        with client.pipeline(transaction=False) as pipeline:
            for pair in pairs:
                pipeline.rpush("/".join(pair), *pair[side][::step])
            pipeline.execute()

    push(0)
    restore = flush()
    push(1)
    restore("--merge-queues", "--pop-from", end, status=65)
    for old, live in pairs:
        continues = any(live.startswith(old[start:]) for start in range(len(old)))
        assert b"".join(client.lrange(f"{old}/{live}", 0, -1)).decode()[::step] == (live if continues else old + live), (old, live)


def test_a_merge_survives_an_interruption_a_lost_reply_and_a_failover(nodes, client, flush):
    client.rpush("large", *LARGE)
    restore = flush()
    client.rpush("large", "new")
    merge = ("--merge-queues", "--pop-from", "left")
    with relay(nodes, lambda words, _: b"-ERR interrupted\r\n" if words[2:3] == [b"large"] and int(words[3]) > 0 else None) as relayed:
        assert "run the same command again" in restore(*merge, to=relayed, status=69)
    assert client.lrange("large", 0, -1) == [b"new"]
    lost = []

    def lose_reply(words, leader):
        if words[2:3] != [b"large"] or b"LAST" not in words or lost:
            return None
        lost.append(leader)
        nodes.kill(leader)
        return b"-UNCERTAIN the leader has failed\r\n"

    with relay(nodes, lose_reply) as relayed:
        restore(*merge, to=relayed)
    nodes.restart(*lost)
    nodes.wait_ready()
    assert ask_leader(nodes, ["BACKUP.SHARD", "0"]) and client.lrange("large", 0, -1) == [*LARGE, b"new"]


def test_a_stream_gets_its_entries_groups_and_rules_back(client, flush):
    client.execute_command("STREAM.SET events MAXAGE 86400000 CAPTURE user: GROUP queue MAXDELIVER 5")
    client.xgroup_create("events", "plain", 0)
    client.xgroup_create("events", "absent", 0)
    for number in range(50):
        client.set(f"user:{number}", number)
    old, rules = client.xrange("events"), client.execute_command("STREAM.GET events")
    held = read(client, "plain", "crashed", count=10)
    client.xack("events", "plain", *(entry[0] for entry in held[:8]))
    restore = flush()
    client.xgroup_create("events", "plain", "$", mkstream=True)
    client.xgroup_create("events", "queue", "$")
    new = [(client.xadd("events", {"n": number}), {b"n": b"%d" % number}) for number in range(3)]
    client.xack("events", "plain", read(client, "plain", count=3)[0][0])

    with concurrent.futures.ThreadPoolExecutor() as pool:
        blocked = pool.submit(read, client, "plain", count=1, block=30_000)
        wait_until(lambda: client.info("clients")["blocked_clients"], 30, "the worker blocks")
        assert "merged stream 'events' in database 0: a group had read newer entries" in restore("--merge-queues", "--match", "events")
        assert blocked.result() == [old[10]]
    restore("--merge-queues", "--match", "events")
    client.set("user:new", 1)
    *entries, gap, event = client.xrange("events")
    assert (entries, gap[1][b"event"], event[1][b"key"]) == (old + new, b"capture-gap", b"user:new")
    assert client.execute_command("STREAM.GET events") == rules
    assert {pending["message_id"] for pending in client.xpending_range("events", "plain", "-", "+", 99)} == {
        entry[0] for entry in old[8:11] + new[1:]}
    assert read(client, "plain") == [*old[11:], gap, event]
    assert read(client, "queue") == read(client, "absent") == [*old, *new, gap, event]


def test_what_cannot_be_merged_is_named_and_can_be_copied(client, flush):
    client.xadd("numbered", {"n": "old"}, "1-1")
    client.rpush("retyped", "old")
    client.execute_command("STREAM.SET events CAPTURE user:")
    restore = flush()
    client.xadd("numbered", {"n": "new"}, "1-1")
    client.mset({"retyped": "new", "events": "new"})
    said = restore("--merge-queues", "--pop-from", "left", status=65)
    assert "'numbered' in database 0: not merged, because its IDs" in said and "'retyped' in database 0: not merged, because the key has another" in said
    restore("--merge-queues", "--pop-from", "left", "--kept-prefix", "old:")
    client.set("user:1", 1)
    assert [client.xrange(key)[0][1] for key in ("numbered", "old:numbered")] == [{b"n": b"new"}, {b"n": b"old"}]
    assert (client.lpop("old:retyped"), client.type("old:events"), client.xlen("old:events")) == (b"old", b"stream", 0)


def test_a_sharded_stream_is_copied_into_another_database(nodes, client, connect, flush):
    creation = "STREAM.SET events PARTITIONS 4 BY user"
    client.execute_command(creation)
    for user in range(400):
        client.xadd("events", {"user": user})
    old = client.xrange("events")
    restore = flush()
    client.execute_command(creation)
    assert "not merged, because it is sharded; not copied" in restore("--merge-queues", "--kept-prefix", "old:", status=65)
    for _ in range(2):
        assert "the old version is 'events' in database 5" in restore("--merge-queues", "--kept-db", 5)
    assert (client.xlen("events"), database(nodes, 5).xrange("events")) == (0, old)
    assert "partitions" not in martlet("restore", "--verify", "-", stdin=backup(connect)), "none is missing or orphaned"


def test_a_waiting_worker_finds_the_data_of_each_restored_job(nodes, client, flush):
    names = [f"queue:{number}" for number in range(20)]
    client.mset({f"job:{number}": b"x" * 1000 for number in range(5000)})
    for name in names:
        client.rpush(name, "job")
    restore = flush()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        def work():
            worker = database(nodes, 0)
            worker.blpop(names, 50)
            return worker.exists(*(f"job:{number}" for number in range(5000)))

        found = pool.submit(work)
        restore("--merge-queues", "--pop-from", "left")
        assert found.result() == 5000


@pytest.mark.parametrize("selection", [(), ("--match", "dramatiq:default")])
def test_the_messages_of_dramatiq_return_with_their_queue(client, flush, selection):
    def send(numbers):
        for number in numbers:
            client.pipeline().hset("dramatiq:default.msgs", number, f"message {number}").rpush("dramatiq:default", number).execute()

    send(range(50))
    client.hset("session", "user", "old")
    restore = flush()
    send(range(50, 55))
    client.hset("session", "cart", "new")
    restore("--merge-queues", "--pop-from", "left", *selection)
    assert client.hmget("dramatiq:default.msgs", client.lrange("dramatiq:default", 0, -1)) == [b"message %d" % number for number in range(55)]
    assert client.hkeys("session") == [b"cart"]
    client.hdel("dramatiq:default.msgs", 0)
    restore("--merge-queues", "--pop-from", "left")
    assert client.hlen("dramatiq:default.msgs") == 54


def database_memory(client):
    """The figure is that of the client's node, whose replica may lag."""
    wait_until(lambda: client.memory_stats()["keys.count"] == client.dbsize(), 10, "the replica has all keys")
    return client.info("memory")["martlet_database_memory"]


def configure(nodes, *words):
    """A restore asks every node for its limit and its used memory."""
    database(nodes, 0).config_set(*words)
    for client in [harness.client_of(nodes, number) for number in (1, 2, 3)]:
        wait_until(lambda client=client: not client.info("memory")["lazyfree_pending_objects"], 30, "the flushed keys are freed")
    nodes.wait_reported()


def test_a_backup_that_cannot_fit_changes_nothing(nodes, client, flush):
    with client.pipeline(transaction=False) as pipeline:
        for number in range(3000):
            pipeline.set(f"string:{number}", b"x" * 1000).hset(f"hash:{number}", mapping={"a": 1, "b": 2})
        pipeline.zadd("scores", {f"member:{number}": number for number in range(20_000)}).rpush("jobs", *LARGE).execute()
    client.config_set("timeout", 777)
    used = database_memory(client)
    restore = flush()
    try:
        configure(nodes, "timeout", 0, "maxmemory", used * 8 // 10)
        said = restore(status=69)
        assert float(re.search(r"the backup needs (\S+) MB", said)[1]) * 2**20 == pytest.approx(used, rel=0.03)
        assert (client.dbsize(), client.config_get("timeout")) == (0, {"timeout": "0"})
        client.set("string:0", "new")
        assert "the missing data needs" in restore("--keep-existing", status=69) and client.dbsize() == 1
        # These keys are kept, so their old values need no memory.
        client.mset({f"string:{number}": "new" for number in range(3000)})
        restore("--keep-existing")
        client.flushall()
        configure(nodes, "maxmemory", used // 4)
        assert "OOM" in restore("--match", "*", "--skip-memory-check", status=69)
        configure(nodes, "maxmemory", re.search(r"CONFIG SET maxmemory (\w+)", said)[1])
        client.flushall()
        restore("--match", "*")
        assert client.dbsize() == 6002
    finally:
        client.config_set("maxmemory", 0)


def test_copies_of_old_versions_evict_no_newer_key(nodes, client, flush):
    names = [f"key:{number}" for number in range(3000)]
    client.mset(dict.fromkeys(names, b"o" * 1000))
    used = database_memory(client)
    restore = flush()
    client.mset(dict.fromkeys(names, b"n" * 1000))
    try:
        configure(nodes, "maxmemory", used * 3 // 2, "maxmemory-policy", "allkeys-lru")
        assert "may evict newer keys" in restore("--kept-prefix", "old:", status=69)
        assert client.dbsize() == client.exists(*names) == len(names)
    finally:
        client.config_set("maxmemory", 0, "maxmemory-policy", "noeviction")


def test_a_merge_that_cannot_fit_leaves_the_memory_to_clients(nodes, client, flush):
    client.rpush("jobs", *LARGE * 4)
    restore = flush()
    client.rpush("jobs", "new")
    client.set("filler", b"x" * 3_000_000)
    merge = ("--merge-queues", "--pop-from", "left")
    try:
        configure(nodes, "maxmemory", "5mb")
        assert "the missing data needs 3." in restore(*merge, status=69)
        assert client.rpush("jobs", b"x" * 500_000) == 2
        configure(nodes, "maxmemory", "20mb")
        restore(*merge)
        client.delete("jobs")
        configure(nodes, "maxmemory", "5mb")
        assert "skipped 1 key" in restore(*merge), "a repetition needs no memory"
    finally:
        client.config_set("maxmemory", 0)


def test_spread_queues_are_merged_once_although_their_rule_changes(client, connect, flush):
    queues = [f"queue:{number}" for number in range(8)]
    martlet("spread", connect, "--add", "queue:")
    for queue in queues:
        client.rpush(queue, "old")
    restore = flush()
    for queue in queues:
        client.rpush(queue, "new")
    assert "merged 8 queues" in restore("--merge-queues", "--pop-from", "left")
    assert [client.lpop(queue) for queue in queues] == [b"old"] * 8
    martlet("spread", connect, "--remove", "queue:")
    assert "merged 0 queues, skipped 8 keys" in restore("--merge-queues", "--pop-from", "left")
    assert [client.lrange(queue, 0, -1) for queue in queues] == [[b"new"]] * 8
