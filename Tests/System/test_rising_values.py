"""Fencing tokens, stream IDs, a script's TIME and the seq of captured events rise, also where a clock is behind."""
import contextlib
import os
import signal
import struct
import subprocess
import time

import harness
import pytest
from clocks import Clock
from harness import wait_until
from test_recovery import recover
from test_spread import SETTINGS, client_of, connect, key_counts, martlet, spread
from test_spread_combinations import SHARDS, clock_lag, key_of, leader_of, set_back_clock

RETENTION = ("journal.segment-size=4mb", "journal.retention=1d", "journal.retention-min-free=1mb")
NOW = "local time = redis.call('TIME') local now = time[1] * 1e6 + time[2] "
STORE_TIME = NOW + "redis.call('SET', KEYS[1], now) return now"


class Issuer:
    """Draws one value of each kind in a hash slot, and checks it against the one before."""

    def __init__(self, client, shard):
        self.prefix = "cache:{" + key_of("", shard) + "}"
        self.last = {}
        client.execute_command("STREAM.SET", f"{self.prefix}events", "CAPTURE", f"{self.prefix}time")
        self.check(client)

    def check(self, client):
        lock, events = f"{self.prefix}lock", f"{self.prefix}events"
        earlier = client.xrange(events)
        values = {
            "token": client.execute_command("LOCK.ACQUIRE", lock, "worker", "PX", 60_000),
            "ID": tuple(map(int, client.xadd(f"{self.prefix}stream", {"a": 1}).split("-"))),
        }
        assert client.execute_command("LOCK.RELEASE", lock, "worker") == 1
        values["TIME"] = client.eval(STORE_TIME, 1, f"{self.prefix}time")
        values["seq"] = int(wait_until(lambda: client.xrange(events)[len(earlier):], 10, "an event")[0][1]["seq"])
        assert not {kind: (last, values[kind]) for kind, last in self.last.items() if values[kind] <= last}
        self.last = values


@pytest.fixture(scope="module")
def late_cluster(tmp_path_factory):
    """Starts a node whose wall clock is so many seconds behind."""
    path = tmp_path_factory.mktemp("clock")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path / "clock.so", harness.ROOT / "tools/lib/partitions/clock.c"], check=True)

    @contextlib.contextmanager
    def start(seconds):
        (path / "offset").write_bytes(struct.pack("q", -seconds * 10**9))
        with contextlib.ExitStack() as stack:
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv("LD_PRELOAD", str(path / "clock.so"))
                patch.setenv("CLOCK_FILE", str(path / "offset"))
                nodes = stack.enter_context(harness.cluster(1, SETTINGS))
            yield nodes

    return start


@pytest.mark.parametrize("source", ["backup", "history"])
def test_a_restore_waits_for_a_late_clock_or_refuses_it(late_cluster, tmp_path, source):
    with harness.cluster(1, (*SETTINGS, *RETENTION)) as old, late_cluster(6) as new:
        spread(old, "--add", "cache:")
        issuers = [Issuer(client_of(old), shard) for shard in SHARDS]
        if source == "backup":
            martlet("backup", connect(old), "--out", tmp_path / "backup")
        else:
            flush_and_recover(old, tmp_path / "backup")
        martlet("restore", tmp_path / "backup", connect(new))
        for issuer in issuers:
            issuer.check(client_of(new))
    with late_cluster(3600) as new:
        assert "behind the time of the backup" in martlet("restore", tmp_path / "backup", connect(new), succeeds=False)
        assert client_of(new).dbsize() == 0


def flush_and_recover(nodes, path):
    client_of(nodes).flushall()
    words = [harness.MARTLET, "recover", nodes.path / "node-1/data", "--before-flush", "latest", "--out", path]
    wait_until(lambda: subprocess.run(words, capture_output=True, timeout=300).returncode == 0, 10, "the flush is in the history")


def test_values_rise_across_restores_into_a_live_cluster(tmp_path):
    with harness.cluster(3, (*SETTINGS[1:], *RETENTION)) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        set_back_clock(nodes, 2)
        client = client_of(nodes)
        issuers = [Issuer(client, shard) for shard in SHARDS]
        flush_and_recover(nodes, tmp_path / "backup")
        # The second restore takes back the values that were issued after the first.
        for mode in ("--keep-existing", "--replace"):
            martlet("restore", tmp_path / "backup", connect(nodes), mode)
            for issuer in issuers:
                issuer.check(client)


