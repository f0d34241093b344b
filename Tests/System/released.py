#!/usr/bin/env python3
"""What each release has written: a data directory and a backup, in releases/COMMIT.tar.xz.
From feature version 14 on, the archive also has a data directory whose WAL holds observing_scripts.py.
From 15 on, it has the data of each feature version too: see `fill_level_15` and `fill_level_16`.

usage: released.py COMMIT    makes that archive
"""
import contextlib
import json
import pathlib
import re
import subprocess
import sys
import tarfile
import tempfile
import unittest.mock

import redis

import observing_scripts
from harness import ROOT, admin, end_process, free_base_port, wait_until
from released_programs import RELEASES, program_of

WITH_SCRIPT_LOG = [release for release, level in RELEASES.items() if level >= 14]
# No snapshot may replace the entries that are to be replayed.
SCRIPT_LOG_OPTIONS = ("--cluster.shards=1", "--journal.segment-size=1mb", "--journal.snapshot-after=1024gb")
# `fill` writes enough for snapshots with these.
SNAPSHOT_OPTIONS = ("--journal.segment-size=1mb", "--journal.snapshot-after=1mb")
# From feature version 15 on, only the strings that a script retains count toward its memory limit.
RETENTION = "local piece, held = string.rep('x', 32768), {} for i = 1, ARGV[1] do held[i] = piece .. i local garbage = piece .. -i end"
# In 2100: nothing may expire before somebody looks at it.
LATER = 4_102_444_800_000


def archive_of(release):
    return ROOT / f"Tests/System/releases/{release}.tar.xz"


@contextlib.contextmanager
def server(program, data, *options):
    """A server of its own on a data folder; yields a client of its plain listener, and where its cluster listener is."""
    base = free_base_port()
    ports = {"cluster": base, "plain": base + 40, "admin": base + 80, "peer": base + 10_000}
    process = subprocess.Popen(
        [program, "serve", "--node.data-dir", data, "--log.level", "warning", *options,
         *(f"--listen.{name}=127.0.0.1:{port}" for name, port in ports.items())],
        stdin=subprocess.DEVNULL)
    try:
        wait_until(lambda: process.poll() is not None
                   or admin({"admin_port": ports["admin"]}, "/readyz")[0] == 200, 30, "the server is ready")
        assert process.poll() is None, f"the server ended with {process.returncode}"
        with redis.Redis(port=ports["plain"], socket_timeout=60, decode_responses=True) as client:
            yield client, f"127.0.0.1:{ports['cluster']}"
    finally:
        end_process(process)


def fill(client, level):
    """Keys of every type and tool, long ones too, in two databases; and a log that has begun anew."""
    for database in (0, 7):
        client.execute_command("SELECT", database)
        client.mset({f"string:{number}": f"value {number}" for number in range(300)})
        client.set("counter", 41)
        client.incr("counter")
        client.set("ends", "x", pxat=LATER)
        client.set("long", "0123456789abcdef" * 60_000)
        client.hset("hash", mapping={"a": "1", "b": "\r\n"})
        client.hset("wide", mapping={f"field {number}": "v" * 30 for number in range(2000)})
        client.execute_command("HPEXPIREAT", "wide", LATER, "FIELDS", 1, "field 7")
        client.xgroup_create("stream", "group", "0", mkstream=True)
        for number in range(300):
            client.xadd("stream", {"number": number}, id=f"{number + 1}-0")
        client.xreadgroup("group", "worker", {"stream": ">"}, count=50)
        client.xack("stream", "group", *(f"{number + 1}-0" for number in range(20)))
        client.execute_command("XADD", "planned", "AT", LATER, "*", "n", 1)
        client.execute_command("STREAM.SET", "jobs", "GROUP", "w", "ACKWAIT", 600_000, "MAXDELIVER", 3)
        client.xadd("jobs", {"job": 1}, id="5-5")
        client.execute_command("LOCK.ACQUIRE", "lock", "me", "PX", 3_600_000)
        client.execute_command("RATE.LIMIT", "rate", 2, 3_600_000, "COST", 2)
        with client.pipeline() as pipeline:
            pipeline.execute_command("ONCE", "{pay}ment", "PX", 3_600_000)
            pipeline.incr("{pay}d")
            pipeline.execute()
        if level >= 9:
            for count in (3, 1000):
                client.rpush(f"list:{count}", *range(count))
                client.sadd(f"set:{count}", *(f"member {number}" for number in range(count)))
                client.zadd(f"zset:{count}", {f"member {number}": number / 4 for number in range(count)})
            client.blmove("list:1000", "moved", 1)
            client.copy("zset:1000", "copied")
            client.eval("return redis.call('SET', KEYS[1], redis.call('LPOP', KEYS[2]))", 2, "scripted", "list:1000")
        for number in range(6):
            client.set("often", f"{number}" * 300_000)
    client.execute_command("SELECT", 0)
    client.config_set("slowlog-max-len", 77)


def fill_level_15(client):
    """JSON documents, a search index, set member TTLs, a fair queue and a capture rule, in a database that `contents` doesn't read."""
    client.execute_command("SELECT", 5)
    client.execute_command("FT.CREATE", "index", "ON", "JSON", "PREFIX", 1, "document:", "SCHEMA", "$.user", "AS", "user", "TAG")
    client.execute_command("STREAM.SET", "captured", "CAPTURE", "watched:", "VALUES", 100)
    client.set("watched:1", "value")
    for count in (3, 3000):
        client.execute_command("JSON.SET", f"document:{count}", "$", json.dumps({"user": f"user{count}", "items": list(range(count))}))
        client.execute_command("JSON.ARRAPPEND", f"document:{count}", "$.items", '{"last":0.5}')
    client.sadd("members", "lasting")
    client.execute_command("SADDEX", "members", "PXAT", LATER, "MEMBERS", 1, "expiring")
    client.execute_command("STREAM.SET", "fair", "GROUP", "w", "FAIR", "tenant")
    for number, tenant in enumerate("aab", 1):
        client.xadd("fair", {"tenant": tenant}, id=f"{number}-0")
    client.execute_command("SELECT", 0)


