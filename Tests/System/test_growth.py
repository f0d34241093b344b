#!/usr/bin/env python3
"""A cluster grows, shrinks and mends itself while clients go on."""
import json
import re
import os
import signal
import subprocess
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from growing_clients import Checker, GoLikeClient
from harness import CALM, MARTLET, Suite, admin, cluster, wait_until

suite = Suite("growth")

QUICK = ("cluster.join-delay=1s", "cluster.leave-delay=2s", "cluster.balance-period=5s",
         "journal.segment-size=4mb", "journal.snapshot-after=1mb", "limits.entry-cache=1mb")
UNSPLIT = ("cluster.shards-per-node=0",)
UNAVAILABLE, BAD_DATA = 69, 65


def topology(nodes, number=1):
    code, body = admin(nodes.nodes[number - 1], "/topology")
    return json.loads(body) if code == 200 else {"nodes": [], "shards": []}


def shares(report):
    """By the names of the nodes, how many copies each has and how many shards it leads."""
    return {node["name"]: (sum(node["id"] in [copy["node"] for copy in shard["replicas"]] for shard in report["shards"]),
                           sum(shard.get("leader") == node["id"] for shard in report["shards"]))
            for node in report["nodes"]}


def wait_for(nodes, is_reached, number=1):
    """Until nothing moves, and the shares are as wanted."""
    def look():
        report = topology(nodes, number)
        return report["nodes"] and not {"moving", "leaving"} & set(report) and is_reached(shares(report))
    wait_until(look, 90, lambda: f"the shares are right: {shares(topology(nodes, number))} {topology(nodes, number).get('problems')}")


