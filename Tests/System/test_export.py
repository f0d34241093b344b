"""`martlet export` writes files that real servers load, and reports whatever they don't preserve.

MARTLET_EXPORT_KEYS sets the size of the round trip. MARTLET_EXPORT_SERVERS adds servers to the installed redis-server, as
in "redis-8.8=/opt/redis/redis-server valkey-9.1=/opt/valkey/valkey-server"; each loads its format and the default one.
"""
import contextlib
import json
import os
import socket
import subprocess
import tarfile
import threading

import pytest
import redis

import harness
import released
from key_contents import comparable
from mixed_keys import FILL
from released import LATER

KEY_COUNT = int(os.environ.get("MARTLET_EXPORT_KEYS", 3000))
SECONDS = 120 + KEY_COUNT // 1000
NEWER = [tuple(server.split("=", 1)) for server in os.environ.get("MARTLET_EXPORT_SERVERS", "").split()]
LOADERS = list(dict.fromkeys([("redis-7.0", "redis-server"), *(("redis-7.0", path) for _, path in NEWER), *NEWER]))
LIBRARY = "#!lua name=billing\nredis.register_function('rate', function() return 7 end)"
DATABASES = (0, 5, 15)
# DEBUG DIGEST covers only whether a key expires.
HASH_DEADLINES = """
local sum = ''
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do sum = redis.sha1hex(sum .. redis.call('PEXPIRETIME', 'key:' .. n)) end
return sum
"""


def martlet(*words, status=0):
    done = subprocess.run([harness.MARTLET, *map(str, words)], capture_output=True, timeout=SECONDS)
    assert done.returncode == status, done.stderr.decode()
    return done


def reported(done):
    """Maps each warning to the keys listed below it."""
    blocks = [block.splitlines() for block in done.stderr.decode().split("martlet: ")[1:]]
    return {lines[0]: sorted(line.split("'")[1] for line in lines[1:] if "'" in line) for lines in blocks}


def keys_with(text, done):
    return [key for warning, keys in reported(done).items() if text in warning for key in keys]


def client_at(port, **options):
    return redis.Redis("127.0.0.1", port, protocol=2, socket_timeout=SECONDS, **options)


def run(client, *lines):
    return [client.execute_command(*line.split()) for line in lines][-1]


@contextlib.contextmanager
def server_on(file, program="redis-server", **options):
    with harness.redis_server("--dir", str(file.parent), "--dbfilename", file.name, "--enable-debug-command", "yes",
                              "--sanitize-dump-payload", "yes", program=program) as (port, _):
        with client_at(port, **options) as client:
            harness.wait_until(lambda: not client.info("persistence")["loading"], SECONDS, "the file is loaded")
            yield client


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(1, (*harness.CALM, "cluster.shards=2")) as nodes:
        yield nodes


@pytest.fixture
def plain(nodes):
    with client_at(nodes.nodes[0]["plain_port"]) as client:
        run(client, "FLUSHALL", "FUNCTION FLUSH")
        yield client


@pytest.fixture
def sharded(nodes):
    with client_at(nodes.nodes[0]["cluster_port"]) as client:
        client.flushall()
        yield client


@pytest.fixture
def connect(nodes, plain, sharded):
    """The option that names the emptied cluster."""
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


@pytest.fixture
def out(tmp_path):
    return tmp_path / "out.rdb"