def check_level_15(client, is_restored=False):
    """Checks the data of `fill_level_15`, and that its index, rule and queue still work. This consumes the queue."""
    client.execute_command("SELECT", 5)
    for count in (3, 3000):
        document = {"user": f"user{count}", "items": [*range(count), {"last": 0.5}]}
        assert json.loads(client.execute_command("JSON.GET", f"document:{count}")) == document
    found = client.execute_command("FT.SEARCH", "index", "@user:{user3}", "NOCONTENT")
    assert re.findall(r"document:\d+", str(found)) == ["document:3"], found
    assert client.execute_command("SPEXPIRETIME", "members", "MEMBERS", 2, "lasting", "expiring") == [-1, LATER]
    client.set("watched:2", "value")
    gap = ["watched:"] if is_restored else []
    assert [fields["key"] for _, fields in client.xrange("captured")] == ["watched:1", *gap, "watched:2"]
    # Without FAIR, the entry of b would come last.
    for tenant in "baa":
        [(_, [(_, fields)])] = client.xreadgroup("w", "worker", {"fair": ">"}, count=1)
        assert fields == {"tenant": tenant}, fields
    client.execute_command("SELECT", 0)


def fill_level_16(client):
    """A periodic database with an index whose path has a regular expression. `contents` doesn't read that database."""
    client.config_set("durability-databases", "6:periodic")
    client.execute_command("SELECT", 6)
    client.execute_command("FT.CREATE", "matching", "ON", "JSON", "SCHEMA", '$.tags[?(@=~"^a")]', "AS", "tag", "TAG")
    client.execute_command("JSON.SET", "tagged", "$", '{"tags":["ant","bee"]}')
    client.execute_command("SELECT", 0)


def check_level_16(client):
    assert client.config_get("durability-databases") == {"durability-databases": "6:periodic"}
    client.execute_command("SELECT", 6)
    assert ["tagged" in str(client.execute_command("FT.SEARCH", "matching", f"@tag:{{{tag}}}", "NOCONTENT")) for tag in ("ant", "bee")] == [True, False]
    client.execute_command("SELECT", 0)


def fill_all(client, level):
    """The data of every feature version up to `level`."""
    if level >= 15:
        fill_level_15(client)
    if level >= 16:
        fill_level_16(client)
    fill(client, level)


def check_features(client, level, is_restored=False):
    """Checks the part of `fill_all` that `contents` doesn't read. This works only once."""
    if level >= 15:
        check_level_15(client, is_restored)
    if level >= 16:
        check_level_16(client)


def contents(client):
    """All that lasts of what `fill` has written, for JSON."""
    found = {}
    for database in (0, 7):
        client.execute_command("SELECT", database)
        for key in sorted(client.scan_iter(count=1000)):
            kind = client.type(key)
            value = {
                "string": lambda key: client.get(key),
                "list": lambda key: client.lrange(key, 0, -1),
                "set": lambda key: sorted(client.smembers(key)),
                "zset": lambda key: client.zrange(key, 0, -1, withscores=True),
                "hash": lambda key: [sorted(client.hgetall(key).items()),
                                     client.execute_command("HPEXPIRETIME", key, "FIELDS", 1, "field 7")],
                "stream": lambda key: [
                    client.xrange(key), client.execute_command("STREAM.SCHEDULED", key, "-", "+"),
                    client.execute_command("STREAM.GET", key),
                    [[group["name"], group["last-delivered-id"], group["pending"]]
                     for group in client.xinfo_groups(key)]],
            }.get(kind)
            # Locks and the like end in an hour.
            if value:
                found[f"{database} {key}"] = [kind, client.execute_command("PEXPIRETIME", key), value(key)]
    client.execute_command("SELECT", 0)
    found["parameter"] = client.config_get("slowlog-max-len")
    return json.loads(json.dumps(found))


def approach_limits(client, level):
    """`observing_scripts.approach_limits`, with a script that reaches the memory limit at this feature version."""
    with unittest.mock.patch.object(observing_scripts, "CONCATENATION", RETENTION if level >= 15 else observing_scripts.CONCATENATION):
        observing_scripts.approach_limits(client)


def make_script_log(program, level, place):
    with server(program, place / "scripts", *SCRIPT_LOG_OPTIONS, f"--{observing_scripts.SMALLEST_MEMORY_LIMIT}") as (client, _):
        observing_scripts.load_functions(client)
        observing_scripts.observe(client)
        approach_limits(client, level)
        (place / "scripts.json").write_text(json.dumps(contents(client)))


def make(release):
    program, archive = program_of(release), archive_of(release)
    with tempfile.TemporaryDirectory() as place:
        place = pathlib.Path(place)
        data = place / "data"
        with server(program, data, *SNAPSHOT_OPTIONS) as (client, address):
            fill_all(client, RELEASES[release])
            subprocess.run([program, "backup", "--connect", address, "--out", place / "backup"], check=True)
            (place / "contents.json").write_text(json.dumps(contents(client)))
        if release in WITH_SCRIPT_LOG:
            make_script_log(program, RELEASES[release], place)
        archive.parent.mkdir(exist_ok=True)
        with tarfile.open(archive, "w:xz") as file:
            for path in sorted(place.iterdir()):
                file.add(path, path.name)


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1] not in RELEASES:
        sys.exit(__doc__)
    make(sys.argv[1])
