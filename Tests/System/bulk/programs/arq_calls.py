"""Calls arq, which needs an older redis-py, and prints job ids as JSON.

usage: arq_calls.py PORT OPERATION [ID]
"""
import asyncio
import json
import sys

import arq
from redis.asyncio import BlockingConnectionPool


async def work(_):
    return 1


async def main(port, operation, job_id=None):
    # arq reads all jobs concurrently. With an unbounded pool, it would open a connection for each.
    pool = arq.ArqRedis(BlockingConnectionPool(host="127.0.0.1", port=int(port), timeout=None))
    if operation in ("enqueue", "finish"):
        jobs = [await pool.enqueue_job("work", _job_id=job_id)]
        if operation == "finish":
            await arq.Worker([work], redis_pool=pool, burst=True, poll_delay=0.01).main()
    else:
        jobs = await getattr(pool, operation)()
    await pool.aclose(close_connection_pool=True)
    print(json.dumps(sorted(job.job_id for job in jobs)))


asyncio.run(main(*sys.argv[1:]))
