"""Change capture on three real nodes: events in the log entry of their write."""
import concurrent.futures
import contextlib
import datetime
import re
import subprocess
import time

import harness
import proxies
import pytest
import redis
from harness import MARTLET, wait_until
from pipelines import leader_of

SETTINGS = (proxies.SECRET, "cluster.shards=3", "cluster.shards-per-node=0")
GAP = ("capture-gap", "k:")


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(settings=(*SETTINGS, "journal.retention=1h")) as made:
        yield made


@pytest.fixture
def client(nodes):
    made = client_of(nodes)
    made.flushall()
    return made


def client_of(nodes, number=2, **more):
    return redis.Redis(**harness.options_of(nodes, number) | {"socket_timeout": 60} | more, decode_responses=True)


def martlet(*words, check=True):
    done = subprocess.run([MARTLET, *map(str, words)], check=False, capture_output=True, text=True, timeout=300)
    assert (done.returncode == 0) == check, done.stdout + done.stderr
    return done.stdout + done.stderr


def connect(nodes):
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def capture(client, *options, prefix="k:"):
    client.execute_command("STREAM.SET", "events", "CAPTURE", prefix, *options)


def events(client):
    """The events without their numbers, which must be consecutive, and skip far ahead at a gap."""
    entries, last = [fields for _, fields in client.xrange("events")], 0
    for fields in entries:
        number = int(fields.pop("seq"))
        assert last + 1000 < number < 2**53 if fields["event"] == "capture-gap" else number == last + 1, (last, number, fields)
        last = number
    return entries


def names(client):
    return [(fields["event"], fields["key"]) for fields in events(client)]


def settings(client, *group):
    reply = client.execute_command("STREAM.GET", "events", *group)
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))


def test_events_have_the_values_of_each_type(client):
    capture(client, "VALUES", 100)
    client.set("k:s", "text", ex=100)
    client.set("other", 1)
    client.hset("k:h", mapping={"user": "ann", "cart": 3})
    client.rpush("k:l", "a", "b")
    client.sadd("k:m", "x")
    client.zadd("k:z", {"x": 1.5})
    client.set("k:large", "v" * 101)
    client.delete("k:h", "k:none")
    session = {"type": "hash", "value:user": "ann", "value:cart": "3"}
    assert events(client) == [
        {"event": "set", "key": "k:s", "type": "string", "value": "text"},
        {"event": "expire", "key": "k:s"},
        {"event": "hset", "key": "k:h", **session},
        {"event": "rpush", "key": "k:l", "type": "list", "value:0": "a", "value:1": "b"},
        {"event": "sadd", "key": "k:m", "type": "set", "value:x": ""},
        {"event": "zadd", "key": "k:z", "type": "zset", "value:x": "1.5"},
        {"event": "set", "key": "k:large", "type": "string", "omitted": "101"},
        {"event": "del", "key": "k:h", **session}]


def test_an_expired_key_has_one_event_whoever_removes_it(client):
    """Each key is replaced at about the time when the leader would remove it."""
    capture(client, "EVENTS", "x", "VALUES", 100)
    for number in range(60):
        client.set(f"k:{number}", number, px=1)
        time.sleep(0.002)
        client.execute_command(*[("SET", f"k:{number}", 0), ("CACHE.FETCH", f"k:{number}", 60_000), ("PING",)][number % 3])
    wait_until(lambda: client.xlen("events") >= 60, 30, "all keys have expired")
    assert sorted((fields["key"], fields["value"]) for fields in events(client)) == sorted((f"k:{n}", str(n)) for n in range(60))


@pytest.mark.parametrize("mode", ["direct", "relayed"])
def test_expired_fields_and_members_are_named(nodes, client, mode):
    if mode == "relayed":
        client = redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"], decode_responses=True)

    def run(command, key, *words):
        target = {"target_nodes": client.get_node_from_key(key)} if mode == "relayed" else {}
        return client.execute_command(command, key, *words, **target)

    def expiries():
        return [fields for fields in events(client) if fields["event"] in ("hexpired", "sexpired")]

    run("STREAM.SET", "events", "CAPTURE", "k:", "VALUES", 40)
    assert mode in str(run("STREAM.GET", "events"))
    client.hset("k:hash", "stays", 1)
    run("HSETEX", "k:hash", "PX", 50, "FIELDS", 2, "b", 2, "a", 1)
    run("HSETEX", "k:large", "PX", 50, "FIELDS", 1, "a", "v" * 100)
    run("SADDEX", "k:set", "PX", 50, "MEMBERS", 3, "z", "y", "x")
    wait_until(lambda: len(expiries()) == 3, 30, "the elements have expired")
    assert sorted(expiries(), key=lambda fields: fields["key"]) == [
        {"event": "hexpired", "key": "k:hash", "type": "hash", "value:stays": "1", "expired:a": "1", "expired:b": "2"},
        {"event": "hexpired", "key": "k:large", "expired:a": "", "expired-omitted": "117"},
        {"event": "sexpired", "key": "k:set", "expired:x": "", "expired:y": "", "expired-omitted": "51", "expired-unnamed": "1"}]
    client.delete("events")
    client.delete("k:hash")


