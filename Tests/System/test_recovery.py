#!/usr/bin/env python3
"""Most servers are lost for good: an operator lets the last one go on, and gives it others."""
import contextlib
import shutil
import subprocess

import redis

from harness import MARTLET, Suite, client_of, cluster, wait_until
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


if __name__ == "__main__":
    suite.check_all()
    suite.end()
