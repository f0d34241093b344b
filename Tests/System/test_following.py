#!/usr/bin/env python3
"""`martlet import redis://…` follows a running redis-server while clients write to it: afterwards both hold the same."""
import contextlib
import os
import random
import signal
import subprocess
import threading
import time

import redis

from harness import MARTLET, Suite, end_process, folder, redis_server, wait_until
from key_contents import contents
from pipelines import leader_of
from test_import import BAD_DATA, UNAVAILABLE, USAGE, emptied, plain, raw

suite = Suite("following")

AT_ONCE = ("--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes")
FOLLOWS = "replicating changes"


class Import:
    """An import that runs, and what it has said."""

    def __init__(self, nodes, url, *words):
        self.process = subprocess.Popen(
            [MARTLET, "import", url, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet", *words],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.said, self.seen = "", 0
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        end_process(self.process)

    def read(self):
        for line in self.process.stdout:
            self.said += line

    def hear(self, text, seconds=60):
        """Waits until it says this, behind what was heard before."""
        wait_until(lambda: text in self.said[self.seen:] or not self.reader.is_alive(), seconds, lambda: f"{text}: {self.said}")
        assert text in self.said[self.seen:], self.said
        self.seen = self.said.index(text, self.seen) + len(text)

    def type(self, word):
        self.process.stdin.write(f"{word}\n")
        self.process.stdin.flush()

    def end(self, status, text, seconds=60):
        self.hear(text, seconds)
        assert self.process.wait(60) == status, self.said

    def cut_over(self, seconds=60):
        self.type("cutover")
        self.end(0, "Both are equal", seconds)


def url(port):
    return f"redis://127.0.0.1:{port}"


class Writer(threading.Thread):
    """Changes keys of all types in all ways, until the server refuses it. `count` is what its counter was last confirmed as."""
    SCRIPT = "redis.call('rpush', KEYS[1], ARGV[1]); redis.call('incr', 'not declared')"

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.count, self.error = client, 0, None
        self.start()

    def commands(self, draw):
        def key(kind):
            return f"{kind}:{draw.randrange(50)}"
        value = draw.random()
        yield from [
            ("SET", key("text"), value, "EX", 3600), ("APPEND", key("text"), "x"), ("INCRBYFLOAT", key("float"), value),
            ("RPUSH", key("list"), value), ("LPOP", key("list")), ("SADD", key("set"), value, 1), ("SPOP", key("set")),
            ("ZADD", key("zset"), value, value), ("HSET", key("hash"), draw.randrange(200), value), ("PERSIST", key("text")),
            ("XADD", key("stream"), "MAXLEN", "~", 100, "*", "f", value), ("PFADD", key("log"), value),
            ("SET", f"key:{draw.randrange(1000000)}", value), ("DEL", f"key:{draw.randrange(1000000)}")]
        if isinstance(self.client, redis.Redis):
            yield from [
                ("DEL", key("text"), key("hash")), ("SUNIONSTORE", key("union"), key("set"), key("set")),
                ("LMOVE", key("list"), key("list"), "LEFT", "RIGHT"), ("MOVE", key("float"), 3),
                ("COPY", key("zset"), key("copy"), "DB", 4, "REPLACE"), ("EVAL", self.SCRIPT, 1, key("list"), value),
                ("XADD", "jobs", "*", "n", value), ("XREADGROUP", "GROUP", "g", key("worker"), "COUNT", 1, "STREAMS", "jobs", ">")]

    def run(self):
        draw = random.Random(1)
        try:
            while True:
                for words in self.commands(draw):
                    self.client.execute_command(*words)
                self.count = self.client.incr("counter")
                time.sleep(0.002)
        except redis.RedisError as error:
            self.error = str(error)

    def check(self, ours):
        self.join(60)
        assert "NOREPLICAS" in self.error and self.count > 10, (self.error, self.count)
        assert int(ours.get("counter")) == self.count


def assert_equal(theirs, ours, pattern="*"):
    for key in theirs.scan_iter(pattern, 10000):
        assert contents(ours, key) == contents(theirs, key), key
        assert ours.pexpiretime(key) == theirs.pexpiretime(key), key


def assert_counts(theirs, ours):
    """Keys that were removed have expired, and count for a moment more."""
    wait_until(lambda: ours.dbsize() == theirs.dbsize(), 10, lambda: f"{ours.dbsize()} keys are {theirs.dbsize()}")


@suite.test
def million(nodes):
    """1 M keys while a client writes to the old server, and a leader of the cluster is killed: nothing is missing, nothing twice"""
    emptied(nodes)
    with redis_server(*AT_ONCE) as (port, _):
        theirs = raw(port)
        theirs.execute_command("DEBUG", "POPULATE", 1000000)
        theirs.xgroup_create("jobs", "g", mkstream=True)
        writer, begin = Writer(raw(port)), time.monotonic()
        with Import(nodes, url(port)) as running:
            running.hear(FOLLOWS, 180)
            print(f"       all keys are there after {time.monotonic() - begin:.0f} s")
            victim = leader_of(nodes)
            nodes.kill(victim)
            time.sleep(2)
            nodes.restart(victim)
            nodes.wait_ready(120)
            begin = time.monotonic()
            running.type("cutover")
            running.hear("refuses writes from now on", 180)
            stopped = time.monotonic()
            running.end(0, "Both are equal")
            print(f"       compared in {stopped - begin:.0f} s; equal {time.monotonic() - stopped:.2f} s after the last write")
        writer.check(plain(nodes))
        for database in (0, 3, 4):
            assert_counts(raw(port, database), plain(nodes, database))
            assert_equal(raw(port, database), plain(nodes, database), "[^k]*")
        ours = plain(nodes)
        for start in range(0, 1000000, 10000):
            keys = [f"key:{number}" for number in range(start, start + 10000)]
            assert ours.mget(keys) == theirs.mget(keys), start


@suite.test
def renewed(nodes):
    """a key that is renewed while the import stands still comes back; so do functions, and what Martlet has no command for"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE, "--repl-diskless-sync", "no", "--rename-command", "LPUSHX", "PUSHIF") as (port, _):
        theirs = raw(port)
        theirs.rpush("list", "a")
        theirs.function_load("#!lua name=old\nredis.register_function('one', function() return 1 end)")
        with Import(nodes, url(port)) as running:
            running.hear(FOLLOWS)
            theirs.set("session", 1, px=2000)
            wait_until(lambda: ours.exists("session") or not theirs.pexpire("session", 2000), 10, "the key is copied")
            theirs.set("session", 1, px=2000)
            running.process.send_signal(signal.SIGSTOP)
            theirs.set("session", 1, ex=3600)
            theirs.incr("session")
            wait_until(lambda: not ours.exists("session"), 10, "it has expired in the cluster")
            running.process.send_signal(signal.SIGCONT)
            theirs.execute_command("PUSHIF", "list", "b")
            theirs.function_delete("old")
            theirs.function_load("#!lua name=new\nredis.register_function('two', function() return 2 end)")
            wait_until(lambda: ours.get("session") == b"2" and ours.llen("list") == 2, 10, "the changes are copied")
            running.cut_over()
        assert_equal(theirs, ours)
        assert [library[1] for library in ours.execute_command("FUNCTION", "LIST")] == [b"new"]


@suite.test
def breaks(nodes):
    """after a break the import goes on, or compares all keys: what was removed meanwhile is gone"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE, "--repl-backlog-size", "16kb") as (port, _):
        theirs = raw(port)
        theirs.execute_command("DEBUG", "POPULATE", 100)
        raw(port, 1).mset({"other": 1, "both": 1})
        raw(port, 2).set("both", 2)
        with Import(nodes, url(port)) as running:
            running.hear(FOLLOWS)
            for size, syncs in ((1, 1), (1 << 20, 2)):
                running.process.send_signal(signal.SIGSTOP)
                theirs.execute_command("CLIENT", "KILL", "TYPE", "replica")
                theirs.execute_command("CLIENT", "KILL", "TYPE", "normal")
                theirs.delete(f"key:{syncs}")
                for _ in range(3):
                    theirs.set("large", bytes(size))
                running.process.send_signal(signal.SIGCONT)
                wait_until(lambda: not ours.exists(f"key:{syncs}") and ours.strlen("large") == size, 30, "the changes are copied")
                assert theirs.info("stats")["sync_full"] == syncs
            theirs.swapdb(1, 2)
            wait_until(lambda: plain(nodes, 2).exists("other") and not plain(nodes, 1).exists("other"), 30, "SWAPDB is followed")
            running.cut_over()
        assert_counts(theirs, ours)


@suite.test
def restart(nodes):
    """what the old server has lost by a restart stays in the cluster, until the operator says otherwise"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE) as (port, pid):
        theirs = raw(port)
        theirs.execute_command("DEBUG", "POPULATE", 100)
        path, = theirs.config_get("dir").values()
        with Import(nodes, url(port)) as running:
            running.hear(FOLLOWS)
            theirs.save()
            theirs.mset({"late": 1, "key:1": "new"})
            wait_until(lambda: ours.mget("late", "key:1") == [b"1", b"new"], 30, "the changes are copied")
            os.kill(pid, signal.SIGKILL)
            running.hear("keeps retrying")
            again = subprocess.Popen(["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", path, *AT_ONCE],
                                     stdout=subprocess.DEVNULL)
            try:
                running.hear("2 keys are not the same")
                assert ours.mget("late", "key:1") == [b"1", b"new"]
                running.type("overwrite")
                running.hear("removed from the cluster: 1.")
                running.cut_over()
                assert ours.mget("late", "key:1") == [None, b"value:1"]
            finally:
                end_process(again)


@suite.test
def wrong_order(nodes):
    """neither what clients have written to the cluster too early, nor all keys after a FLUSHALL, go without the operator's word"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE) as (port, _):
        theirs = raw(port)
        theirs.execute_command("DEBUG", "POPULATE", 100)
        theirs.xadd("jobs", {"n": 1})
        raw(port, 1).set("small database", 1)
        with Import(nodes, url(port)) as running:
            running.hear(FOLLOWS)
            ours.xadd("jobs", {"n": 2})
            ours.mset({"key:1": "changed", "early": 1})
            ours.delete("key:2")
            running.type("cutovre")
            running.hear("expected cutover or overwrite")
            running.type("cutover")
            running.hear("4 keys are not the same in the cluster")
            running.hear("Type overwrite")
            # All keys are compared again for this.
            raw(port, 5).swapdb(5, 6)
            running.hear("Type overwrite")
            assert ours.get("early") == b"1" and theirs.set("goes on", 1)
            running.type("overwrite")
            running.hear(FOLLOWS)
            assert ours.mget("early", "key:1", "key:2") == [None, b"value:1", b"value:2"]
            raw(port, 1).flushdb()
            running.hear("Type overwrite")
            assert plain(nodes, 1).exists("small database")
            theirs.flushall()
            running.type("cutover")
            running.process.stdin.close()
            running.end(BAD_DATA, "no cutover: keys differ")
            assert ours.exists("key:3")
        with Import(nodes, url(port)) as running:
            running.end(USAGE, "--overwrite makes")
        theirs.set("last", 1)
        with Import(nodes, url(port), "--overwrite") as running:
            running.cut_over()
            undo = running.said.split("To undo that, send it: ")[1].splitlines()[0]
        assert_counts(theirs, ours)
        theirs.execute_command(*undo.split())
        assert theirs.set("again", 1)


@suite.test
def refusals(nodes):
    """a wrong password, a replica, a server that isn't there or is no Redis: each has its error. Without CONFIG, writers must stop"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE, "--requirepass", "se@cret") as (port, _), folder() as path:
        theirs = redis.Redis(port=port, password="se@cret")
        theirs.execute_command(*"ACL SETUSER mover on >word ~* +@read +@connection +select +psync +replconf +info +time +cluster +function".split())
        raw_url = url(port).removeprefix("redis://")
        with redis_server("--replicaof", "127.0.0.1", "1") as (replica, _), \
                redis_server("--rename-command", "PSYNC", "HIDDEN") as (managed, _):
            for address, status, text in ((url(port), USAGE, "authentication to the source"), (url(replica), USAGE, "is a replica"),
                                          (f"redis://:wrong@{raw_url}", USAGE, "WRONGPASS"),
                                          (url(managed), USAGE, "does not support replication"),
                                          (url(nodes.nodes[0]["plain_port"]), USAGE, "Martlet has no Redis replicas"),
                                          (url(nodes.nodes[0]["plain_port"] + 9), UNAVAILABLE, "can't be reached")):
                with Import(nodes, address) as running:
                    running.end(status, text)
                    assert "wrong" not in running.said
        (path / "password").write_text("word\n")
        with Import(nodes, f"redis://mover:@{raw_url}", "--source-password-file", path / "password") as running:
            running.hear(FOLLOWS)
            running.type("cutover")
            wait_until(lambda: theirs.incr("counter") and "Stop the clients that write" in running.said, 30, lambda: running.said)
            # Keys that expire are no writes.
            for number in range(1, 50):
                theirs.set(f"session:{number}", 1, px=200 * number)
            running.cut_over()
            assert "writes are not stopped" in running.said
        assert ours.get("counter") == theirs.get("counter")


@suite.test
def left_out(nodes):
    """keys that Martlet can't take are named, and the status says so"""
    ours = emptied(nodes)
    with redis_server(*AT_ONCE, "--databases", "32") as (port, _), Import(nodes, url(port)) as running:
        running.hear(FOLLOWS)
        raw(port, 20).set("far", 1)
        raw(port).set("near", 1)
        running.hear("'far' in database 20")
        running.type("cutover")
        running.end(BAD_DATA, "1 key is not in the cluster")
    assert ours.get("near") == b"1"


@suite.test
def redis_cluster(nodes):
    """each primary of a Redis Cluster is followed, and a slot that moves ends the import"""
    emptied(nodes)
    with contextlib.ExitStack() as stack:
        ports = [stack.enter_context(redis_server(*AT_ONCE, "--cluster-enabled", "yes"))[0] for _ in range(3)]
        subprocess.run(["redis-cli", "--cluster", "create", *(f"127.0.0.1:{port}" for port in ports), "--cluster-yes"],
                       check=True, capture_output=True, timeout=120)
        wait_until(lambda: all(raw(port).cluster("info")["cluster_state"] == "ok" for port in ports), 20, "it serves")
        theirs = redis.RedisCluster("127.0.0.1", ports[0], protocol=2)
        theirs.mset_nonatomic({f"key:{number}": number for number in range(1000)})
        first = raw(ports[0])
        with Import(nodes, url(ports[1])) as running:
            running.hear(FOLLOWS)
            first.execute_command("CLUSTER", "SETSLOT", 1, "MIGRATING", raw(ports[1]).execute_command("CLUSTER", "MYID"))
            running.type("cutover")
            running.end(UNAVAILABLE, "the source cluster is resharding")
        first.execute_command("CLUSTER", "SETSLOT", 1, "STABLE")
        writer = Writer(theirs)
        with Import(nodes, url(ports[1]), "--overwrite") as running:
            running.hear(FOLLOWS)
            wait_until(lambda: writer.count > 50 or writer.error, 30, "the writer has worked")
            running.cut_over()
        ours = redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"], protocol=2)
        writer.check(ours)
        keys = {key for port in ports for key in raw(port).scan_iter(count=10000)}
        assert set(ours.scan_iter(count=10000)) == keys
        for key in keys:
            assert key.startswith(b"stream") or contents(ours, key) == contents(theirs, key), key


if __name__ == "__main__":
    suite.run_on_cluster()
