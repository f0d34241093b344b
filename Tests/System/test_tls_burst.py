"""A burst of TLS handshakes causes no election. The runner gives this file the machine, since other load could cause one."""
import contextlib
import resource
import selectors
import socket
import ssl
import time

from certificates import EC, Authority
from harness import cluster
from test_tls import PONG, metric, status


def test_thousand_clients(tmp_path):
    """a thousand clients that connect at once cost no leader its place, though their handshakes take several election timeouts"""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    slow = Authority(tmp_path / "slow", EC)
    slow.issue("server", key=("rsa:4096",))
    context = slow.context()
    with cluster(3, [*slow.settings("allowed"), "raft.election-timeout=1s"]) as nodes, contextlib.ExitStack() as stack:
        nodes.wait_ready()
        nodes.wait_balanced()
        node, waiting, served = nodes.nodes[0], selectors.DefaultSelector(), 0
        clients = [stack.enter_context(socket.create_connection(("127.0.0.1", node["plain_port"]))) for _ in range(1000)]
        before = metric(node, "elections_won_total"), [shard["term"] for shard in status(node)["shards"]]
        # So that the node finds all of them at once.
        hellos = []
        for client in clients:
            incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            session = context.wrap_bio(incoming, outgoing, server_hostname="localhost")
            with contextlib.suppress(ssl.SSLWantReadError):
                session.do_handshake()
            hellos.append((client, outgoing.read()))
            waiting.register(client, selectors.EVENT_READ, (session, incoming, outgoing, []))
        begin = time.monotonic()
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
        print(f"       all are served after {time.monotonic() - begin:.1f} s")
        assert before == (metric(node, "elections_won_total"), [shard["term"] for shard in status(node)["shards"]])
