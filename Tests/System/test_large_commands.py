"""Commands on large values, sent to a follower's standalone port, give the same replies as Redis."""
import hashlib

import harness
import pytest
import redis

SORTED_COUNT = 175_000
SET_COUNT = 700_000


@pytest.fixture(scope="module")
def clients():
    with harness.cluster(3, ["durability=periodic", "cluster.shards=1"]) as nodes, harness.redis_server() as (port, _):
        follower = next(node for number, node in enumerate(nodes.nodes, 1) if not nodes.slots_led_by(number))
        options = {"host": "127.0.0.1", "protocol": 2, "socket_timeout": 120}
        with redis.Redis(port=follower["plain_port"], **options) as ours, redis.Redis(port=port, **options) as theirs:
            yield ours, theirs


@pytest.fixture
def same(clients):
    """Sends a command to both servers, and compares the replies."""
    def run(line, *more):
        digests = []
        for client in clients:
            reply = client.execute_command(*line.split(), *more)
            digests.append(reply if isinstance(reply, int) else hashlib.sha1(repr(reply).encode()).hexdigest())
        assert digests[0] == digests[1], line
        return reply

    run("FLUSHDB")
    return run


def test_union_of_sets_with_the_same_members(same):
    keys = [f"day{day}" for day in range(30)]
    same("ZADD day0", *[word for number in range(6000) for word in (number / 7, f"m{number}")])
    for key in keys[1:]:
        same("COPY day0", key)
    assert same("ZUNIONSTORE month 30", *keys) == 6000
    same("ZRANGE month 0 -1 WITHSCORES")


def test_sorted_sets(same, clients):
    ours, theirs = clients
    same("GEOADD z", *[word for number in range(SORTED_COUNT) for word in (1 + number / 1e7, 1, number)])
    for line in ["ZINTERSTORE d 2 z z", "ZRANGESTORE d z 0 -1", "GEOSEARCHSTORE d z FROMLONLAT 1 1 BYRADIUS 50 km"]:
        assert same(line) == SORTED_COUNT
        same("ZRANGE d -100 -1 WITHSCORES")
    same("SORT z DESC LIMIT 1000 100")
    ours.restore("restored", 0, theirs.dump("z"))
    theirs.restore("restored", 0, ours.dump("z"))
    assert same("ZINTERCARD 2 z restored") == SORTED_COUNT


def test_sets(same):
    same("SADD s", *range(SET_COUNT))
    same("SADD one 5")
    assert same("SDIFFSTORE d s one") == SET_COUNT - 1
    assert same("SUNIONSTORE d d one") == SET_COUNT


def test_sort_and_lrem(same):
    same("RPUSH l", *range(1000))
    assert same("SORT l", *["GET", "#", "GET", "none"] * 700, "STORE", "d") == 2 * SET_COUNT
    assert same("LREM d 0", "") == SET_COUNT
    same("LRANGE d 500 1500")


def test_draws(same):
    same("SADD s a")
    assert len(same("SRANDMEMBER s", -(1 << 20))) == 1 << 20


def test_bitop(same):
    same("SETBIT b", 1 << 29, 1)
    same("BITOP NOT d b")
    same("BITCOUNT d")


def test_lcs(same):
    same("SETRANGE long", 16 << 20, "x")
    same("SET short x")
    assert same("LCS long short LEN") == 1


def test_pfmerge(same):
    same("PFADD p", *range(20_000))
    same("PFMERGE d", *["p"] * 12_000)
    same("PFCOUNT d")


def test_dump(same, clients):
    same("SETRANGE k", 128 << 20, "x")
    clients[1].restore("k", 0, clients[0].dump("k"), replace=True)
    same("BITPOS k 1")
