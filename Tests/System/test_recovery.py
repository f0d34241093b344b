#!/usr/bin/env python3
"""Most servers are lost for good: an operator lets the last one go on, and gives it others."""
import contextlib
import shutil
import subprocess

import redis

from harness import MARTLET, Suite, admin, client_of, cluster, wait_until
from test_replacement import finished, joined, replace, topology

COUNT = 300

suite = Suite("recovery")


def recover(node, *options, text=""):
    return subprocess.run(
        [str(MARTLET), "cluster", "recover", "--connect", f"127.0.0.1:{node['admin_port']}", *options],
        input=text, capture_output=True, text=True, timeout=120)


def is_copied(node):
    """Whether every replica has everything, as the node hears from the leaders."""
    return all(replica.get("lag") == 0 for shard in topology(node)["shards"] for replica in shard["replicas"])


@suite.test
def two_of_three():
    """when two of three servers are lost for good, the third goes on with its data, and gets new companions"""
    with cluster(3) as nodes:
        first = nodes.nodes[0]
        with client_of(nodes, 1) as client:
            client.execute_command("STREAM.SET", "events", "CAPTURE", "key:")
            for number in range(COUNT):
                client.set(f"key:{number}", number)
        wait_until(lambda: is_copied(first), 30, "all copies are complete")
        done = recover(first, "--yes")
        assert done.returncode == 69 and "every shard has a leader" in done.stderr, done
        ids = [topology(node)["node"] for node in nodes.nodes]
        for number in (2, 3):
            nodes.kill(number)
            shutil.rmtree(nodes.path / f"node-{number}")
        # It finds nobody who says what is committed.
        nodes.kill(1)
        nodes.restart(1)
        wait_until(lambda: topology(first), 30, "the first one answers again")
        wait_until(lambda: len(topology(first)["nodes"]) == 3, 30, "it knows the others by its log")
        wait_until(lambda: "martlet cluster recover" in str(topology(first).get("problems")), 60,
                   lambda: f"the status says what helps: {topology(first)['problems']}")

        done = recover(first, text="yes\n")
        assert done.returncode == 64 and "nothing was changed" in done.stderr, done
        assert ids[1] in done.stdout and ids[2] in done.stdout, done.stdout
        done = recover(first, text="recover\n")
        assert done.returncode == 0, done
        wait_until(lambda: "was abandoned" in str(topology(first).get("problems")), 30,
                   lambda: f"the status knows it: {topology(first).get('problems')}")
        with client_of(nodes, 1) as client:
            found = [client.get(f"key:{number}") for number in range(COUNT)]
            assert found == [str(number) for number in range(COUNT)], found
            assert client.incr("later") == 1
            [(_, first_after), *_] = client.xrange("events")[COUNT:] or [(None, {})]
            assert first_after.get("event") == "capture-gap" and int(first_after["seq"]) > COUNT + 1000, first_after

            with joined(nodes, 4) as fourth, joined(nodes, 5) as fifth:
                for old, new in ((ids[1], fourth["id"]), (ids[2], fifth["id"])):
                    assert "has left" in finished(replace(nodes, old, new, first))
                wait_until(lambda: is_copied(first), 60, "all copies are complete")
                members = {ids[0], fourth["id"], fifth["id"]}
                for shard in topology(first)["shards"]:
                    assert {replica["node"] for replica in shard["replicas"]} == members, shard
                assert client.incr("later") == 2


@suite.test
def learner_ahead():
    """metadata that only a learner has survives the loss of two voters"""
    with cluster(3, ("cluster.shards=4", "cluster.balance=false", "journal.segment-size=1mb")) as nodes:
        nodes.local("add")
        voter, *lost, learner = 1, 2, 3, 4

        def users(number):
            with client_of(nodes, number) as client:
                return client.acl_users()

        def add_user(name):
            with contextlib.suppress(redis.RedisError), client_of(nodes, learner) as client:
                return client.acl_setuser(name)

        wait_until(lambda: "learner" in [node["role"] for node in topology(nodes.nodes[0])["nodes"]], 30, "the fourth node has joined")
        nodes.kill(voter)
        wait_until(lambda: add_user("before") and "before" in users(learner), 30, "the learner has the user")
        for number in lost:
            nodes.kill(number)
        nodes.restart(voter)
        asked = nodes.nodes[learner - 1]
        wait_until(lambda: sorted(node["state"] for node in topology(asked)["nodes"]) == ["alive", "alive", "dead", "dead"]
                   and recover(asked, "--yes").returncode == 0, 30, "the shards recover")
        wait_until(lambda: add_user("after") and "after" in users(voter), 30, "the metadata accepts changes")
        assert sorted(users(voter)) == ["after", "before", "default"], users(voter)


