"""BullMQ's worker as a process, and its results. test_script_libraries.py has delays, priorities and retries."""
import asyncio

import bullmq
import driver
import redis.asyncio

QUEUE = driver.TAG or "jobs"


def options():
    return {"connection": redis.asyncio.Redis.from_url(
        driver.URL, decode_responses=True, retry=driver.ASYNC_RETRY, socket_timeout=driver.SOCKET_TIMEOUT)}


async def process(job, _):
    return driver.work(job.data["number"])


async def serve():
    running = bullmq.Worker(QUEUE, process, {**options(), "lockDuration": 4000, "stalledInterval": 2000, "maxStalledCount": 100})
    await asyncio.Event().wait()
    await running.close()


def worker():
    asyncio.run(serve())


def client():
    queue = bullmq.Queue(QUEUE, options())
    driver.drive(lambda number: driver.call(queue.add("job", {"number": number})).id,
                 lambda job: driver.call(bullmq.Job.fromId(queue, job)).returnvalue)
