import asyncio

import arq
import journal
from arq.connections import RedisSettings
from arq.constants import default_queue_name, result_key_prefix
from arq.jobs import deserialize_result


async def job(_, number):
    journal.work(number)


class Worker:
    functions = [job]
    # arq has no setting for the prefixes of its other keys.
    queue_name = f"{journal.PREFIX}:{journal.QUEUE}" if journal.PREFIX else default_queue_name
    redis_settings = RedisSettings.from_dsn(journal.URL) if journal.URL else RedisSettings(
        journal.SENTINELS, database=journal.DATABASE, sentinel=True, sentinel_master=journal.MASTER)


class BacklogWorker:
    """The default worker starts at most 20 jobs a second, and would take a minute for a backlog."""
    functions, queue_name, redis_settings = Worker.functions, Worker.queue_name, Worker.redis_settings
    poll_delay = 0.05


async def enqueue(pool, number):
    if not await pool.enqueue_job("job", number, _queue_name=Worker.queue_name):
        raise RuntimeError("enqueue_job returned None")


def producer():
    with asyncio.Runner() as runner:
        pool = runner.run(arq.create_pool(Worker.redis_settings))
        journal.produce(lambda number: runner.run(enqueue(pool, number)))


def auditor() -> None:
    with asyncio.Runner() as runner:
        pool = runner.run(arq.create_pool(Worker.redis_settings))

        async def dead_jobs() -> list[object]:
            results = [deserialize_result(await pool.get(key)) for key in await pool.keys(f"{result_key_prefix}*")]
            return [result.args[0] for result in results if not result.success]

        journal.audit(lambda: runner.run(dead_jobs()))
