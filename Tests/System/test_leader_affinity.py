"""A database's leadership moves to the node that its clients use, without an error or a lost write."""
import harness
import proxies
from followers import follower_port
from pipelines import Connection, leader_of


def test_leadership_follows_the_clients():
    with harness.cluster(3, ["cluster.balance-period=1s"]) as nodes:
        nodes.hold_leaders()
        port = follower_port(nodes)
        with Connection(port) as client:
            count = 0

            def is_led_here():
                nonlocal count
                assert client.run("INCR", "count") == (count := count + 1)
                # Enough round trips between two looks, even on a busy machine.
                for _ in range(100):
                    client.run("PING")
                return nodes.nodes[leader_of(nodes) - 1]["plain_port"] == port

            client.run("CONFIG", "SET", "cluster-leader-affinity", "yes")
            harness.wait_until(is_led_here, 30, "the clients' node leads database 0")
            assert client.run("INCR", "count") == count + 1
        # Another shard has made room.
        nodes.wait_balanced()


def test_leadership_follows_a_proxy_to_its_zone():
    with harness.cluster(3, ["cluster.balance-period=1s", proxies.SECRET, *harness.CALM]) as nodes:
        for node in nodes.nodes:
            path = nodes.path / f"node-{node['number']}" / "node.toml"
            path.write_text(path.read_text().replace("[node]\n", f'[node]\nzone = "zone-{node["number"]}"\n'))
        nodes.local("stop")
        nodes.start()
        nodes.wait_settled()
        wanted = leader_of(nodes) % 3 + 1
        with proxies.running(nodes, f"node.zone=zone-{wanted}") as proxy, Connection(proxy.port) as client:
            count = 0

            def is_led_there():
                nonlocal count
                for _ in range(100):
                    assert client.run("INCR", "count") == (count := count + 1)
                return leader_of(nodes) == wanted

            harness.wait_until(is_led_there, 30, "the proxy's zone leads database 0")
        logs = "".join(path.read_text() for path in nodes.path.glob("node-*/node.log"))
        assert "(cluster-leader-affinity)" in logs
