"""Restores and changes of spread rules neither revive tokens nor silently lose keys or eviction settings."""
import subprocess

import harness
import pytest
import redis
from harness import MARTLET, wait_until
from test_spread import SETTINGS, client_of, configure, connect, martlet, spread

HOUR_MS = 3_600_000
QUOTA = "0:allkeys-lru:8388608"


@pytest.fixture
def nodes():
    with harness.cluster(1, SETTINGS) as nodes:
        yield nodes


@pytest.fixture
def client(nodes):
    with client_of(nodes) as client:
        yield client


def back_up(nodes, directory):
    martlet("backup", connect(nodes), "--out", directory / "backup")
    return directory / "backup"


def fill(client, prefix, count):
    for start in range(0, count, 100):
        client.mset({f"{prefix}{number}": "x" * 1000 for number in range(start, start + 100)})


@pytest.mark.parametrize("target", ["in use", "emptied", "another in use"])
def test_a_released_lock_stays_released(nodes, client, tmp_path, target):
    old = client.execute_command("LOCK.ACQUIRE", "lock", "A", "PX", HOUR_MS)
    backup = back_up(nodes, tmp_path)

    def check(cluster):
        run = client_of(cluster).execute_command
        assert run("LOCK.RELEASE", "lock", "A") == 1
        new = run("LOCK.ACQUIRE", "lock", "B", "PX", HOUR_MS)
        if target == "emptied":
            assert run("LOCK.RELEASE", "lock", "B") == 1
        output = martlet("restore", backup, connect(cluster), "--replace")
        with pytest.raises(redis.ResponseError, match="FENCED"):
            run("LOCK.GUARD", "lock", old)
        assert run("LOCK.ACQUIRE", "lock", "B", "PX", HOUR_MS) >= new
        assert "skipped 1 lock" in output

    if target == "another in use":
        with harness.cluster(1, SETTINGS) as other:
            martlet("restore", backup, connect(other))
            check(other)
    else:
        check(nodes)


@pytest.mark.parametrize("size", [0, 10, 600_000], ids=["missing", "stale", "large and stale"])
def test_a_voided_cache_lease_stays_void(nodes, client, tmp_path, size):
    def lease():
        return client.execute_command("CACHE.FETCH", "key", HOUR_MS)[1]

    value, token = "v" * size or None, lease()
    if value:
        assert client.execute_command("CACHE.FILL", "key", token, value, "PX", 1, "STALE", HOUR_MS) == 1
        token = wait_until(lease, 10, "the value is stale")
    backup = back_up(nodes, tmp_path)
    client.delete("key")
    martlet("restore", backup, connect(nodes), "--replace", "--extend-ttls")
    assert client.execute_command("CACHE.FILL", "key", token, "outdated", "PX", HOUR_MS) == 0
    assert client.get("key") == value and lease() > token


@pytest.mark.parametrize("count", [1000, 6000])
def test_a_restore_fails_only_if_the_keys_exceed_a_divided_quota(nodes, client, tmp_path, count):
    configure(nodes, "maxmemory-databases", QUOTA)
    quota = client.config_get("maxmemory-databases")
    fill(client, "home:", count)
    backup = back_up(nodes, tmp_path)
    with harness.cluster(1, SETTINGS) as other:
        spread(other, "--add", "cache:")
        output = martlet("restore", backup, connect(other), succeeds=count == 1000)
        if count == 1000:
            assert client_of(other).config_get("maxmemory-databases") == quota
        else:
            assert "OOM" in output and "--match '*'" in output
            martlet("restore", backup, connect(other), "--replace", "--match", "*")
        assert client_of(other).dbsize() == count


def test_a_failed_restore_resumes_eviction(nodes, client, tmp_path):
    client.config_set("maxmemory-policy", "allkeys-lru", "maxmemory-databases", "1:allkeys-lru")
    fill(client, "home:", 6000)
    backup = back_up(nodes, tmp_path)
    client.flushall()
    client.config_set("maxmemory", "4mb", "maxmemory-policy", "allkeys-lfu", "maxmemory-databases", "2:volatile-ttl:1mb 3:noeviction")
    before = client.config_get("maxmemory*")
    output = martlet("restore", backup, connect(nodes), "--skip-memory-check", succeeds=False)
    assert client.config_get("maxmemory*") == before
    assert "OOM" in output and "maxmemory-policy 'allkeys-lfu'" in output


def test_replacing_keys_without_their_capture_stream_warns(nodes, client, tmp_path):
    client.execute_command("STREAM.SET", "events", "CAPTURE", "home:")
    client.set("home:a", 1)
    restore = ("restore", back_up(nodes, tmp_path), connect(nodes), "--replace", "--match", "home:*")
    assert "no capture-gap" in martlet(*restore)
    assert "no capture-gap" not in martlet(*restore, "--match", "events")
    assert client.xrange("events")[-1][1]["event"] == "capture-gap"


def test_a_rule_change_that_could_evict_is_refused(nodes, client):
    def is_refused(*change):
        done = subprocess.run([MARTLET, "spread", connect(nodes), *change], capture_output=True, text=True, timeout=120, check=False)
        assert (done.returncode != 0) == ("evicting quota" in done.stderr), done.stderr
        return done.returncode != 0

    spread(nodes, "--add", "cache:")
    configure(nodes, "maxmemory-databases", QUOTA)
    fill(client, "cache:", 100)
    assert not is_refused("--add", "other:")
    for prefix in ("cache:", "home:"):
        fill(client, prefix, 3000)
    assert not is_refused("--add", "cache:")
    assert is_refused("--add", "home:")
    assert is_refused("--remove", "cache:")
    assert spread(nodes).split() == ["spread", "prefixes:", "cache:", "other:"]
    configure(nodes, "maxmemory-databases", "")
    assert not is_refused("--add", "home:")


def test_spread_says_that_it_waits_for_a_quorum():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.kill(2)
        nodes.kill(3)
        command = subprocess.Popen([MARTLET, "spread", connect(nodes), "--add", "cache:"], stderr=subprocess.PIPE, text=True)
        try:
            assert "still waiting" in command.stderr.readline()
        finally:
            harness.end_process(command)
