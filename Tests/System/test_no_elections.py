"""Bursts of TLS handshakes and long scripts cause no election at the default election timeout."""
import contextlib
import resource
import selectors
import socket
import ssl

import pytest
from certificates import EC, Authority
from elections import assert_no_election
from followers import follower_port
from harness import RawClient, cluster, wait_until
from test_tls import PONG

SETTINGS = ("cluster.shards=1", "cluster.balance=false", "journal.segment-size=4mb")


def handshake_at_once(port, context, watch):
    with contextlib.ExitStack() as stack:
        waiting, served = stack.enter_context(selectors.DefaultSelector()), 0
        clients = [stack.enter_context(socket.create_connection(("127.0.0.1", port))) for _ in range(1000)]
        # So that the node finds all of them at once.
        hellos = []
        for client in clients:
            incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            session = context.wrap_bio(incoming, outgoing, server_hostname="localhost")
            with contextlib.suppress(ssl.SSLWantReadError):
                session.do_handshake()
            hellos.append((client, outgoing.read()))
            waiting.register(client, selectors.EVENT_READ, (session, incoming, outgoing, []))
        stack.enter_context(watch())
        for client, hello in hellos:
            client.sendall(hello)
        while served < len(clients):
            ready = waiting.select(120)
            assert ready, f"only {served} are served"
            for key, _ in ready:
                session, incoming, outgoing, asked = key.data
                incoming.write(key.fileobj.recv(1 << 16))
                with contextlib.suppress(ssl.SSLWantReadError):
                    if not asked:
                        asked.append(session.write(b"PING\r\n"))
                    served += session.read(100) == PONG
                key.fileobj.sendall(outgoing.read())


def test_thousand_tls_clients_whose_handshakes_take_several_election_timeouts(tmp_path):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    slow = Authority(tmp_path / "slow", EC)
    slow.issue("server", key=("rsa:4096",))
    with cluster(3, slow.settings("allowed")) as nodes:
        def load(watch):
            nodes.wait_balanced()
            handshake_at_once(nodes.nodes[0]["plain_port"], slow.context(), watch)

        assert_no_election(nodes, load)


@pytest.fixture(scope="module")
def nodes():
    with cluster(3, SETTINGS) as made:
        with RawClient("127.0.0.1", follower_port(made)) as client:
            wait_until(lambda: client.run("EVAL", "for i = 1, 1e7 do end return 1", 0) == b":1\r\n", 20, "long scripts are enabled")
            assert client.run("CONFIG", "SET", "busy-reply-threshold", 0, "script-work-limit", 500_000_000) == b"+OK\r\n"
        yield made


@pytest.mark.parametrize("command", ["EVAL_RO", "EVAL"])
def test_script_that_runs_for_several_election_timeouts(nodes, command):
    def load(watch):
        with RawClient("127.0.0.1", follower_port(nodes), 300) as client, watch():
            assert b"script-work-limit" in client.run(command, "while true do end", 0)
            assert client.run("SET", "after", 1) == b"+OK\r\n"

    assert_no_election(nodes, load)


@pytest.mark.filterwarnings("ignore:an election took place")
def test_check_fails_if_the_load_blocks_the_leader(nodes):
    def load(watch):
        [leader] = wait_until(lambda: [number for number in (1, 2, 3) if nodes.slots_led_by(number)], 20, "a leader")
        with watch():
            nodes.pause(leader)
            try:
                wait_until(lambda: nodes.slots_led_by(leader) == 0, 20, "the followers replace the leader")
            finally:
                nodes.resume(leader)

    with pytest.raises(AssertionError, match="in each of 2 attempts"):
        assert_no_election(nodes, load, attempts=2)
