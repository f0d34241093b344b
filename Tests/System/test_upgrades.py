#!/usr/bin/env python3
"""What each release has written opens whole, and a cluster of the last one is upgraded node by node, and back, under load."""
import concurrent.futures
import json
import platform
import subprocess
import tarfile
import threading
import time

import redis
from redis.cluster import ClusterNode, RedisCluster

import harness
import observing_scripts
from harness import MARTLET, Skip, Suite, admin, client_of, cluster, folder, wait_until
from released import (RELEASES, SCRIPT_LOG_OPTIONS, SNAPSHOT_OPTIONS, WITH_SCRIPT_LOG, approach_limits, archive_of, check_features,
                      contents, fill_all, program_of, server)
from released_programs import LAST_RELEASE, LEVEL
from test_prefixes import observe
from test_spread import client_of as patient_client_of, key_counts, spread
from test_spread_combinations import leader_of

suite = Suite("upgrades")


def extract(release, place):
    with tarfile.open(archive_of(release)) as file:
        file.extractall(place)
    return json.loads((place / "contents.json").read_text())


def difference(found, expected):
    return {key: (str(found.get(key))[:300], str(expected.get(key))[:300])
            for key in found.keys() | expected.keys() if found.get(key) != expected.get(key)}


@suite.test_each(*RELEASES)
def data_folder(release):
    """its data folder opens whole, also after this release has written to it"""
    with folder() as place:
        expected = extract(release, place)
        with server(MARTLET, place / "data") as (client, _):
            assert not difference(contents(client), expected)
            client.set("string:0", "new")
        with server(MARTLET, place / "data") as (client, _):
            expected["0 string:0"][2] = "new"
            assert not difference(contents(client), expected)
            check_features(client, RELEASES[release])


@suite.test_each(LAST_RELEASE)
def downgrade(release):
    """it opens a data directory that this release has written while hold-level was on"""
    old = program_of(release)
    with folder() as place:
        with server(old, place / "data", *SNAPSHOT_OPTIONS) as (client, _):
            wait_until(lambda: client.module_list(), 20, "the node has the release's feature version")
            client.config_set("hold-level", "yes")
        with server(MARTLET, place / "data", *SNAPSHOT_OPTIONS) as (client, _):
            fill_all(client, RELEASES[release])
            expected = contents(client)
        with server(old, place / "data", *SNAPSHOT_OPTIONS) as (client, _):
            assert not difference(contents(client), expected)
            check_features(client, RELEASES[release])


@suite.test_each(*RELEASES)
def backup(release):
    """its backup is restored whole"""
    with folder() as place:
        expected = extract(release, place)
        with server(MARTLET, place / "new") as (client, address):
            subprocess.run([MARTLET, "restore", place / "backup", "--connect", address], check=True,
                           capture_output=True, timeout=120)
            assert not difference(contents(client), expected)
            check_features(client, RELEASES[release], is_restored=True)


@suite.test_each(*WITH_SCRIPT_LOG)
def script_log(release):
    """its scripts replay exactly: clocks, INFO, heap sizes, addresses, iteration order and aborts at the limits"""
    if platform.machine() != "x86_64":
        raise Skip("scripts replay exactly only on the architecture that logged them, x86-64")
    with folder() as place:
        extract(release, place)
        expected = json.loads((place / "scripts.json").read_text())
        assert not list(place.glob("scripts/journal-*/snapshot-*")), "the entries that a snapshot covers are not replayed"
        with server(MARTLET, place / "scripts", *SCRIPT_LOG_OPTIONS) as (client, _):
            found = contents(client)
            assert found == expected, difference(found, expected)