def even(count):
    """Whether so many nodes have equal shares of 16 shards."""
    return lambda found: len(found) == count and all(
        48 // count <= copies <= -(-48 // count) and 16 // count <= leads <= -(-16 // count) for copies, leads in found.values())


def command(nodes, *words, number=1):
    return [str(MARTLET), "cluster", *words, "--connect", f"127.0.0.1:{nodes.nodes[number - 1]['admin_port']}"]


def run(nodes, *words, number=1, status=0):
    done = subprocess.run(command(nodes, *words, number=number), capture_output=True, text=True, timeout=600)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def log(nodes, number):
    return (nodes.path / f"node-{number}" / "node.log").read_text()


def wait_node_ready(nodes, number):
    wait_until(lambda: admin(nodes.nodes[number - 1], "/readyz")[0] == 200, 30, f"node {number} is ready")


def configure(nodes, number, *lines):
    """Starts a node again with further settings of its section [node]."""
    path = nodes.path / f"node-{number}" / "node.toml"
    path.write_text(path.read_text().replace("[node]\n", "[node]\n" + "".join(f"{line}\n" for line in lines)))
    nodes.restart(number)
    wait_node_ready(nodes, number)


def sharded(nodes):
    return redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"], socket_timeout=30)


def fill(nodes, megabytes):
    """Writes values that can't be packed; returns a function that checks them."""
    values = {f"value:{number}": os.urandom(8192) for number in range(megabytes * 128)}
    with sharded(nodes) as client:
        client.mset_nonatomic(values)

    def check():
        with sharded(nodes) as client:
            assert client.mget_nonatomic(list(values)) == list(values.values())
    return check


def checkers(nodes, **options):
    first = nodes.nodes[0]
    found = [Checker("redis-py", redis.Redis(port=first["plain_port"], socket_timeout=30, **options)),
             Checker("RedisCluster", redis.RedisCluster("127.0.0.1", first["cluster_port"], socket_timeout=30, **options)),
             Checker("go-redis", GoLikeClient([node["cluster_port"] for node in nodes.nodes]))]
    for checker in found:
        checker.start()
    return found


@suite.test
def three_five_three():
    """3 → 5 → 3 nodes under load: values are right, and no client gets an error"""
    with cluster(3, QUICK + CALM) as nodes:
        check, clients = fill(nodes, 16), checkers(nodes)
        nodes.local("add")
        nodes.local("add")
        wait_for(nodes, even(5))
        assert [node["role"] for node in topology(nodes)["nodes"]] == ["voter"] * 5
        # Each through itself, and two founders at once.
        removals = [subprocess.Popen(command(nodes, "remove", f"node-{number}", number=number), stdout=subprocess.PIPE, text=True)
                    for number in (2, 3)]
        for process in removals:
            output = process.communicate(timeout=600)[0]
            assert process.returncode == 0 and "left to move off node" in output and output.endswith("has left\n"), output
        wait_for(nodes, even(3))
        for client in clients:
            client.finish()
            print(f"       {client.name}: {client.done} commands, the longest {client.longest * 1000:.0f} ms")
            assert not client.errors, client.errors[:5]
        check()
        wait_until(lambda: [node["state"] for node in nodes.local("status")][1:3] == ["removed"] * 2, 10, "both have ended")
        assert log(nodes, 2).endswith("stopped\n"), log(nodes, 2)[-500:]
        assert "only 2 nodes would be left" in run(nodes, "remove", "node-4", status=UNAVAILABLE)
        again = subprocess.run([MARTLET, "serve", "--config", nodes.path / "node-2/node.toml"], capture_output=True, text=True,
                               timeout=120)
        assert again.returncode == BAD_DATA and "was removed" in again.stderr, again


@suite.test
def kills():
    """3 → 5 → 3 nodes while those that get copies, send them, plan them and leave are killed: nothing is lost"""
    def kill(number):
        nodes.kill(number)
        time.sleep(1.5)
        nodes.restart(number)
        nodes.wait_ready()

    def moving():
        return wait_until(lambda: topology(nodes).get("moving", {}).get("copies"), 60, "a copy is on its way")[0]

    def number_of(identity):
        return next(node["number"] for node in nodes.nodes if node["id"] == identity)

    with cluster(3, (*QUICK, "cluster.move-rate=2mb")) as nodes:
        # A client that sends INCR again may count twice.
        check, clients = fill(nodes, 16), checkers(nodes, retry=Retry(NoBackoff(), 0))[:2]
        nodes.local("add")
        nodes.local("add")
        kill(number_of(moving()["to"]))
        kill(number_of(moving()["from"]))
        moving()
        kill(number_of(wait_until(lambda: topology(nodes)["directory"].get("leader"), 10, "the directory has a leader")))
        wait_for(nodes, lambda found: all(9 <= copies <= 10 for copies, _ in found.values()))
        for number in (3, 4):
            run(nodes, "remove", f"node-{number}", "--detach")
            wait_until(lambda: len(topology(nodes).get("leaving", [])) == number - 2, 10, "the removal is planned")
        moving()
        nodes.kill(3)
        wait_for(nodes, lambda found: [copies for copies, _ in found.values()] == [16] * 3)
        for client in clients:
            client.finish()
        check()


@suite.test
def absence():
    """a node that stays away loses its copies, unless balancing is off, and gets a share again; zones and weights count"""
    with cluster(4, QUICK) as nodes:
        check = fill(nodes, 2)
        client = redis.Redis(port=nodes.nodes[0]["plain_port"], decode_responses=True)
        assert client.config_get("cluster-replace-after") == {"cluster-replace-after": "900"}
        nodes.kill(4)
        wait_until(lambda: "its replicas are rebuilt on other nodes in 15 min" in run(nodes, "status"), 30, "the status says what will happen")
        wait_until(lambda: "dead" in [node["state"] for node in topology(nodes)["nodes"]], 30, "it is held dead")
        assert "too few live nodes would remain" in run(nodes, "remove", "node-2", status=UNAVAILABLE)
        client.config_set("cluster-balance", "no", "cluster-replace-after", 1)
        time.sleep(4)
        assert "balancing is off" in run(nodes, "status") and shares(topology(nodes))["node-4"][0] == 12
        client.config_set("cluster-balance", "yes")
        wait_for(nodes, lambda found: found["node-4"] == (0, 0))
        client.config_set("cluster-replace-after", 900)
        # Now the cluster survives the next loss.
        nodes.kill(3)
        wait_until(lambda: admin(nodes.nodes[0], "/readyz")[0] == 200
                   and shares(topology(nodes))["node-3"][1] == 0, 30, "others lead")
        check()
        nodes.restart(3)
        nodes.restart(4)
        wait_for(nodes, even(4))
        for number, zone in enumerate("aabc", 1):
            configure(nodes, number, f'zone = "{zone}"', *(["weight = 3"] if number == 1 else []))
        wait_for(nodes, lambda found: [found[f"node-{number}"][0] for number in (1, 2, 3, 4)] == [12, 4, 16, 16])
        assert "ZONE" in run(nodes, "status")
        check()


@suite.test
def recovery():
    """a node that comes back with copies that have been replaced takes no part when shards go on without a majority"""
    with cluster(4, (*QUICK, "cluster.replace-after=2s")) as nodes:
        fill(nodes, 1)
        report = topology(nodes)
        stale = {str(shard["id"]) for shard in report["shards"] if report["node"] in [one["node"] for one in shard["replicas"]]}
        assert len(stale) == 12, stale
        nodes.kill(1)
        wait_for(nodes, lambda found: found["node-1"] == (0, 0), number=4)
        wait_until(lambda: sorted(node["name"] for node in topology(nodes, 4)["nodes"] if node["role"] == "voter")
                   == ["node-2", "node-3", "node-4"], 30, "the votes have moved")
        with redis.RedisCluster("127.0.0.1", nodes.nodes[3]["cluster_port"]) as client:
            client.mset_nonatomic({f"later:{number}": number for number in range(200)})
        wait_until(lambda: not any(copy.get("lag") for shard in topology(nodes, 4)["shards"] for copy in shard["replicas"]),
                   10, "all have it")
        nodes.kill(2)
        nodes.kill(3)
        nodes.restart(1)
        words = command(nodes, "recover", "--yes", number=4)
        wait_until(lambda: sorted(node["state"] for node in topology(nodes, 4)["nodes"]) == ["alive", "alive", "dead", "dead"]
                   and subprocess.run(words, capture_output=True).returncode == 0, 30, "the shards go on")

        def stale_replicas_are_gone():
            # A new replica of the same shard may arrive first, and replaces the stale one without a log line.
            dropped = set(re.findall(r"of shard (\d+) has moved to another node", log(nodes, 1)))
            replaced = set(re.findall(r"shard (\d+) moves from .* to \w+ \(node-1\)", log(nodes, 1) + log(nodes, 4)))
            return dropped and stale <= dropped | replaced

        wait_until(stale_replicas_are_gone, 30, "the stale replicas are dropped")
        for number in (1, 4):
            with redis.RedisCluster("127.0.0.1", nodes.nodes[number - 1]["cluster_port"]) as client:
                assert client.mget_nonatomic([f"later:{number}" for number in range(200)]) == [b"%d" % number for number in range(200)]


@suite.test
def rate():
    """a copy moves no faster than cluster.move-rate, the status shows how far it is, and a removal can be taken back"""
    # A copy is not paced while a voter is silent. The bandwidth bounds what it gains in such a moment.
    with cluster(3, (*QUICK, *CALM, *UNSPLIT, "cluster.shards=1", "cluster.move-rate=1mb", "journal.snapshot-bandwidth=3mb")) as nodes:
        check = fill(nodes, 12)
        nodes.local("add")
        begin = time.monotonic()
        removal = subprocess.Popen(command(nodes, "remove", "node-3"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

        def percent():
            moving = topology(nodes).get("moving", {})
            copied = max([copy["percent"] for copy in moving.get("copies", [])], default=0)
            assert copied or not moving.get("measured"), moving
            return copied
        wait_until(lambda: 40 < percent() < 100 and topology(nodes)["moving"]["measured"], 30, "two fifths have come")
        assert percent() / 100 * 12 < time.monotonic() - begin + 1
        status = run(nodes, "status")
        assert "MOVING" in status and "done in about" in status and "node-3 is leaving the cluster" in status, status
        assert list((nodes.path / "node-3/data").glob("*/snapshot-00000001-*"))
        assert "wasn't leaving; leaving: " in run(nodes, "remove", "--cancel", "node-2")
        assert run(nodes, "remove", "--cancel", "node-3").endswith("stays\n")
        assert "cancelled" in removal.communicate(timeout=60)[0] and removal.returncode == UNAVAILABLE
        redis.Redis(port=nodes.nodes[0]["plain_port"]).config_set("cluster-move-rate", "1gb")
        wait_for(nodes, lambda found: len(found) == 4 and found["node-3"][0] == 0)
        wait_until(lambda: not list((nodes.path / "node-3/data").glob("*/snapshot-00000001-*")), 10, "its snapshot is removed")
        nodes.restart(3)
        wait_for(nodes, lambda found: len(found) == 4, number=3)
        assert " error " not in log(nodes, 3)
        check()


@suite.test
def no_room():
    """a node isn't emptied into one without room, and the operator is told"""
    with cluster(3, (*QUICK, *CALM, *UNSPLIT, "cluster.shards=1")) as nodes:
        fill(nodes, 8)
        client = redis.Redis(port=nodes.nodes[0]["plain_port"])
        client.config_set("maxmemory", "6mb")
        nodes.local("add")
        # Plans follow periodic reports, and a new node's first one can still have its own limit.
        nodes.wait_reported()
        # Only one of two can go, and only one command says so.
        both = {name: subprocess.Popen(command(nodes, "remove", name, "--detach"), stderr=subprocess.DEVNULL) for name in ("node-2", "node-3")}
        assert sorted(removal.wait(60) for removal in both.values()) == [0, UNAVAILABLE]
        leaving, staying = sorted(both, key=lambda name: both[name].returncode)
        wait_until(lambda: f"{leaving} can't leave the cluster yet: not enough free memory" in run(nodes, "status"), 30, "it says why")
        client.config_set("maxmemory", "100mb")
        wait_for(nodes, lambda found: sorted(found) == ["node-1", staying, "node-4"])


@suite.test
def from_one():
    """a cluster of one node gets three copies and three voters once it has three nodes, and survives the loss of the first"""
    with cluster(1, (*QUICK, "cluster.shards=4")) as nodes:
        check = fill(nodes, 2)
        nodes.local("add")
        nodes.local("add")
        wait_for(nodes, lambda found: [copies for copies, _ in found.values()] == [4] * 3)
        wait_until(lambda: [node["role"] for node in topology(nodes)["nodes"]] == ["voter"] * 3, 30, "all vote")
        wait_until(lambda: not topology(nodes)["warnings"], 30, "it survives a failure")
        warned = log(nodes, 2).count("tolerates no node failure")
        nodes.restart(2)
        nodes.wait_ready()
        assert log(nodes, 2).count("tolerates no node failure") == warned
        nodes.kill(1)
        nodes.nodes = nodes.nodes[1:]
        wait_until(lambda: shares(topology(nodes))["node-1"][1] == 0, 30, "others lead")
        nodes.wait_ready()
        check()


@suite.test
def votes_before_copies():
    """a cluster of one node says that it tolerates no node failure while the new nodes vote and have no room for copies"""
    with cluster(1, (*QUICK, "cluster.shards=1")) as nodes:
        fill(nodes, 8)
        redis.Redis(port=nodes.nodes[0]["plain_port"]).config_set("maxmemory", "1mb")
        nodes.local("add")
        nodes.local("add")
        wait_until(lambda: [node["role"] for node in topology(nodes)["nodes"]] == ["voter"] * 3, 60, "all vote")
        report = topology(nodes)
        assert len(report["shards"][0]["replicas"]) < 3, report["shards"]
        assert "tolerates no node failure" in str(report["warnings"]), report["warnings"]


@suite.test
def earlier_commands():
    """replace and forget work though the new node has taken its share, and node.stop = "leave" makes SIGTERM remove a node"""
    with cluster(3, (*QUICK, *CALM, *UNSPLIT, "cluster.shards=4")) as nodes:
        check = fill(nodes, 1)
        for number, words in ((4, ("replace", "node-2", "node-4")), (5, ("forget", "node-5")), (6, None)):
            nodes.local("add")
            wait_for(nodes, lambda found: found.get(f"node-{number}", (0, 0))[0] == 3)
            if words:
                assert "has left" in run(nodes, *words)
            else:
                configure(nodes, number, 'stop = "leave"')
                os.kill(nodes.nodes[number - 1]["pid"], signal.SIGTERM)
            wait_for(nodes, lambda found: sorted(found) == ["node-1", "node-3", "node-4"])
        wait_until(lambda: "stopped by signal" in log(nodes, 6).rpartition("was removed")[2], 10, "it has ended")
        # One of the last three only ends.
        configure(nodes, 4, 'stop = "leave"')
        nodes.restart(4)
        assert "this node exits without leaving the cluster: only 2 nodes would be left" in log(nodes, 4)
        # It may have been handed a shard while it stopped.
        wait_node_ready(nodes, 4)
        check()


def main():
    suite.check_all()
    suite.end()


if __name__ == "__main__":
    main()
