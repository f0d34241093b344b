"""Martlet's own work queue, as docs/locks-and-queues.md shows it."""
import journal
import redis

connection = redis.Redis.from_url(journal.URL, decode_responses=True)


def declare():
    connection.execute_command("STREAM.SET", "jobs", "KEEP", "UNACKED", "GROUP", "workers")


def worker():
    declare()
    while True:
        for _, entries in connection.xreadgroup("workers", "worker", {"jobs": ">"}, count=1, block=4000):
            for entry, job in entries:
                journal.work(job["number"])
                connection.xack("jobs", "workers", entry)


def producer():
    declare()
    journal.produce(lambda number: connection.xadd("jobs", {"number": number}))
