"""Sharded streams in the numbered databases of the standalone port."""
import concurrent.futures
import contextlib
import datetime
import itertools
import json
import pathlib
import re
import subprocess
import threading
from collections.abc import Callable, Iterator

import harness
import pipelines
import proxies
import pytest
import redis
from harness import MARTLET, LocalCluster, wait_until

SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards-per-node=0")


def martlet(*words: object) -> str:
    done = subprocess.run([MARTLET, *map(str, words)], check=False, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def connect(nodes: LocalCluster) -> str:
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def client_of(nodes: LocalCluster, number: int = 1, db: int = 0) -> redis.Redis:
    return redis.Redis(**harness.options_of(nodes, number) | {"socket_timeout": 60}, decode_responses=True, db=db)


def fill(client: redis.Redis, count: int = 20, name: str = "events", text: str = "") -> list[tuple[str, dict[str, str]]]:
    client.execute_command("STREAM.SET", name, "PARTITIONS", 8, "BY", "user")
    pipeline = client.pipeline(transaction=False)
    for user in range(count):
        pipeline.xadd(name, {"user": user, "text": text})
    ids = pipeline.execute()
    entries = client.xrange(name)
    assert sorted(ids) == sorted(id for id, _ in entries)
    return entries


def stored_keys(nodes: LocalCluster) -> list[int]:
    """The keys of each shard, with the hidden ones."""
    return [shard["keys"] for shard in json.loads(harness.admin(nodes.nodes[0], "/topology")[1])["shards"]]


def await_keys(nodes: LocalCluster, expected: list[int]) -> None:
    wait_until(lambda: stored_keys(nodes) == expected, 30, lambda: f"{stored_keys(nodes)} is {expected}")


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with harness.cluster(3, (*SETTINGS, "cluster.shards=4", "journal.segment-size=4mb", "journal.retention=1d",
                             "journal.retention-min-free=1mb")) as nodes:
        yield nodes


@pytest.fixture
def nodes(cluster: LocalCluster) -> LocalCluster:
    client_of(cluster).flushall()
    return cluster


@pytest.mark.parametrize("number", [2, 3])
def test_resent_requests_stay_behind_a_flush(nodes: LocalCluster, number: int) -> None:
    name = f"unknown-to-{number}"
    fill(client_of(nodes, db=1), name=name)
    client = client_of(nodes, number, db=1)
    client.pipeline(transaction=False).xadd(name, {"user": 1}).flushdb().xadd(name, {"user": 2}).execute()
    assert [fields for _, fields in client.xrange(name)] == [{"user": "2"}]


def test_every_node_and_proxy_serves_and_flushes_a_stream(nodes: LocalCluster) -> None:
    with proxies.running(nodes, "proxy.timeout=60s") as proxy:
        clients = [*(client_of(nodes, number) for number in (1, 2, 3)), redis.Redis(port=proxy.port, decode_responses=True)]
        for client in clients:
            entries = fill(client)
            for other in clients:
                assert (other.xlen("events"), other.xrange("events"), other.type("events")) == (20, entries, "stream")
            assert sorted(client.keys()) == ["events", "{events}:dead"]
            assert client.pipeline(transaction=False).set("before", 1).flushdb().set("after", 1).keys().execute()[-1] == ["after"]
            # They still know the layout, and would append to a partition that the flush had missed.
            for other in clients:
                other.xadd("events", {"user": 1})
                other.xadd("events", {"user": 2})
            assert client.xlen("events") == 8 and client.delete("events", "after") == 2
    await_keys(nodes, [0, 0, 0, 0])


def test_streams_of_one_name_are_separate(nodes: LocalCluster) -> None:
    zero, five = client_of(nodes), client_of(nodes, db=5)
    sharded = redis.RedisCluster(host="127.0.0.1", port=nodes.nodes[0]["cluster_port"])
    for count, client in enumerate((zero, five, sharded), 20):
        fill(client, count)
    pipeline = zero.pipeline(transaction=False)
    for db in (5, 0) * 5:
        pipeline.select(db).xadd("events", {"user": db})
    pipeline.execute()
    assert [client.xlen("events") for client in (zero, five, sharded)] == [25, 26, 22]
    zero.flushdb()
    assert [client.xlen("events") for client in (zero, five, sharded)] == [0, 26, 22]
    zero.flushall()
    assert [client.xlen("events") for client in (zero, five, sharded)] == [0, 0, 22]
    entries = fill(five)
    sharded.flushall()
    assert five.xrange("events") == entries
    await_keys(nodes, [4, 6, 4, 4])


def test_flushall_reaches_the_databases_after_one_with_a_stream(nodes: LocalCluster) -> None:
    for number in (1, 2, 3):
        fill(client_of(nodes, number))
        last = client_of(nodes, number, db=15)
        assert last.set("key", 1) and last.flushall() and last.dbsize() == 0


@pytest.mark.parametrize("command", ["DEL events", "PEXPIRE events 50"])
def test_partitions_end_with_their_stream(nodes: LocalCluster, command: str) -> None:
    fill(client_of(nodes))
    await_keys(nodes, [6, 4, 4, 4])
    assert client_of(nodes, 2).execute_command(command) == 1
    await_keys(nodes, [0, 0, 0, 0])
    assert client_of(nodes).set("events", "free")


def test_refusals_leave_the_stream_intact(nodes: LocalCluster) -> None:
    entries = fill(client_of(nodes))
    for node in nodes.nodes:
        with harness.RawClient("127.0.0.1", node["plain_port"], 60) as raw:
            raw.run("SET", "other", 1)
            for command in ("SET events x", "MSET a 1 events 2", "RENAME other events", "DEL other events", "WATCH events"):
                assert b"sharded stream" in raw.run(*command.split()), command
            for command in ("XADD events * user 1", "XLEN events", "SET events x", "DEL events", "FLUSHDB", "STREAM.SET new PARTITIONS 2 BY f"):
                cause = b"PARTITIONS can't" if "new" in command else b"sharded stream"
                assert cause in raw.run("EVAL", "return redis.call(unpack(ARGV))", 0, *command.split()), command
                assert cause in raw.run("MULTI") + raw.run(*command.split()) + raw.run("EXEC"), command
            assert b"syntax" in raw.run("FLUSHDB", "NOW")
    assert client_of(nodes).xrange("events") == entries and client_of(nodes).dbsize() == 3


def test_a_refused_flushall_clears_no_database(nodes: LocalCluster) -> None:
    client, other = client_of(nodes, db=2), client_of(nodes, db=3)
    entries = fill(client)
    other.set("key", 1)
    replies = client.pipeline().set("a", 1).flushall().get("a").flushall().info("server").execute(raise_on_error=False)
    assert ["sharded stream" in str(reply) for reply in replies] == [False, True, False, True, False]
    assert replies[2] == "1" and "redis_version" in replies[4]
    assert other.get("key") == "1" and client.xrange("events") == entries
    assert other.pipeline().lpop("key").flushall().execute(raise_on_error=False)[1] is True
    await_keys(nodes, [0, 0, 0, 0])


@pytest.mark.parametrize("database", ["whole", "spread", "sharded"])
def test_a_stream_created_during_a_flush_is_whole_or_gone(database: str) -> None:
    settings = (*SETTINGS, "cluster.shards=4", *["plain.database0=sharded"] * (database == "sharded"))
    with harness.cluster(3, settings) as nodes, concurrent.futures.ThreadPoolExecutor(1) as pool:
        if database == "spread":
            martlet("spread", connect(nodes), "--add", "log:")
        home = pipelines.leader_of(nodes)
        paused, live = {1, 2, 3} - {home}
        client, writer = client_of(nodes, home), client_of(nodes, live)
        with nodes.connect(live) as raw:
            old, new = itertools.islice((key for number in range(1000) if b"MOVED" not in raw.run("GET", key := f"log:{number}")), 2)

        def length(name: str) -> int:
            with contextlib.suppress(redis.exceptions.TryAgainError):
                return writer.xlen(name)
            return 0

        writer.execute_command("STREAM.SET", old, "PARTITIONS", 1, "BY", "user")
        writer.xadd(old, {"user": 1})
        # The flush waits for the paused node's shard, while a partition is created on one that it has passed.
        nodes.pause(paused)
        try:
            flush = pool.submit(client.flushall)
            wait_until(lambda: length(old) == 0, 30, "the live node's shard is flushed")
            writer.execute_command("STREAM.SET", new, "PARTITIONS", 1, "BY", "user")
            # The writer's node caches the layout.
            length(new)
        finally:
            nodes.resume(paused)
        assert flush.result() and not client.exists(old)
        added = writer.xadd(new, {"user": 1})
        assert client.xrange(new) == [(added, {"user": "1"})]
        assert client.flushdb() and client.dbsize() == 0
        await_keys(nodes, [0, 0, 0, 0])


def wait_blocked(client: redis.Redis) -> None:
    wait_until(lambda: client.info("clients")["blocked_clients"] > 0, 30, "the reader blocks")


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_blocked_reader_follows_the_creation_of_its_stream(nodes: LocalCluster, number: int) -> None:
    client = client_of(nodes, number)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        read = pool.submit(client.xread, {"awaited": "$"}, block=20_000)
        wait_blocked(client)
        client_of(nodes).execute_command("STREAM.SET", "awaited", "PARTITIONS", 8, "BY", "user")
        added = client_of(nodes).xadd("awaited", {"user": 1})
        assert read.result() == [["awaited", [(added, {"user": "1"})]]]


@pytest.mark.parametrize("deletion", ["DEL tailed", "FLUSHDB"])
def test_blocked_readers_outlast_a_deletion_as_on_an_ordinary_stream(nodes: LocalCluster, deletion: str) -> None:
    client, other = client_of(nodes, 2), client_of(nodes, 3)

    def read_through_deletion(read: Callable[[], object], then: Callable[[], object]) -> object:
        """A deletion that stalls for a second gives TRYAGAIN, so the verdict allows three attempts."""
        for _ in range(3):
            client.delete("tailed")
            fill(client, name="tailed")
            client.xgroup_create("tailed", "workers")
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                future = pool.submit(read)
                wait_blocked(other)
                client.execute_command(deletion)
                then()
            if not isinstance(future.exception(), redis.exceptions.TryAgainError):
                break
        return future.exception() or future.result()

    refusal = read_through_deletion(lambda: other.xreadgroup("workers", "ann", {"tailed": ">"}, block=20_000), lambda: None)
    assert "NOGROUP" in str(refusal)
    # It is ahead of every shard's clock.
    added = "99999999999999-0"
    entries = read_through_deletion(lambda: other.xread({"tailed": "$"}, block=20_000), lambda: client.xadd("tailed", {"user": 1}, id=added))
    assert entries == [["tailed", [(added, {"user": "1"})]]]


@pytest.mark.parametrize("flushed", ["name", "partitions"])
def test_the_flush_of_one_node_deletes_a_stream_as_a_whole(flushed: str) -> None:
    with harness.cluster(3, (*SETTINGS, "cluster.shards=3", "plain.database0=sharded")) as nodes:
        client = client_of(nodes, 3)
        with nodes.connect(1) as first, nodes.connect(2) as second:
            name, kept = itertools.islice((key for number in range(99) if b"MOVED" not in first.run("GET", key := f"log:{number}")), 2)
            fill(client, name=name)
            client.execute_command("STREAM.SET", kept, "PARTITIONS", 1, "BY", "user")
            assert (first if flushed == "name" else second).run("FLUSHALL") == b"+OK\r\n"
        assert sorted(client.keys()) == ([] if flushed == "name" else [kept, f"{{{kept}}}:dead"])
        # This node still has the layout.
        added = [client.xadd(name, {"user": user}) for user in range(16)]
        assert [id for id, _ in client_of(nodes, 2).xrange(name)] == added
        fill(client, name="other")
        assert client.flushdb() and client.keys() == []
        await_keys(nodes, [0, 0, 0])


def test_flushdb_deletes_many_streams(nodes: LocalCluster) -> None:
    client = client_of(nodes, db=7)
    for number in range(40):
        client.execute_command("STREAM.SET", number, "PARTITIONS", 2, "BY", "user")
    assert client.flushdb() and client.keys() == []


def test_only_spread_rules_postpone_an_entry_behind_a_future_id() -> None:
    with harness.cluster(1, (*SETTINGS, "cluster.shards=2")) as nodes:
        client = client_of(nodes)

        def refusals(key: str) -> list[bool]:
            pipeline = client.pipeline().eval("redis.call('xadd', KEYS[1], (redis.call('time')[1] + 30) .. '000-0', 'f', 1)", 1, key)
            pipeline.execute_command("XADD", key, "DELAY", 10, "*", "f", 1)
            pipeline.execute_command("STREAM.EVERY", key, "tick", 1000, "*", "f", 1)
            return [isinstance(reply, redis.ResponseError) for reply in pipeline.execute(raise_on_error=False)]

        assert refusals("log:before") == [False, True, True]
        martlet("spread", connect(nodes), "--add", "log:")
        assert refusals("log:after") == [False, False, False]


def test_the_status_names_the_stream_and_its_database(nodes: LocalCluster) -> None:
    client = client_of(nodes, db=5)
    fill(client)
    client.xgroup_create("events", "audit", 0)

    def listed() -> list[tuple[object, ...]]:
        streams = json.loads(harness.admin(nodes.nodes[0], "/topology")[1]).get("streams", [])
        return [(stream.get("key"), stream.get("database"), stream["lag"]) for stream in streams]

    wait_until(lambda: listed() == [("events", 5, 20)], 30, lambda: f"{listed()} has the stream")


def test_a_quota_bounds_the_partitions_on_every_shard(nodes: LocalCluster) -> None:
    client = client_of(nodes, db=5)
    fill(client)
    client.config_set("maxmemory-databases", "5:noeviction:1mb")

    def is_full() -> bool:
        pipeline = client.pipeline(transaction=False)
        for user in range(20):
            pipeline.xadd("events", {"user": user, "text": "x" * 20_000})
        return all("quota" in str(reply) for reply in pipeline.execute(raise_on_error=False))

    try:
        wait_until(is_full, 30, "all partitions refuse entries")
    finally:
        client.config_set("maxmemory-databases", "")


def test_backup_export_and_recovery(nodes: LocalCluster, tmp_path: pathlib.Path) -> None:
    entries = {db: fill(client_of(nodes, db=db), 20 + db) for db in (0, 9)}
    martlet("backup", connect(nodes), "--out", tmp_path / "backup")
    martlet("export", connect(nodes), "--out", tmp_path / "dump.rdb", "--allow-loss")
    with harness.cluster(1, ("cluster.shards=3", "cluster.shards-per-node=0")) as target:
        for words in (("restore", tmp_path / "backup"), ("import", tmp_path / "dump.rdb")):
            martlet(*words, connect(target))
            assert {db: client_of(target, db=db).xrange("events") for db in entries} == entries
            client_of(target).flushall()
        martlet("restore", tmp_path / "backup", connect(target), "--db", 9, "--match", "events")
        assert [client_of(target, db=db).xlen("events") for db in entries] == [0, 29]

    data = [nodes.path / f"node-{number}/data" for number in (1, 2, 3)]
    client_of(nodes, db=9).flushdb()
    flushed = datetime.datetime.now(datetime.UTC).isoformat()
    wait_until(lambda: any(end > flushed for end in re.findall(r"recoverable from .* to (\S+)", martlet("recover", *data))), 30,
               "the history of every shard has the flush")
    point = max(word for word in martlet("recover", *data).split() if word.endswith("/db9"))
    martlet("recover", *data, "--before-flush", point, "--out", tmp_path / "recovered")
    martlet("restore", tmp_path / "recovered", connect(nodes), "--keep-existing")
    assert {db: client_of(nodes, db=db).xrange("events") for db in entries} == entries


def test_streams_survive_changes_of_spread_rules(nodes: LocalCluster) -> None:
    client = client_of(nodes)
    entries = {name: fill(client, name=name) for name in ("events", "log:old")}
    for change, reader in (("--add", client_of(nodes, 2)), ("--remove", client_of(nodes, 3))):
        martlet("spread", connect(nodes), change, "log:")
        entries |= {name: fill(client, name=name) for name in (f"log:{change}", f"home:{change}")}
        for name, expected in entries.items():
            with pytest.raises(redis.ResponseError, match="sharded stream"):
                reader.eval("return redis.call('del', ARGV[1])", 0, name)
            assert reader.xrange(name) == expected and reader.xlen(f"{{{name}}}:dead") == 0
    assert all(client.delete(name) for name in entries)
    await_keys(nodes, [0, 0, 0, 0])


def test_fifty_connections_lose_no_job_when_a_node_dies(nodes: LocalCluster) -> None:
    victim = pipelines.leader_of(nodes)
    survivors = [number for number in (1, 2, 3) if number != victim]
    added, done = set(), set()
    killed = concurrent.futures.Future()

    def work(user: int) -> None:
        client = client_of(nodes, survivors[user % 2])
        client.execute_command("STREAM.SET jobs PARTITIONS 4 BY user GROUP g ACKWAIT 600000")
        ready.wait(60)
        for number in range(8):
            if number == 7:
                killed.result(60)
            job = f"{user}:{number}"
            client.pipeline(transaction=False).set(job, "input").xadd("jobs", {"user": user, "job": job}).execute()
            added.add(job)
            [[_, [(id, fields)]]] = client.xreadgroup("g", str(user), {"jobs": ">"}, count=1, block=50_000)
            assert client.getdel(fields["job"]) == "input" and client.xack("jobs", "g", id) == 1
            done.add(fields["job"])

    ready = threading.Barrier(50)
    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        futures = [pool.submit(work, user) for user in range(50)]
        wait_until(lambda: added, 60, "jobs are running")
        killed.set_result(nodes.kill(victim))
        for future in futures:
            future.result()
    nodes.start()
    nodes.wait_ready(60)
    assert len(done) == 400 and client_of(nodes, victim).xpending("jobs", "g")["pending"] == 0


def test_partitions_survive_splits_and_restarts() -> None:
    with harness.cluster(3, (*SETTINGS, "cluster.shards=1", "cluster.join-delay=1s", "cluster.balance-period=1s",
                             "cluster.split-size=1mb")) as nodes:
        # Database 12 goes to the child of each split, and database 0 stays with the parent.
        entries = {12: fill(client_of(nodes, db=12)), 0: fill(client_of(nodes), 400, text="x" * 8000)}
        wait_until(lambda: len(stored_keys(nodes)) >= 4, 120, "the shard and both halves split")
        assert {db: client_of(nodes, 2, db).xrange("events") for db in entries} == entries
        for number in (1, 2, 3):
            with contextlib.closing(client_of(nodes, number)) as node:
                node.save()
        for number in (1, 2, 3):
            nodes.kill(number)
        nodes.start()
        nodes.wait_ready(60)
        assert {db: client_of(nodes, 3, db).xrange("events") for db in entries} == entries
        client_of(nodes).flushall()
        wait_until(lambda: not any(stored_keys(nodes)), 30, "no partition is left")


def test_creation_that_failed_at_full_memory_can_be_repeated_on_an_idle_shard() -> None:
    create = ("STREAM.SET", "events", "PARTITIONS", 16, "BY", "user", "GROUP", "workers")
    with harness.cluster(1, ("cluster.shards=3",)) as nodes:
        client = client_of(nodes)

        def refusal(*words: object) -> str:
            try:
                client.execute_command(*words)
            except redis.ResponseError as error:
                return str(error)
            return ""

        client.config_set("maxmemory", 1)
        nodes.wait_reported()
        wait_until(lambda: "maxmemory" in refusal("SET", "key", "value"), 60, "memory is full")
        assert refusal(*create).startswith("UNCERTAIN")
        client.config_set("maxmemory", 0)
        nodes.wait_reported()
        # No write follows, so the time of the shard's last entry stays that of the failed attempt.
        assert refusal(*create) == ""
        assert client.xadd("events", {"user": 1}) and client.xlen("events") == 1
