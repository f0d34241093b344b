"""Scripts and pops that change nothing are answered without a log entry, and behave as in Redis."""
import concurrent.futures

import harness
import pytest
from followers import follower_port
from harness import RawClient, request
from pipelines import Connection, leader_of

POLL = """
local job = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
if job then return job end
redis.call('ZREMRANGEBYSCORE', KEYS[3], 0, 5)
redis.call('DEL', 'priority')
return {redis.call('ZPOPMIN', KEYS[3]), redis.call('GET', 'present')}"""
KEYS = (3, "waiting", "active", "delayed")
POLL_COUNT = 300


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3) as started:
        started.hold_leaders()
        yield started


@pytest.fixture
def leader(nodes):
    with Connection(nodes.nodes[leader_of(nodes) - 1]["plain_port"]) as client:
        client.run("FLUSHDB")
        client.run("SET", "present", "here")
        yield client


def logged_count(client, leader, *words):
    """The distinct replies to repetitions of a request, and the entries that the leader's node has applied meanwhile."""
    before = leader.info("martlet_entries_applied")
    replies = {repr(client.run(*words)) for _ in range(POLL_COUNT)}
    return replies, leader.info("martlet_entries_applied") - before


@pytest.mark.parametrize("form", ["EVAL", "EVALSHA", "FCALL"])
def test_idle_poll_skips_the_log(nodes, leader, form):
    leader.run("FUNCTION", "LOAD", "REPLACE", f"#!lua name=jobs\nredis.register_function('poll', function(KEYS) {POLL} end)")
    script = {"EVAL": POLL + " -- not loaded", "EVALSHA": leader.run("SCRIPT", "LOAD", POLL).decode(), "FCALL": "poll"}[form]
    with Connection(follower_port(nodes)) as follower:
        for client in (leader, follower):
            replies, logged = logged_count(client, leader, form, script, *KEYS)
            assert (replies, logged < POLL_COUNT / 2) == ({"[[], b'here']"}, True)
            # A pipelined push must not be overtaken.
            assert client.pipeline([request(["LPUSH", "waiting", "job"]), request([form, script, *KEYS])]) == [1, b"job"]


@pytest.mark.parametrize("words", ["SPOP none", "SPOP none 3", "LMPOP 2 none other LEFT", "ZMPOP 1 none MIN COUNT 2", "LTRIM none 10 -1",
                                   "ZREMRANGEBYSCORE none 0 5", "ZREM none a", "SREM none a b", "LREM none 0 a"])
def test_empty_pop_skips_the_log(leader, words):
    assert logged_count(leader, leader, *words.split())[1] < POLL_COUNT / 2


def test_trim_that_removes_nothing_still_notifies(nodes, leader):
    leader.run("RPUSH", "capped", "element")
    leader.run("CONFIG", "SET", "notify-keyspace-events", "Kl")
    try:
        with Connection(follower_port(nodes)) as subscriber:
            subscriber.run("SUBSCRIBE", "__keyspace@0__:capped")
            leader.run("LTRIM", "capped", 0, 99)
            leader.run("LPOP", "capped")
            assert subscriber.reply()[2] == b"ltrim"
    finally:
        leader.run("CONFIG", "SET", "notify-keyspace-events", "")


@pytest.mark.parametrize("script", ["redis.call('TIME')", "math.random()", "redis.call('SRANDMEMBER', 'none')", "redis.call('RANDOMKEY')",
                                    "redis.call('HRANDFIELD', 'none')", "redis.call('ZRANDMEMBER', 'none')", "redis.pcall('INCR', 'count')"])
def test_clock_chance_and_caught_writes_need_the_log(leader, script):
    assert logged_count(leader, leader, "EVAL", script, 0)[1] >= POLL_COUNT


def test_forwarded_replies_that_could_get_no_receipt_need_the_log(nodes, leader):
    """After a failover, the client would get UNCERTAIN for them."""
    leader.run("SET", "long", "x" * 200_000)
    script = leader.run("SCRIPT", "LOAD", "return redis.call('GET', 'long')").decode()
    with Connection(follower_port(nodes)) as follower:
        assert logged_count(follower, leader, "EVALSHA", script, 0)[1] >= POLL_COUNT


def test_statistics_count_each_call_once(leader):
    def observed(client):
        client.run("SET", "present", "here")
        client.run("CONFIG", "RESETSTAT")
        for number in range(60):
            if number % 3 == 0:
                client.run("SET", "flag", 1)
            client.run("EVAL", "redis.call('STRLEN', 'present') redis.call('STRLEN', 'none') return redis.call('DEL', 'flag')", 0)
            client.run("EVAL", "return redis.pcall('HLEN', 'present') and 1", 0)
        lines = dict(line.split(":", 1) for line in client.run("INFO", "everything").decode().splitlines() if ":" in line)
        return [lines[name].split(",")[0] for name in ("cmdstat_strlen", "cmdstat_del", "cmdstat_hlen", "cmdstat_eval", "errorstat_WRONGTYPE",
                                                       "keyspace_hits", "keyspace_misses")]

    with harness.redis_server() as (port, _), Connection(port) as redis:
        assert observed(leader) == observed(redis)


def test_permissions_apply_to_calls_that_would_change_nothing(nodes, leader):
    leader.run("ACL", "SETUSER", "poller", "on", "nopass", "~*", "+@all", "-del")
    with RawClient("127.0.0.1", follower_port(nodes)) as client:
        script = leader.run("SCRIPT", "LOAD", POLL).decode()
        client.run("AUTH", "poller", "any")
        assert b"can't run this command" in client.run("EVALSHA", script, *KEYS)


def test_polled_script_survives_many_others(leader):
    polled = "return 'polled'"
    leader.run("EVAL", polled, 0)
    digest = leader.run("EVAL", "return redis.sha1hex(ARGV[1])", 0, polled).decode()
    for batch in range(8):
        leader.pipeline([request(["EVAL", f"return {batch * 100 + number}", 0]) for number in range(100)])
        assert leader.run("EVALSHA", digest, 0) == b"polled"


def test_pollers_get_each_job_once_and_miss_none(nodes, leader):
    script = leader.run("SCRIPT", "LOAD", "return redis.call('LPOP', KEYS[1])").decode()

    def push_and_poll(number):
        with Connection(nodes.nodes[number % 3]["plain_port"]) as client:
            jobs = []
            for job in range(20):
                assert client.run("EVALSHA", script, 1, "empty") is None
                client.run("RPUSH", "jobs", f"{number}-{job}")
                # Each client pushes before it pops, so an empty queue would be a stale read.
                jobs.append(client.run("EVALSHA", script, 1, "jobs"))
            return jobs

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        jobs = {job for taken in pool.map(push_and_poll, range(50)) for job in taken}
    assert jobs == {b"%d-%d" % (number, job) for number in range(50) for job in range(20)}