class Load(threading.Thread):
    """Increments counters through one kind of listener, and notes what it was told."""

    def __init__(self, nodes, is_plain):
        super().__init__(daemon=True)
        self.nodes, self.is_plain = nodes, is_plain
        self.stop, self.done, self.errors = threading.Event(), 0, []

    def run(self):
        if self.is_plain:
            return self.use_plain()
        client = RedisCluster(startup_nodes=[
            ClusterNode("127.0.0.1", node["cluster_port"]) for node in self.nodes.nodes], socket_timeout=60)
        while not self.stop.is_set():
            try:
                client.incr(f"cluster:{self.done % 20}")
                self.done += 1
            except Exception as error:  # redis-py's own retries are to be enough
                self.errors.append(f"{type(error).__name__}: {error}")
                return None

    def use_plain(self):
        """A client that goes to the next node when its own is gone, and sends nothing twice: the keys are its own."""
        number, client = 1, client_of(self.nodes, 1)
        while not self.stop.is_set():
            try:
                client.set(f"plain:{self.done % 20}", self.done)
                self.done += 1
            except (redis.ConnectionError, redis.TimeoutError):
                number = number % 3 + 1
                client = client_of(self.nodes, number)
            except redis.RedisError as error:
                self.errors.append(f"{type(error).__name__}: {error}")
                return


def levels(nodes, number=1):
    """The levels of the cluster, its nodes and its shards, as a node of this release tells them."""
    status, body = admin(nodes.nodes[number - 1], "/topology")
    if status != 200:
        return {}
    found = json.loads(body)
    return {"cluster": found["cluster"].get("level"), "nodes": {node.get("level") for node in found["nodes"]},
            "shards": {shard.get("level") for shard in found["shards"]}}


def install(nodes, program, number):
    """As docs/upgrades.md says: one node after the other, each after the last one is ready."""
    nodes.wait_ready()
    nodes.wait_leads(number)
    harness.MARTLET = program
    nodes.restart(number)
    nodes.wait_ready()


class Consumer(threading.Thread):
    """Waits for one entry after the other, through the node that it is given."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.seen, self.stop = nodes, [], threading.Event()

    def run(self):
        number = 0
        while not self.stop.is_set():
            number = number % 3 + 1
            try:
                with client_of(self.nodes, number, db=3) as client:
                    while not self.stop.is_set():
                        for _, entries in client.xreadgroup("g", "c", {"feed": ">"}, count=1, block=2000) or []:
                            for name, fields in entries:
                                client.xack("feed", "g", name)
                                self.seen.append(int(fields["n"]))
            except redis.RedisError:
                time.sleep(0.05)


@suite.test_each(*RELEASES)
def all_at_once(release):
    """a stopped cluster of it starts with this release, and has all its data"""
    harness.MARTLET, level = program_of(release), RELEASES[release]
    with cluster(3, [*harness.CALM, "cluster.shards=3", "journal.segment-size=4mb"]) as nodes:
        with client_of(nodes, 1) as client:
            fill_all(client, level)
            expected = contents(client)
        nodes.local("stop")
        harness.MARTLET = MARTLET
        nodes.start()
        wait_until(lambda: levels(nodes) == {"cluster": LEVEL, "nodes": {LEVEL}, "shards": {LEVEL}}, 30,
                   lambda: f"the levels rise: {levels(nodes)}")
        with client_of(nodes, 2) as client:
            assert not difference(contents(client), expected)
            check_features(client, level)


@suite.test_each(LAST_RELEASE)
def catch_up(release):
    """a follower of it catches up from the WAL of restarted nodes of this release"""
    old = harness.MARTLET = program_of(release)
    with cluster(3, ["limits.entry-cache=1MB"]) as nodes:
        nodes.wait_ready()
        nodes.kill(3)
        values = {f"key:{number}": b"%5d" % number * 20_000 for number in range(100)}
        with client_of(nodes, 1) as client:
            wait_until(lambda: client.pipeline(transaction=False).set("first", 2).execute(raise_on_error=False) == [True], 30, "a leader")
            for key, value in values.items():
                client.set(key, value)
        harness.MARTLET = MARTLET
        for number in (1, 2):
            nodes.restart(number)
        # Entries that a node is still replaying would be sent from memory.
        with harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], 60) as client:
            wait_until(lambda: client.run("SET", "replayed", 1) == b"+OK\r\n", 30, "a leader")
        harness.MARTLET = old
        nodes.restart(3)
        harness.MARTLET = MARTLET
        nodes.wait_ready()
        # Only the leader's WAIT counts more than a majority.
        wait_until(lambda: any(
            client_of(nodes, number).pipeline(transaction=False).set("last", 1).wait(2, 500).execute(raise_on_error=False) == [True, 2]
            for number in (1, 2, 3)), 60, "all replicas have a write")
        assert sum(client_of(nodes, number).info("all")["martlet_wal_entries_read"] for number in (1, 2)) >= 80
        assert client_of(nodes, 3).info("all")["martlet_snapshots_installed"] == 0


def push(nodes):
    """The reply to a command that d4810a9 doesn't know."""
    with harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"]) as client:
        client.run("SELECT", "9")
        return client.run("RPUSH", "list", "a")


