#!/usr/bin/env python3
"""`martlet backup` of a cluster under load, and `martlet restore` into clusters of other sizes."""
import contextlib
import os
import subprocess
import threading
import time

import redis

from harness import MARTLET, RawClient, Suite, cluster, folder, wait_until

# So that plain clients see all databases: 0 is the sharded keyspace.
SHARDED = "plain.database0=sharded"
PASSWORD = "correct horse"

suite = Suite("backup")


def run(*words, password=None, status=0):
    """Runs the program; returns what it says."""
    environment = {name: value for name, value in os.environ.items() if name != "REDISCLI_AUTH"}
    if password:
        environment["REDISCLI_AUTH"] = password
    done = subprocess.run([str(MARTLET), *map(str, words)], capture_output=True, text=True,
                          timeout=600, env=environment)
    assert done.returncode == status, (words, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def address(nodes, number=1):
    return f"127.0.0.1:{nodes.nodes[number - 1]['cluster_port']}"


def plain(nodes, number=1, **options):
    return redis.Redis(port=nodes.nodes[number - 1]["plain_port"], socket_timeout=10, **options)


def fill(client):
    """Keys of every type, large ones too."""
    later = int(time.time() * 1000) + 3_600_000
    client.mset({f"string:{number}": f"value {number}" for number in range(500)})
    client.set("deadline", "x", pxat=later)
    client.append("long", b"0123456789abcdef" * 40_000)
    client.append("long", b"\0\r\n" * 200_000)
    client.hset("hash", mapping={"a": 1, "b": "\r\n"})
    client.hset("wide", mapping={f"field {number}": "v" * 40 for number in range(5000)})
    client.hset("wide", "large", b"z" * 400_000)
    client.execute_command("HPEXPIREAT", "wide", later, "FIELDS", 2, "field 7", "field 8")
    client.sadd("tags", *range(300))
    client.execute_command("SPEXPIREAT", "tags", later, "MEMBERS", 200, *range(200))
    client.execute_command("XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM")
    with client.pipeline(transaction=False) as pipeline:
        for number in range(4000):
            pipeline.xadd("stream", {"number": number, "text": "t" * 30})
        pipeline.execute()
    client.xreadgroup("g", "worker", {"stream": ">"}, count=300)
    client.xadd("stream", {"big": b"b" * 100_000})
    client.execute_command("XADD", "later", "AT", later, "*", "n", 1)
    client.execute_command("STREAM.EVERY", "later", "hourly", 3_600_000, "*", "f", "v")
    client.execute_command("STREAM.SET", "jobs", "GROUP", "w", "ACKWAIT", 600_000, "MAXDELIVER", 3)
    client.xadd("jobs", {"job": 1})
    client.xreadgroup("w", "a", {"jobs": ">"}, count=1)
    client.execute_command("RATE.LIMIT", "rate", 2, 3_600_000, "COST", 2)
    token = client.execute_command("LOCK.ACQUIRE", "lock", "me", "PX", 3_600_000)
    once(client)
    return token


def once(client):
    """A transaction that is done once at most."""
    with client.pipeline() as pipeline:
        pipeline.execute_command("ONCE", "{pay}ment", "PX", 3_600_000)
        pipeline.incr("{pay}d")
        return pipeline.execute()[-1]


def contents(nodes, database):
    """What clients can see of each key of a database, as the bytes that answer them."""
    found = {}
    with plain(nodes, db=database) as client, \
            RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], 30) as raw:
        raw.run("SELECT", database)
        for key in client.scan_iter(count=1000):
            if key.startswith(b"live:"):
                continue
            kind = client.type(key)
            asked = {
                b"string": [["GET", key]],
                b"hash": [["HGETALL", key], ["HPEXPIRETIME", key, "FIELDS", 2, "field 7", "field 9"]],
                b"set": [["SPEXPIRETIME", key, "MEMBERS", 300, *range(300)]],
                b"stream": [["XRANGE", key, "-", "+"], ["XINFO", "STREAM", key, "FULL", "COUNT", 0],
                            ["STREAM.SCHEDULED", key, "-", "+"], ["STREAM.GET", key]],
            }.get(kind, [])
            found[key] = [kind, raw.run("PEXPIRETIME", key), *(raw.run(*words) for words in asked)]
    return found


