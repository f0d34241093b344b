"""A producer or a worker of one Python job queue, for the rows of jobs/applications.py.

usage: python -m benchmarks.queue_programs LIBRARY producer|worker PORT QUEUE

For each count on its input, the producer enqueues that many jobs, one at a time. The worker executes them one at a time, and after the
last prints how many it has executed. sidekiq_program.rb does the same.
"""
import asyncio
import os
import sys
from collections.abc import Callable
from typing import Any

# Enqueues a job, which may be the last of its round.
Producer = Callable[[bool], object]
Worker = Callable[[], object]

executed_count = 0
# Celery redirects sys.stdout to its log.
OUTPUT = os.dup(1)


def execute(is_last: bool) -> None:
    global executed_count
    executed_count += 1
    if is_last:
        os.write(OUTPUT, f"executed {executed_count}\n".encode())
        executed_count = 0


def bullmq(url: str, name: str) -> tuple[Producer, Worker]:
    import bullmq

    options: Any = {"connection": url}
    loop = asyncio.new_event_loop()
    queue = bullmq.Queue(name, options)

    async def process(job: Any, _: str) -> None:
        execute(job.data["is_last"])

    async def serve() -> None:
        # The default wait of 5 s equals redis-py's socket timeout, so a worker that has been idle would be reconnecting.
        worker = bullmq.Worker(name, process, options | {"drainDelay": 1})
        await asyncio.Event().wait()
        await worker.close()

    return lambda is_last: loop.run_until_complete(queue.add("job", {"is_last": is_last})), lambda: asyncio.run(serve())


def rq(url: str, name: str) -> tuple[Producer, Worker]:
    import redis
    import rq

    queue = rq.Queue(name, connection=redis.Redis.from_url(url))
    # The default worker forks for each job, which would take most of the time.
    return (lambda is_last: queue.enqueue("benchmarks.queue_programs.execute", is_last),
            lambda: rq.SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING"))


def huey(url: str, name: str) -> tuple[Producer, Worker]:
    import huey

    queue = huey.RedisHuey(name, url=url)
    return queue.task()(execute), lambda: queue.create_consumer().run()


def celery(url: str, name: str) -> tuple[Producer, Worker]:
    import celery

    app = celery.Celery(name, broker=url)
    app.conf.task_default_queue = name
    task = app.task(name="execute")(execute)
    return task.delay, lambda: app.worker_main(["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip", f"--hostname={name}"])


def main(library: str, role: str, port: str, name: str) -> None:
    if os.environ.get("WAITAOF"):
        from . import waitaof

        waitaof.install()
    enqueue, work = {"bullmq": bullmq, "rq": rq, "huey": huey, "celery": celery}[library](f"redis://127.0.0.1:{port}", name)
    if role == "worker":
        work()
        return
    for line in sys.stdin:
        for remaining in reversed(range(int(line))):
            enqueue(remaining == 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
