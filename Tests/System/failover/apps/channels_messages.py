import journal
from channels_redis.pubsub import RedisPubSubChannelLayer

layer = RedisPubSubChannelLayer(hosts=[journal.URL])


async def worker() -> None:
    channel = await layer.new_channel()
    await layer.group_add("room", channel)
    while True:
        journal.work((await layer.receive(channel))["number"])


async def send(number: int) -> None:
    await layer.group_send("room", {"type": "number", "number": number})


async def producer() -> None:
    await journal.wait_for_subscriber(send)
    await journal.produce_async(send)
