"""A node that hears none of its peers sends its clients away, stays open to operators, and recovers."""
import contextlib
import socket

import pytest

from harness import Closed, admin, can_bind, cluster, wait_until
from messages import next_reply
from sentinels import agreed_master, connect, replica, standalone, strings


def role(node):
    with contextlib.suppress(Closed, ConnectionError), standalone(node) as client:
        return strings(client.run("ROLE"))[0]


def write(node):
    """The reply, if there is one before the connection closes."""
    with contextlib.suppress(Closed), standalone(node) as client:
        reply = client.run("INCR", "counter")
        assert client.is_closed(30)
        return reply


def test_clients_are_sent_away_until_the_peers_return():
    with cluster(3, ["cluster.shards=3", "node.loops=2"]) as nodes, contextlib.ExitStack() as stack:
        node = agreed_master(nodes)
        peers = [other for other in nodes.nodes if other != node]
        clients = [stack.enter_context(port(node)) for port in (standalone, standalone, standalone, replica, connect)]
        assert clients[0].run("INCR", "counter") == b":1\r\n"
        clients[1].run("SELECT", 1)
        clients[1].send("BLPOP", "jobs", 0)
        clients[2].run("SUBSCRIBE", "news")
        on_cluster_port = stack.enter_context(nodes.connect(node["number"]))
        for peer in peers:
            nodes.pause(peer["number"])
        assert all(client.is_closed(30) for client in clients)
        with pytest.raises(ConnectionRefusedError):
            connect(node)
        assert write(node) is None

        operator = stack.enter_context(standalone(node))
        assert {"role:slave", "master_link_status:down"} < set(strings(operator.run("INFO")))
        assert role(node) == "slave" and "replica" in strings(operator.run("HELLO"))
        for command in "PING", "CLIENT LIST", "CONFIG GET maxmemory":
            assert not operator.run(*command.split()).startswith(b"-"), command
        assert on_cluster_port.run("PING") == b"+PONG\r\n" and admin(node, "/metrics")[0] == 200
        assert wait_until(lambda: write(node), 10, "late clients get an error").startswith(b"-CLUSTERDOWN")

        with socket.create_server(("127.0.0.1", node["sentinel_port"])):
            for peer in peers:
                nodes.resume(peer["number"])
            wait_until(lambda: role(node) == "master", 10, "the node is a master again")
            assert operator.is_closed(30)
            nodes.wait_ready()
        wait_until(lambda: not can_bind(node["sentinel_port"]), 10, "the Sentinel port reopens once it is free")
        agreed_master(nodes)
        with standalone(node) as client:
            assert client.run("INCR", "counter") == b":2\r\n"


def test_databases_that_still_have_a_leader_keep_their_clients():
    with cluster(3, ["cluster.shards=3", "cluster.replicas=1"]) as nodes, contextlib.ExitStack() as stack:
        master = agreed_master(nodes)
        node, other = (node for node in nodes.nodes if node != master)
        clients = [stack.enter_context(standalone(node)) for _ in range(16)]
        for database, client in enumerate(clients):
            assert client.run("SELECT", database) == client.run("SET", "a", 1) == b"+OK\r\n"
        nodes.kill(master["number"])
        nodes.kill(other["number"])
        assert clients[0].is_closed(30)
        for client in clients[1:]:
            client.send("INCR", "a")
        assert {next_reply(client) for client in clients[1:]} == {b":2\r\n", b"closed"}


def test_a_node_that_starts_alone_is_no_master():
    with cluster(3, ["cluster.shards=3"]) as nodes:
        nodes.local("stop")
        nodes.restart(1)
        wait_until(lambda: b"role:slave" in info(nodes.nodes[0]), 10, "the node is no master")
        assert can_bind(nodes.nodes[0]["sentinel_port"])


def info(node):
    with contextlib.suppress(ConnectionError), standalone(node) as client:
        return client.run("INFO", "replication")
    return b""
