#!/usr/bin/env python3
"""`martlet import` of files that real servers wrote: the cluster then answers as they did."""
import contextlib
import hashlib
import json
import os
import random
import re
import shutil
import struct
import subprocess
import threading
import time

import redis

from harness import LONG, MARTLET, ROOT, Skip, Suite, folder, redis_server, wait_until
from key_contents import contents
from pipelines import leader_of
from test_undo import ask_leader, relay

suite = Suite("import")

# Files written by other versions of Redis and by Valkey, which the installed redis-server can't generate.
SAMPLES = ROOT.parent / "shared/references/rdb-samples"
INDEX = SAMPLES / "expected.json"
EXPECTED = json.loads(INDEX.read_text())["files"] if INDEX.exists() else {}
TYPES = ("string", "list", "set", "zset", "hash", "stream")
USAGE, BAD_DATA, UNAVAILABLE = 64, 65, 69


def command(nodes, path, *words):
    return [str(part) for part in (MARTLET, "import", path, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}", *words)]


def run(nodes, path, *words, status=0):
    """Imports a file, and answers what the program says."""
    done = subprocess.run(command(nodes, path, *words), capture_output=True, text=True, timeout=600)
    assert done.returncode == status, (done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


@contextlib.contextmanager
def paused(nodes, path, has_begun, at=b"BACKUP.SHARD"):
    """Holds an import at a request, by default the first of its verification. Yields a list that gets what it says in the end."""
    said, held, released = [], threading.Event(), threading.Event()

    def hold(words, _):
        if words[0] != at or not (held.is_set() or has_begun()):
            return None
        held.set()
        released.wait()
        return ask_leader(nodes, words)[1]

    with relay(nodes, hold) as connect, subprocess.Popen(
            [MARTLET, "import", path, connect], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert held.wait(120), f"the import sends {at}"
            yield said
        finally:
            released.set()
        said.append(process.communicate(timeout=120)[0])
    assert process.returncode == BAD_DATA, said


def raw(port, database=0):
    """A client that leaves replies as they are."""
    client = redis.Redis(port=port, db=database, socket_timeout=60, protocol=2)
    for name in ("XINFO", "XRANGE", "XPENDING", "FUNCTION"):
        client.response_callbacks.pop(name, None)
    return client


def plain(nodes, database=0, number=1):
    return raw(nodes.nodes[number - 1]["plain_port"], database)


def emptied(nodes):
    client = plain(nodes)
    client.config_set("maxmemory", 0, "maxmemory-policy", "noeviction")
    client.flushall()
    client.execute_command("FUNCTION", "FLUSH")
    with redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"]) as sharded:
        sharded.flushall()
    return client


@contextlib.contextmanager
def old_server():
    """Yields the port of a redis-server, and a function that has it save and answers the file."""
    with redis_server("--enable-debug-command", "yes", "--databases", "32") as (port, _), folder() as path:
        def save():
            client = raw(port)
            client.save()
            return shutil.copy(client.config_get("dir")["dir"] + "/dump.rdb", path / "dump.rdb")
        yield port, save


def shown(value):
    """A reply as expected.json has it."""
    if isinstance(value, list | tuple):
        return [shown(part) for part in value]
    if not isinstance(value, bytes):
        return value
    return value.decode("latin-1") if len(value) <= 120 else {"bytes": len(value), "sha256": hashlib.sha256(value).hexdigest()}


def pairs(words):
    return [list(pair) for pair in zip(words[::2], words[1::2], strict=True)]


def check_stream(client, name, key):
    entries = [[entry, pairs(fields)] for entry, fields in shown(client.execute_command("XRANGE", name, "-", "+"))]
    assert entries == key["value"], entries
    facts = dict(pairs(shown(client.execute_command("XINFO", "STREAM", name, "FULL", "COUNT", 0))))
    assert {fact: facts[fact] for fact in key["stream"]} == key["stream"], facts
    groups = {group["name"]: group for group in (dict(pairs(words)) for words in facts["groups"])}
    assert groups.keys() == key["groups"].keys(), groups
    for group_name, expected in key["groups"].items():
        group = groups[group_name]
        found = {**group, "pending": [[entry, consumer or "", count] for entry, consumer, _, count in group["pending"]],
                 "consumers": [dict(pairs(words))["name"] for words in group["consumers"]]}
        assert {fact: found[fact] for fact in expected} == expected, found


def check_key(client, key):
    name, expected = key["key"].encode("latin-1"), key["value"]
    assert client.type(name).decode() == key["type"]
    assert client.pexpiretime(name) == key.get("expireAtMs", -1)
    if key["type"] == "stream":
        return check_stream(client, name, key)
    value = contents(client, name)[1]
    if key["type"] == "hash":
        deadlines = client.execute_command("HPEXPIRETIME", name, "FIELDS", len(value), *value)
        timed = {field: deadline for field, deadline in zip(shown(list(value)), deadlines, strict=True) if deadline != -1}
        assert timed == key.get("fieldExpireAtMs", {}), timed
        value = sorted(value.items())
    elif key["type"] == "set":
        value, expected = sorted(value), sorted(expected)
    elif key["type"] == "zset":
        expected = [[member, float(score)] for member, score in expected]
    assert shown(value) == expected, value


@suite.test_each(*[name for name in EXPECTED if name.endswith(".rdb")] or ["files of other servers"])
def sample(name, nodes):
    """each key is as its server answered it; those of other types are named"""
    if not INDEX.exists():
        raise Skip(f"needs {INDEX}")
    client = emptied(nodes)
    keys = [key for key in EXPECTED[name]["keys"] if key["type"] in TYPES]
    others = [key["key"] for key in EXPECTED[name]["keys"] if key["type"] not in TYPES]
    said = run(nodes, SAMPLES / name, status=BAD_DATA if others else 0)
    count = "1 key is" if len(keys) == 1 else f"{len(keys)} keys are"
    assert f"\n{count} imported, and equal" in said, said
    assert all(f"'{other}' in database 0" in said for other in others), said
    clients = {database: plain(nodes, database) for database in {key["db"] for key in keys}}
    assert sum(one.dbsize() for one in clients.values()) == len(keys)
    for key in keys:
        try:
            check_key(clients[key["db"]], key)
        except AssertionError as error:
            raise AssertionError(f"key {key['key']!r}") from error
    if EXPECTED[name].get("functions"):
        assert client.fcall("f1", 0, "echo") == b"echo"


def fill_with_every_encoding(old):
    old.mset({"text": "a\r\nb", "empty": "", "int8": -5, "int16": 300, "int32": 70_000, "compressed": "ab" * 500, b"\xff\0": b"\0"})
    old.set("medium", "x" * 100_000)
    old.hset("medium field", "f", "x" * 100_000)
    old.rpush("medium element", "a", "x" * 100_000)
    old.set("expiring", 1, px=86_400_000)
    for count in (3, 700):
        members = [f"member {number}" for number in range(count)]
        old.rpush(f"list:{count}", *members, *(-3 ** power for power in range(40)))
        old.sadd(f"set:{count}", *members)
        old.sadd(f"integers:{count}", *range(count))
        old.zadd(f"zset:{count}", {member: number / 7 for number, member in enumerate(members)} | {"last": "inf"})
        old.hset(f"hash:{count}", mapping=dict(enumerate(members)))
    for number in range(1, 251):
        old.xadd("stream", {f"field {number % 3}": number}, id=f"{number}-1")
    old.xgroup_create("stream", "group", 0)
    old.xreadgroup("group", "consumer", {"stream": ">"}, 5)
    old.xdel("stream", "100-1")
    old.execute_command("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('first', function(_, args) return args[1] end)")


@suite.test
def generated(nodes):
    """every type and encoding of the installed redis-server arrives, with expiry times and functions"""
    client = emptied(nodes)
    with old_server() as (port, save):
        old = raw(port)
        fill_with_every_encoding(old)
        assert f"\n{old.dbsize()} keys are imported, and equal" in run(nodes, save())
        assert sorted(client.keys()) == sorted(old.keys())
        for key in old.keys():
            assert (contents(client, key), client.pexpiretime(key)) == (contents(old, key), old.pexpiretime(key)), key
    assert client.fcall("first", 0, "echo") == b"echo"


@suite.test
def large_values(nodes):
    """values arrive that RESTORE refuses for their size, and scores to the last bit"""
    client, drawn = emptied(nodes), random.Random(1)
    with old_server() as (port, save):
        old = raw(port)
        for first in range(0, 200_000, 10_000):
            numbers = range(first, first + 10_000)
            old.zadd("zset", {number: drawn.random() for number in numbers})
            old.sadd("set", *numbers)
            old.rpush("list", *numbers)
        old.hset("hash", mapping={number: drawn.randbytes(20_000) for number in range(50)})
        old.set("string", drawn.randbytes(1 << 20) * 70)
        for number in range(3000):
            old.xadd("stream", {"field": number})
        old.xgroup_create("stream", "group", 0)
        old.xreadgroup("group", "one", {"stream": ">"}, 2000)
        assert "\n6 keys are imported, and equal" in run(nodes, save())
        for key in old.keys():
            assert contents(client, key) == contents(old, key), key


@suite.test
def where_keys_go(nodes):
    """--sharded is for cluster clients; databases above 15 are named; only --replace writes among other keys"""
    client = emptied(nodes)
    with old_server() as (port, save), redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"]) as sharded:
        values = {f"key:{number}": b"%d" % number for number in range(200)}
        raw(port).mset(values)
        raw(port, 15).set("last", 1)
        raw(port, 16).set(b"beyond\x1b", 1)
        path = save()
        assert "'beyond\\x1b' in database 16" in run(nodes, path, "--verify", status=BAD_DATA) and client.dbsize() == 0
        assert "\n201 keys are imported" in run(nodes, path, "--sharded", status=BAD_DATA)
        assert sharded.mget_nonatomic(list(values)) == list(values.values())
        assert client.dbsize() == 0 and plain(nodes, 15).get("last") == b"1"
        client.mset({"key:0": "mine", "other": "mine"})
        assert "--replace" in run(nodes, path, status=USAGE) and client.dbsize() == 2
        run(nodes, path, "--replace", status=BAD_DATA)
        assert client.mget("key:0", "other") == [b"0", b"mine"]


@suite.test
def fetched(nodes):
    """what `redis-cli --rdb -` writes is taken; so is a library that is there already"""
    client, library = emptied(nodes), "#!lua name=one\nredis.register_function('one', function() return 1 end)"
    with old_server() as (port, _), folder() as path:
        raw(port).config_set("repl-diskless-sync-delay", 0)
        raw(port).set("key", "value")
        for server in (raw(port), client):
            server.execute_command("FUNCTION", "LOAD", library)
        (path / "dump.rdb").write_bytes(subprocess.run(["redis-cli", "-p", str(port), "--rdb", "-"], capture_output=True, check=True).stdout)
        run(nodes, path / "dump.rdb")
        assert client.get("key") == b"value"
        emptied(nodes).execute_command("FUNCTION", "LOAD", library.replace("return 1", "return 2"))
        assert "already exists" in run(nodes, path / "dump.rdb", status=BAD_DATA) and client.fcall("one", 0) == 2
        assert "cluster port" in run(nodes, path / "dump.rdb", "--connect", f"127.0.0.1:{nodes.nodes[0]['plain_port']}", status=UNAVAILABLE)


@suite.test
def ending_fields(nodes):
    """a hash whose field expires meanwhile is no fault; one that is gone for another reason is"""
    client = emptied(nodes)

    def timed_hash(name):
        deadline = int(time.time() * 1000) + 2000
        return b"\x16\x04" + name + b"\x02\x01a\x01v" + struct.pack("<q", deadline) + b"\x01b\x01v" + struct.pack("<q", -1)

    filling = b"".join(b"\x00\x04%04d\x43\xe8" % number + bytes(1000) for number in range(4))
    with folder() as path:
        (path / "dump.rdb").write_bytes(b"VALKEY080" + timed_hash(b"kept") + timed_hash(b"lost") + filling + b"\xff" + bytes(8))
        with paused(nodes, path / "dump.rdb", lambda: client.exists("kept", "lost") == 2) as said:
            client.delete("lost")
            wait_until(lambda: client.hlen("kept") == 1, 30, "the field expires")
    assert re.findall(r"'(\w+)' in database 0", said[0]) == ["lost"], said


@suite.test
def damaged(nodes):
    """nothing is written of a file whose end is damaged or missing"""
    client = emptied(nodes)
    with old_server() as (port, save):
        fill_with_every_encoding(raw(port))
        whole = save().read_bytes()
    with folder() as path:
        for data, text in ((whole[:-20], "cut off"), (whole[:-1] + bytes([whole[-1] ^ 1]), "checksum is wrong")):
            (path / "dump.rdb").write_bytes(data)
            assert text in run(nodes, path / "dump.rdb", status=BAD_DATA)
        assert "redis-cli --rdb" in run(nodes, "-", status=USAGE)
    assert client.dbsize() == 0 and client.execute_command("FUNCTION", "LIST") == []


@suite.test
def comparison(nodes):
    """keys that are changed, removed or given a deadline meanwhile are named; those that expire are no fault"""
    client = emptied(nodes)
    with old_server() as (port, save):
        old = raw(port)
        old.mset({"changed": 1, "removed": 1, "timed": 1})
        old.set("brief", 1, px=2000)
        raw(port, 1).execute_command("DEBUG", "POPULATE", 4, "key", 1000)
        with paused(nodes, save(), lambda: client.exists("changed", "removed", "timed") == 3) as said:
            client.pipeline().set("changed", 2).delete("removed").expire("timed", 9000).execute()
            wait_until(lambda: not client.exists("brief"), 30, "the key expires")
    assert "\n4 keys are imported" in said[0] and "expired" in said[0], said
    assert sorted(re.findall(r"'(\w+)' in database 0", said[0])) == ["changed", "removed", "timed"], said


@suite.test
def overwritten(nodes):
    """a file that is cut while it is imported ends the import with the reason"""
    emptied(nodes)
    with old_server() as (port, save):
        # With a list, the importer sends LTRIM between its two readings of the file.
        raw(port).rpush("list", 1)
        raw(port).config_set("rdbcompression", "no")
        raw(port).execute_command("DEBUG", "POPULATE", 400, "key", 1000)
        path = save()
        with paused(nodes, path, lambda: True, at=b"LTRIM") as said:
            os.truncate(path, 1000)
    assert "no longer reads as it did" in said[0], said


@suite.test
def too_little_memory(nodes):
    """a cluster that refuses or evicts keys doesn't pass for one that has them all"""
    client = emptied(nodes)
    with old_server() as (port, save):
        raw(port).execute_command("DEBUG", "POPULATE", 4000, "key", 1000)
        path = save()
        client.config_set("maxmemory", "2mb")
        said = run(nodes, path, status=UNAVAILABLE)
        assert "OOM" in said and "not complete" in said, said
        client.config_set("maxmemory-policy", "allkeys-lru")
        assert "evicted" in run(nodes, path, "--replace", status=BAD_DATA)
        client.config_set("maxmemory", 0)
        assert "\n4000 keys are imported" in run(nodes, path, "--replace")


@suite.test
def killed_leader(nodes):
    """all keys arrive though the leader is killed while they are written"""
    emptied(nodes)
    count, victim = 1_000_000 if LONG else 100_000, leader_of(nodes)
    client = plain(nodes, number=victim % 3 + 1)
    with old_server() as (port, save):
        raw(port).execute_command("DEBUG", "POPULATE", count)
        with subprocess.Popen(command(nodes, save(), "--rate", f"{count * 20}"), stdout=subprocess.PIPE, text=True,
                              stderr=subprocess.STDOUT) as process:
            wait_until(client.dbsize, 60, "the first keys are written")
            nodes.kill(victim)
            assert process.poll() is None, "the import was over before the kill"
            said = process.communicate(timeout=600)[0]
    assert process.returncode == 0 and f"\n{count} keys are imported" in said, said
    numbers = range(0, count, 97)
    assert client.dbsize() == count and client.mget(f"key:{number}" for number in numbers) == [b"value:%d" % number for number in numbers]
    nodes.restart(victim)


if __name__ == "__main__":
    suite.run_on_cluster()
