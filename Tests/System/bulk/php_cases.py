"""Laravel's queue and Symfony's cache."""
import json
import tempfile

from .server import FIRST, assert_same, item_ids

QUEUE = "queues:default"


def add_due_jobs(server, count):
    """Adds delayed jobs of 880 bytes that are due, and returns the payload of the first."""
    server.call("laravel.php", "later", FIRST, 612)
    [payload] = server.client.zrange(f"{QUEUE}:delayed", 0, -1)
    assert len(payload) == 880
    server.clone(count)
    return payload


def laravel_due_jobs(server, count):
    payload = add_due_jobs(server, count)
    with server.observe():
        popped = server.call("laravel.php", "pop")
    client = server.client
    sizes = client.zcard(f"{QUEUE}:delayed"), client.llen(QUEUE), client.llen(f"{QUEUE}:notify"), client.zcard(f"{QUEUE}:reserved")
    assert sizes == (0, count - 1, count - 1, 1), popped["error"]
    assert popped == {"data": json.loads(payload)["data"], "error": None}
    queued = [job for start in range(0, count, 5000) for job in client.lrange(QUEUE, start, start + 4999)]
    assert_same(queued, [payload.replace(FIRST.encode(), item.encode()) for item in item_ids(count)[1:]])


def laravel_large_job(server, count):
    """One job with `count` rows of about 28 bytes of JSON."""
    rows = [{"id": 10_000 + number, "price": number % 1000 + 0.25} for number in range(count)]
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(json.dumps(rows))
        file.flush()
        server.call("laravel.php", "push", file.name)
    assert server.client.llen(QUEUE) == 1
    with server.observe():
        popped = server.call("laravel.php", "pop")
    assert popped["error"] is None, f"{popped['error']}; keys left: {server.client.keys()}"
    assert_same(popped["data"], rows)
    [reserved] = map(json.loads, server.client.zrange(f"{QUEUE}:reserved", 0, -1))
    assert reserved["attempts"] == 1
    assert_same(reserved["data"], rows)


def laravel_bulk(server, count):
    with server.observe():
        server.call("laravel.php", "bulk", count)
    assert_same([json.loads(job)["job"] for job in server.client.lrange(QUEUE, 0, -1)], [f"Import{n}" for n in range(count)])


def laravel_clear(server, count):
    add_due_jobs(server, count)
    with server.observe():
        assert server.call("laravel.php", "clear") == count
    assert server.client.dbsize() == 0


def remove_tagged_items(server, count, *operation):
    """Returns whether an item with another tag has survived the operation."""
    assert server.call("symfony.php", "save", FIRST, "products") is True
    server.clone(count)
    assert server.call("symfony.php", "save", "other", "users") is True
    assert server.call("symfony.php", "hits", count) == count
    with server.observe():
        result = server.call("symfony.php", *operation)
    stale = server.call("symfony.php", "hits", count)
    assert (result, stale) == (True, 0), f"{result}; {stale} stale items"
    return server.call("symfony.php", "has", "other")


def symfony_invalidate_tag(server, count):
    assert remove_tagged_items(server, count, "invalidate", "products") is True


def symfony_delete_items(server, count):
    assert remove_tagged_items(server, count, "delete", count) is True


def symfony_clear(server, count):
    assert remove_tagged_items(server, count, "clear") is False
