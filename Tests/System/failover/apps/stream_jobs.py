"""Martlet's own work queue, as docs/locks-and-queues.md shows it."""
import journal
import redis

STREAM = journal.QUEUE or "jobs"
connection = redis.Redis.from_url(journal.URL, decode_responses=True)


def declare():
    connection.execute_command("STREAM.SET", STREAM, "KEEP", "UNACKED", "GROUP", "workers", *["MAXDELIVER", 2] * journal.FAILS)


def worker():
    declare()
    while True:
        for _, entries in connection.xreadgroup("workers", "worker", {STREAM: ">"}, count=1, block=4000):
            for entry, job in entries:
                try:
                    journal.work(job["number"])
                except RuntimeError as error:
                    connection.execute_command("XNACK", STREAM, "workers", "FAIL", "IDS", 1, entry, "OWNER", "worker", "REASON", str(error))
                else:
                    connection.xack(STREAM, "workers", entry)


def producer():
    declare()
    journal.produce(lambda number: connection.xadd(STREAM, {"number": number}))


def auditor() -> None:
    journal.audit(lambda: [job["number"] for _, job in connection.xrange(f"{{{STREAM}}}:dead")])
