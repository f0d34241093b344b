"""`martlet health --cluster` waits for every replica that a cluster can have, and for no other."""
import json
import subprocess

import harness
from harness import LocalCluster, wait_until

SETTINGS = (*harness.CALM, "cluster.shards=2", "cluster.shards-per-node=0", "cluster.join-delay=1s")


def check(nodes: LocalCluster) -> subprocess.CompletedProcess[str]:
    return subprocess.run([harness.MARTLET, "health", "--cluster", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"],
                          capture_output=True, text=True, timeout=120)


def warnings_once_passed(nodes: LocalCluster) -> str:
    return wait_until(lambda: (done := check(nodes)).returncode == 0 and done, 60, lambda: check(nodes).stderr).stderr


def voter_counts(nodes: LocalCluster) -> list[int]:
    report = json.loads(harness.admin(nodes.nodes[0], "/topology")[1])
    return [sum(replica["role"] == "voter" for replica in group["replicas"]) for group in (report["directory"], *report["shards"])]


def test_a_grown_cluster_passes_only_once_it_survives_a_stop() -> None:
    with harness.cluster(1, SETTINGS) as nodes:
        client = harness.client_of(nodes, 1)
        client.config_set("cluster-balance", "no")
        nodes.local("add")
        nodes.local("add")
        # A second check could report a node that is briefly catching up instead.
        done = wait_until(lambda: ((seen := check(nodes)).returncode == 0 or "voting replica" in seen.stderr) and seen,
                          60, "the new nodes are ready")
        assert done.returncode == 69 and voter_counts(nodes) == [1, 1, 1]
        assert "node-1 has the only voting replica of the metadata group and shards 1, 2" in done.stderr
        assert "CONFIG SET cluster-balance yes" in done.stderr

        client.config_set("cluster-balance", "yes")
        warnings = warnings_once_passed(nodes)
        assert voter_counts(nodes) == [3, 3, 3]
        assert not warnings


def test_a_cluster_that_is_too_small_passes_with_a_warning() -> None:
    with harness.cluster(1, SETTINGS) as nodes:
        assert "fewer than three nodes" in warnings_once_passed(nodes)
        nodes.local("add")
        assert "fewer than three nodes" in warnings_once_passed(nodes)
