"""A backup whose shard gets another leader, or another snapshot, before the first one is read."""
import pathlib
import socket
import subprocess
import threading

import harness
import pytest
from counting import compile_library


def serve_as_former_leader(listener: socket.socket, nodes: harness.LocalCluster, chunks: list[bytes]) -> None:
    """Relays to the real node, and redirects requests for the leader once a snapshot was requested."""
    connection, _ = listener.accept()
    with connection, connection.makefile("rb") as requests, nodes.connect() as node:
        while header := requests.readline():
            words = [requests.read(int(requests.readline()[1:]) + 2)[:-2].decode() for _ in range(int(header[1:]))]
            if words == ["CLUSTER", "SLOTS"]:
                reply = b"*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n" % listener.getsockname()[1]
            elif words[0] == "BACKUP.SHARD" and chunks:
                reply = b"-MOVED 0 127.0.0.1:%d\r\n" % nodes.nodes[0]["cluster_port"]
            else:
                reply = node.run(*words)
            if words[0] == "BACKUP.READ":
                chunks.append(reply)
            connection.sendall(reply)


def test_backup_stays_with_the_node_that_took_the_snapshot() -> None:
    with harness.cluster(1, ["cluster.shards=1"]) as nodes, socket.create_server(("127.0.0.1", 0)) as listener:
        with harness.client_of(nodes, 1) as client:
            client.mset({str(number): b"v" * 100_000 for number in range(10)})
        chunks: list[bytes] = []
        threading.Thread(target=serve_as_former_leader, args=(listener, nodes, chunks), daemon=True).start()
        file = nodes.path / "backup"
        subprocess.run([harness.MARTLET, "backup", "--out", file, f"--connect=127.0.0.1:{listener.getsockname()[1]}"],
                       check=True, timeout=120)
        subprocess.run([harness.MARTLET, "restore", "--verify", file], check=True, timeout=120)
        assert sum(map(len, chunks)) > 1_000_000


def test_a_node_survives_the_removal_of_a_snapshot_that_it_opens(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LD_PRELOAD", str(compile_library(tmp_path, harness.ROOT / "Tests/System/shims/vanishing_snapshots.c")))
    with harness.cluster(1, ["cluster.shards=1"]) as nodes, nodes.connect() as client:
        assert client.run("SET", "key", "value") == b"+OK\r\n"
        harness.wait_until(lambda: client.run("BACKUP.READ", 0, 1, 0).startswith(b"-NOSNAPSHOT"), 10, "the snapshot is reported gone")
        assert client.run("INCR", "count") == b":1\r\n"
