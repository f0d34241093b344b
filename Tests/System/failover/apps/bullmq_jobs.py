import asyncio

import bullmq
import journal
import redis.asyncio

NAME = journal.QUEUE or "jobs"


def options():
    return {"connection": journal.URL or journal.master(redis.asyncio, decode_responses=True)} | (
        {"prefix": journal.PREFIX} if journal.PREFIX else {})


async def process(job, _):
    journal.work(job.data["number"])


async def serve():
    running = bullmq.Worker(NAME, process, options())
    running.on("error", lambda error, *_: print(f"ERROR {error!r}"))
    await asyncio.Event().wait()


def worker():
    asyncio.run(serve())


def producer():
    with asyncio.Runner() as runner:
        queue = bullmq.Queue(NAME, options())
        journal.produce(lambda number: runner.run(queue.add("job", {"number": number})))
        runner.run(queue.close())


def auditor() -> None:
    with asyncio.Runner() as runner:
        queue = bullmq.Queue(NAME, options())

        async def failed(start: int) -> list[bullmq.Job]:
            # In pages, since each job of a page takes a connection.
            page = await queue.getFailed(start, start + 49)
            return page and page + await failed(start + 50)

        journal.audit(lambda: [job.data["number"] for job in runner.run(failed(0))])
