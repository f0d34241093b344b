import asyncio

import arq
import journal
from arq.connections import RedisSettings


async def job(_, number):
    journal.work(number)


class Worker:
    functions = [job]
    redis_settings = RedisSettings.from_dsn(journal.URL) if journal.URL else RedisSettings(
        journal.SENTINELS, database=journal.DATABASE, sentinel=True, sentinel_master=journal.MASTER)


async def enqueue(pool, number):
    if not await pool.enqueue_job("job", number):
        raise RuntimeError("enqueue_job returned None")


def producer():
    with asyncio.Runner() as runner:
        pool = runner.run(arq.create_pool(Worker.redis_settings))
        journal.produce(lambda number: runner.run(enqueue(pool, number)))
