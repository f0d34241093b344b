"""Undoing a flush on a live cluster, and backups through pipes."""
import contextlib
import os
import re
import socketserver
import subprocess
import threading
import time

import harness
import proxies
import pytest
import redis
from harness import MARTLET, wait_until

LARGE = [b"%04d" % number * 250 for number in range(1200)]
READ_ONLY = ("unshare", "--map-root-user", "--mount", "sh", "-ec",
             'for d in /tmp /var/tmp; do mount --rbind $d $d; mount -o remount,bind,ro $d; done; unset TMPDIR; exec "$@"', "-")


def run(*words, status=0, stdin=b"", prefix=()):
    done = subprocess.run([*prefix, MARTLET, *map(str, words)], input=stdin, capture_output=True, timeout=300)
    assert done.returncode == status, done.stderr
    return done


def martlet(*words, **options):
    done = run(*words, **options)
    return (done.stdout + done.stderr).decode()


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, proxies.SECRET, "cluster.shards=2", "cluster.shards-per-node=0", "plain.database0=sharded",
                             "journal.segment-size=4mb", "journal.retention=1d", "journal.retention-min-free=1mb")) as nodes:
        yield nodes


@pytest.fixture
def connect(nodes):
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def database(nodes, number):
    return redis.Redis(**harness.options_of(nodes, 1) | {"socket_timeout": 60}, db=number)


@pytest.fixture
def client(nodes):
    client = database(nodes, 0)
    client.flushall()
    return client


def backup(connect, **options):
    return run("backup", connect, "--out", "-", **options).stdout


def ask_leader(nodes, words):
    """Returns the number of the node that serves the request, and its reply."""
    def attempt():
        for number in (1, 2, 3):
            with contextlib.suppress(OSError, harness.Closed), nodes.connect(number, timeout=60) as node:
                reply = node.run(*words)
                if not reply.startswith((b"-MOVED", b"-TRYAGAIN", b"-CLUSTERDOWN")):
                    return number, reply
        return None
    return wait_until(attempt, 60, "a leader")


@contextlib.contextmanager
def relay(nodes, intercept):
    """Yields a --connect option. `intercept(words, leader)` runs after each request, and may return another reply."""
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            while header := self.rfile.readline():
                words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in range(int(header[1:]))]
                if words == [b"CLUSTER", b"SLOTS"]:
                    self.wfile.write(b"*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n" % server.server_address[1])
                else:
                    leader, reply = ask_leader(nodes, words)
                    self.wfile.write(intercept(words, leader) or reply)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"--connect=127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def test_two_commands_undo_a_flush_through_a_proxy(nodes, connect, tmp_path):
    client, third = database(nodes, 0), database(nodes, 3)
    third.flushdb()
    third.set("other", 3)
    client.mset({f"key:{number}": "old" for number in range(100)})
    client.rpush("large", *LARGE)
    old_token = client.execute_command("LOCK.ACQUIRE lock a PX 3600000")
    client.config_set("notify-keyspace-events", "Ex")
    with proxies.running(nodes, "proxy.timeout=60s") as proxy:
        redis.Redis(port=proxy.port).flushall()
    client.config_set("notify-keyspace-events", "")
    client.set("key:1", "new")
    new_token = client.execute_command("LOCK.ACQUIRE lock b PX 3600000")
    client.execute_command("LOCK.RELEASE lock b")

    data = [nodes.path / f"node-{number}/data" for number in (1, 2, 3)]
    listing = wait_until(lambda: "FLUSHALL" in (said := martlet("recover", *data)) and said, 30, "the flush is listed")
    assert re.search(r"\nFLUSHDB of database 3 +--before-flush \S+Z/db3\n", listing)
    martlet("recover", *data, "--before-flush", "latest", "--out", tmp_path / "backup")
    assert "skipped 1 lock" in martlet("restore", tmp_path / "backup", connect, "--keep-existing")

    assert client.mget(f"key:{number}" for number in range(100)) == [b"old", b"new"] + [b"old"] * 98
    assert (client.lrange("large", 0, -1), client.ttl("large"), client.dbsize(), third.get("other")) == (LARGE, -1, 101, b"3")
    assert client.config_get("notify-keyspace-events") == {"notify-keyspace-events": ""}
    assert "restored 0 keys, kept 101 existing keys (100 unchanged), skipped 1 key" in martlet("restore", tmp_path / "backup", connect, "--keep-existing")
    with pytest.raises(redis.ResponseError, match="FENCED"):
        client.execute_command("LOCK.GUARD", "lock", old_token)
    assert client.execute_command("LOCK.ACQUIRE lock a PX 1000") > new_token


