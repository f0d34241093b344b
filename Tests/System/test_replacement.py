#!/usr/bin/env python3
"""A lost node is replaced by another under load, whoever dies meanwhile; a node whose journal is damaged makes
its replicas anew. Nothing acknowledged is lost, and clients go on.
"""
import contextlib
import json
import pathlib
import subprocess
import threading
import time

import test_faults
from harness import (CALM, LONG, MARTLET, Closed, RawClient, Suite, admin, cluster, end_process, wait_until)

SETTINGS = ("journal.segment-size=1mb", "journal.snapshot-after=1mb")
REPLACE_SECONDS = 120
ROUNDS = 10 if LONG else 1

suite = Suite("replacement")


def topology(node):
    code, body = admin(node, "/topology")
    return json.loads(body) if code == 200 else None


@contextlib.contextmanager
def joined(nodes, number):
    """A node beside the local cluster's, which joins it; yields what the harness knows of a node."""
    base = nodes.nodes[0]["cluster_port"] + number - 1
    path = nodes.path / f"extra-{number}"
    path.mkdir()
    made = {"number": number, "cluster_port": base, "admin_port": base + 80}
    seeds = ",".join(f"127.0.0.1:{node['peer_port']}" for node in nodes.nodes)
    with open(path / "log", "wb") as log:
        process = subprocess.Popen(
            [str(MARTLET), "serve", "--node.data-dir", str(path / "data"),
             "--listen.cluster", f"127.0.0.1:{base}", "--listen.peer", f"127.0.0.1:{base + 10000}",
             "--listen.admin", f"127.0.0.1:{base + 80}", "--listen.plain", "off", "--cluster.name", "local",
             "--cluster.secret", f"file:{nodes.path / 'secret'}", "--cluster.seeds", seeds,
             *(f"--{setting}" for setting in SETTINGS)],
            stderr=log, stdout=log)
    try:
        report = wait_until(lambda: topology(made), 30, f"node {number} answers")
        made["id"] = report["node"]
        wait_until(lambda: any(node["id"] == made["id"] and node["role"] != "joining"
                               for node in topology(nodes.nodes[0])["nodes"]), 30, "the node has joined")
        # The new node refuses commands until it has applied that metadata. It knows its role earlier, from the log.
        epoch = topology(nodes.nodes[0])["cluster"]["epoch"]
        wait_until(lambda: topology(made)["cluster"]["epoch"] >= epoch, 30, "the node has the metadata")
        yield made
    finally:
        end_process(process)