@suite.test_each(LAST_RELEASE)
def node_by_node(release):
    """a cluster of it is upgraded under load, back and again, and loses nothing; then its level rises"""
    old, level = program_of(release), RELEASES[release]
    harness.MARTLET = old
    with cluster(3, ["raft.state-check=1s"]) as nodes:
        nodes.wait_ready()
        wait_until(lambda: levels(nodes).get("shards") == {level}, 20, "the shards reach the release's level")
        with client_of(nodes, 1) as client:
            fill_all(client, level)
            expected = contents(client)
            assert client.execute_command("LOCK.ACQUIRE", "held", "me", "PX", 3_600_000)
        with client_of(nodes, 2, db=3) as client:
            client.xgroup_create("feed", "g", "0", mkstream=True)
        loads = [Load(nodes, is_plain) for is_plain in (True, False)]
        consumer = Consumer(nodes)
        for thread in (*loads, consumer):
            thread.start()

        def feed():
            """The consumer is served, whatever releases the nodes run."""
            count = len(consumer.seen)
            wait_until(lambda: write(nodes, count), 20, "an entry is written")
            wait_until(lambda: len(consumer.seen) > count, 20, "the consumer is served")
            name_keys(nodes)

        feed()
        install(nodes, MARTLET, 1)
        with client_of(nodes, 1) as client:
            client.config_set("hold-level", "yes")
            # Older nodes are left out of these replies, and the node's own replicas stand in for older leaders.
            assert str(client.client_id()) in [line["id"] for line in client.client_list()]
            wait_until(lambda: client.info("keyspace")["db0"]["keys"] == client.dbsize(), 10, "INFO counts the keys")
        feed()
        for number in (2, 3):
            install(nodes, MARTLET, number)
        feed()
        time.sleep(3)
        assert levels(nodes) == {"cluster": level, "nodes": {LEVEL}, "shards": {level}}, levels(nodes)
        install(nodes, old, 2)
        feed()
        install(nodes, MARTLET, 2)
        with client_of(nodes, 2) as client:
            client.config_set("hold-level", "no")
        wait_until(lambda: levels(nodes) == {"cluster": LEVEL, "nodes": {LEVEL}, "shards": {LEVEL}}, 20,
                   lambda: f"the levels rise: {levels(nodes)}")
        feed()
        for thread in (*loads, consumer):
            thread.stop.set()
        for thread in (*loads, consumer):
            thread.join(90)
        assert not [error for load in loads for error in load.errors], [load.errors for load in loads]
        assert all(load.done > 500 for load in loads), [load.done for load in loads]
        assert consumer.seen == sorted(set(consumer.seen)), consumer.seen
        check(nodes, loads, expected)
        with client_of(nodes, 2) as client:
            check_features(client, level)
        for number in (1, 2, 3):
            log = (nodes.path / f"node-{number}" / "node.log").read_text()
            assert not any(text in log for text in ("state differs", "had another state", "diverged from")), log[-3000:]


