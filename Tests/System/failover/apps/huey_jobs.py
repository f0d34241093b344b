import re

import journal
from huey import RedisHuey

master = None if journal.URL else journal.master()
huey = RedisHuey(url=journal.URL) if journal.URL else RedisHuey(connection_pool=master.connection_pool)
if journal.PREFIX:
    # Huey's name changes only the end of its keys.
    for attribute, suffix in (("queue_key", ""), ("schedule_key", ":later"), ("result_key", ":outcomes"), ("counter_key", ":counts")):
        setattr(huey.storage, attribute, f"{journal.PREFIX}:{journal.QUEUE}{suffix}")
job = huey.task(**{"retries": 1, "retry_delay": 1} if journal.FAILS else {})(journal.work)


def producer():
    journal.produce((lambda number: job.schedule((number,), delay=journal.DELAY)) if journal.DELAY else job)


def auditor() -> None:
    def dead_jobs() -> list[str]:
        errors = [huey.serializer.deserialize(result).metadata for result in huey.all_results().values()]
        return [number for error in errors if not error["retries"] for number in re.findall(r"job (\d+) failed", error["error"])]

    journal.audit(dead_jobs)
