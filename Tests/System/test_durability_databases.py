"""`durability-databases` on three `sync` nodes. The simulator's seeds from 9500001 on cut their power."""
import contextlib
import json
import pathlib
import shutil
import subprocess

import pytest
import redis

import harness
import shims
from harness import client_of

PARAMETER = "durability-databases"


def status(nodes, *options):
    command = [harness.MARTLET, "cluster", "status", "--connect", f"127.0.0.1:{nodes.nodes[0]['admin_port']}", *options]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, harness.CALM) as started:
        yield started


def test_every_node_names_the_periodic_databases(nodes):
    client_of(nodes, 1).config_set(PARAMETER, "2:periodic 1:PERIODIC 3:sync sharded:periodic")
    for number in (1, 2, 3):
        client = client_of(nodes, number)
        harness.wait_until(lambda client=client: client.info("persistence")["martlet_periodic_databases"] == "sharded 1 2", 5, "INFO")
    assert "periodic databases (acknowledged before the fsync): sharded, 1, 2" in status(nodes)
    assert "fsync): sharded, 1, 2" in (nodes.path / "node-1/node.log").read_text()
    client_of(nodes, 1).config_set(PARAMETER, "")
    assert client_of(nodes, 1).info("persistence")["martlet_periodic_databases"] == ""
    assert "periodicDatabases" not in json.loads(status(nodes, "--json"))["cluster"]


@pytest.mark.parametrize(("value", "cause"), [
    ("1:perodic", "'1:perodic' is not DATABASE:periodic"), ("1", "'1' is not"), ("16:periodic", "'16'"),
    ("1:periodic 1:sync", "named twice"), ("1:periodic,2:periodic", "is not DATABASE:periodic")])
def test_a_mistake_changes_nothing(nodes, value, cause):
    client = client_of(nodes, 2)
    client.config_set(PARAMETER, "4:periodic")
    with pytest.raises(redis.ResponseError, match=cause):
        client.config_set(PARAMETER, value)
    assert client.config_get(PARAMETER) == {PARAMETER: "4:periodic"}


def test_periodic_nodes_refuse_a_sync_database_and_warn_of_an_earlier_one():
    with harness.cluster(1) as alone:
        client_of(alone, 1).config_set(PARAMETER, "1:sync")
        assert "is not sync" not in status(alone)
        alone.local("stop")
        state = json.loads((alone.path / "local.json").read_text())
        (alone.path / "local.json").write_text(json.dumps(state | {"flags": ["--durability=periodic"]}))
        alone.start()
        assert "database 1 is not sync" in status(alone)
        for text in status(alone), (alone.path / "node-1/node.log").read_text():
            assert "periodic databases (acknowledged before the fsync): all" in text
        with pytest.raises(redis.ResponseError, match="no database can be sync"):
            client_of(alone, 1).config_set(PARAMETER, "2:sync")


def test_only_sync_databases_and_waitaof_wait_for_the_disks(tmp_path, monkeypatch):
    hangs = tmp_path / "hangs"
    for name, value in shims.fault("fdatasync", 0, "/data/journal-", hangs).items():
        monkeypatch.setenv(name, value)
    with harness.cluster(3, ["cluster.shards=1", "raft.election-timeout=5s"]) as nodes:
        durable, cache = client_of(nodes, 1), client_of(nodes, 1, db=1, single_connection_client=True)
        durable.config_set(PARAMETER, "1:periodic")

        def writes_without_fsync():
            # The first periodic entry waits for an fsync, and so does one every few seconds.
            cache.set("key", "before")
            assert cache.execute_command("WAITAOF", 1, 2, 0) == [1, 2]
            hangs.touch()
            with harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], timeout=1) as writer:
                try:
                    writer.run("SELECT", "1")
                    return writer.run("SET", "key", "unsynced")
                except TimeoutError:
                    hangs.unlink()
                    return None

        harness.wait_until(writes_without_fsync, 6, "a periodic write is acknowledged while all fsyncs hang")
        assert cache.execute_command("WAITAOF", 1, 0, 100) == [0, 0]
        with harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], timeout=0.3) as writer:
            with pytest.raises(TimeoutError):
                writer.run("SET", "key", "synced")
            hangs.unlink()
        harness.wait_until(lambda: durable.get("key") == "synced", 5, "the synced write is applied")


