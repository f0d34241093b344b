"""Point-in-time recovery: retention, `martlet recover`, and the log lines that lead to it."""
import datetime
import json
import os
import re
import shutil
import signal
import subprocess
import time
import types

import harness
import pytest
from harness import MARTLET, RawClient, client_of, wait_until
from test_growth import log, topology

SMALL = ("journal.segment-size=1mb", "journal.snapshot-after=1mb", "limits.entry-cache=1mb", "cluster.shards=1")
RETAINED = ("journal.retention=1d", "journal.retention-min-free=1mb")
SHARDED = "plain.database0=sharded"
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 8 end)"
FAR_FUTURE = 4_000_000_000_000


def martlet(*words, status=0):
    done = subprocess.run([MARTLET, *map(str, words)], capture_output=True, text=True, timeout=300)
    assert status in (None, done.returncode), done.stdout + done.stderr
    return done.stdout + done.stderr


def text_of(milliseconds):
    return datetime.datetime.fromtimestamp(milliseconds / 1000, datetime.UTC).isoformat(timespec="milliseconds")[:-6] + "Z"


def data(nodes, number=1):
    return nodes.path / f"node-{number}/data"


def periods(*directories):
    return re.findall(r"recoverable from (\S+) to (\S+)", martlet("recover", *directories, status=None))


def wait_reaches(moment, directory):
    wait_until(lambda: any(end > moment for _, end in periods(directory)), 20, f"{directory} reaches {moment}")


