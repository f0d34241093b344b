"""Absolute times follow the nodes' corrected clocks, relative ones don't move, and one wrong clock is reported and changes nothing."""
import contextlib
import json
import subprocess
import time

import harness
import pytest
from clocks import Clock
from harness import wait_until
from pipelines import Connection, leader_of

HOUR = 3600
# What a shard leaves to its slew.
TOLERANCE_MILLISECONDS = 2000
LIFE = 1_800_000
TIME = ("EVAL", "local time = redis.call('TIME') redis.call('SET', KEYS[1], time[1]) return time[1] * 1000", 1, "time")


def now():
    return int(time.time() * 1000)


def time_of(entry_id):
    return int(entry_id.split(b"-")[0])


def is_present(read):
    began, value = now(), read()
    return began - TOLERANCE_MILLISECONDS <= value <= now() + TOLERANCE_MILLISECONDS


def assert_absolute_times_are_right(client):
    deadline = now() + LIFE
    client.run("DEL", "new", "later")
    client.run("SET", "absolute", 1, "PXAT", deadline)
    client.run("HSETEX", "hash", "PXAT", deadline, "FIELDS", 1, "field", 1)
    # A shard's clock may run 0.5 % fast or slow until it has reached the corrected time.
    assert client.run("PTTL", "absolute") == pytest.approx(deadline - now(), abs=LIFE / 200 + 2 * TOLERANCE_MILLISECONDS)
    assert client.run("PEXPIRETIME", "absolute") in (deadline, deadline + 1)
    assert client.run("HPEXPIRETIME", "hash", "FIELDS", 1, "field")[0] in (deadline, deadline + 1)
    assert is_present(lambda: time_of(client.run("XADD", "new", "*", "job", 1)))
    assert is_present(lambda: client.run(*TIME))
    assert time_of(client.run("XADD", "later", "AT", deadline, "*", "job", 1)) == deadline
    assert client.run("XLEN", "later") == 0


@pytest.mark.parametrize(("count", "error"), [(3, -HOUR), (1, HOUR)])
def test_absolute_times_follow_corrected_clocks(tmp_path, count, error):
    clock = Clock(tmp_path / "clock", error)
    with clock.applied(), harness.cluster(count) as nodes:
        with Connection(nodes.nodes[-1]["plain_port"]) as client:
            began = time.monotonic()
            client.run("SET", "relative", 1, "PX", LIFE)
            client.run("XADD", "delayed", "DELAY", LIFE, "*", "job", 1)
            client.run("STREAM.SET", "log", "MAXAGE", LIFE)
            client.run("XADD", "log", "*", "line", 1)
            first = client.run("XADD", "old", "*", "job", 1)
            client.run("STREAM.EVERY", "ticks", "tick", 500, "*", "job", 1)
            token = client.run("LOCK.ACQUIRE", "lock", "owner", "PX", LIFE)

            clock.set(0)
            wait_until(lambda: is_present(lambda: client.run(*TIME)), 60, "TIME follows the clocks")
            assert_absolute_times_are_right(client)
            assert 0 <= LIFE - client.run("PTTL", "relative") < 1010 * (time.monotonic() - began) + 100
            assert [client.run("XLEN", key) for key in ("delayed", "log")] == [0, 1]
            assert client.run("LOCK.ACQUIRE", "lock", "rival", "PX", LIFE) is None
            assert client.run("LOCK.ACQUIRE", "other", "owner", "PX", LIFE) > token
            assert time_of(client.run("XADD", "old", "DELAY", 10, "*", "job", 2)) > time_of(first)
            ticks = client.run("XLEN", "ticks")
            wait_until(lambda: client.run("XLEN", "ticks") > ticks and client.run("XLEN", "old") == 2, 30, "the jobs come")
            assert client.run("XLEN", "ticks") <= 2 * (time.monotonic() - began) + 3
        for node in nodes.nodes:
            with Connection(node["plain_port"]) as client:
                client.run("SAVE")
            nodes.kill(node["number"])
            nodes.restart(node["number"])
            nodes.wait_ready()
        with Connection(nodes.nodes[0]["plain_port"]) as client:
            assert client.run("XLEN", "later") == 0
            assert_absolute_times_are_right(client)


