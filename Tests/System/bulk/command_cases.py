"""Single commands that process many elements."""
from .server import FIRST, assert_same, item_ids


def zunionstore(server, count):
    """The union of 30 sorted sets with the same members."""
    keys = [f"day:{day}" for day in range(30)]
    for day, key in enumerate(keys):
        server.client.zadd(key, {FIRST: day})
    server.clone(count)
    with server.observe():
        assert server.client.zunionstore("month", keys) == count
    total = sum(range(30))
    assert_same([item.decode() for item in server.client.zrangebyscore("month", total, total)], item_ids(count))


def keys_by_pattern(server, count):
    server.load(("SET", f"user:{number // 10_000}:{number % 10_000:04}", 1) for number in range(count))
    with server.observe():
        found = server.client.keys("*:0007")
    assert_same(sorted(found), sorted(b"user:%d:0007" % (number // 10_000) for number in range(7, count, 10_000)))
