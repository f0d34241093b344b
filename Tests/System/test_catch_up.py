"""Followers that have fallen behind. Sizes and limits are about a sixteenth of a million keys with default settings."""
import contextlib
import itertools
import pathlib
import re
import subprocess

import harness
from bulk.replicas import Replicas
from harness import admin, client_of, wait_until
from proxies import metric

SIZES = ["limits.entry-cache=1MB", "journal.segment-size=4MB", "journal.snapshot-after=4MB"]
SETTINGS = [*harness.CALM, *SIZES]


class Scene:
    """A leader with data, and a follower that is down."""

    def __init__(self, nodes, key_count, value_size=100):
        self.nodes = nodes
        self.leader, self.follower, self.other = (node["number"] for node in Replicas(nodes).nodes())
        self.client = client_of(nodes, self.leader)
        self.write_count = 0
        for first in range(0, key_count, 1000):
            self.client.mset({f"key:{number}": b"v" * value_size for number in range(first, first + 1000)})
        self.key_count = self.client.dbsize()
        self.write(0.1)
        assert self.client.wait(2, 60_000) == 2
        wait_until(lambda: not self.info("martlet_snapshots_taking"), 60, "the follower's snapshot is complete")
        nodes.kill(self.follower)

    def write(self, megabytes):
        for _ in range(round(megabytes * 10)):
            self.write_count += 1
            assert self.client.pipeline().set("hot", b"h" * 100_000).incr("count").execute() == [True, self.write_count]

    def info(self, field, number=None):
        with client_of(self.nodes, number or self.follower) as client:
            return client.info("all")[field]

    def is_ready(self):
        return admin(self.nodes.nodes[self.follower - 1], "/readyz")[0] == 200

    def check_follower(self):
        """Makes it the only replica that can win an election, and reads from it."""
        self.nodes.wait_ready(120)
        self.nodes.kill(self.other)
        self.write(0.1)
        self.nodes.kill(self.leader)
        self.nodes.restart(self.other)
        wait_until(lambda: self.is_ready() and metric(self.nodes.nodes[self.follower - 1], 'martlet_keys{database="0"}'),
                   60, "the follower leads")
        with client_of(self.nodes, self.follower) as client:
            assert (int(client.get("count")), client.dbsize()) == (self.write_count, self.key_count + 2)


def test_missed_writes_come_from_the_wal_even_after_a_snapshot():
    with harness.cluster(3, SETTINGS) as nodes:
        scene = Scene(nodes, 20_000)
        before = scene.info("martlet_snapshots_taken", scene.leader)
        scene.write(7)
        wait_until(lambda: scene.info("martlet_snapshots_taken", scene.leader) > before, 60, "the leader compacts its log")
        nodes.restart(scene.follower)
        nodes.wait_ready(60)
        assert scene.info("martlet_snapshots_installed") == 0
        assert sum(scene.info("martlet_wal_entries_read", number) for number in (scene.leader, scene.other)) >= 50
        scene.check_follower()


def test_one_full_copy_under_steady_writes_without_oom():
    with harness.cluster(3, [*SETTINGS, "journal.snapshot-bandwidth=2MB"]) as nodes:
        scene = Scene(nodes, 60_000)
        # More than is ever retained.
        scene.write(100)
        wait_until(lambda: admin(nodes.nodes[scene.leader - 1], "/readyz")[0] == 200, 60, "all groups have leaders")
        scene.client.config_set("maxmemory", int(1.33 * scene.info("used_memory", scene.leader)))
        nodes.restart(scene.follower)
        rounds = itertools.count()

        def writes_until_ready():
            # On a slow machine the writes become small, so that they stay within what is retained.
            scene.write(0.2) if next(rounds) < 150 else scene.client.set("hot", "h")
            return scene.is_ready()

        wait_until(writes_until_ready, 120, "the follower is ready")
        assert scene.info("martlet_snapshots_installed") == 1
        scene.check_follower()


def open_snapshots(node):
    targets = []
    for link in pathlib.Path(f"/proc/{node['pid']}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            targets.append(link.readlink().name)
    return [name for name in targets if re.match(r"snapshot-.*\.bin", name)]


def test_dropped_transfer_closes_its_file():
    """A replaced snapshot takes disk space for as long as it is open."""
    with harness.cluster(1, ["cluster.shards=1", "cluster.join-delay=0ms", "journal.snapshot-bandwidth=1MB"]) as nodes:
        with client_of(nodes, 1) as client:
            for number in range(200):
                client.set(number, b"v" * 100_000)
        nodes.local("add")
        leader = nodes.local("add")[0]
        wait_until(lambda: open_snapshots(leader), 10, "the leader sends its snapshot")
        nodes.kill(2)
        nodes.kill(3)
        wait_until(lambda: not open_snapshots(leader), 12, "the leader closes the file")


def peak_memory(nodes, number):
    """Relative to the data."""
    with client_of(nodes, number) as client:
        info = client.info()
    status = pathlib.Path(f"/proc/{info['process_id']}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 / info["used_memory"]


def test_restart_does_not_hold_the_log_beside_the_data():
    with harness.cluster(1, [*SETTINGS[:-1], "journal.snapshot-after=1GB"]) as nodes:
        with client_of(nodes, 1) as client:
            for block in range(400):
                client.mset({f"{block % 200}:{number}": b"%4d" % block * 250 for number in range(1000)})
        nodes.restart(1)
        nodes.wait_ready(120)
        with client_of(nodes, 1) as client:
            assert (client.dbsize(), client.get("7:7")) == (200_000, " 207" * 250)
        assert peak_memory(nodes, 1) < 1.5


def test_full_copy_does_not_hold_two_states():
    with harness.cluster(3, SETTINGS) as nodes:
        scene = Scene(nodes, 150_000, value_size=1000)
        needed = set((nodes.path / f"node-{scene.leader}").rglob("segment-*.log"))
        scene.write(200)
        wait_until(lambda: scene.write(1) or not any(file.exists() for file in needed), 180, "the leader releases its log")
        nodes.restart(scene.follower)
        nodes.wait_ready(120)
        assert scene.info("martlet_snapshots_installed") == 1
        assert peak_memory(nodes, scene.follower) < 1.6
        scene.check_follower()


def test_routine_operations_scaled_down():
    settings = [f"--set={setting}" for setting in [*SIZES, "cluster.join-delay=0ms", "cluster.leave-delay=0ms"]]
    done = subprocess.run([harness.ROOT / "tools/bench-size", "--keys", "100000", "--absence", "1", *settings],
                          capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
