import asyncio

import journal
from faststream.redis import RedisBroker

broker = RedisBroker(journal.URL)


async def worker() -> None:
    broker.subscriber("requests")(journal.echo)
    await broker.start()
    await asyncio.Event().wait()


async def call(number: int) -> None:
    assert await (await broker.request(number, "requests")).decode() == number


async def producer() -> None:
    async with broker:
        await journal.wait_for_subscriber(lambda number: broker.publish(number, "requests"))
        await journal.produce_async(call)