def batches(client):
    """Yields ranges of key numbers, each with its database selected."""
    for first in range(0, KEY_COUNT, 1000):
        client.select(DATABASES[first // 1000 % len(DATABASES)])
        yield first, min(first + 1000, KEY_COUNT) - 1
    client.select(0)


def stream_state(client, key):
    return comparable(run(client, f"XINFO STREAM {key} FULL COUNT 0"))


def state_of(file, program):
    with server_on(file, program) as client:
        return ([(client.eval(HASH_DEADLINES, 0, first, last), stream_state(client, f"key:{first}"))
                 for first, last in batches(client)],
                stream_state(client, "stream"), stream_state(client, "empty"), client.fcall("rate", 0),
                run(client, "DEBUG DIGEST"))


def test_round_trip_from_redis_ends_with_equal_data(connect, tmp_path):
    original = tmp_path / "original.rdb"
    with server_on(original) as source:
        for first, last in batches(source):
            source.eval(FILL, 0, first, last, LATER)
        source.mset({"": "", "12": "007", b"\0\xff": os.urandom(600_000)})
        source.rpush("list", *range(2000), "x" * 20_000)
        source.sadd("set", *range(2000))
        source.zadd("zset", {f"m{number}": number / 7 for number in range(2000)})
        source.hset("hash", mapping={number: "v" * 70 for number in range(2000)})
        run(source, *(f"XADD stream * n {number}" for number in range(300)), "XGROUP CREATE stream g 0",
            "XREADGROUP GROUP g a COUNT 120 STREAMS stream >", "XGROUP CREATECONSUMER stream g idle",
            "XGROUP CREATE empty g $ MKSTREAM", "PFADD visitors a b c", "GEOADD places 13.4 52.5 berlin")
        source.function_load(LIBRARY)
        source.save()
    martlet("import", original, connect)
    for form, program in LOADERS:
        if not (tmp_path / form).exists():
            done = martlet("export", connect, "--format", form, "--out", tmp_path / form)
            assert f"{KEY_COUNT + 11} keys, 1 function library" in done.stdout.decode()
        assert state_of(tmp_path / form, program) == state_of(original, program), (form, program)


def test_cluster_backup_and_standard_output_agree(connect, plain, out, tmp_path):
    for database in DATABASES:
        plain.select(database)
        plain.mset({number: os.urandom(20_000) for number in range(15)})
    plain.function_load(LIBRARY)
    martlet("backup", connect, "--out", tmp_path / "backup")
    martlet("export", connect, "--out", out)
    assert out.stat().st_size > 900_000
    with server_on(out) as client:
        digest = run(client, "DEBUG DIGEST")
    for source in (connect, tmp_path / "backup"):
        out.write_bytes(martlet("export", source, "--out", "-").stdout)
        with server_on(out) as client:
            assert run(client, "DEBUG DIGEST") == digest and client.fcall("rate", 0) == 7


@pytest.mark.parametrize("release", released.RELEASES)
def test_backup_of_a_release(release, out, tmp_path):
    with tarfile.open(released.archive_of(release)) as archive:
        (tmp_path / "backup").write_bytes(archive.extractfile("backup").read())
        expected = json.load(archive.extractfile("contents.json"))
    done = martlet("export", tmp_path / "backup", "--out", out, "--allow-loss")
    assert keys_with("field TTLs", done) == ["wide", "wide"]
    assert all(name.encode() in done.stderr for name in expected.pop("parameter"))
    with server_on(out, decode_responses=True) as client:
        read = {"string": client.get, "list": lambda key: client.lrange(key, 0, -1),
                "set": lambda key: sorted(client.smembers(key)), "stream": client.xrange,
                "zset": lambda key: client.zrange(key, 0, -1, withscores=True),
                "hash": lambda key: sorted(client.hgetall(key).items())}
        for name, (kind, deadline, value) in expected.items():
            database, key = name.split(" ", 1)
            client.select(database)
            assert client.pexpiretime(key) == deadline, name
            assert json.loads(json.dumps(read[kind](key))) == (value[0] if kind in ("hash", "stream") else value), name


def test_every_loss_is_reported_and_the_rest_loads(connect, plain, out):
    run(plain, "LOCK.ACQUIRE lock me PX 3600000", "RATE.LIMIT rate 2 3600000", "CACHE.FETCH leased 3600000",
        "HSET hash a 1 b 2", f"HPEXPIREAT hash {LATER} FIELDS 1 a", "XADD late 1-1 n 1", f"XADD late AT {LATER} * n 2",
        "STREAM.SET capped MAXLEN 5", "XADD produced IDMP p 1 * n 1", "XADD odd * n " + "x" * 16_378,
        "STREAM.SET jobs GROUP g ACKWAIT 3600000", "XADD jobs 1-1 n 1", "XREADGROUP GROUP g a STREAMS jobs >",
        "XNACK jobs g FATAL IDS 1 1-1", "STREAM.REDRIVE jobs", "ACL SETUSER alice", f"SADDEX tags PXAT {LATER} MEMBERS 1 a")
    run(plain, f"CACHE.FILL cached {int(run(plain, 'CACHE.FETCH cached 3600000')[1])} v PX 3600000 STALE 1000")
    plain.pipeline().execute_command("ONCE", "once", "PX", 3_600_000).incr("paid").execute()
    plain.script_load("return 1")
    done = martlet("export", connect, "--out", out, "--quiet", status=65)
    for text, key in {"locks": "lock", "rate limits": "rate", "ONCE": "once", "field TTLs": "hash", "delayed": "late",
                      "retention": "capped", "IDMP": "produced", "exact size": "odd", "work queues": "jobs",
                      "redriven": "jobs", "stale": "cached", "member TTLs": "tags"}.items():
        assert keys_with(text, done) == [key], text
    assert b"alice" in done.stderr and b"1 cached script" in done.stderr
    with server_on(out) as client:
        assert set(client.keys()) == set(plain.keys()) - {b"lock", b"rate", b"once"}
        assert client.hgetall("hash") == plain.hgetall("hash") and client.get("cached") == b"v"
        for key in ("late", "odd", "jobs", "produced"):
            assert client.xrange(key) == plain.xrange(key)


def test_member_ttls_survive_an_export_and_a_dump(connect, plain, out):
    run(plain, "SADD s a b 3", f"SPEXPIREAT s {LATER} MEMBERS 1 a", f"SPEXPIREAT s {LATER + 9} MEMBERS 1 3")
    payload = plain.dump("s")
    martlet("export", connect, "--format", "redis-8.12", "--out", out)
    assert out.read_bytes().startswith(b"REDIS0017")
    plain.flushall()
    martlet("import", out, connect)
    plain.restore("restored", 0, payload)
    for key in ("s", "restored"):
        assert run(plain, f"SPEXPIRETIME {key} MEMBERS 3 a b 3") == [LATER, -1, LATER + 9]


@pytest.mark.parametrize("form, header", [("redis-7.4", b"REDIS0012"), ("redis-8.8", b"REDIS0014"),
                                          ("valkey-9.1", b"VALKEY080")])
def test_newer_formats_keep_more(form, header, connect, plain, out):
    run(plain, "HSET h a 1 b 2 c 3", f"HPEXPIREAT h {LATER} FIELDS 1 a", f"HPEXPIREAT h {LATER + 9} FIELDS 1 c",
        "XADD s 1-1 n 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g a STREAMS s >", "XGROUP CREATECONSUMER s g idle")
    if form != "redis-7.4":
        run(plain, "XADD s * n " + "x" * 16_378)
    if form == "redis-8.8":
        first = run(plain, "XNACK s g FAIL IDS 1 1-1", "XCFGSET s IDMP-DURATION 3600", "XADD s IDMP p 1 * n 1")
    expected = stream_state(plain, "s")

    def check(client):
        assert run(client, "HPEXPIRETIME h FIELDS 3 a b c") == [LATER, -1, LATER + 9]
        assert stream_state(client, "s") == expected
        assert client.xinfo_consumers("s", "g")[1]["inactive"] == -1
        if form == "redis-8.8":
            assert run(client, "XADD s IDMP p 1 * n 1") == first

    martlet("export", connect, "--format", form, "--out", out)
    assert out.read_bytes().startswith(header)
    plain.flushall()
    martlet("import", out, connect)
    check(plain)
    for program in (program for name, program in NEWER if name == form):
        with server_on(out, program) as client:
            check(client)


@pytest.mark.parametrize("form, program", LOADERS)
def test_returned_and_held_back_jobs_stay_claimable(form, program, connect, plain, out):
    run(plain, "STREAM.SET jobs GROUP g ACKWAIT 3600000 PERKEY user 1", "XGROUP CREATE s g 0 MKSTREAM")
    for key in ("jobs", "s"):
        run(plain, *(f"XADD {key} {number}-1 user {user}" for number, user in enumerate("aabc", 1)),
            f"XREADGROUP GROUP g a STREAMS {key} >", f"XNACK {key} g FAIL IDS 1 3-1", f"XACK {key} g 4-1")
    assert plain.xpending("jobs", "g")["pending"] == 2
    assert "jobs" in keys_with("XAUTOCLAIM", martlet("export", connect, "--format", form, "--out", out, status=65))
    with server_on(out, program) as client:
        for key in ("jobs", "s"):
            assert client.xautoclaim(key, "g", "b", 0, justid=True) == [b"1-1", b"2-1", b"3-1"]


@pytest.mark.parametrize("form, program", LOADERS)
def test_sharded_stream_is_merged_and_its_group_skips_nothing(form, program, connect, sharded, out):
    run(sharded, "STREAM.SET events PARTITIONS 4 BY user", "XGROUP CREATE events g 0", "XGROUP CREATE events done 0")
    added = {sharded.xadd("events", {"user": number, "text": "t" * 1000}) for number in range(100)}
    taken = {entry for entry, _ in sharded.xreadgroup("g", "a", {"events": ">"}, count=10)[0][1]}
    while sharded.xreadgroup("done", "a", {"events": ">"}, noack=True):
        pass
    sharded.pexpireat("events", LATER)
    done = martlet("export", connect, "--format", form, "--out", out, status=65)
    assert "events" in keys_with("merged", done) and not keys_with("between snapshots", done)
    with server_on(out, program) as client:
        assert set(client.keys()) == set(sharded.keys())
        assert client.xrange("events") == sharded.xrange("events") and client.pexpiretime("events") == LATER
        assert {entry["message_id"] for entry in client.xpending_range("events", "g", "-", "+", 100, "a")} == taken
        assert {entry for entry, _ in client.xreadgroup("g", "b", {"events": ">"})[0][1]} >= added - taken
        assert not client.xreadgroup("done", "b", {"events": ">"})


def test_keyspaces_never_share_a_database(connect, plain, sharded, out):
    plain.set("k", "whole")
    sharded.set("k", "sharded")
    assert b"--sharded-db" in martlet("export", connect, "--out", out, status=64).stderr
    assert not list(out.parent.iterdir())
    martlet("export", connect, "--out", out, "--sharded-db", 9)
    with server_on(out) as client:
        assert (client.get("k"), run(client, "SELECT 9", "GET k")) == (b"whole", b"sharded")


def relay_losing_a_snapshot(listener, nodes, on_loss):
    """Relays to the node, but once claims that a partly read snapshot is gone."""
    connection, _ = listener.accept()
    with connection, connection.makefile("rb") as requests, nodes.connect(timeout=SECONDS) as node:
        while header := requests.readline():
            words = [requests.read(int(requests.readline()[1:]) + 2)[:-2].decode() for _ in range(int(header[1:]))]
            if words == ["CLUSTER", "SLOTS"]:
                reply = b"*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n" % listener.getsockname()[1]
            elif words[0] == "BACKUP.READ" and int(words[3]) > 1_200_000:
                on_loss()
                reply = b"-NOSNAPSHOT\r\n"
            else:
                reply = node.run(*words)
            connection.sendall(reply)


@pytest.mark.parametrize("is_piped", [False, True])
def test_restarted_shard_replaces_its_first_attempt(is_piped, nodes, connect, plain, out):
    run(plain, "SET first 1", "SELECT 15")
    plain.mset({number: b"v" * 50_000 for number in range(40)})
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=relay_losing_a_snapshot, args=(listener, nodes, lambda: plain.delete(*range(1, 40))),
                         daemon=True).start()
        done = martlet("export", f"--connect=127.0.0.1:{listener.getsockname()[1]}", "--out", "-" if is_piped else out)
    if is_piped:
        out.write_bytes(done.stdout)
    assert b" 2 keys, 0 function" in done.stdout + done.stderr and out.stat().st_size < 51_000
    with server_on(out) as client:
        assert (client.keys(), run(client, "SELECT 15", "KEYS *")) == ([b"first"], [b"0"])


def test_failures_leave_no_file_and_overwrite_none(connect, out, tmp_path):
    backup = tmp_path / "backup.partial"
    martlet("backup", connect, "--out", backup)
    whole = backup.read_bytes()
    for target in (backup, tmp_path / "backup"):
        assert b"already exists" in martlet("export", backup, "--out", target, status=64).stderr
    assert backup.read_bytes() == whole
    for option, text in (("--format=redis-6", b"redis-7.0"), ("--sharded-db=-1", b"database number"),
                         ("--rate=1mb", b"not for a backup")):
        assert text in martlet("export", backup, option, "--out", out, status=64).stderr
    backup.write_bytes(whole[:-1])
    assert b"truncated" in martlet("export", backup, "--out", out, "--allow-loss", status=65).stderr
    assert list(tmp_path.iterdir()) == [backup]