class Load(threading.Thread):
    """Raises counters, and notes what was acknowledged."""

    def __init__(self, nodes, database):
        super().__init__(daemon=True)
        self.nodes, self.database = nodes, database
        self.acknowledged, self.stop, self.errors = {}, threading.Event(), 0

    def run(self):
        number, node = 0, 0
        client = plain(self.nodes, 1, db=self.database)
        while not self.stop.is_set():
            number += 1
            key = f"live:{number % 200}"
            try:
                client.set(key, number)
                self.acknowledged[key] = number
            except redis.RedisError:
                self.errors += 1
                node += 1
                client = plain(self.nodes, node % self.nodes.count + 1, db=self.database)


@contextlib.contextmanager
def load_on(nodes):
    loads = [Load(nodes, 0), Load(nodes, 5)]
    for load in loads:
        load.start()
    try:
        yield loads
    finally:
        for load in loads:
            load.stop.set()
        for load in loads:
            load.join()


def check_live(nodes, seen):
    """Everything that was acknowledged before the backup began is there."""
    for database, acknowledged in seen.items():
        with plain(nodes, db=database) as client:
            keys = sorted(acknowledged)
            values = [int(value or 0) for value in client.mget(keys)]
        assert all(value >= acknowledged[key] for key, value in zip(keys, values)), (
            database, acknowledged, values)


def check_restored(nodes, expected, seen, token):
    for database, keys in expected.items():
        found = contents(nodes, database)
        assert sorted(found) == sorted(keys), (database, set(found) ^ set(keys))
        for key, value in keys.items():
            assert found[key] == value, (database, key, str(found[key])[:2000], str(value)[:2000])
    check_live(nodes, seen)
    with plain(nodes) as client:
        assert client.config_get("slowlog-max-len") == {"slowlog-max-len": "77"}
        assert once(client) == 1, "the transaction was done before"
        assert client.execute_command("RATE.LIMIT", "rate", 2, 3_600_000)[0] == 0, "used up"
        assert client.execute_command("LOCK.GUARD", "lock", token) in (b"OK", True)
        assert client.execute_command("LOCK.RELEASE", "lock", "me") == 1
        assert client.execute_command("LOCK.ACQUIRE", "lock", "you", "PX", 1000) > token
        # Every partition of the sharded stream has what it had, and goes on.
        assert client.xlen("spread") == 500
        client.xadd("spread", {"user": 1, "n": 500})
        assert client.xlen("spread") == 501


@suite.test
def comes_back_in_clusters_of_other_sizes():
    """a backup under load has all that was acknowledged, of every type, and is restored anywhere"""
    with folder() as place:
        file = place / "backup"
        with cluster(3, [SHARDED]) as nodes:
            with plain(nodes) as client:
                token = fill(client)
                client.execute_command("STREAM.SET", "spread", "PARTITIONS", 4, "BY", "user")
                for number in range(500):
                    client.xadd("spread", {"user": number % 50, "n": number})
                client.config_set("slowlog-max-len", 77)
            for database in (1, 15):
                with plain(nodes, 2, db=database) as client:
                    fill(client)
            expected = {database: contents(nodes, database) for database in (0, 1, 15)}
            with load_on(nodes) as loads:
                wait_until(lambda: all(len(load.acknowledged) == 200 for load in loads), 20, "load")
                seen = {load.database: dict(load.acknowledged) for load in loads}
                run("backup", "--connect", address(nodes, 2), "--out", file)
        said = run("restore", "--verify", file)
        assert "sharded" in said and "partition of a stream" in said, said
        assert "already exists" in run("backup", "--out", file, status=64)
        with cluster(1, [SHARDED, "cluster.shards=3", f"security.password={PASSWORD}"]) as nodes:
            assert "password" in run("restore", file, "--connect", address(nodes), status=64)
            refusal = run("restore", file, "--connect", address(nodes), password="another", status=64)
            assert "authentication failed" in refusal, refusal
            run("restore", file, "--connect", address(nodes), password=PASSWORD)
            with plain(nodes, password=PASSWORD) as client:
                assert client.dbsize() > 700
        with cluster(3, [SHARDED, "cluster.shards=7"]) as nodes:
            run("restore", file, "--connect", address(nodes, 3))
            check_restored(nodes, expected, seen, token)
            assert "has" in run("restore", file, "--connect", address(nodes), status=64)
            run("restore", file, "--connect", address(nodes), "--replace")