def point(client):
    """A time after all earlier writes and before all later ones, on the wall clock and on every shard's clock."""
    def clocks():
        times = [client.eval("return redis.call('TIME')", 1, key) for key in "abcd"]
        return [time.time_ns() // 10**6, *(int(seconds) * 1000 + int(micros) // 1000 for seconds, micros in times)]
    middle = max(clocks()) + 50
    wait_until(lambda: min(clocks()) > middle + 50, 10, "the clocks advance")
    return text_of(middle)


def churn(client, megabytes):
    for _ in range(megabytes * 10):
        client.set("churn", "x" * 100_000)
    client.delete("churn")


def strings(client):
    return {key: client.get(key) for key in client.scan_iter(count=1000, _type="string")}


def restart(nodes, *settings):
    nodes.local("stop")
    state = json.loads((nodes.path / "local.json").read_text())
    state["flags"] = [flag for flag in state["flags"] if "retention" not in flag] + [f"--{setting}" for setting in settings]
    (nodes.path / "local.json").write_text(json.dumps(state))
    nodes.start()
    return client_of(nodes, 1)


@pytest.fixture(scope="module")
def restored():
    """Recovers with the given arguments, and returns a client of a cluster that holds the result."""
    with harness.cluster(1, (*SMALL, SHARDED)) as target:
        def restore(*words):
            file, client = target.path / "backup", client_of(target, 1)
            file.unlink(missing_ok=True)
            martlet("recover", *words, "--out", file)
            client.flushall()
            client.function_flush()
            client.script_flush()
            client.acl_deluser("alice")
            martlet("restore", file, "--connect", f"127.0.0.1:{target.nodes[0]['cluster_port']}")
            return client
        yield restore


def lose_leader_with_uncommitted_write(nodes):
    leader = next(number for number in (1, 2, 3) if nodes.slots_led_by(number))
    others = [number for number in (1, 2, 3) if number != leader]
    with nodes.connect(leader) as connection:
        for number in others:
            os.kill(nodes.nodes[number - 1]["pid"], signal.SIGKILL)
        connection.send("SET", "phantom", 1)
        wait_until(lambda: any(b"phantom" in file.read_bytes() for file in data(nodes, leader).glob("journal-0/*.log")),
                   10, "the leader logs the write")
        nodes.kill(leader)
    for number in others:
        nodes.restart(number)
    wait_until(lambda: harness.admin(nodes.nodes[others[0] - 1], "/readyz")[0] == 200, 30, "a new leader")
    return leader, others[0]


@pytest.fixture(scope="module")
def past():
    """A cluster's states around a leader change, a snapshot transfer, a split and a FLUSHALL.

    The node of `lost` missed the outage and still runs. `crashed` is its directory with the uncommitted write."""
    with harness.cluster(3, (*SMALL, *RETAINED, *harness.CALM, SHARDED, "cluster.join-delay=1s")) as nodes:
        model, states = {}, {}

        def write(name, size=1):
            for number in range(20):
                model[f"{name}:{number}"] = str(number % 10) * size
                client.set(f"{name}:{number}", model[f"{name}:{number}"])
                model[f"count:{number}"] = str(client.incr(f"count:{number}"))

        def remember(name, size=1):
            write(name, size)
            states[name] = point(client), dict(model)

        client = client_of(nodes, 1)
        client.execute_command("ACL SETUSER alice on >secret ~* +@all")
        client.config_set("slowlog-max-len", 77)
        client.function_load(LIBRARY)
        sha = client.script_load("return 7")
        client.hset("expiring", "field", 1)
        client.pexpireat("expiring", FAR_FUTURE)
        remember("start")
        for number in (1, 2, 3):
            wait_reaches(states["start"][0], data(nodes, number))
        lost, kept = lose_leader_with_uncommitted_write(nodes)
        crashed = shutil.copytree(data(nodes, lost), nodes.path / "crashed")
        client = client_of(nodes, kept)
        remember("outage")
        churn(client, 28)
        for number in {1, 2, 3} - {lost}:
            client_of(nodes, number).save()
        nodes.restart(lost)
        nodes.wait_ready()
        wait_until(lambda: client_of(nodes, lost).info()["martlet_snapshots_installed"], 20, "the old leader gets a snapshot")
        installed = datetime.datetime.fromisoformat(point(client)).timestamp() * 1000
        remember("unsplit", 70_000)
        client.config_set("cluster-split-size", "1300kb")
        wait_until(lambda: len(topology(nodes)["shards"]) > 1, 60, "the shard splits")
        client.config_set("cluster-split-size", "1gb")
        # --before-flush needs a second of history.
        wait_reaches(text_of(installed + 1000), data(nodes, lost))
        remember("split")
        client = client_of(nodes, kept, username="alice", password="secret")
        address = client.client_info()["addr"]
        model["random"] = client.eval("redis.call('SET', KEYS[1], math.random(1e9)) return redis.call('GET', KEYS[1])", 1, "random")
        write("last")
        client.flushall()
        before_flush, model = model, {}
        remember("after")
        [flush] = wait_until(lambda: re.findall(f'FLUSHALL requested by user "alice" from {address}; .*--before-flush (\\S+)',
                                                log(nodes, kept)), 10, "the flush is logged")
        client = client_of(nodes, kept)
        churn(client, 2)
        client.save()
        for number in (lost, kept):
            wait_reaches(states["after"][0], data(nodes, number))
        client.function_flush()
        client.acl_deluser("alice")
        nodes.kill(kept)
        yield types.SimpleNamespace(states=states, flush=flush, before_flush=before_flush, sha=sha, crashed=crashed,
                                    lost=data(nodes, lost), kept=data(nodes, kept))


def test_recovery_before_a_flush_has_exactly_the_earlier_writes(past, restored):
    for directory in (past.kept, past.lost):
        client = restored(directory, "--before-flush", past.flush)
        assert strings(client) == past.before_flush
        assert client.pexpiretime("expiring") == FAR_FUTURE
        assert (client.fcall("f", 0), client.evalsha(past.sha, 0)) == (8, 7)
        assert "alice" in client.acl_users() and client.config_get("slowlog-max-len") == {"slowlog-max-len": "77"}


@pytest.mark.parametrize("name", ["start", "outage", "unsplit", "split", "after"])
def test_recovery_to_a_time(past, restored, name):
    moment, expected = past.states[name]
    assert strings(restored(past.crashed, past.lost, past.kept, "--to", moment)) == expected


def test_replay_through_a_split_without_any_snapshot(past, restored, tmp_path):
    copy = shutil.copytree(past.kept, tmp_path / "copy", ignore=shutil.ignore_patterns("snapshot*"))
    assert strings(restored(copy, "--before-flush", past.flush)) == past.before_flush


def test_an_outage_is_out_of_reach_for_the_node_that_missed_it(past, tmp_path):
    assert len(periods(past.kept)) == 1
    for directory in (past.lost, past.crashed):
        said = martlet("recover", directory, "--to", past.states["outage"][0], "--out", tmp_path / "out", status=65)
        assert re.search("out of reach for .*shard 1\n", said)
    assert not list(tmp_path.iterdir())


def test_the_latest_state_of_a_crashed_leader(past, restored):
    assert strings(restored(past.crashed, "--to", "latest")) == past.states["start"][1]


@pytest.mark.parametrize(("size", "given"), [(1, 1), (3, 2), (5, 5)])
def test_the_disks_of_a_crashed_majority_have_every_acknowledged_write(size, given, restored, tmp_path):
    settings = (*SMALL[:3], *RETAINED, *harness.CALM, SHARDED, "cluster.shards=5", "cluster.shards-per-node=0", "node.loops=2")
    with harness.cluster(size, settings) as nodes:
        client, numbers = client_of(nodes, 1), range(1, given + 1)
        directories = [data(nodes, number) for number in numbers]
        moment = point(client)
        wait_until(lambda: any(end > moment for _, end in periods(*directories)), 20, "all shards have marks")
        if given < size:
            nodes.kill(size)
            wait_until(lambda: sum(nodes.slots_led_by(number) for number in numbers) == 16384, 30, "two nodes lead")
        # The other shards stay idle.
        written = {f"{{busy}}:{number}": str(number) for number in range(200)}
        for key, value in written.items():
            client.set(key, value)
        for number in numbers:
            os.kill(nodes.nodes[number - 1]["pid"], signal.SIGSTOP)
        for number in numbers:
            nodes.kill(number)
        assert strings(restored(*directories, "--to", "latest", "--stopped")) == written
        # Without the marks of the last writes, as after any crash.
        for directory in directories:
            (directory / "commit-marks").unlink()
        assert strings(restored(*directories, "--to", "latest", "--stopped")) == written


def test_a_minority_does_not_vouch_for_its_last_entries(past, restored, tmp_path):
    assert "--stopped recovers them" in martlet("recover", past.crashed, "--to", "latest", "--out", tmp_path / "out")
    assert "lack a majority of intact logs" in martlet("recover", past.crashed, "--stopped")
    assert strings(restored(past.crashed, "--to", "latest", "--stopped")) == past.states["start"][1]


def test_writes_after_a_forced_recovery_that_tore_transactions(tmp_path):
    names = [f"cache:{number}" for number in range(40)]
    with harness.cluster(2, (*SMALL[1:3], *RETAINED, *harness.CALM, "journal.segment-size=4mb", "cluster.shards=4",
                             "cluster.shards-per-node=0", "cluster.balance=false", "node.loops=2")) as nodes:
        martlet("spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--add", "cache:")
        client = client_of(nodes, 1)
        client.mset(dict.fromkeys(names, "old"))
        # This WAL has the home shard, and will forget the transactions that the owners in the other one have committed.
        wal = data(nodes) / "journal-1"
        nodes.pause(1)
        shutil.copytree(wal, tmp_path / "wal")
        shutil.copy(data(nodes) / "commit-marks", tmp_path)
        nodes.resume(1)
        # More entries than the home shard will log afterwards.
        for number in range(100):
            transaction = client.pipeline()
            for name in names:
                transaction.set(name, number)
            transaction.execute()
        client.mget(names)
        wait_reaches(text_of(time.time_ns() // 10**6), data(nodes, 2))
        for number in (2, 1):
            nodes.kill(number)
        shutil.rmtree(wal)
        shutil.copytree(tmp_path / "wal", wal)
        shutil.copy(tmp_path / "commit-marks", data(nodes))
        nodes.restart(1)
        force = [MARTLET, "cluster", "recover", "--yes", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"]
        wait_until(lambda: subprocess.run(force, capture_output=True, timeout=120).returncode == 0, 60, "the recovery is accepted")
        with RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], 60) as writer:
            for name in names:
                wait_until(lambda name=name: writer.run("SET", name, "new") == b"+OK\r\n", 60, f"{name} is written")
        nodes.kill(1)
        martlet("recover", data(nodes), "--to", "latest", "--stopped", "--out", tmp_path / "backup")
        assert "replaced committed entries" in martlet("recover", data(nodes), data(nodes, 2), status=None)
    with harness.cluster(1, SMALL) as target:
        martlet("restore", tmp_path / "backup", f"--connect=127.0.0.1:{target.nodes[0]['cluster_port']}")
        assert client_of(target, 1).mget(names) == ["new"] * len(names)


def test_a_running_node_is_not_taken_for_stopped():
    with harness.cluster(1, SMALL) as nodes:
        nodes.pause(1)
        assert "is still running" in martlet("recover", data(nodes), "--stopped", status=None)


def test_corruption_is_reported_and_another_node_fills_the_gap(past, restored, tmp_path):
    copy = shutil.copytree(past.kept, tmp_path / "copy")
    for file in copy.rglob("segment-*.log"):
        file.write_bytes(file.read_bytes().replace(b"last:7", b"LAST:7"))
    said = martlet("recover", copy, "--before-flush", past.flush, "--out", tmp_path / "out", status=65)
    assert "is corrupt" in said and "out of reach" in said
    assert strings(restored(copy, past.lost, "--before-flush", past.flush)) == past.before_flush


def test_mistakes_are_named(past, tmp_path):
    out = ("--out", tmp_path / "out")
    assert "not a data directory" in martlet("recover", tmp_path, status=64)
    assert "needs --out" in martlet("recover", past.kept, "--to", "latest", status=64)
    assert "with its zone" in martlet("recover", past.kept, "--to", "2026-03-01T09:30:00", *out, status=64)
    assert "recoverable from" in martlet("recover", past.kept, "--to", text_of(FAR_FUTURE), *out, status=65)
    assert "no flush was found" in martlet("recover", past.kept, "--before-flush", past.states["start"][0], *out, status=65)
    assert "follows a flush" in martlet("recover", past.kept, "--to", past.states["after"][0], *out)
    assert "already exists" in martlet("recover", past.kept, "--to", "latest", *out, status=64)


def test_missing_shards_and_foreign_directories_are_refused(past, tmp_path):
    with harness.cluster(2, (*SMALL[:3], *RETAINED, "cluster.shards=2", "cluster.replicas=1", "cluster.shards-per-node=0")) as nodes:
        wait_until(lambda: periods(data(nodes, 1), data(nodes, 2)), 20, "both nodes together have all shards")
        nodes.local("stop")
        assert "no history of shard " in martlet("recover", data(nodes), "--to", "latest", "--out", tmp_path / "out", status=65)
        assert "different clusters" in martlet("recover", data(nodes), past.kept, status=64)


@pytest.mark.parametrize("port, commands, action", [
    ("plain_port", ["FLUSHDB"], "FLUSHDB of database 0"),
    ("plain_port", ["MULTI", "SET inside 1", "FLUSHDB", "EXEC"], "FLUSHDB of database 0"),
    ("plain_port", ["MULTI", "FLUSHALL", "DISCARD", "MULTI", "FLUSHALL", "EXEC"], "FLUSHALL"),
    ("plain_port", ["MULTI", "SET padding " + "x" * 600_000, "FLUSHDB", "EXEC"], "FLUSHDB of database 0"),
    ("plain_port", ["EVAL redis.call('FLUSHDB') 0"], "FLUSHDB of database 0 in a script"),
    ("cluster_port", ["FLUSHALL"], "FLUSHALL"),
])
def test_every_flush_logs_its_recovery_point(port, commands, action, tmp_path):
    with harness.cluster(1, (*SMALL, *RETAINED)) as nodes, RawClient("127.0.0.1", nodes.nodes[0][port]) as connection:
        connection.run("SET", "precious", 1)
        point(client_of(nodes, 1))
        for command in (*commands, "SET later 1"):
            assert not connection.run(*command.split()).startswith(b"-")
        point(client_of(nodes, 1))
        address = "{}:{}".format(*connection.socket.getsockname())
        connection.close()
        nodes.local("stop")
        [(said, option)] = re.findall("(FLUSH.*); recovery point: (.*)", log(nodes, 1))
        assert said == f'{action} requested by user "default" from {address}'
        wait_reaches(option.split()[1].split("/")[0], data(nodes))
        martlet("recover", data(nodes), *option.split(), "--out", tmp_path / "out")
        assert re.findall(b"precious|inside|later", (tmp_path / "out").read_bytes()) == [b"precious"]


@pytest.mark.parametrize("limit", [("journal.retention=1s", RETAINED[1]), (RETAINED[0], "journal.retention-min-free=1024gb")])
def test_retention_starts_late_and_gives_way_to_age_and_disk_space(restored, limit):
    with harness.cluster(1, (*SMALL, SHARDED)) as nodes:
        client = client_of(nodes, 1)
        churn(client, 7)
        client.save()
        client.set("key", "early")
        moment = point(client)
        assert not list(data(nodes).glob("*/archive"))
        assert "without journal.retention" in martlet("recover", data(nodes), status=65)
        client = restart(nodes, *RETAINED)
        client.set("key", "late")
        churn(client, 7)
        client.save()
        wait_reaches(point(client), data(nodes))
        assert strings(restored(data(nodes), "--to", moment)) == {"key": "early"}
        assert list(data(nodes).glob("*/archive/segment-*"))

        restart(nodes, *limit)
        wait_until(lambda: not list(data(nodes).glob("*/archive/*")), 20, "the archive is deleted")
        assert periods(data(nodes))[0][0] > moment
        assert strings(restored(data(nodes), "--to", "latest")) == {"key": "late"}
        assert ("journal.retention is not met" in log(nodes, 1)) == (RETAINED[0] in limit)
        [dropped] = re.findall(rb"(?m)^martlet_retention_dropped_bytes_total\S* (\d+)", harness.admin(nodes.nodes[0], "/metrics")[1])
        assert (int(dropped) > 0) == (RETAINED[0] in limit)


def keys_in_recovery(nodes, number, *option):
    file = nodes.path / "recovered"
    file.unlink(missing_ok=True)
    wait_until(lambda: "out of reach" not in martlet("recover", data(nodes, number), *option, "--out", file, status=None), 20, "recovery")
    return sorted(re.findall(rb"key:(\w+);", file.read_bytes()))


def test_flushes_within_a_second_are_told_apart():
    with harness.cluster(1, (*SMALL, *RETAINED)) as nodes:
        for name, database in (("a", 0), ("b", 0), ("c", 1)):
            client = client_of(nodes, 1, db=database)
            client.set(f"key:{name};", 1)
            client.flushdb()
            time.sleep(0.3)
        nodes.local("stop")
        points = re.findall(r"--before-flush (\S+)", log(nodes, 1))
        assert [keys_in_recovery(nodes, 1, "--before-flush", each) for each in points] == [[b"a"], [b"b"], [b"c"]]


def test_a_skewed_point_between_two_flushes_is_refused(tmp_path):
    with harness.cluster(1, (*SMALL, *RETAINED)) as nodes:
        client = client_of(nodes, 1)
        for name in "ab":
            client.set(f"key:{name};", 1)
            client.flushdb()
            time.sleep(0.45)
        nodes.local("stop")
        first, second = (datetime.datetime.fromisoformat(each).timestamp() * 1000
                         for each in re.findall(r"--before-flush (\S+)/db0", log(nodes, 1)))
        # The first flush, as logged by a node whose clock is ahead.
        skewed = text_of(first + 0.6 * (second - first))
        said = martlet("recover", data(nodes), "--before-flush", f"{skewed}/db0", "--out", tmp_path / "out", status=65)
        times = re.findall(r"\d{4}-\S+Z", said.split("was flushed at")[1])
        assert [keys_in_recovery(nodes, 1, "--before-flush", f"{each}/db0") for each in times] == [[b"a"], [b"b"]]


def test_a_flush_that_is_rolled_back_is_not_logged():
    with harness.cluster(1, SMALL) as nodes, RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], 60) as client:
        client.run("SET", "kept", 1)
        # The script ends on the event loop, and then on a worker.
        for limit in (10_000, 10_000_000):
            assert client.run("CONFIG", "SET", "script-work-limit", limit) == b"+OK\r\n"
            assert b"Nothing was written" in client.run("EVAL", "redis.call('FLUSHDB') while true do end", 0)
        assert client.run("DBSIZE") == b":1\r\n"
        client.run("SELECT", 1)
        assert client.run("EVAL", "redis.call('FLUSHDB') for i = 1, 2e6 do end return 1", 0) == b":1\r\n"
        wait_until(lambda: "database 1 in a script" in log(nodes, 1), 10, "the flush is logged")
        assert log(nodes, 1).count("--before-flush") == 1


