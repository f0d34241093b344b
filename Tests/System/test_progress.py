"""What a starting or lagging node reports, and the check in the upgrade guide."""
import contextlib
import json
import pathlib
import re
import signal
import subprocess

import pytest

import harness
import shims
from harness import MARTLET, admin, client_of, wait_until

SMALL = ["cluster.shards=1", "cluster.shards-per-node=0", "limits.entry-cache=1MB", "journal.segment-size=1MB", "journal.snapshot-after=1MB"]


def run(node, *words):
    return subprocess.run([MARTLET, *words, "--connect", f"127.0.0.1:{node['admin_port']}"], capture_output=True, text=True, timeout=60)


def guide_check(node):
    """Runs the command that the upgrade guide waits for between two nodes."""
    [command] = re.findall(r"^    until martlet (.*?); do", (harness.ROOT / "docs/upgrades.md").read_text(), re.MULTILINE)
    return run(node, *command.split())


def topology(node):
    status, body = admin(node, "/topology")
    return json.loads(body) if status == 200 else {}


def progress(node, seen_from):
    return next((each.get("progress", {}) for each in topology(seen_from).get("nodes", []) if each["id"] == node["id"]), {})


def metrics(node):
    page = re.sub(r'instance="[^"]*",?', "", admin(node, "/metrics")[1].decode()).replace("{}", "")
    return dict(line.rsplit(" ", 1) for line in page.splitlines() if not line.startswith("#"))


def log(node):
    return pathlib.Path(node["dir"], "node.log").read_text()


def fill(nodes, number, megabytes):
    with client_of(nodes, number) as client:
        for key in range(10 * megabytes):
            client.set(f"key:{key}", b"v" * 100_000)


@pytest.fixture(scope="module")
def single():
    with harness.cluster(1, SMALL) as nodes:
        fill(nodes, 1, 3)
        wait_until(lambda: client_of(nodes, 1).info("all")["martlet_snapshots_taken"], 30, "a snapshot exists")
        yield nodes


@contextlib.contextmanager
def held_start(nodes, *words):
    """Starts the node so that it hangs at its snapshot, after its WAL, until the yielded file is deleted."""
    nodes.local("stop")
    hold = nodes.path / "hold"
    hold.touch()
    process = subprocess.Popen([MARTLET, *words], env=shims.fault("pread", path="snapshot-", while_there=hold))
    try:
        wait_until(lambda: progress(nodes.nodes[0], nodes.nodes[0]).get("done"), 4, "the admin port reports progress")
        yield process, hold
    finally:
        hold.unlink(missing_ok=True)
        harness.end_process(process)


def test_admin_port_answers_during_recovery(single):
    [node] = single.nodes
    with held_start(single, "local", "restart", "1", "--dir", single.path) as (restart, hold):
        assert admin(node, "/livez")[0] == admin(node, "/history")[0] == 200
        status, body = admin(node, "/readyz")
        assert status == 503 and "reading the WAL" in json.loads(body)["missing"][0]
        wait_until(lambda: "seconds" not in progress(node, node), 10, "a stalled start has no estimate")
        found = progress(node, node)
        assert found["phase"] == "reading-wal" and 0 < found["done"] < found["total"]
        page = metrics(node)
        assert (page["martlet_ready"], page['martlet_catch_up_phase{phase="reading-wal"}']) == ("0", "1")
        assert not {"martlet_catch_up_remaining_seconds", "martlet_used_memory_bytes"} & set(page)
        assert "This node is starting: reading the WAL" in run(node, "cluster", "status").stdout
        assert single.local("status")[0]["progress"]["phase"] == "reading-wal"
        wait_until(lambda: "is reading the WAL" in log(node), 5, "the log names the phase")
        for refused in (guide_check(node), run(node, "cluster", "remove", "node-1")):
            assert refused.returncode == 69 and "reading the WAL" in refused.stderr
        with harness.RawClient("127.0.0.1", node["plain_port"], 60) as early:
            early.send("PING")
            assert restart.poll() is None
            hold.unlink()
            assert early.reply() == b"+PONG\r\n"
        assert restart.wait(60) == 0
    single.wait_ready()
    wait_until(lambda: not progress(node, node) and "caught up in" in log(node), 5, "the catch-up ends")
    wait_until(lambda: guide_check(node).returncode == 0, 10, lambda: guide_check(node).stderr)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_ends_recovery(single, number):
    with held_start(single, "serve", "--config", single.path / "node-1/node.toml") as (server, _):
        server.send_signal(number)
        assert server.wait(30) == 0
    single.start()
    assert client_of(single, 1).dbsize() == 30


def test_guide_check_fails_during_a_full_copy():
    with harness.cluster(3, [*SMALL, *harness.CALM, "journal.snapshot-bandwidth=1MB"]) as nodes:
        leader_id = wait_until(lambda: topology(nodes.nodes[0])["shards"][0].get("leader"), 10, "the shard has a leader")
        leader, other, follower = sorted(nodes.nodes, key=lambda node: node["id"] != leader_id)
        nodes.kill(follower["number"])
        assert guide_check(other).returncode == 69
        # Until no node retains the WAL that the follower needs. The copy would take 30 s.
        needed = [file for node in (leader, other) for file in pathlib.Path(node["dir"]).rglob("segment-*.log")]
        fill(nodes, leader["number"], 30)
        wait_until(lambda: fill(nodes, leader["number"], 30) or not any(file.exists() for file in needed), 120, "the WAL is released")
        nodes.restart(follower["number"])

        def estimate():
            found = progress(follower, seen_from=other)
            return found.get("phase") == "receiving-snapshot" and "seconds" in found and found

        found = wait_until(estimate, 30, "a third node sees the transfer with an estimate")
        assert 0 < found["done"] < found["total"] and found["total"] >= 30_000_000
        assert metrics(follower)['martlet_catch_up_phase{phase="receiving-snapshot"}'] == "1"
        assert re.search(r"WARNING: .* has not caught up .*: receiving a snapshot", run(other, "cluster", "status").stdout)
        refused = guide_check(other)
        assert refused.returncode == 69 and "receiving a snapshot" in refused.stderr
        nodes.local("stop")
        state = nodes.path / "local.json"
        state.write_text(state.read_text().replace("snapshot-bandwidth=1MB", "snapshot-bandwidth=1GB"))
        nodes.start()
        wait_until(lambda: guide_check(other).returncode == 0, 60, lambda: guide_check(other).stderr)
        assert admin(follower, "/readyz")[0] == 200 and "is receiving a snapshot" in log(follower)