def test_one_wrong_clock_is_reported_and_changes_nothing(tmp_path):
    clock = Clock(tmp_path / "clock", 0)
    with harness.cluster(3) as nodes:
        number = leader_of(nodes)
        with clock.applied():
            nodes.restart(number)
        nodes.wait_settled()
        wrong = nodes.nodes[number - 1]

        def reports(node):
            problems = json.loads(harness.admin(node, "/topology")[1]).get("problems", [])
            return [problem["what"] for problem in problems if problem["code"] == "clock-skew"]

        assert not reports(wrong)
        clock.set(HOUR)
        wait_until(lambda: all(len(texts := reports(node)) == 1 and f"{HOUR} s ahead" in texts[0] for node in nodes.nodes),
                   30, "every node reports the clock")
        skews = [int(line.split()[-1]) for node in nodes.nodes for line in harness.admin(node, "/metrics")[1].splitlines()
                 if line.startswith(b"martlet_clock_skew_seconds")]
        assert sorted(skews)[:2] == [0, 0] and skews[number - 1] >= HOUR - 1
        # A leader that believed its clock would have corrected its shards by now.
        time.sleep(4)
        assert nodes.slots_led_by(number)
        assert "absolute times were" not in "".join(path.read_text() for path in nodes.path.rglob("*.log") if "journal" not in str(path))
        with Connection(wrong["plain_port"]) as client:
            assert_absolute_times_are_right(client)
        clock.set(0)
        wait_until(lambda: not any(reports(node) for node in nodes.nodes), 30, "the report ends")


def address(nodes):
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def martlet(*words):
    subprocess.run([harness.MARTLET, *map(str, words)], check=True, timeout=120, capture_output=True)


@pytest.mark.parametrize("error", [-HOUR, HOUR])
def test_files_and_dumps_have_wall_times(tmp_path, error):
    """Half an hour is left of each TTL, so a deadline that is not converted has passed or is an hour late."""
    def assert_lives(client):
        left = [client.run("PTTL", "key"), *client.run("HPTTL", "hash", "FIELDS", 1, "field")]
        assert left == pytest.approx([deadline - now()] * 2, abs=LIFE / 200 + 10_000)

    clock = Clock(tmp_path / "clock", error)
    with contextlib.ExitStack() as stack:
        with clock.applied():
            corrected = stack.enter_context(harness.cluster(1))
        clock.set(0)
        plain = stack.enter_context(harness.cluster(1))
        source, target = (stack.enter_context(Connection(nodes.nodes[0]["plain_port"])) for nodes in (corrected, plain))
        wait_until(lambda: is_present(lambda: source.run(*TIME)), 60, "TIME follows the clock")
        deadline = now() + LIFE
        source.run("SET", "key", 1, "PX", LIFE)
        source.run("HSETEX", "hash", "PXAT", deadline, "FIELDS", 1, "field", 1)

        martlet("export", address(corrected), "--out", tmp_path / "dump.rdb", "--format", "redis-7.4")
        martlet("import", tmp_path / "dump.rdb", address(plain))
        assert_lives(target)
        source.run("FLUSHALL")
        martlet("import", tmp_path / "dump.rdb", address(corrected))
        assert_lives(source)
        for one, other in ((source, target), (target, source)):
            other.run("RESTORE", "hash", 0, one.run("DUMP", "hash"), "REPLACE")
            assert_lives(other)