def replace(nodes, old, new, through):
    """`martlet cluster replace`, followed to its end; gives what it printed."""
    process = subprocess.Popen(
        [str(MARTLET), "cluster", "replace", old, new, "--connect",
         f"127.0.0.1:{through['admin_port']}"],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    return process


def finished(process):
    output, errors = process.communicate(timeout=REPLACE_SECONDS)
    assert process.returncode == 0, f"status {process.returncode}: {errors}"
    return output


@contextlib.contextmanager
def load_on(nodes):
    load = test_faults.Load(nodes.nodes)
    writers = [test_faults.Writer(load, number) for number in range(3)]
    for writer in writers:
        writer.start()
    time.sleep(2)
    yield load, writers
    load.stop.set()
    for writer in writers:
        writer.join(30)
        assert not writer.is_alive(), "a worker doesn't end"
    test_faults.every_acknowledged_write_is_there(load, writers, [])
    test_faults.counters_are_right(load, writers, [])
    assert not load.faults, load.faults[:5]


def is_out(old, members, node):
    """Whether a node shows `members` as the voters of every group, and `old` nowhere."""
    report = topology(node)
    return old not in {other["id"] for other in report["nodes"] if other["role"] != "joining"} and all(
        {replica["node"] for replica in shard["replicas"] if replica["role"] == "voter"} == members
        for shard in report["shards"] + [report["directory"]])


@suite.test
def a_lost_node_is_replaced():
    """a node that is lost for good is replaced under load, and the death of the coordinator doesn't stop it"""
    with cluster(3, SETTINGS) as nodes:
        ids = {node["number"]: topology(node)["node"] for node in nodes.nodes}
        with joined(nodes, 4) as extra, load_on(nodes) as (load, _):
            nodes.kill(3)
            advice = f"martlet cluster replace {ids[3]} {extra['id']}"
            wait_until(lambda: advice in admin(extra, "/readyz")[1].decode(), 30,
                       "the new node isn't ready, and says how it gets its data")
            process = replace(nodes, ids[3][:8], extra["id"][:8], extra)
            time.sleep(1.5)
            # Whoever leads the directory dies in the middle of it, and comes back.
            leader = topology(extra)["directory"].get("leader")
            coordinator = next((number for number, id in ids.items() if id == leader), 1)
            if coordinator != 3:
                nodes.kill(coordinator)
                time.sleep(1)
                nodes.restart(coordinator)
            output = finished(process)
            assert "node node-3 has left" in output, output
            assert "left to move off node" in output, output
            # What a node shows of shards that others lead is what it last heard of them.
            wait_until(lambda: is_out(ids[3], {ids[1], ids[2], extra["id"]}, nodes.nodes[0]), 10,
                       lambda: f"node {ids[3]} is out: {topology(nodes.nodes[0])}")
            load.nodes = nodes.nodes[:2]
            time.sleep(1)


class Asker(threading.Thread):
    """Writes through one listener of one node, and notes the errors that it gets, until the node ends."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port, self.stop, self.count, self.errors = port, threading.Event(), 0, {}

    def run(self):
        with contextlib.suppress(OSError, Closed), RawClient("127.0.0.1", self.port, 30) as client:
            while not self.stop.is_set():
                reply = client.run("SET", f"key:{self.count % 500}", self.count)
                self.count += 1
                if reply.startswith(b"-"):
                    word = reply[1:].split(b" ")[0].decode()
                    self.errors[word] = self.errors.get(word, 0) + 1


@suite.test
def a_planned_replacement_costs_no_errors():
    """while a node that runs is replaced, every node goes on answering, and knows who has its shards"""
    with cluster(3, (*SETTINGS, *CALM)) as nodes:
        nodes.hold_leaders()
        with joined(nodes, 4) as extra:
            askers = [Asker(node[kind]) for node in nodes.nodes for kind in ("plain_port", "cluster_port")]
            for asker in askers:
                asker.start()
            old = nodes.nodes[1]
            finished(replace(nodes, topology(old)["node"], extra["id"], extra))
            for asker in askers:
                asker.stop.set()
                asker.join()
            for asker in askers:
                # Those of the cluster listener are how clients learn where to go.
                errors = {word: count for word, count in asker.errors.items() if word not in ("MOVED", "TRYAGAIN")}
                assert asker.count and not errors, (asker.port, asker.count, errors)
            assert all(not asker.errors for asker in askers if asker.port in
                       {node["plain_port"] for node in nodes.nodes}), [asker.errors for asker in askers]


@suite.test
def what_cannot_be_is_refused():
    """what can't be replaced or forgotten is refused with the reason"""
    with cluster(3) as nodes:
        ids = [topology(node)["node"] for node in nodes.nodes]
        connect = ("--connect", f"127.0.0.1:{nodes.nodes[0]['admin_port']}")
        for words, reason in (
                (("replace", ids[0], ids[1]), "has a replica of shard 1 already"),
                (("replace", ids[0], ids[0]), "can't replace itself"),
                (("replace", ids[0], "zz"), 'no node has the name or id prefix "zz"'),
                # The name of a node that is gone must not name another one.
                (("replace", ids[0][:2], ids[1]), "needs at least 6 digits"),
                (("forget", ids[2]), "has replicas of 16 shards; replace it by another node")):
            done = subprocess.run([str(MARTLET), "cluster", *words, *connect],
                                  capture_output=True, text=True, timeout=30)
            assert done.returncode in (64, 69), (words, done)
            assert reason in done.stderr, (words, done.stderr)


def flip_and_mend(nodes, number):
    """Flips a byte in the journal of a node that is down for a moment; returns when all is whole again."""
    nodes.kill(number)
    data = pathlib.Path(nodes.path) / f"node-{number}" / "data"
    # What comes after the last batch that names the segment is of the file's life before it was recycled, and
    # counts no more (docs/internals/storage.md).
    head = (data / "journal-0.head").read_bytes()
    segment = data / "journal-0" / f"segment-{int.from_bytes(head[20:28], 'little'):016x}.log"
    content = bytearray(segment.read_bytes())
    # The two slots at the segment's end hold copies of batches if the disk was slow.
    used = content.rfind(content[24:40], 0, -128 << 10)
    content[used // 2] ^= 0x40
    segment.write_bytes(content)
    time.sleep(1)
    log = pathlib.Path(nodes.path) / f"node-{number}" / "node.log"
    begin = log.stat().st_size
    nodes.restart(number)
    node = nodes.nodes[number - 1]

    def news():
        return log.read_bytes()[begin:].decode()
    wait_until(lambda: "is quarantined" in news(), 10, "the log names the quarantine")
    assert segment.name in news(), "the log doesn't name the file"
    wait_until(lambda: admin(node, "/readyz")[0] == 200, 60, "the node is whole again")
    report = wait_until(
        lambda: (lambda found: found if found and not found.get("quarantined") else None)(
            topology(nodes.nodes[number % 3])), 60, "no replica is quarantined")
    assert all(sum(replica["role"] == "voter" for replica in shard["replicas"]) == 3
               for shard in report["shards"]), report["shards"]


@suite.test
def a_damaged_journal_is_made_anew():
    """a byte flipped in the middle of a stopped follower's journal quarantines replicas, which are made anew"""
    with cluster(3, SETTINGS) as nodes:
        with load_on(nodes):
            for turn in range(ROUNDS):
                time.sleep(2)
                flip_and_mend(nodes, 3 - turn % 3)


@suite.test
def a_repaired_node_trusts_new_replicas() -> None:
    """once its replicas are rebuilt, a node no longer suspects that its WAL has lost Raft groups"""
    warning = "entire Raft groups may have been lost"
    with cluster(3, (*SETTINGS, "node.loops=1", "cluster.shards=1", "cluster.shards-per-node=0")) as nodes:
        node, path = nodes.nodes[2], nodes.path / "node-3"

        def restart() -> str:
            begin = (path / "node.log").stat().st_size
            nodes.restart(3)
            nodes.wait_ready(60)
            return (path / "node.log").read_bytes()[begin:].decode()

        def voters() -> set[int]:
            return {replica["replica"] for shard in topology(node)["shards"] for replica in shard["replicas"] if replica["role"] == "voter"}

        wait_until(lambda: len(voters()) == 3, 30, "the shard has its voters")
        before = voters()
        nodes.kill(3)
        head = path / "data/journal-0.head"
        head.write_bytes(bytes(byte ^ 0x40 for byte in head.read_bytes()))
        assert warning in restart()
        # The new replica has then synced the WAL, and with it the end of the suspicion.
        wait_until(lambda: voters() - before, 60, "the rebuilt replica is a voter")
        nodes.kill(3)
        log = restart()
        assert warning not in log, log


def main():
    suite.check_all()
    suite.end()


if __name__ == "__main__":
    main()