@suite.test_each(LAST_RELEASE)
def mixed_scripts(release):
    """its nodes and one of this release store the same from scripts, whichever of them leads"""
    harness.MARTLET = program_of(release)
    with cluster(3, [*harness.CALM, "cluster.shards=3", "journal.segment-size=4mb", "raft.state-check=1s",
                     observing_scripts.SMALLEST_MEMORY_LIMIT]) as nodes:
        install(nodes, MARTLET, 1)
        nodes.wait_balanced()
        wait_until(lambda: levels(nodes).get("shards") == {RELEASES[release]}, 20, "the shards reach the release's level")
        with client_of(nodes, 1) as client:
            observing_scripts.load_functions(client)
        with nodes.connect() as client:
            ranges = harness.SLOT_RANGE.findall(client.run("CLUSTER", "SLOTS"))
        assert len({port for *_, port in ranges}) == 3
        for _, last_slot, _, leader_port in ranges:
            database = int(last_slot) // 1024
            with redis.Redis(port=nodes.nodes[0]["plain_port"], db=database, socket_timeout=300, decode_responses=True) as client:
                observing_scripts.observe(client)
                # script_log covers the limits that an older leader logs.
                if int(leader_port) == nodes.nodes[0]["cluster_port"]:
                    approach_limits(client, RELEASES[release])

        def total(name):
            return sum(client_of(nodes, number).info("replication")[name] for number in (1, 2, 3))

        def has_diverged():
            return any("diverged from" in path.read_text() for path in nodes.path.glob("node-*/node.log"))

        goal = total("martlet_state_checks") + 2 * 3 * 3
        wait_until(lambda: has_diverged() or total("martlet_state_checks") >= goal, 30, "the replicas are compared")
        assert not has_diverged() and total("martlet_state_differences") == 0


@suite.test_each(LAST_RELEASE)
def mixed_spread(release):
    """spread keys and held locks move between its nodes and this release's, whichever leads the move, and after the upgrade"""
    old = harness.MARTLET = program_of(release)
    with cluster(3, [*harness.CALM, "cluster.shards=3", "cluster.shards-per-node=0", "journal.segment-size=4mb"]) as nodes:
        nodes.hold_leaders()
        counters, locks = ([f"app:{kind}:{number}" for number in range(30)] for kind in ("counter", "lock"))

        def on_locks(client, command, *words):
            return [client.execute_command(command, lock, *words) for lock in locks]

        def move(change):
            clients = [patient_client_of(nodes, number) for number in (1, 2, 3)]
            tokens = on_locks(clients[0], "LOCK.ACQUIRE", "holder", "PX", 3_600_000)
            count = int(clients[0].get(counters[0]) or 0)
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                moving, is_over = pool.submit(spread, nodes, change, "app:"), False
                while not is_over:
                    is_over = moving.done()
                    for client in clients:
                        count += 1
                        pipeline = client.pipeline()
                        pipeline.execute_command("LOCK.GUARD", locks[count % 30], tokens[count % 30])
                        for counter in counters:
                            pipeline.incr(counter)
                        assert pipeline.execute()[1:] == [count] * 30
                        assert on_locks(client, "LOCK.ACQUIRE", "rival", "PX", 3_600_000) == [None] * 30
                moving.result()
            assert on_locks(clients[1], "LOCK.RELEASE", "holder") == [1] * 30
            later = on_locks(clients[2], "LOCK.ACQUIRE", "rival", "PX", 3_600_000)
            assert all(first < second for first, second in zip(tokens, later, strict=True)), (tokens, later)
            assert on_locks(clients[0], "LOCK.RELEASE", "rival") == [1] * 30
            wait_until(lambda: sum(counts := key_counts(nodes)) == 30 and counts.count(0) == (0 if change == "--add" else 2), 20,
                       lambda: f"the keys have moved: {key_counts(nodes)}")

        # The leader of the first shard coordinates a move. This one stays old, and its restart passes that role to a new node.
        last = leader_of(nodes, 0)
        for number in {1, 2, 3} - {last}:
            install(nodes, MARTLET, number)
        for is_coordinator_old in (True, False):
            if not is_coordinator_old:
                install(nodes, old, last)
            nodes.wait_settled()
            assert (leader_of(nodes, 0) == last) == is_coordinator_old
            assert levels(nodes, last % 3 + 1)["nodes"] == {RELEASES[release], LEVEL}
            move("--add")
            move("--remove")
        move("--add")
        install(nodes, MARTLET, last)
        nodes.wait_settled()
        wait_until(lambda: levels(nodes).get("shards") == {LEVEL}, 20, "the shards reach the new level")
        move("--remove")


