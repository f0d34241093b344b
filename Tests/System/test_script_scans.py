"""Scans page inside scripts, with the same pages on every replica and cursors that outlive a leader."""
import json

import harness
import pytest
import redis

SIZE = 1000
SCANS = {"keys": ["SCAN"], "hash": ["HSCAN", "hash"], "set": ["SSCAN", "set"], "zset": ["ZSCAN", "zset"]}
FILL = """
for i = ARGV[1], ARGV[1] + 99 do
  local name = 'item:' .. i
  redis.call('SET', name, 1) redis.call('HSET', 'hash', name, 1)
  redis.call('SADD', 'set', name) redis.call('ZADD', 'zset', i, name)
end"""
# Stores all that it sees, so that replicas which disagree end up with different states.
PAGE = """
local page = redis.call(unpack(ARGV))
local seen = cjson.encode{tonumber(page[1]), page[2], redis.call('RANDOMKEY'), redis.call('MEMORY', 'USAGE', KEYS[1])}
redis.call('RPUSH', 'seen', seen)
return seen"""
DRAIN = """
local page = redis.call('SSCAN', KEYS[1], tostring(tonumber(ARGV[1])), 'COUNT', 500)
return {page[1], redis.call('SREM', KEYS[1], unpack(page[2]))}"""


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, ["cluster.shards=1"]) as started:
        yield started


def test_a_script_drains_a_set_too_large_to_unpack(nodes):
    client = harness.client_of(nodes, 1)
    for start in range(0, 8500, 500):
        client.sadd("tag", *(f"item:{i}" for i in range(start, start + 500)))
    cursor = "0"
    for _ in range(17):
        cursor, removed = client.eval(DRAIN, 1, "tag", cursor)
        assert removed == 500
    assert (cursor, client.exists("tag")) == ("0", 0)


def test_memory_usage_answers_in_a_read_only_script(nodes):
    client = harness.client_of(nodes, 1)
    client.set("text", "x" * 5000)
    usage = "return redis.call('MEMORY', 'USAGE', KEYS[1])"
    assert 5000 < client.eval_ro(usage, 1, "text") < 5200
    assert client.eval_ro(usage, 1, "missing") is None


def test_scans_continue_on_a_new_leader(nodes):
    leader = harness.wait_until(lambda: next((n for n in (1, 2, 3) if nodes.slots_led_by(n)), None), 20, "a leader")
    client = harness.client_of(nodes, leader % 3 + 1)
    for start in range(0, SIZE, 100):
        client.eval(FILL, 0, start)
    cursors = dict.fromkeys(SCANS, 0)
    found = {key: [] for key in SCANS}
    replies = []

    def advance(key):
        replies.append(client.eval(PAGE, 1, key, *SCANS[key], cursors[key], "COUNT", 100))
        cursors[key], page, *_ = json.loads(replies[-1])
        found[key] += [word for word in page if word.startswith("item:")]

    def stored_replies():
        try:
            return client.lrange("seen", 0, -1)
        except redis.RedisError:
            return None

    for key in [*SCANS] * 4:
        advance(key)
        assert cursors[key] != 0
    nodes.kill(leader)
    try:
        assert harness.wait_until(stored_replies, 30, "a new leader answers") == replies
        for key in SCANS:
            while cursors[key] != 0 and len(replies) < 100:
                advance(key)
            assert sorted(found[key]) == sorted(f"item:{i}" for i in range(SIZE))
    finally:
        nodes.restart(leader)