def test_an_aborted_script_leaves_neither_events_nor_a_rule(client):
    capture(client)
    limit = client.config_get("script-work-limit")["script-work-limit"]
    client.config_set("script-work-limit", 1_000_000)
    try:
        for change in ("'PING'", "'DEL', 'events'", "'STREAM.SET', 'events', 'CAPTURE', 'x:'", "'FLUSHDB'"):
            with pytest.raises(redis.ResponseError, match="Nothing was written"):
                client.eval(f"redis.call('SET', 'k:a', 1) redis.call({change}) redis.call('SET', 'x:a', 1) while true do end", 0)
            client.mset({"k:b": 1, "x:b": 1})
    finally:
        client.config_set("script-work-limit", limit)
    assert names(client) == [("set", "k:b")] * 4


def test_no_event_is_lost_or_repeated_across_a_failover(nodes, client):
    """Fifty writers use a proxy and a follower, and a blocked consumer reads all the time."""
    capture(client, "VALUES", 100, "GROUP", "g", "ACKWAIT", 0)
    leader = leader_of(nodes)
    follower = leader % 3 + 1
    with proxies.running(nodes) as proxy, concurrent.futures.ThreadPoolExecutor(51) as pool:
        def write(number):
            with contextlib.closing(client_of(nodes, follower, **({"port": proxy.port} if number % 2 else {}))) as writer:
                for _ in range(40):
                    writer.incr(f"k:{number}")

        def consume():
            seen, reader = [], client_of(nodes, follower)
            while len(seen) < 2000:
                for _, entries in reader.execute_command("XREADGROUP", "GROUP", "g", "c", "BLOCK", 30_000, "STREAMS", "events", ">"):
                    seen += [(fields["key"], int(fields["value"])) for _, fields in entries]
            return seen

        consumer, writers = pool.submit(consume), [pool.submit(write, number) for number in range(50)]
        wait_until(lambda: client_of(nodes, follower).xlen("events") > 100, 30, "the writers have begun")
        nodes.kill(leader)
        try:
            for writer in writers:
                writer.result()
            seen = consumer.result()
        finally:
            nodes.restart(leader)
    assert all([value for key, value in seen if key == f"k:{number}"] == list(range(1, 41)) for number in range(50))
    nodes.wait_ready()


def test_members_that_expire_keep_their_ttls_through_a_failover(nodes, client):
    """Fifty clients race for each member, so only one of them may be told that it is new."""
    capture(client, "EVENTS", "s")
    leader = leader_of(nodes)
    follower = leader % 3 + 1

    def claim(_):
        with contextlib.closing(client_of(nodes, follower)) as writer:
            return sum(writer.execute_command("SADDEX", "k:seen", "MNX", "EX", 3600, "MEMBERS", 1, number) for number in range(20))

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        assert sum(pool.map(claim, range(50))) == 20
    survivor = client_of(nodes, follower)
    survivor.execute_command("SPEXPIRE", "k:seen", 1000, "MEMBERS", 19, *range(19))
    nodes.kill(leader)
    try:
        wait_until(lambda: names(survivor)[-1] == ("sexpired", "k:seen"), 60, "the new leader removes the members")
        assert survivor.smembers("k:seen") == {"19"}
        assert survivor.execute_command("STTL", "k:seen", "MEMBERS", 1, 19)[0] > 0
    finally:
        nodes.restart(leader)
    nodes.wait_ready()


def test_a_group_counts_the_events_that_trimming_cost_it(client):
    capture(client, "MAXLEN", 5, "GROUP", "g")
    client.mset({f"k:{number}": 1 for number in range(3)})
    (first, _), _ = client.xreadgroup("g", "c", {"events": ">"}, count=2)[0][1]
    client.xack("events", "g", first)
    client.mset({f"k:{number}": 1 for number in range(6)})
    assert settings(client, "GROUP", "g")["missed"] == 3
    assert client.xrange("events", count=1)[0][1]["seq"] == "5"
    client.xreadgroup("g", "c", {"events": ">"}, count=2)
    client.execute_command("XTRIM", "events", "MAXLEN", 0, "DELREF")
    assert settings(client, "GROUP", "g")["missed"] == 8