@suite.test_each(LAST_RELEASE)
def mixed_spread_costs(release):
    """both releases advise from each other's key samples, and report a rule's refusals"""
    harness.MARTLET = program_of(release)
    with cluster(3, [*harness.CALM, "cluster.shards=3", "cluster.shards-per-node=0", "journal.segment-size=4mb"]) as nodes:
        install(nodes, MARTLET, 1)
        nodes.wait_settled()
        clients = [patient_client_of(nodes, number) for number in (1, 2, 3)]
        clients[0].mset({f"app:{number}": number for number in range(100)})

        def traffic():
            for client in clients:
                client.pipeline().get("app:1").mget("app:2", "app:3").execute()

        for node in nodes.nodes[:2]:
            assert ("transactions", 3) in [(group["via"], group["count"]) for group in observe(node, traffic)[0]["groups"]]
        spread(nodes, "--add", "app:")
        refusals = [client.pipeline(transaction=False).blpop(["app:a", "app:b"], 1).execute(raise_on_error=False) for client in clients]
        assert all(isinstance(refusal, redis.RedisError) for [refusal] in refusals), refusals
        wait_until(lambda: all(b"spread-refusals" in admin(node, "/topology")[1] for node in nodes.nodes), 30, "all nodes report them")


@suite.test_each("d4810a9")
def newer_backup(release):
    """of a backup with a list nothing is restored into a cluster of it"""
    old = program_of(release)

    def run(nodes, *words):
        return subprocess.run([MARTLET, *words, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}"],
                              capture_output=True, text=True)

    with harness.folder() as path:
        harness.MARTLET = MARTLET
        with cluster(1) as nodes, client_of(nodes, 1) as client:
            client.mset(dict.fromkeys("abcdef", 1))
            assert push(nodes) == b":1\r\n"
            assert run(nodes, "backup", "--out", path / "file").returncode == 0
        harness.MARTLET = old
        with cluster(1) as nodes, client_of(nodes, 1) as client:
            done = run(nodes, "restore", path / "file")
            assert client.dbsize() == 0
            assert done.returncode and "feature version 3" in done.stderr, done.stderr


@suite.test_each(LAST_RELEASE)
def too_late(release):
    """a node that goes back after the level has risen is named as what keeps it out"""
    old = program_of(release)
    harness.MARTLET = MARTLET
    with cluster(3) as nodes:
        nodes.wait_ready()
        wait_until(lambda: levels(nodes)["cluster"] == LEVEL, 20, "the level rises")
        nodes.kill(2)
        harness.MARTLET = old
        nodes.restart(2)
        harness.MARTLET = MARTLET
        wait_until(lambda: b"runs an older release than the others" in admin(nodes.nodes[0], "/topology")[1], 30,
                   lambda: f"the status names it: {admin(nodes.nodes[0], '/topology')[1]}")


def name_keys(nodes):
    """Names the stream that the consumer waits for in writes that change nothing of it, or only its deadline."""
    with client_of(nodes, 3, db=3) as client:
        for _ in range(30):
            try:
                client.expire("feed", 100_000)
                client.xack("feed", "g", "1-1")
                client.xdel("feed", "1-1")
                client.execute_command("STREAM.REDRIVE", "feed")
            except redis.RedisError:
                pass
            time.sleep(0.05)


def write(nodes, number):
    with client_of(nodes, 3, db=3) as client:
        try:
            return client.xadd("feed", {"n": number})
        except redis.RedisError:
            return None


def check(nodes, loads, expected):
    """All that was confirmed is there, on each node."""
    plain, sharded = loads
    for number in (1, 2, 3):
        with client_of(nodes, number) as client:
            assert client.execute_command("LOCK.RELEASE", "held", "me") == (1 if number == 1 else 0)
            found = contents(client)
            values = {key: int(found.pop(f"0 plain:{key}")[2]) for key in range(20)}
            assert not difference(found, expected)
            for key, value in values.items():
                last = max(count for count in range(plain.done) if count % 20 == key)
                assert value >= last, (key, value, last)
    client = RedisCluster(startup_nodes=[
        ClusterNode("127.0.0.1", node["cluster_port"]) for node in nodes.nodes])
    for key in range(20):
        count = len(range(key, sharded.done, 20))
        assert int(client.get(f"cluster:{key}") or 0) == count, key


if __name__ == "__main__":
    suite.check_all()
    suite.end()
