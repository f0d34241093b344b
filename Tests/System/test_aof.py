"""A node takes over the append-only files of Redis, and martlet hand-back returns the directory."""
import contextlib
import os
import random
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import pytest
import redis

import harness
from harness import request, wait_until
from released_programs import LAST_RELEASE, program_of
from test_redis_server import connect, files_of, own_listeners, run, running

AOF = ("--appendonly", "yes", "--appendfsync", "always")
MANIFEST = Path("data/appendonlydir/appendonly.aof.manifest")
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"


@pytest.fixture
def port(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("data").mkdir()
    return harness.free_base_port()


@contextlib.contextmanager
def killed_redis(*options, program="redis-server"):
    """Yields the port of a Redis on the directory data, which then gets no chance to save."""
    with harness.redis_server("--dir", str(Path("data").absolute()), *options, program=program) as (port, pid):
        wait_until(lambda: not connect(port).info("persistence")["loading"], 60, "Redis loads its files")
        yield port
        os.kill(pid, signal.SIGKILL)


def raw_client(port, db=0):
    client = redis.Redis("127.0.0.1", port, db=db, socket_timeout=120, protocol=2)
    client.response_callbacks.clear()
    return client


def stream_state(reply):
    """Omits when consumers were last seen, which an AOF doesn't record."""
    fields = dict(zip(reply[::2], reply[1::2], strict=True))
    names = b"length last-generated-id max-deleted-entry-id entries-added entries name last-delivered-id entries-read pending".split()
    return [fields.get(name) for name in names], [stream_state(part) for part in fields.get(b"groups", fields.get(b"consumers", []))]


def state(port):
    found = {"functions": sorted(library[-1] for library in raw_client(port).execute_command("FUNCTION LIST WITHCODE"))}
    for db in range(4):
        call = raw_client(port, db).execute_command
        for key in call("KEYS", "*"):
            value = {
                b"string": lambda: call("PFCOUNT", key) if call("GETRANGE", key, 0, 3) == b"HYLL" else call("GET", key),
                b"list": lambda: call("LRANGE", key, 0, -1),
                b"set": lambda: sorted(call("SMEMBERS", key)),
                b"zset": lambda: [(member, float(score)) for member, score in pairs(call("ZRANGE", key, 0, -1, "WITHSCORES"))],
                b"hash": lambda: dict(pairs(call("HGETALL", key))),
                b"stream": lambda: stream_state(call("XINFO", "STREAM", key, "FULL", "COUNT", 0)),
            }[call("TYPE", key)]()
            found[db, key] = value, call("PEXPIRETIME", key)
    return found


def pairs(reply):
    return zip(reply[::2], reply[1::2], strict=True)


WRITES = """SET s{a} {n}|SET s{a} {n} EX 9000|INCRBYFLOAT s{a} 0.25|APPEND s{a} 1|GETEX s{a} PERSIST|GETDEL s{a}|MSET s{a} 1 s{b} 2|SETBIT b{a} {n} 1
    BITOP XOR b{a} b{a} b{b}|RPUSH l{a} {n} {b}|BLPOP l{a} 0.001|LMOVE l{a} l{b} LEFT RIGHT|SORT l{a} BY s* GET s* GET # STORE o{b}|SADD t{a} {n} {b}
    SPOP t{a}|SUNIONSTORE t{a} t{a} t{b}|HSET h{a} f{b} {n}|HINCRBYFLOAT h{a} f{b} 1.5|ZADD z{a} {n} m{b}|ZINCRBY z{a} 0.1 m{b}|ZPOPMIN z{a}
    GEOADD g{a} {a} {b} m{n}|PFADD p{a} {n}|PFCOUNT p{a}|XADD x{a} * f {n}|XADD x{a} * f {n}|XADD x{a} MAXLEN ~ 5 LIMIT 50 * f {n}
    XGROUP CREATE x{a} g 0 MKSTREAM|XREADGROUP GROUP g c{b} COUNT 2 STREAMS x{a} >|XAUTOCLAIM x{a} g c{b} 0 0 COUNT 1|EXPIRE x{a} 9000
    EXPIRE h{a} 9000|RENAME l{a} l{b}|UNLINK z{a}""".replace("\n", "|").split("|")
BETWEEN_DATABASES = ["MOVE h{a} {b}", "COPY x{a} x{b} DB {b} REPLACE", "SWAPDB {a} {b}", "FLUSHDB"]


def write(port, seed, count=400, extra=()):
    draw = random.Random(seed)
    for db in (0, 1):
        client = raw_client(port, db)
        for _ in range(count // 20):
            batch = client.pipeline(transaction=draw.random() < 0.3)
            for line in draw.choices([*WRITES, *extra], [4] * len(WRITES) + [1] * len(extra), k=10):
                batch.execute_command(*line.format(a=draw.randrange(3), b=draw.randrange(3), n=draw.randrange(1000)).split())
            batch.execute(raise_on_error=False)
        client.eval("redis.call('INCR', KEYS[1]) redis.call('RPUSH', KEYS[2], 'script')", 2, "rounds", "l0")
    client.execute_command("FUNCTION", "LOAD", "REPLACE", LIBRARY % (f"lib{seed}", f"f{seed}"))


def rewrite(port):
    connect(port).bgrewriteaof()
    wait_until(lambda: not connect(port).info("persistence")["aof_rewrite_in_progress"], 60, "the rewrite")


@pytest.mark.parametrize("options", [AOF, (*AOF, "--aof-use-rdb-preamble", "no"), ()], ids=["preamble", "commands", "rdb"])
def test_there_and_back_twice(port, options):
    flags, expected = f"--port {port} --dir data --node.loops 1 {' '.join(options)}", None
    for seed in (10, 20):
        with killed_redis(*options) as source:
            assert expected in (None, state(source))
            write(source, seed, extra=BETWEEN_DATABASES)
            if options:
                rewrite(source)
            write(source, seed + 1, extra=BETWEEN_DATABASES)
            if not options:
                connect(source).save()
        with killed_redis(*options) as source:
            expected = state(source)
        with running(f"redis-server {flags}"):
            assert state(port) == expected
            write(port, seed + 2)
            expected = state(port)
            assert run(f"hand-back {flags}")[0] == 73
        older = set(files_of("data").values())
        status, text = run(f"hand-back {flags}")
        assert status == 0 and f"before-hand-back.{seed // 10}" in text, text
        assert all(contents in files_of("data").values() for contents in older if contents.startswith((b"REDIS", b"*")))
    for last in ((), AOF):
        with killed_redis(*last) as source:
            assert state(source) == expected


def log(*lines):
    return b"".join(request(line.split()) for line in lines)


def write_parts(*parts):
    MANIFEST.parent.mkdir(exist_ok=True)
    MANIFEST.write_text("".join(f"file appendonly.aof.{number}.incr.aof seq {number} type i\n" for number in range(1, len(parts) + 1)))
    for number, part in enumerate(parts, 1):
        MANIFEST.with_name(f"appendonly.aof.{number}.incr.aof").write_bytes(part)


def test_a_single_file_with_a_preamble_and_deadlines_that_have_passed(port):
    with killed_redis() as source:
        client = connect(source)
        assert client.set("restored", "value")
        payload = raw_client(source).dump("restored")
        client.function_load(LIBRARY % ("kept", "f"))
        libraries = raw_client(source).execute_command("FUNCTION DUMP")
        client.function_flush()
        client.function_load(LIBRARY % ("deleted", "g"))
        deadline = int(time.time() * 1000) + 500
        # A transaction can't be interrupted by the expiry.
        assert client.pipeline().mset({"extended": 1, "expired": 1}).pexpireat("extended", deadline).pexpireat("expired", deadline).execute()
        client.save()
    wait_until(lambda: time.time() * 1000 > deadline, 5, "the deadline")
    preamble = Path("data/dump.rdb").read_bytes()
    Path("data/dump.rdb").unlink()
    commands = (log("SELECT 0", "INCR extended", "INCR expired", "PERSIST extended", "FUNCTION DELETE deleted")
                + request(["FUNCTION", "RESTORE", libraries]) + request(["RESTORE", "relative", "9000000", payload]))
    contents = preamble + commands + log("MULTI", "SET extended 9", "EXEC")[:-3]
    Path("data/appendonly.aof").write_bytes(contents)
    with running(f"redis-server --port {port} --dir data --appendonly yes"):
        client = connect(port)
        assert client.mget("extended", "expired", "relative") == ["2", None, "value"] and client.ttl("relative") > 8000
        assert [library[1] for library in client.function_list()] == ["kept"]
        assert f"incomplete command or transaction at byte {len(preamble + commands)}" in Path("redis-server.log").read_text()
    assert Path("data/appendonly.aof").read_bytes() == contents


@pytest.mark.parametrize("parts, flags, reason", [
    ([log("SET a 1") + b"\0\0" + log("SET b 2")], "", "1.incr.aof is corrupt at byte 27"),
    ([log("SET a 1", "TS.ADD t 1 1")], "", "'TS.ADD' at byte 27"),
    ([log("SET a 1", "SET b 2")[:-1], log("SET c 3")], "", "continues in another file"),
    ([log("SET a 1", "SET b 2")[:-1]], "--aof-load-truncated no", "at byte 27, and aof-load-truncated is no"),
    ([log("SET a 1")], "--appendfilename other.aof", "has no AOF manifest"),
], ids=["corrupt", "module", "gap", "strict", "name"])
def test_a_refusal_changes_nothing(port, parts, flags, reason):
    write_parts(*parts)
    before = files_of("data")
    status, text = run(f"redis-server --port {port} --dir data --appendonly yes {flags}")
    assert status == 65 and reason in text and files_of("data") == before, text


def test_redis_refuses_the_stale_aof_and_so_does_a_new_node(port):
    with killed_redis(*AOF) as source:
        assert connect(source).set("key", "old") and connect(source).save() and connect(source).set("key", "new")
    line = f"redis-server --port {port} --dir data"
    status, text = run(line)
    assert status == 65 and "either may be newer" in text, text
    for _ in range(2):
        with running(f"{line} --appendonly yes"):
            assert connect(port).get("key") == "new"
    done = subprocess.run(["redis-server", "--port", str(port), "--dir", "data", *AOF],
                          check=False, capture_output=True, text=True, timeout=120)
    assert done.returncode == 1 and "martlet hand-back" in done.stdout
    status, text = run(f"{line} --appendonly yes --node.data-dir other")
    assert status == 65 and "a node has taken" in text, text


def test_an_interrupted_takeover_is_repeated(port):
    write_parts(b"".join(log(f"RPUSH list{number % 5000} {number}", "INCR count") for number in range(20_000)))
    line = f"redis-server --port {port} --dir data --appendonly yes --cluster.shards 1"
    with running(line, until="") as process:
        wait_until(Path("data/identity").exists, 60, "the import has begun")
        process.kill()
    with running(line):
        client = connect(port)
        assert (client.get("count"), client.llen("list7"), client.dbsize()) == ("20000", 4, 5001)


def test_a_hand_back_refuses_losses_and_finishes_after_an_interruption(port):
    flags = f"--port {port} --dir data --user default on >s3cret ~* +@all -@admin"
    with running(f"redis-server {flags}"):
        client = connect(port, password="s3cret")
        assert client.execute_command("HSETEX h EX 9000 FIELDS 1 f v") and client.set("key", "value")
    status, text = run(f"hand-back {flags}")
    assert status == 65 and "hash field TTLs" in text and not list(Path("data").glob("*.rdb*")), text
    assert run(f"hand-back {flags} --format redis-7.4")[0] == 0
    Path("data/before-hand-back.1/identity").rename("data/identity")
    Path("data/hand-back-incomplete").write_text("before-hand-back.1")
    status, text = run(f"redis-server {flags}")
    assert status == 65 and "Run 'martlet hand-back' again" in text, text
    assert [run(f"hand-back {flags}")[0] for _ in range(2)] == [0, 65]
    with running(f"redis-server {flags}"):
        assert connect(port, password="s3cret").httl("h", "f")[0] > 0
    assert "as redis-7.4" in run(f"hand-back {flags}")[1]


def test_a_hand_back_ignores_stored_limits_and_keeps_directives(port):
    flags = f"--port {port} --dir data --node.loops 1 --maxmemory-databases 0:noeviction --timeout 900 --rename-command INFO '' --rename-command CLUSTER ''"
    with running(f"redis-server {flags}"):
        client = connect(port)
        client.eval("for i = 1, 2000 do redis.call('SET', i, string.rep('x', 2000)) end", 0)
        assert client.execute_command("JSON.SET j $ 1") and client.execute_command("CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru")
    declared = Path("data/declared").read_text()
    assert run(f"hand-back {flags}")[0] == 65 and Path("data/declared").read_text() == declared
    assert "exported 2001 keys" in run(f"hand-back {flags} --with-json")[1]


def test_a_hand_back_writes_only_what_the_former_redis_loads(port):
    with killed_redis("--dbfilename", "app.rdb") as source:
        assert connect(source).set("key", "old") and connect(source).save()
    common = f"--port {port} --dir data --node.loops 1"
    flags = f"{common} --dbfilename app.rdb --journal.retention 1h"
    with running(f"redis-server {flags} --databases 2"):
        client = connect(port, db=5)
        assert client.execute_command("HSETEX h EX 9000 FIELDS 1 f v") and client.save()
        wait_until(Path("data/history-start").exists, 60, "the history begins")
    for line, expected, reason in [(common, 78, "--dbfilename app.rdb"), (f"{flags} --allow-loss", 65, "--databases 6"),
                                   (f"{flags} --databases 6", 65, "redis-7.0 does not")]:
        status, text = run(f"hand-back {line}")
        assert status == expected and reason in text, text
    assert run(f"hand-back {flags} --databases 6 --allow-loss")[0] == 0
    assert sorted(os.listdir("data")) == ["app.rdb", "appendonlydir", "before-hand-back.1"]


def test_nothing_changes_beside_a_running_server(port):
    write_parts(log("SET a 1"))
    flags = f"--port {port} --dir data --node.loops 1 --appendonly yes"
    before = files_of("data")
    with socket.create_server(("127.0.0.1", port)):
        status, text = run(f"redis-server {flags}")
    assert status == 69 and files_of("data") == before, text
    with running(f"redis-server {flags}"):
        pass
    before = files_of("data")
    Path("pid").write_text(f"{os.getpid()}\n")
    with socket.create_server(("127.0.0.1", port)):
        outcomes = [run(f"hand-back {flags}")]
    with socket.create_server("socket", family=socket.AF_UNIX):
        outcomes += [run(f"hand-back {flags} {flag}") for flag in ("--pidfile ../pid", "--unixsocket ../socket")]
    assert all(status == 73 and "Stop Redis" in text for status, text in outcomes) and files_of("data") == before, outcomes


@pytest.mark.skipif(os.geteuid() != 0, reason="needs two users")
def test_files_of_root_neither_appear_nor_get_lost(port, monkeypatch):
    with tempfile.TemporaryDirectory() as directory:
        monkeypatch.chdir(directory)
        Path("data").mkdir()
        with killed_redis(*AOF) as source:
            assert connect(source).set("key", "old") and connect(source).save()
        for path in (".", "data"):
            os.chown(path, 999, 999)
        flags = f"--port {port} --dir data --node.loops 1 --appendonly yes"
        user = {"user": 999, "group": 999, "extra_groups": [], "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        command = [harness.MARTLET, "redis-server", *flags.split()]
        done = subprocess.run(command, timeout=30, **user)
        assert done.returncode == 73 and "chown -R" in done.stdout, done.stdout
        os.chown(MANIFEST, 999, 999)
        with subprocess.Popen(command, **user) as process:
            is_ready = any("Ready to accept" in line for line in process.stdout)
            process.kill()
        assert is_ready

        def redis_files():
            return Path("data/dump.rdb").read_bytes(), files_of(MANIFEST.parent), {path for path in Path("data").rglob("*") if path.stat().st_uid == 0}

        before = redis_files()
        status, text = run(f"hand-back {flags}")
        assert status == 73 and "rename" in text and redis_files() == before and not list(Path("data").glob("*hand-back*")), text
        os.chown(MANIFEST.parent, 999, 999)
        assert run(f"hand-back {flags}")[0] == 0
        assert Path("data/dump.rdb").stat().st_uid == 999 and Path("data/before-hand-back.1/dump.rdb").read_bytes() == before[0]


def test_a_refused_hand_back_allows_a_downgrade(port, monkeypatch):
    try:
        older = program_of(LAST_RELEASE)
    except harness.Skip as reason:
        pytest.skip(str(reason))
    flags = f"--port {port} --dir data --node.loops 1"
    for value in ("1", "2"):
        with monkeypatch.context() as patch:
            patch.setattr(harness, "MARTLET", older)
            with running(f"redis-server {flags}", until="is ready"):
                assert connect(port).execute_command("JSON.SET j $", value)
        assert run(f"hand-back {flags}")[0] == 65


def test_import_reads_an_aof(port):
    write_parts(log("SELECT 2", "RPUSH list a"), log("RPUSH list b"))
    with running(f"redis-server --port {port} {own_listeners(port)}"):
        status, text = run(f"import data/appendonlydir --connect 127.0.0.1:{port + 1}")
        assert status == 0 and [connect(port, db=db).lrange("list", 0, -1) for db in (2, 0)] == [["a"], ["b"]], text