@suite.test
def goes_on_without_a_node():
    """a backup goes on when the node that it copies from is killed"""
    with folder() as place, cluster(3, [SHARDED]) as nodes:
        with plain(nodes) as client:
            for number in range(300):
                client.set(f"block:{number}", os.urandom(100_000))
        with load_on(nodes) as loads:
            wait_until(lambda: all(len(load.acknowledged) == 200 for load in loads), 20, "load")
            seen = {load.database: dict(load.acknowledged) for load in loads}
            done = []
            backup = threading.Thread(target=lambda: done.append(run(
                "backup", "--connect", address(nodes, 1), "--out", place / "backup", "--rate", "2mb")))
            backup.start()
            partial = place / "backup.partial"
            for victim, size in ((2, 3_000_000), (3, 12_000_000)):
                wait_until(lambda: partial.exists() and partial.stat().st_size > size, 30, "a part")
                nodes.kill(victim)
                time.sleep(1)
                nodes.restart(victim)
                nodes.wait_ready()
            backup.join()
            assert done, "the backup has failed"
        with plain(nodes) as client:
            client.flushall()
        run("restore", place / "backup", "--connect", address(nodes))
        check_live(nodes, seen)
        with plain(nodes) as client:
            assert len(client.keys("block:*")) == 300


@suite.test
def full_memory():
    """a backup that was taken while memory was full is restored whole, with its limit"""
    with folder() as place:
        with cluster(1) as nodes:
            with plain(nodes) as client:
                client.mset({f"key:{number}": "v" * 10_000 for number in range(300)})
                client.config_set("maxmemory", "1mb")
            run("backup", "--connect", address(nodes), "--out", place / "backup")
        with cluster(1) as nodes:
            run("restore", place / "backup", "--connect", address(nodes))
            with plain(nodes) as client:
                assert client.dbsize() == 300
                assert client.config_get("maxmemory") == {"maxmemory": "1048576"}


@suite.test
def finds_damage():
    """a file that is cut off or changed is refused before anything is restored"""
    with folder() as place, cluster(1, [SHARDED]) as nodes:
        with plain(nodes) as client:
            client.mset({f"key:{number}": number for number in range(1000)})
        file = place / "backup"
        run("backup", "--connect", address(nodes), "--out", file)
        whole = file.read_bytes()
        with plain(nodes) as client:
            client.flushall()
        for damaged in (whole[:-1], whole[:5000] + b"?" + whole[5001:]):
            file.write_bytes(damaged)
            assert "can't be used" in run("restore", "--verify", file, status=65)
            run("restore", file, "--connect", address(nodes), status=65)
            with plain(nodes) as client:
                assert client.dbsize() == 0


@suite.test
def streams():
    """--out - writes the backup to standard output, also when a node is lost meanwhile"""
    with folder() as place, cluster(3, [SHARDED]) as nodes:
        with plain(nodes) as client:
            for number in range(200):
                client.set(f"block:{number}", os.urandom(100_000))
        file = place / "piped"
        with open(file, "wb") as out:
            backup = subprocess.Popen(
                [str(MARTLET), "backup", "--connect", address(nodes), "--out", "-", "--rate", "4mb"], cwd=place,
                stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            # A pipe, not a file: nothing can be taken back.
            out.write(backup.stdout.read(3_000_000))
            nodes.kill(2)
            time.sleep(1)
            nodes.restart(2)
            nodes.wait_ready()
            out.write(backup.stdout.read())
        assert backup.wait(60) == 0, backup.stderr.read()
        assert [path.name for path in place.iterdir()] == ["piped"]
        assert "200" in run("restore", "--verify", file)
        with plain(nodes) as client:
            client.flushall()
        run("restore", file, "--connect", address(nodes))
        with plain(nodes) as client:
            assert len(client.keys("block:*")) == 200


@suite.test_each(("whole", "sharded"), ("sharded", "whole"))
def keeps_database_zero(kinds):
    """a restore after which clients of database 0 would find no key is refused, and names the setting"""
    kind, other = kinds
    with folder() as place:
        with cluster(1, [f"plain.database0={kind}"]) as nodes:
            with plain(nodes) as client:
                client.set("a", 1)
            run("backup", "--connect", address(nodes), "--out", place / "backup")
        with cluster(1, [f"plain.database0={other}"]) as nodes:
            for more in ([], ["--replace"]):
                said = run("restore", place / "backup", "--connect", address(nodes), *more, status=64)
                assert f'plain.database0 = "{kind}"' in said, said


if __name__ == "__main__":
    suite.check_all()
    suite.end()