@pytest.mark.parametrize("error", [-HOUR, HOUR])
def test_a_restore_keeps_times_and_tokens_between_any_clocks(tmp_path, error):
    """The backup goes from a corrected cluster to two ordinary ones in turn, and back. One of these is an hour behind the last by its own clock."""
    def acquire(client, name, milliseconds=1):
        return client.run("LOCK.ACQUIRE", name, "owner", "PX", milliseconds)

    clock = Clock(tmp_path / "clock", error)
    with contextlib.ExitStack() as stack:
        with clock.applied():
            clusters = [stack.enter_context(harness.cluster(1))]
        source = stack.enter_context(Connection(clusters[0].nodes[0]["plain_port"]))
        source.run("STREAM.SET", "log", "MAXAGE", LIFE)
        source.run("XADD", "log", "*", "line", 1)
        martlet("backup", address(clusters[0]), "--out", tmp_path / "early")
        clock.set(0)
        wait_until(lambda: is_present(lambda: source.run(*TIME)), 60, "TIME follows the clock")
        martlet("restore", tmp_path / "early", address(clusters[0]), "--replace")
        clusters += [stack.enter_context(harness.cluster(1)) for _ in range(2)]

        source.run("XADD", "log", "DELAY", LIFE, "*", "line", 2)
        source.run("SET", "key", 1, "PX", LIFE)
        acquire(source, "lock", LIFE)
        source.run("RATE.LIMIT", "limit", 1, LIFE)
        source.run("STREAM.SET", "jobs", "GROUP", "workers", "ACKWAIT", LIFE)
        source.run("XADD", "jobs", "*", "job", 1)
        source.run("XREADGROUP", "GROUP", "workers", "me", "STREAMS", "jobs", ">")
        for number, (old, new) in enumerate(zip(clusters, clusters[1:] + clusters[:1], strict=True)):
            martlet("backup", address(old), "--out", tmp_path / f"{number}")
            # Database 1 has no lock whose token the restore would bring.
            with Connection(old.nodes[0]["plain_port"], 1) as client:
                token = acquire(client, f"late:{number}")
            with Connection(new.nodes[0]["plain_port"]) as client:
                client.run("FLUSHALL")
                martlet("restore", tmp_path / f"{number}", address(new))
                assert [client.run("PTTL", key) for key in ("key", "lock")] == pytest.approx([LIFE] * 2, abs=120_000)
                assert client.run("RATE.LIMIT", "limit", 1, LIFE)[:3] == [0, 0, pytest.approx(LIFE, abs=180_000)]
                (_, consumer, idle, _), = client.run("XPENDING", "jobs", "workers", "-", "+", 1)
                assert consumer == b"me" and 0 < idle < 120_000
                assert client.run("XLEN", "log") == len(client.run("STREAM.SCHEDULED", "log", "-", "+")) == 1
            with Connection(new.nodes[0]["plain_port"], 1) as client:
                assert acquire(client, f"new:{number}") > token


def test_tokens_rise_after_a_forced_recovery_of_a_node_that_missed_the_correction(tmp_path):
    clock = Clock(tmp_path / "clock", HOUR)
    with clock.applied(), harness.cluster(3) as nodes:
        survivor = nodes.nodes[2]
        with Connection(survivor["plain_port"]) as client:
            client.run("SET", "key", 1)
        nodes.wait_settled()
        nodes.kill(3)
        # The others' shards stay an hour ahead. After a reboot, the survivor couldn't tell for how long they have run on.
        clock.set(0)
        with Connection(nodes.nodes[0]["plain_port"]) as client:
            wait_until(lambda: is_present(lambda: client.run(*TIME)), 60, "TIME follows the clocks")
            lost = client.run("LOCK.ACQUIRE", "lock", "owner", "PX", 1)
        nodes.kill(1)
        nodes.kill(2)
        nodes.restart(3)
        words = [harness.MARTLET, "cluster", "recover", "--yes", f"--connect=127.0.0.1:{survivor['admin_port']}"]
        wait_until(lambda: subprocess.run(words, capture_output=True, timeout=120).returncode == 0, 60, "the survivor recovers")
        with Connection(survivor["plain_port"]) as client:
            assert client.run("LOCK.ACQUIRE", "lock", "rival", "PX", 1) > lost + 24 * HOUR * 10**6
