"""`martlet cluster join`: one node grows to three in place."""
import http.server
import json
import os
import shutil
import subprocess
import threading

import harness
import pytest
import redis
from harness import MARTLET, wait_until

SECRET = {"MARTLET_CLUSTER_SECRET": "0123456789abcdef"}
RECIPE = SECRET | {"MARTLET_CLUSTER_BOOTSTRAP": "manual"}


class Node:
    """A node that is started as redis-server, on a loopback address of its own."""

    def __init__(self, path, number, base):
        self.path, self.host, self.port = path / f"node-{number}", f"127.0.1.{number}", base
        self.peer, self.admin_port = f"{self.host}:{base + 2}", base + 10 + number
        self.process = None
        (self.path / "data").mkdir(parents=True)
        (self.path / "redis.conf").write_text(f"bind {self.host}\nport {base}\ndir {self.path}/data\nappendonly yes\nrequirepass pw\n")
        self.client = redis.Redis(self.host, base, password="pw", socket_timeout=30)

    def start(self, environment, *flags):
        self.stop()
        fixed = [f"--listen.cluster={self.host}:{self.port + 1}", f"--listen.peer={self.peer}", f"--listen.admin=127.0.0.1:{self.admin_port}",
                 "--journal.segment-size=1mb", "--cluster.shards=2", "--cluster.shards-per-node=0", "--cluster.join-delay=1s",
                 *(f"--{setting}" for setting in harness.CALM)]
        with open(self.path / "log", "ab") as log:
            self.process = subprocess.Popen([MARTLET, "redis-server", self.path / "redis.conf", *fixed, *flags], env=os.environ | environment,
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until(lambda: self.missing() is not None, 30, lambda: (self.path / "log").read_text())

    def stop(self):
        if self.process:
            harness.end_process(self.process)

    def lose_volume(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.path / "data")
        (self.path / "data").mkdir()

    def missing(self):
        status, body = harness.admin({"admin_port": self.admin_port}, "/readyz")
        return "; ".join(json.loads(body)["missing"]) if status else None

    def wait_for(self, text):
        """Waits until the node is not ready for this reason, or with "" until it is ready."""
        wait_until(lambda: (found := self.missing()) is not None and (text in found if text else not found), 60, self.missing)

    def cluster(self, *words, status=0):
        done = subprocess.run([MARTLET, "cluster", *words, f"--connect=127.0.0.1:{self.admin_port}"], capture_output=True, text=True, timeout=120)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def refusal(self, peer):
        return self.cluster("join", peer, "--timeout=0", status=69)

    def assert_refuses(self, peer, cause):
        """After a stall, the command's only second may end before the peer has answered."""
        def attempt():
            said = self.refusal(peer)
            assert cause in said or "no answer from" in said, said
            return cause in said
        wait_until(attempt, 30, f"the join is refused: {cause}")

    def voters(self):
        report = json.loads(self.cluster("status", "--json"))
        return {sum(replica["role"] == "voter" for replica in group["replicas"]) for group in [report["directory"], *report["shards"]]}


@pytest.fixture
def nodes():
    with harness.folder() as path:
        base = harness.free_base_port()
        nodes = [Node(path, number, base) for number in (1, 2, 3)]
        try:
            yield nodes
        finally:
            for node in nodes:
                node.stop()


def start_alone(node, *flags):
    node.start({}, *flags)
    node.wait_for("")
    node.client.set("greeting", "hello")


def test_nodes_without_seeds_find_each_other_and_never_bootstrap_alone(nodes):
    first, second, third = nodes
    start_alone(first)
    for node in nodes:
        node.start(RECIPE)
    second.cluster("join", first.peer)
    third.cluster("join", second.peer)
    assert "has three replicas" in second.cluster("join", first.peer), "a repetition"
    for node in nodes:
        node.process.kill()
    first.lose_volume()
    first.start(RECIPE)
    first.wait_for('cluster.bootstrap is "manual"')
    for node in second, third:
        node.start(RECIPE)
    second.wait_for("")
    assert second.client.get("greeting") == b"hello"
    first.wait_for("run martlet cluster join 127.0.1.")


def test_a_node_that_returns_empty_at_once_replaces_its_former_identity(nodes):
    first, second, third = nodes
    for node in nodes:
        node.start(RECIPE)
    first.cluster("init")
    second.cluster("join", first.peer)
    third.cluster("join", first.peer)
    third.lose_volume()
    third.start(RECIPE)
    assert "has three replicas" in third.cluster("join", first.peer)
    report = json.loads(third.cluster("status", "--json"))
    assert [node["id"] for node in report["nodes"] if node["peer"] == third.peer] == [report["node"]], report["nodes"]


def test_join_warns_of_mixed_durability(nodes):
    first, second, _ = nodes
    first.start(RECIPE, "--appendfsync=always")
    second.start(RECIPE, "--appendfsync=everysec")
    first.cluster("init")
    done = subprocess.run([MARTLET, "cluster", "join", first.peer, f"--connect=127.0.0.1:{second.admin_port}"],
                          capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and 'warning: durability is "periodic" on' in done.stderr, done
    assert "periodic databases (acknowledged before the fsync): all" in first.cluster("status")
    second.start(RECIPE, "--appendfsync=always")
    wait_until(lambda: "periodic databases" not in first.cluster("status"), 10, "the warning ends")


def test_mistakes_are_named_and_change_nothing(nodes):
    first, second, third = nodes
    start_alone(first)
    second.start(RECIPE)
    assert "same cluster.secret" in second.refusal(first.peer), "the first node has none"
    first.start(SECRET)
    first.wait_for("")
    second.assert_refuses(first.peer, f"{first.peer} would bootstrap an empty cluster")
    first.start(RECIPE)
    first.wait_for("")
    assert "peer port" in second.refusal(f"{first.host}:{first.port}")
    second.assert_refuses(second.peer, "is this node")
    first.assert_refuses(second.peer, "Run the command on the new node")
    assert "expected a node's host" in second.cluster("join", "redis://a:1", status=64)
    third.start(SECRET)
    third.wait_for("")
    third.assert_refuses(first.peer, "Clusters can't be merged")
    assert (first.missing(), third.missing(), first.client.get("greeting")) == ("", "", b"hello")
    assert len(json.loads(first.cluster("status", "--json"))["nodes"]) == 1

    second.cluster("join", first.peer)
    first.client.set("large", b"x" * 8_000_000)
    third.lose_volume()
    third.start(RECIPE, "--limits.max-memory=4mb")
    assert "can't receive replicas" in third.cluster("join", first.peer, "--timeout=4", status=69)
    third.start(RECIPE)
    assert "has three replicas" in third.cluster("join", first.peer)


@pytest.mark.parametrize("reason", ["the node is stopping", "no copy is running or planned"])
def test_a_join_without_progress_times_out(nodes, reason):
    start_alone(nodes[0])
    report = json.loads(nodes[0].cluster("status", "--json"))
    if reason == "the node is stopping":
        report["stopping"] = True
    else:
        report["nodes"] += [report["nodes"][0] | {"id": digit * 16, "peer": node.peer} for digit, node in zip("23", nodes[1:], strict=True)]

    class Stuck(http.server.BaseHTTPRequestHandler):
        """An admin port whose report never changes."""

        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = json.dumps(report).encode()
            self.send_response(202 if self.command == "POST" else 200)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Stuck) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = subprocess.run([MARTLET, "cluster", "join", nodes[1].peer, "--timeout=0", f"--connect=127.0.0.1:{server.server_port}"],
                              capture_output=True, text=True, timeout=30)
        server.shutdown()
    assert done.returncode == 69 and "the join is not complete" in done.stderr and reason in done.stderr, done.stderr
