import journal
import redis
import rq

queue = rq.Queue(connection=redis.Redis.from_url(journal.URL) if journal.URL else journal.master())


def worker():
    rq.Worker([queue], connection=queue.connection).work()


def producer():
    journal.produce(lambda number: queue.enqueue(journal.work, number))
