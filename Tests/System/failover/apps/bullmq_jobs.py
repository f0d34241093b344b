import asyncio

import bullmq
import journal
import redis.asyncio


def options():
    return {"connection": journal.URL or journal.master(redis.asyncio, decode_responses=True)}


async def process(job, _):
    journal.work(job.data["number"])


async def serve():
    running = bullmq.Worker("jobs", process, options())
    running.on("error", lambda error, *_: print(f"ERROR {error!r}"))
    await asyncio.Event().wait()


def worker():
    asyncio.run(serve())


def producer():
    with asyncio.Runner() as runner:
        queue = bullmq.Queue("jobs", options())
        journal.produce(lambda number: runner.run(queue.add("job", {"number": number})))
        runner.run(queue.close())