def test_periodic_writes_survive_a_crash_of_all_processes():
    with harness.cluster(3, ["cluster.shards=1", "journal.segment-size=1mb", "journal.snapshot-after=1mb"]) as nodes:
        client_of(nodes, 1).config_set(PARAMETER, "1:periodic")
        clients = [client_of(nodes, 2, db=database) for database in (0, 1)]
        values = {f"key:{number}": str(number) * (number % 3000) for number in range(2000)}
        for number, (key, value) in enumerate(values.items()):
            clients[number % 10 > 0].set(key, value)
        for number in (1, 2, 3):
            nodes.kill(number)
        for number in (1, 2):
            nodes.restart(number)
        clients = [client_of(nodes, 2, db=database) for database in (0, 1)]

        def is_serving():
            try:
                return clients[1].set("again", 1)
            except redis.RedisError:
                return False

        harness.wait_until(is_serving, 10, "two nodes serve")
        assert {key: clients[number % 10 > 0].get(key) for number, key in enumerate(values)} == values
        assert clients[1].config_get(PARAMETER) == {PARAMETER: "1:periodic"}


def test_a_message_waits_for_the_disk_beside_a_periodic_sharded_keyspace(tmp_path, monkeypatch):
    hangs = tmp_path / "hangs"
    for name, value in shims.fault("fdatasync", 0, "/data/journal-", hangs).items():
        monkeypatch.setenv(name, value)
    with harness.cluster(1, ["cluster.shards=1", "raft.election-timeout=5s"]) as nodes:
        client = client_of(nodes, 1)
        client.config_set(PARAMETER, "sharded:periodic 1:periodic")
        client_of(nodes, 1, db=1).set("key", "value")
        client.publish("channel", "before")
        hangs.touch()
        with harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], timeout=0.3) as publisher, pytest.raises(TimeoutError):
            publisher.run("PUBLISH", "channel", "unsynced")
        hangs.unlink()


def insist(nodes, number, database, *words):
    def attempt():
        try:
            return [client_of(nodes, number, db=database).execute_command(*words)]
        except redis.RedisError:
            return None

    return harness.wait_until(attempt, 30, f"node {number} answers {words[0]}")[0]


def data_of(nodes, number):
    return pathlib.Path(nodes.nodes[number - 1]["dir"]) / "data"


@contextlib.contextmanager
def forgotten_by_node_2(nodes, copy):
    """Node 3 is down, and node 2 ends with its WAL as it was before the block."""
    client_of(nodes, 1).config_set(PARAMETER, "1:periodic")
    nodes.kill(3)
    insist(nodes, 1, 1, "SET", "key", "before")
    insist(nodes, 1, 0, "SET", "key", "before")
    nodes.pause(2)
    shutil.copytree(data_of(nodes, 2) / "journal-0", copy)
    nodes.resume(2)
    yield
    nodes.kill(2)
    shutil.rmtree(data_of(nodes, 2) / "journal-0")
    shutil.copytree(copy, data_of(nodes, 2) / "journal-0")


def test_a_replica_keeps_synced_writes_that_its_leader_lacks(tmp_path):
    # The term must not rise after the copy: node 2 would forget it, and use it again.
    with harness.cluster(3, ["cluster.shards=1", "journal.segment-size=4mb", "cluster.balance=false", "raft.election-timeout=3s"]) as nodes:
        with forgotten_by_node_2(nodes, tmp_path / "copy"):
            insist(nodes, 1, 0, "SET", "key", "precious")
            insist(nodes, 1, 1, "SET", "key", "cached")
            nodes.pause(1)
        for number in (2, 3):
            nodes.restart(number)
        insist(nodes, 2, 0, "SET", "other", "value")
        nodes.resume(1)
        log = data_of(nodes, 1).parent / "node.log"
        harness.wait_until(lambda: "is another one at" in log.read_text(), 10, "node 1 notices the conflict")
        assert "a majority lost it in a power cut" not in log.read_text()


def test_tokens_rise_through_a_power_failure_and_a_restore(tmp_path):
    def token(nodes, number, key):
        return insist(nodes, number, 0, "LOCK.ACQUIRE", key, "owner", "PX", 1)

    with harness.cluster(3, ["cluster.shards=1"]) as nodes, harness.cluster(1, ["cluster.shards=1"]) as target:
        client_of(nodes, 1).config_set(PARAMETER, "1:periodic")
        client_of(nodes, 1, db=1).set("key", "value")
        assert client_of(nodes, 1).execute_command("WAITAOF", 1, 2, 0) == [1, 2]
        for number in (3, 1, 2):
            nodes.kill(number)
        for number in (1, 2):
            # As after a reboot, the node can't rely on its unsynced writes.
            (data_of(nodes, number) / "journal-0/suspect").touch()
            nodes.restart(number)
        skipped = token(nodes, 1, "first")
        backup = tmp_path / "backup"
        for cluster, words in ((nodes, ["backup", "--out", backup]), (target, ["restore", backup])):
            subprocess.run([harness.MARTLET, *words, "--connect", f"127.0.0.1:{cluster.nodes[0]['cluster_port']}"], check=True)
        assert token(target, 1, "restored") > skipped
