"""Django's cache, its sessions in the cache, and the two layers of channels-redis."""
import django
import driver
from django.conf import settings

HOSTS = [{"address": driver.URL, "retry": driver.ASYNC_RETRY, "socket_timeout": driver.SOCKET_TIMEOUT}]
settings.configure(
    SECRET_KEY="for tests",
    CACHES={"default": {
        "BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": driver.URL, "TIMEOUT": 3600,
        "OPTIONS": {"retry": driver.RETRY, "socket_timeout": driver.SOCKET_TIMEOUT}}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CHANNEL_LAYERS={
        "core": {"BACKEND": "channels_redis.core.RedisChannelLayer", "CONFIG": {"hosts": HOSTS}},
        "pubsub": {"BACKEND": "channels_redis.pubsub.RedisPubSubChannelLayer", "CONFIG": {"hosts": HOSTS}}},
)
django.setup()


def cache_and_sessions():
    from django.contrib.sessions.backends.cache import SessionStore
    from django.core.cache import cache

    def send(number):
        cache.set_many({f"square{number}": number * number, f"gone{number}": 1})
        cache.delete(f"gone{number}")
        assert not cache.add(f"square{number}", -1) and cache.touch(f"square{number}")
        session = SessionStore()
        session["number"] = number
        session.save()
        # As at a login.
        session.cycle_key()
        return session.session_key

    def result(key):
        number = SessionStore(key)["number"]
        found = cache.get_many([f"square{number}", f"gone{number}"])
        assert list(found) == [f"square{number}"], found
        return found[f"square{number}"]

    driver.drive(send, result)


def channels(name):
    """One layer sends to a group, and another one, with connections of its own, is in it."""
    from channels.layers import channel_layers
    sender, receiver = channel_layers.make_backend(name), channel_layers.make_backend(name)
    received = {}

    async def join():
        channel = await receiver.new_channel()
        await receiver.group_add("room", channel)
        return channel

    async def listen(channel):
        while True:
            message = await receiver.receive(channel)
            received[message["number"]] = message["square"]

    async def send(number):
        if listener.done():
            raise AssertionError("the consumer has ended") from listener.exception()
        await sender.group_send("room", {"type": "square", "number": number, "square": number * number})
        return number

    listener = driver.start(listen(driver.call(join())))
    driver.wait_until_heard(lambda: driver.call(send(-1)), received)
    driver.drive(lambda number: driver.call(send(number)), received.get)