def test_a_rule_needs_read_permission_for_its_whole_prefix(nodes, client):
    client.execute_command("ACL", "SETUSER", "app", "on", ">secret", "+@all", "~events", "%R~k:*", "%W~w:*", "~one")
    app = client_of(nodes, username="app", password="secret")
    for prefix in ("k", "", "w:", "one"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            capture(app, prefix=prefix)
    with pytest.raises(redis.ResponseError, match="(?i)permission|access"):
        app.eval("return redis.call('STREAM.SET', 'events', 'CAPTURE', '')", 0)
    capture(app, prefix="k:1")
    app.execute_command("STREAM.SET", "events", "GROUP", "capture", "ACKWAIT", 5)


def test_a_rule_with_values_needs_the_commands_that_read_them(nodes, client):
    def become(*rules):
        client.execute_command("ACL", "SETUSER", "worker", "reset", "on", ">secret", "+@connection", "+@stream", *rules)
        # The node of the change has it at once.
        return client_of(nodes, username="worker", password="secret")

    worker = become("~*")
    with pytest.raises(redis.exceptions.NoPermissionError, match="VALUES"):
        capture(worker, "VALUES", 100)
    assert not client.exists("events")
    capture(worker)
    capture(client, "EVENTS", "x", "VALUES", 100)
    capture(worker, "EVENTS", "x", "VALUES", 100, "GROUP", "g")
    # These would inherit VALUES.
    for options, prefix in ((), "other:"), (("EVENTS", "A"), "k:"):
        with pytest.raises(redis.exceptions.NoPermissionError, match="VALUES"):
            capture(worker, *options, prefix=prefix)
    capture(worker, "VALUES", 0)

    for command in "get", "hgetall", "lrange", "smembers", "zrange", "json.get":
        with pytest.raises(redis.exceptions.NoPermissionError, match="VALUES"):
            capture(become("~*", "+@read", f"-{command}"), "VALUES", 100)
    with pytest.raises(redis.exceptions.NoPermissionError, match="VALUES"):
        capture(become("~*", "(+@read ~other:*)"), "VALUES", 100)
    capture(become("~*", "(+@read ~k:*)"), "VALUES", 100)


def test_full_memory_refuses_captured_writes_but_captures_deletions(client):
    capture(client, "VALUES", 100_000)
    client.hset("k:h", "large", "v" * 50_000)
    client.config_set("maxmemory", "8mb")
    try:
        pipeline = client.pipeline(transaction=False)
        for number in range(2000):
            pipeline.hset("k:h", "count", number)
        replies = pipeline.execute(raise_on_error=False)
        done = sum(not isinstance(reply, redis.OutOfMemoryError) for reply in replies)
        assert 100 < done < 200 and client.xlen("events") == done + 1
        client.config_set("maxmemory", "1mb")
        wait_until(lambda: isinstance(client.pipeline(transaction=False).expire("k:h", 100).execute(raise_on_error=False)[0],
                                      redis.OutOfMemoryError), 30, "EXPIRE is refused")
        assert client.delete("k:h") == 1
        assert client.xrevrange("events", count=1)[0][1]["event"] == "del"
    finally:
        client.config_set("maxmemory", 0)


def test_a_key_that_one_command_repeats_is_copied_once(client):
    capture(client, "VALUES", 100)
    client.execute_command("MSET", "k:a", 1, "k:b", 2, "k:a", 3, "k:a", 4)
    assert [(fields["key"], fields["value"]) for fields in events(client)] == [("k:b", "2"), ("k:a", "4")]


def test_full_memory_allows_the_remedies_and_stops_the_copies_of_expiry(client):
    capture(client, "EVENTS", "htd", "VALUES", 1_000_000, "GROUP", "g", "PAUSE", prefix="")
    client.rpush("list", 1)
    client.execute_command("LOCK.ACQUIRE", "lock", "me", "PX", 60_000)
    client.hset("hash", mapping={"large": "v" * 600_000, "short": 1})
    client.execute_command("HPEXPIRE", "hash", 3000, "FIELDS", 1, "short")
    client.config_set("maxmemory", "1mb")
    try:
        wait_until(lambda: client.xlen("events") == 4, 30, "the field has expired")
        assert events(client)[3] == {"event": "hexpired", "key": "hash", "type": "hash", "omitted": "600021", "expired:short": "1"}
        with pytest.raises(redis.OutOfMemoryError):
            client.hdel("hash", "large")
        assert client.lpop("list") == "1"
        client.execute_command("STREAM.SET", "events", "GROUP", "g", "RESUME")
        assert client.xdel("events", client.xrevrange("events", count=1)[0][0]) == 1
        assert client.execute_command("LOCK.RELEASE", "lock", "me") == 1
        client.execute_command("STREAM.SET", "events", "NOCAPTURE", "MAXLEN", 1)
        # The LPOP has opened the queue reserve to this connection.
        client.connection_pool.disconnect()
        with pytest.raises(redis.OutOfMemoryError):
            client.execute_command("STREAM.SET", "new", "MAXLEN", 1)
    finally:
        client.config_set("maxmemory", 0)


def test_full_memory_allows_deleting_a_whole_document(client):
    capture(client, "VALUES", 100)
    client.json().set("k:j", "$", {"a": 1, "b": "v" * 2_000_000})
    client.config_set("maxmemory", "1mb")
    try:
        wait_until(lambda: isinstance(client.pipeline(transaction=False).expire("k:j", 100).execute(raise_on_error=False)[0],
                                      redis.OutOfMemoryError), 30, "EXPIRE is refused")
        with pytest.raises(redis.OutOfMemoryError):
            client.json().delete("k:j", "$.a")
        assert client.json().delete("k:j") == 1
    finally:
        client.config_set("maxmemory", 0)


def test_backup_recovery_and_export_of_a_capture_stream(nodes, client, tmp_path):
    capture(client)
    client.set("k:a", 1)
    martlet("backup", connect(nodes), "--out", tmp_path / "backup")
    assert "capture streams" in martlet("export", connect(nodes), "--out", tmp_path / "dump.rdb", "--allow-loss")
    client.set("k:b", 1)
    client.flushdb()
    flushed = datetime.datetime.now(datetime.UTC).isoformat()
    martlet("restore", tmp_path / "backup", connect(nodes))
    client.set("k:c", 1)
    assert names(client) == [("set", "k:a"), GAP, ("set", "k:c")]
    martlet("restore", tmp_path / "backup", connect(nodes), "--keep-existing")
    assert names(client) == [("set", "k:a"), GAP, ("set", "k:c")]
    used = int(client.xrevrange("events", count=1)[0][1]["seq"])
    martlet("restore", tmp_path / "backup", connect(nodes), "--replace")
    assert names(client) == [("set", "k:a"), GAP] and int(client.xrevrange("events", count=1)[0][1]["seq"]) > used

    data = [nodes.path / f"node-{number}/data" for number in (1, 2, 3)]
    wait_until(lambda: any(end > flushed for end in re.findall(r"recoverable from .* to (\S+)", martlet("recover", *data))), 30,
               "the history of every shard has the flush")
    point = max(word for word in martlet("recover", *data).split() if word.endswith("/db0"))
    martlet("recover", *data, "--before-flush", point, "--out", tmp_path / "recovered")
    client.flushall()
    client.set("k:missed", 1)
    martlet("restore", tmp_path / "recovered", connect(nodes), "--keep-existing")
    client.set("k:d", 1)
    assert names(client) == [("set", "k:a"), ("set", "k:b"), GAP, ("set", "k:d")]
    assert "direct" in str(settings(client)["capture"])

    client.flushall()
    martlet("import", tmp_path / "dump.rdb", connect(nodes))
    capture(client)
    assert names(client) == [("set", "k:a"), GAP]


@pytest.mark.parametrize("kept_count", [0, 1])
def test_a_rule_reports_a_gap_if_a_dump_has_lost_the_last_number(nodes, client, kept_count):
    capture(client)
    client.set("k:a", 1)
    client.execute_command("STREAM.SET", "events", "NOCAPTURE")
    client.xtrim("events", kept_count, approximate=False)
    with redis.Redis(**harness.options_of(nodes, 2)) as binary:
        binary.restore("events", 0, binary.dump("events"), replace=True)
    capture(client)
    client.set("k:b", 1)
    assert names(client) == [("set", "k:a")] * kept_count + [GAP, ("set", "k:b")]


def test_an_ordinary_stream_begins_with_number_one(client):
    client.xadd("events", {"event": "start"})
    capture(client)
    client.set("k:a", 1)
    assert [fields.get("seq") for _, fields in client.xrange("events")] == [None, "1"]