def test_selection_and_sharded_streams(nodes, client, connect):
    def create(stream, count):
        client.execute_command("STREAM.SET", stream, "PARTITIONS", 4, "BY", "user")
        for user in range(count):
            client.xadd(stream, {"user": user})
    for stream in "a:lost", "a:recreated", "unselected":
        create(stream, 8)
    for number in 1, 2:
        database(nodes, number).mset({"a:1": 1, "b": 1, "c": 1})
    saved = backup(connect)
    client.flushall()
    create("a:recreated", 1)
    martlet("restore", "-", connect, "--keep-existing", "--db", "0,2", "--match", "a:*", "--match", "b", stdin=saved)
    assert [client.xlen(stream) for stream in ("a:lost", "a:recreated", "unselected")] == [8, 1, 0]
    assert [sorted(database(nodes, number).keys()) for number in (1, 2)] == [[], [b"a:1", b"b"]]
    assert run("restore", "--verify", "-", stdin=backup(connect)).stderr == b"", "partitions are missing or orphaned"
    assert "select no key" in martlet("restore", "-", connect, "--replace", "--db", 9, stdin=saved, status=64)


def test_a_stream_that_a_client_replaces_fails_the_restore(nodes, client, connect):
    creation = "STREAM.SET jobs PARTITIONS 4 BY user"
    client.execute_command(creation)
    client.xadd("jobs", {"user": 1})
    saved = backup(connect)
    client.flushall()

    def recreate(words, _):
        if words[2:3] == [b"jobs"]:
            client.execute_command(creation)
    with relay(nodes, recreate) as relayed:
        assert "'jobs'" in martlet("restore", "-", relayed, "--keep-existing", stdin=saved, status=69)
    client.delete("jobs")
    martlet("restore", "-", connect, "--keep-existing", stdin=saved)
    assert client.xlen("jobs") == 1


def test_ttls_are_extended_on_request(client, connect):
    def deadlines():
        return [client.pexpiretime("small"), client.pexpiretime("large"), client.execute_command("HPEXPIRETIME", "hash", "FIELDS", 1, "f")[0]]
    client.set("small", 1, ex=3600)
    client.set("large", b"x" * 600_000, ex=3600)
    client.hset("hash", mapping={"f": 1, "lasting": 1})
    client.execute_command("HEXPIRE", "hash", 3600, "FIELDS", 1, "f")
    before, start = deadlines(), time.time()
    saved = backup(connect)
    client.flushall()
    martlet("restore", "-", connect, "--keep-existing", stdin=saved)
    assert deadlines() == before
    martlet("restore", "-", connect, "--replace", "--extend-ttls", stdin=saved)
    (extension,) = {new - old for new, old in zip(deadlines(), before, strict=True)}
    assert 0 < extension < (time.time() - start + 60) * 1000
    assert (client.ttl("hash"), client.execute_command("HTTL", "hash", "FIELDS", 1, "lasting")) == (-1, [-1])


def test_truncated_pipe_writes_nothing(client, connect):
    client.rpush("large", *LARGE)
    saved = backup(connect)
    client.flushall()
    # The end marker has 13 bytes.
    for length in 0, len(saved) // 2, len(saved) - 13, len(saved) - 1:
        for option in connect, "--verify":
            assert re.search("truncated|empty", martlet("restore", "-", option, stdin=saved[:length], status=65))
    assert client.dbsize() == 0
    martlet("restore", "/dev/stdin", connect, stdin=saved)
    assert client.lrange("large", 0, -1) == LARGE