def test_a_shard_whose_clock_lags():
    with harness.cluster(3, (*SMALL, *RETAINED)) as nodes:
        def shard_lag():
            start = time.time()
            return start - int(client.eval("return redis.call('TIME')[1]", 0)) - 1

        # Stalled followers take the dead leader's queued heartbeats for current.
        client_of(nodes, 1).ping()
        leader = next(number for number in (1, 2, 3) if nodes.slots_led_by(number))
        others = [number for number in (1, 2, 3) if number != leader]
        for number in others:
            os.kill(nodes.nodes[number - 1]["pid"], signal.SIGSTOP)
        time.sleep(0.5)
        nodes.kill(leader)
        time.sleep(4)
        for number in others:
            os.kill(nodes.nodes[number - 1]["pid"], signal.SIGCONT)
        wait_until(lambda: any(nodes.slots_led_by(number) for number in others), 30, "a new leader")
        client = client_of(nodes, others[0])
        print(f"the shard's clock lags by at least {shard_lag():.1f} s")
        client.set("key:before;", 1)
        time.sleep(1)
        between = text_of(time.time() * 1000)
        time.sleep(1)
        client.flushall()
        client.set("key:after;", 1)
        [flush] = wait_until(lambda: re.findall(r"--before-flush (\S+)", log(nodes, others[0])), 10, "the flush is logged")
        for number in others:
            for option in (("--before-flush", flush), ("--to", between)):
                assert keys_in_recovery(nodes, number, *option) == [b"before"]


def test_history_that_begins_with_a_scripts_flush_is_refused(tmp_path):
    with harness.cluster(1, SMALL) as nodes:
        client = client_of(nodes, 1)
        churn(client, 7)
        client.eval("redis.call('FLUSHDB')", 0)
        client.save()
        wait_reaches(point(restart(nodes, *RETAINED)), data(nodes))
        [flush] = re.findall(r"--before-flush (\S+)", log(nodes, 1))
        assert "out of reach" in martlet("recover", data(nodes), "--before-flush", flush, "--out", tmp_path / "out", status=65)
