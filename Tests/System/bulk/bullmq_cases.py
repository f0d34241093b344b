"""BullMQ for Python."""
import asyncio
import functools

import bullmq

from .server import FIRST, assert_same, item_ids

NAME = "mail"


def with_queue(case):
    """Makes a case of a coroutine function that also takes a queue."""
    async def run(server, count):
        queue = bullmq.Queue(NAME, {"connection": server.async_client()})
        try:
            await case(server, count, queue)
            return await queue.getJobCounts()
        finally:
            await queue.close()

    return functools.wraps(case)(lambda server, count: asyncio.run(run(server, count)))


async def counts(queue):
    return {state: count for state, count in (await queue.getJobCounts()).items() if count}


async def fill(server, count, queue, state):
    options = {"delayed": {"delay": 3_600_000}, "prioritized": {"priority": 5}}.get(state, {})
    await queue.add("send", {"to": FIRST}, {"jobId": FIRST, **options})
    if state in ("active", "failed"):
        worker = bullmq.Worker(NAME, None, {"connection": server.async_client(), "autorun": False})
        job = await worker.getNextJob("token")
        if state == "failed":
            await job.moveToFailed(RuntimeError("refused"), "token")
        await worker.close(force=True)
        # The lock of a dead worker expires.
        server.client.delete(queue.toKey(f"{FIRST}:lock"))
    server.clone(count)
    assert await counts(queue) == {state: count}


async def assert_empty(server, queue):
    assert await counts(queue) == {}
    assert_same(server.client.keys(queue.toKey("item*")), [])


async def assert_all_waiting(server, count, queue):
    assert await counts(queue) == {"waiting": count}
    items = item_ids(count)
    assert_same(sorted(item.decode() for item in server.client.lrange(queue.toKey("wait"), 0, -1)), items)
    assert (await queue.getJob(items[-1])).data == {"to": items[-1]}


@with_queue
async def bullmq_drain(server, count, queue):
    await fill(server, count, queue, "waiting")
    with server.observe():
        await queue.drain()
    await assert_empty(server, queue)


@with_queue
async def bullmq_drain_delayed(server, count, queue):
    await fill(server, count, queue, "delayed")
    with server.observe():
        await queue.drain(delayed=True)
    await assert_empty(server, queue)


@with_queue
async def bullmq_obliterate(server, count, queue):
    await fill(server, count, queue, "prioritized")
    with server.observe():
        await queue.obliterate()
    await assert_empty(server, queue)


@with_queue
async def bullmq_clean_failed(server, count, queue):
    await fill(server, count, queue, "failed")
    with server.observe():
        removed = await queue.clean(0, 0, "failed")
    assert_same(removed, item_ids(count))
    await assert_empty(server, queue)


@with_queue
async def bullmq_clean_waiting(server, count, queue):
    await fill(server, count, queue, "waiting")
    with server.observe():
        removed = await queue.clean(0, 0, "wait")
    assert_same(removed, item_ids(count))
    await assert_empty(server, queue)


@with_queue
async def bullmq_retry_jobs(server, count, queue):
    await fill(server, count, queue, "failed")
    with server.observe():
        await queue.retryJobs()
    await assert_all_waiting(server, count, queue)


@with_queue
async def bullmq_promote_jobs(server, count, queue):
    await fill(server, count, queue, "delayed")
    with server.observe():
        await queue.promoteJobs()
    await assert_all_waiting(server, count, queue)


@with_queue
async def bullmq_stalled_jobs(server, count, queue):
    await fill(server, count, queue, "active")
    with server.observe():
        # A worker's first check marks the jobs, and its next one moves them.
        for _ in range(2):
            server.client.delete(queue.toKey("stalled-check"))
            await queue.backend.moveStalledJobsToWait(1, 3_600_000)
    await assert_all_waiting(server, count, queue)


@with_queue
async def bullmq_get_jobs(server, count, queue):
    await fill(server, count, queue, "waiting")
    with server.observe():
        jobs = await queue.getJobs(["waiting"])
    assert_same(sorted(job.data["to"] for job in jobs), item_ids(count))


@with_queue
async def bullmq_add_bulk(server, count, queue):
    with server.observe():
        await queue.addBulk([{"name": "send", "data": {"to": item}, "opts": {"jobId": item}} for item in item_ids(count)])
    await assert_all_waiting(server, count, queue)