def test_pipes_on_a_read_only_root(nodes, client, connect):
    if subprocess.run([*READ_ONLY, "true"], capture_output=True).returncode != 0 or not os.access("/dev/shm", os.W_OK):
        pytest.skip("needs a mount namespace and /dev/shm")
    client.rpush("large", *LARGE)
    assert LARGE[-1] in run("export", connect, "--out", "-", prefix=READ_ONLY).stdout
    saved = backup(connect, prefix=READ_ONLY)
    with relay(nodes, lambda words, _: words[0] == b"BACKUP.READ" and int(words[3]) > 0 and b"-NOSNAPSHOT\r\n") as losing:
        partial = backup(losing, prefix=READ_ONLY, status=74)
    assert "truncated" in martlet("restore", "--verify", "-", stdin=partial, status=65)
    client.flushall()
    martlet("restore", "-", connect, stdin=saved, prefix=READ_ONLY)
    assert client.lrange("large", 0, -1) == LARGE


def test_mistakes_are_named(connect):
    for command in "backup", "export":
        said = martlet(command, connect, "--out", "s3://id:secret@bucket/x", status=64)
        assert f"martlet {command} --out - | rclone rcat" in said and "secret" not in said
    assert "exclude each other" in martlet("restore", "-", connect, "--replace", "--keep-existing", status=64)
    assert "--db 16" in martlet("restore", "-", connect, "--db", 16, status=64)
    assert "martlet cluster recover" in martlet("recover", status=64)


def test_live_import_names_the_configuration_that_differs(nodes, client, connect):
    with harness.redis_server("--repl-diskless-sync-delay", "0", "--maxmemory-policy", "allkeys-lru", "--notify-keyspace-events", "Ex") as (port, _):
        source = redis.Redis(port=port)
        source.set("only", 1)
        source.execute_command("ACL", "SETUSER", "shop", "on", ">secret", "~it's:*", "+@read", "(~log", "+set)")
        words = ("import", f"redis://127.0.0.1:{port}/0", connect, "--overwrite")
        said = martlet(*words, stdin=b"cutover\n")
        assert "1 key was compared" in said and "1 keys" not in said and not re.search("#[0-9a-f]{64}", said)
        commands = sorted(set(re.findall(r"^    (.*)", said, re.MULTILINE)))
        assert [command.split()[2] for command in commands] == ["shop", "maxmemory-policy", "notify-keyspace-events"]
        replies = subprocess.run(["redis-cli", "-p", str(nodes.nodes[0]["plain_port"])], input="\n".join(commands), capture_output=True, text=True)
        assert replies.stdout.split() == ["OK"] * 3
        assert "warning" not in martlet(*words, stdin=b"cutover\n")


def test_large_keys_yield_to_writers_and_survive_a_failover(nodes, client, connect):
    for key in "contested", "interrupted":
        client.rpush(key, *LARGE)
    saved = backup(connect)
    client.flushall()
    seen = {}

    def intercept(words, leader):
        if words[0] != b"BACKUP.WRITE" or int(words[3]) < 500_000 or words[2] in seen:
            return None
        seen[words[2]] = ask_leader(nodes, ["EXISTS", words[2]])[1]
        if words[2] == b"contested":
            ask_leader(nodes, ["RPUSH", "contested", "new"])
            return None
        nodes.kill(leader)
        return b"-UNCERTAIN the reply was lost\r\n"

    with relay(nodes, intercept) as relayed:
        martlet("restore", "-", relayed, "--keep-existing", stdin=saved)
    assert seen == {b"contested": b":0\r\n", b"interrupted": b":0\r\n"}
    assert ask_leader(nodes, ["LRANGE", "contested", 0, -1])[1] == harness.request([b"new"])
    assert ask_leader(nodes, ["LRANGE", "interrupted", 0, -1])[1] == harness.request(LARGE)
