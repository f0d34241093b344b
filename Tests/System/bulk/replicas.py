"""The replicas of database 0 in a local cluster."""
import json

from harness import admin, client_of, wait_until


def shards(node):
    status, body = admin(node, "/topology")
    assert status == 200, f"node {node['number']} does not answer"
    return {shard["id"]: shard for shard in json.loads(body)["shards"]}


class Replicas:
    def __init__(self, cluster):
        """Finds the database's shard by writing a key to the empty cluster."""
        self._cluster = cluster
        cluster.wait_ready()
        cluster.wait_balanced()
        with client_of(cluster, 1) as client:
            # Rebalancing by load would raise terms, as an election does.
            client.config_set("cluster-balance", "no")
            client.set("probe", 1)
        [self._shard] = wait_until(lambda: [number for number, shard in shards(cluster.nodes[0]).items() if shard.get("keys")],
                                   10, "a shard reports the key")

    def nodes(self):
        """The leader, then the followers."""
        self._cluster.wait_ready()
        leader = wait_until(lambda: shards(self._cluster.nodes[0])[self._shard].get("leader"), 10, "the shard has a leader")
        return sorted(self._cluster.nodes, key=lambda node: node["id"] != leader)

    def wait_applied(self):
        """Waits until the followers have caught up. Every node has every shard, so all apply the same number of entries.

        A node that has installed a snapshot has skipped entries, and isn't waited for: then the result is false."""
        def progress(node):
            with client_of(self._cluster, node["number"]) as client:
                info = client.info("stats", "persistence")
            return info["martlet_entries_applied"], info["martlet_snapshots_installed"]

        before = [progress(node) for node in self._cluster.nodes]
        goal, _ = max(before)

        def has_caught_up(applied, snapshots):
            return applied >= goal or snapshots

        for node, state in zip(self._cluster.nodes, before, strict=True):
            if not has_caught_up(*state):
                wait_until(lambda: has_caught_up(*progress(node)), 30, f"node {node['number']} applies {goal} entries")
        return not any(snapshots for _, snapshots in before)
