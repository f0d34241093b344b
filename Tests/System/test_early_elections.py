"""A refused connection starts early elections; silence does not."""
import harness


def suspects(cluster: harness.LocalCluster, number: int) -> bool:
    return "refuses connections: early election" in (cluster.path / f"node-{number}/node.log").read_text()


def test_only_a_dead_leader_is_suspected() -> None:
    with harness.cluster(3) as cluster:
        def wait_replaced() -> None:
            harness.wait_until(lambda: cluster.slots_led_by(3) == 0, 30, "node 3 is replaced")

        cluster.wait_leads(3)
        cluster.pause(3)
        wait_replaced()
        assert not any(suspects(cluster, number) for number in (1, 2, 3))

        cluster.resume(3)
        cluster.wait_leads(3)
        cluster.kill(3)
        wait_replaced()
        harness.wait_until(lambda: suspects(cluster, 1) and suspects(cluster, 2), 10, "both followers suspect node 3")
