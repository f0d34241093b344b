import os

import journal
import redis

if journal.PREFIX:
    # RQ reads this when it is imported.
    os.environ["RQ_KEY_PREFIX"] = journal.PREFIX
import rq  # noqa: E402

NAME = journal.QUEUE or "default"
# A worker moves each job to a second list with a blocking command, which needs both in one hash slot.
queue = rq.Queue(f"{{{NAME}}}" if journal.IS_SPREAD else NAME, connection=redis.Redis.from_url(journal.URL) if journal.URL else journal.master())


def worker():
    rq.Worker([queue], connection=queue.connection).work()


def producer():
    journal.produce(lambda number: queue.enqueue(journal.work, number))


def auditor() -> None:
    journal.audit(lambda: [job.args[0] for job in rq.job.Job.fetch_many(queue.failed_job_registry.get_job_ids(cleanup=False), queue.connection) if job])