def force_recovery(nodes, number):
    wait_until(lambda: recover(nodes.nodes[number - 1], "--yes").returncode == 0, 60, f"node {number} recovers")


def wait_stopped(nodes, *numbers):
    wait_until(lambda: all(nodes.local("status")[number - 1]["pid"] is None for number in numbers), 20, f"nodes {numbers} stop")


def start_again(nodes, number):
    return subprocess.run([MARTLET, "serve", "--config", nodes.path / f"node-{number}/node.toml"], capture_output=True, text=True, timeout=60)


def write(nodes, number, value):
    def is_written():
        with contextlib.suppress(redis.RedisError), client_of(nodes, number) as client:
            return client.set("side", value)

    wait_until(is_written, 30, f"node {number} takes a write")


@suite.test
def abandoned_nodes():
    """abandoned nodes stop when they meet a survivor that has restarted meanwhile, and stay stopped without it"""
    with cluster(3, ("cluster.shards=2", "journal.segment-size=1mb")) as nodes:
        for number in (2, 3):
            nodes.kill(number)
        force_recovery(nodes, 1)
        write(nodes, 1, "survivor")
        nodes.kill(1)
        for number in (2, 3):
            nodes.restart(number)
        write(nodes, 2, "abandoned")
        nodes.restart(1)
        wait_stopped(nodes, 2, 3)
        wait_until(lambda: admin(nodes.nodes[0], "/readyz")[0] == 200, 30, "the survivor serves")
        assert client_of(nodes, 1).getset("side", "later") == "survivor"
        nodes.kill(1)
        for number in (2, 3):
            done = start_again(nodes, number)
            assert done.returncode == 65 and "was abandoned" in done.stderr, done


@suite.test
def both_sides_recovered():
    """if both sides have forced a recovery, both stop, and the operator can keep one"""
    with cluster(3, ("cluster.shards=2", "journal.segment-size=1mb")) as nodes:
        for number in (2, 3):
            nodes.kill(number)
        force_recovery(nodes, 1)
        write(nodes, 1, "first")
        nodes.kill(1)
        nodes.restart(2)
        force_recovery(nodes, 2)
        write(nodes, 2, "second")
        nodes.local("restart", 1, check=False)
        wait_stopped(nodes, 1, 2)
        assert "Both sides" in start_again(nodes, 1).stderr
        (nodes.path / "node-2/data/abandoned").unlink()
        nodes.restart(2)
        wait_until(lambda: admin(nodes.nodes[1], "/readyz")[0] == 200, 30, "the chosen side serves")
        assert client_of(nodes, 2).get("side") == "second"


@suite.test
def last_replica():
    """a node with a shard's last replica is not abandoned, so that it can return"""
    with cluster(3, ("cluster.shards=3", "cluster.replicas=1", "journal.segment-size=1mb"), settled=False) as nodes:
        keys = {f"key:{number}": b"value" for number in range(30)}
        with redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"]) as client:
            client.mset_nonatomic(keys)
        for number in (2, 3):
            nodes.kill(number)
        wait_until(lambda: "Bring back one of their nodes" in recover(nodes.nodes[0], "--yes").stderr, 60, "the other shards recover")
        nodes.restart(2)
        wait_until(lambda: "link to node" in (nodes.path / "node-2/node.log").read_text().rpartition(" starting in ")[2], 30, "it is admitted")
        assert nodes.local("status")[1]["state"] == "running" and not (nodes.path / "node-1/data/abandoned-peers").exists()


if __name__ == "__main__":
    suite.check_all()
    suite.end()