def test_values_rise_across_splits():
    with harness.cluster(3, (*SETTINGS[1:-2], "cluster.shards=1", "cluster.shards-per-node=0", "cluster.join-delay=1s",
                             "cluster.balance-period=1s", "cluster.split-size=1mb")) as nodes:
        spread(nodes, "--add", "cache:")
        set_back_clock(nodes, 0)
        client = client_of(nodes)
        issuers = [Issuer(client, shard) for shard in SHARDS]
        client.mset({f"cache:ballast:{number}": "x" * 5000 for number in range(300)})

        def has_split():
            count = len(key_counts(nodes))
            for issuer in issuers:
                issuer.check(client)
            return count > 1

        wait_until(has_split, 60, "the shard splits")


def test_values_exceed_those_that_a_forced_recovery_loses():
    with harness.cluster(3, (*SETTINGS[1:-2], "cluster.shards=1", "cluster.shards-per-node=0")) as nodes:
        nodes.hold_leaders()
        leader = leader_of(nodes, 0)
        survivor, client = leader % 3 + 1, client_of(nodes, leader)
        issuer = Issuer(client, 0)
        assert client.wait(2, 0) == 2
        os.kill(nodes.nodes[survivor - 1]["pid"], signal.SIGSTOP)
        try:
            # This fills the link, so the survivor will read only old messages, and take their time for the present.
            for _ in range(200):
                client.set("ballast", "x" * 100_000)
            time.sleep(16)
            issuer.check(client)
            for number in {1, 2, 3} - {survivor}:
                nodes.kill(number)
        finally:
            os.kill(nodes.nodes[survivor - 1]["pid"], signal.SIGCONT)
        wait_until(lambda: recover(nodes.nodes[survivor - 1], "--yes").returncode == 0, 30, "the recovery")
        client = client_of(nodes, survivor)
        assert client.xlen(f"{issuer.prefix}stream") == 1
        issuer.check(client)


@pytest.mark.parametrize("lagging", [0, 2])
@pytest.mark.parametrize("way", ["loan", "move"])
def test_time_rises_and_runs_when_a_key_changes_shards(way, lagging):
    with harness.cluster(3, SETTINGS[1:]) as nodes:
        nodes.hold_leaders()
        if way == "loan":
            spread(nodes, "--add", "cache:")
        set_back_clock(nodes, lagging)
        client, keys = client_of(nodes), [key_of("cache:", shard) for shard in SHARDS]
        lease = key_of("cache:lease:", lagging)
        began = time.monotonic()
        client.set(lease, 1, px=600_000)

        def times(*others):
            return [client.eval(STORE_TIME, 1 + len(others), key, *others) for key in keys]

        history = [times()]
        if way == "loan":
            history += [times("home"), times("home"), times()]
        else:
            for change in ("--add", "--remove"):
                spread(nodes, change, "cache:")
                history.append(times())
        for values in zip(*history, strict=True):
            assert list(values) == sorted(set(values))
        assert 600 - client.pttl(lease) / 1000 < 1.01 * (time.monotonic() - began) + 1
        time.sleep(0.2)
        assert all(later - earlier > 190_000 for earlier, later in zip(history[-1], times(), strict=True))
        expire = NOW + "redis.call('PEXPIREAT', KEYS[1], math.floor(now / 1000) + 5000) return redis.call('PTTL', KEYS[1])"
        assert all(client.eval(expire, 1, key) >= 5000 for key in keys)


def test_the_lead_of_time_survives_a_restart_from_snapshots(tmp_path):
    def restart(number):
        """The nodes' clocks disagree, so that no correction replaces the lead."""
        with Clock(tmp_path / f"clock-{number}", 10 * number).applied():
            nodes.restart(number)
        nodes.wait_ready()

    with harness.cluster(3, SETTINGS[1:]) as nodes:
        for number in (1, 2, 3):
            restart(number)
        nodes.wait_settled()
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        set_back_clock(nodes, 0)
        client, key = client_of(nodes), key_of("cache:", min(SHARDS, key=lambda shard: clock_lag(nodes, shard)))
        client.eval(STORE_TIME, 1, key)
        client.eval(STORE_TIME, 2, key, "home")
        lead = NOW + "redis.call('SET', 'home', 1, 'PX', 1000) return now / 1000 - redis.call('PEXPIRETIME', 'home') + 1000"
        before = client.eval(lead, 0)
        assert before > 2000 and client.wait(2, 0) == 2
        for number in (1, 2, 3):
            client_of(nodes, number).save()
            nodes.kill(number)
            restart(number)
        # Without a lead, TIME would have waited for the shard's clock by now.
        time.sleep(before / 1000)
        assert before / 2 < client_of(nodes).eval(lead, 0) < before
