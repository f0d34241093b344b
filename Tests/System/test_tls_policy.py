"""On the standalone port, `CONFIG SET` of a TLS policy acts on all nodes and proxies."""
import pytest

import harness
import proxies
from certificates import Authority
from harness import Closed, wait_until
from messages import Client

NODE, PROXY = 0, 3


@pytest.fixture(scope="module")
def authority():
    with harness.folder() as path:
        yield Authority(path / "authority")


@pytest.fixture(scope="module")
def settings(authority):
    return [*authority.settings("allowed", checks_clients=True), "tls.auth-clients=no"]


@pytest.fixture(scope="module")
def nodes(settings):
    with harness.cluster(3, [*harness.CALM, proxies.SECRET, "node.loops=2", "cluster.shards=3", *settings]) as nodes:
        yield nodes


@pytest.fixture
def ports(nodes, settings):
    with proxies.running(nodes, *settings) as first, proxies.running(nodes, *settings) as second:
        wait_for_proxies(nodes, 2)
        yield [*(node["plain_port"] for node in nodes.nodes), first.port, second.port]
        configure(nodes.nodes[0]["plain_port"], "tls-auth-clients", "no")


def wait_for_proxies(nodes, count):
    wait_until(lambda: all(proxies.metric(node, 'martlet_proxies{state="connected"}') == count for node in nodes.nodes),
               20, f"{count} proxies are connected")


def configure(port, *words):
    with Client(port) as client:
        return client.ask("CONFIG", "SET", *words)


def admitting(authority, ports):
    """The ports that serve a client without a certificate."""
    def admits(port):
        try:
            with authority.connect(port) as client:
                return client.run("PING") == b"+PONG\r\n"
        except (OSError, Closed):
            return False

    return [port for port in ports if admits(port)]


@pytest.mark.parametrize("source", [NODE, PROXY], ids=["node", "proxy"])
def test_requiring_certificates_closes_every_port(authority, ports, source):
    assert admitting(authority, ports) == ports
    assert configure(ports[source], "tls-auth-clients", "yes") == "OK"
    assert admitting(authority, ports) == []


def test_a_typo_changes_nothing(authority, ports):
    assert "Unable to update TLS" in configure(ports[NODE], "tls-auth-clients", "yes", "tls-protocols", "TLSv1.4")
    assert admitting(authority, ports) == ports


def test_files_and_the_cluster_port_stay_local(authority, nodes, ports):
    assert configure(nodes.nodes[0]["cluster_port"], "tls-auth-clients", "yes") == "OK"
    assert configure(ports[1], "tls-auth-clients", "yes", "tls-ca-cert-file", str(authority.file)) == "OK"
    assert admitting(authority, ports) == ports[2:]


def test_a_peer_that_refuses_is_reported(authority, nodes, ports):
    with proxies.running(nodes, *authority.settings("allowed")) as without_ca:
        wait_for_proxies(nodes, 3)
        assert "not everywhere" in configure(ports[PROXY], "tls-auth-clients", "yes")
        assert admitting(authority, [*ports, without_ca.port]) == [without_ca.port]
        wait_until(lambda: "CONFIG SET tls-auth-clients failed" in without_ca.log(), 10, without_ca.log)


def test_an_unreachable_node_is_reported(authority, nodes, ports):
    nodes.kill(3)
    assert "not everywhere" in configure(ports[NODE], "tls-auth-clients", "yes")
    assert admitting(authority, ports) == []
