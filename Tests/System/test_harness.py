"""The harness yields a settled cluster, and its barrier waits for settings and reports."""
import json
import time

import pytest

import harness
import settling

SMALL = "journal.segment-size=1mb"
# The balancer acts 2 s after the last change. A slow machine can hide a move from this test, but can't cause one.
OBSERVED_SECONDS = 3


def topology(node):
    return json.loads(harness.admin(node, "/topology")[1])


def planned_transfers(nodes):
    return sum((nodes.path / f"node-{node['number']}/node.log").read_text().count("moving the leadership") for node in nodes.nodes)


@pytest.mark.parametrize("count, settings", [
    (3, ()),
    (3, ("cluster.shards=6", "node.loops=2")),
    (4, ("cluster.shards=9", "cluster.replicas=2", "security.password=secret")),
])
def test_no_leader_moves_in_a_new_cluster(count, settings):
    with harness.cluster(count, (*harness.CALM, SMALL, *settings)) as nodes:
        before = planned_transfers(nodes)
        reports = [topology(node) for node in nodes.nodes]
        time.sleep(OBSERVED_SECONDS)
        assert planned_transfers(nodes) == before
        assert [settling.leaders(report) for report in reports] == [settling.leaders(topology(nodes.nodes[0]))] * count


def test_every_node_has_all_reports_after_the_barrier():
    with harness.cluster(3, (SMALL, "cluster.shards=3", "node.loops=2")) as nodes, \
            harness.RawClient("127.0.0.1", nodes.nodes[0]["plain_port"]) as client:
        assert client.run("ACL", "SETUSER", "reader", "on", "nopass", "+get") == b"+OK\r\n"
        for megabytes, live in ((1, nodes.nodes), (2, nodes.nodes), (3, nodes.nodes[:2])):
            if len(live) < 3:
                nodes.kill(3)
            limit = (100 + megabytes) << 20
            harness.wait_until(lambda: client.run("CONFIG", "SET", "maxmemory", limit) == b"+OK\r\n", 30, "the limit is set")
            harness.wait_until(lambda: client.run("SET", megabytes, bytes(1 << 20)) == b"+OK\r\n", 30, "the key is written")
            nodes.wait_reported()
            for report in map(topology, live):
                assert [settling.reported_memory(report, node["id"])[1] for node in live] == [limit] * len(live)
                assert report["shards"][0]["keys"] == megabytes and report["shards"][0]["bytes"] >= megabytes << 20


def report_of(leaders, replicas=None, node="a", **cluster):
    """A report with one shard for each letter of `leaders`. By default, nodes a, b and c have a replica of each."""
    return {
        "node": node, "cluster": {"epoch": 9, "level": 15, "sentinelMaster": leaders[0], **cluster},
        "nodes": [{"id": name, "level": 15} for name in "abc"],
        "shards": [{"id": index + 1, "leader": leader, "level": 15, "slots": [[100 * index, 100 * index + 99]], "databases": [index],
                    "replicas": [{"node": name} for name in (replicas[index] if replicas else "abc")]}
                   for index, leader in enumerate(leaders)]}


@pytest.mark.parametrize("report, loop_count, reason", [
    (report_of("abca"), 1, None),
    (report_of("aabb"), 1, "leaders are uneven: [2, 2]"),
    (report_of("aabb", balance=False), 1, None),
    (report_of("aabb", ["ab"] * 4), 1, None),
    # Node c can only gain by way of node b.
    (report_of("aab", ["ab", "ab", "bc"]), 1, "leaders are uneven: [1, 2]"),
    # Only database 0 could go to node c, and it stays with the master.
    (report_of("aab", ["ac", "ab", "ab"]), 1, None),
    (report_of("abc", sentinelMaster="b"), 1, "shard 1 is not led by the Sentinel master"),
    (report_of("aabbcc"), 2, None),
    (report_of("ababcc"), 2, "an exchange of leaders would use more event loops"),
    (report_of("abc", level=1), 1, "the cluster is at feature version 1"),
])
def test_the_prediction_of_the_balancer(report, loop_count, reason):
    assert settling.unsettled([report], loop_count) == reason


def test_all_nodes_must_agree():
    assert settling.unsettled([report_of("abc"), report_of("abc", node="b")], 1) is None
    assert settling.unsettled([report_of("abc"), report_of("acb", node="b")], 1) == "the nodes name different leaders"
    assert settling.unsettled([report_of("abc"), report_of("abc", node="b", epoch=8)], 1) == "the nodes have different metadata epochs"
