"""Django's cache and channels-redis."""
import asyncio

from channels_redis.core import RedisChannelLayer
from django.core.cache.backends.redis import RedisCache

from .server import FIRST, assert_same, item_ids


def filled_cache(server, count):
    cache = RedisCache(server.url, {})
    cache.set(FIRST, FIRST, 3600)
    server.clone(count)
    assert server.client.dbsize() == count
    return cache


def django_set_many(server, count):
    cache, items = RedisCache(server.url, {}), item_ids(count)
    with server.observe():
        cache.set_many({item: item for item in items}, 3600)
    assert_same(list(cache.get_many(items).values()), items)
    assert server.client.ttl(cache.make_key(items[-1])) > 0


def django_get_and_delete_many(server, count):
    cache, items = filled_cache(server, count), item_ids(count)
    with server.observe():
        assert_same(list(cache.get_many(items).values()), items)
        cache.delete_many(items)
    assert server.client.dbsize() == 0


def django_clear(server, count):
    cache = filled_cache(server, count)
    with server.observe():
        cache.clear()
    assert server.client.dbsize() == 0


def channels_group_send(server, count):
    async def run():
        layer = RedisChannelLayer([server.url], expiry=3600)
        await layer.group_add("news", FIRST)
        server.clone(count)
        with server.observe():
            await layer.group_send("news", {"type": "update"})
        assert server.client.dbsize() == count + 1
        assert await layer.receive(item_ids(count)[-1]) == {"type": "update"}
        await layer.close_pools()

    asyncio.run(run())


def channels_flush(server, count):
    async def run():
        layer = RedisChannelLayer([server.url], expiry=3600)
        await layer.send(FIRST, {"type": "update"})
        server.clone(count)
        server.client.set("other", 1)
        assert server.client.dbsize() == count + 1
        with server.observe():
            await layer.flush()
        assert_same(server.client.keys(), [b"other"])

    asyncio.run(run())
