import dramatiq
import journal
from dramatiq.brokers.redis import RedisBroker

dramatiq.set_broker(RedisBroker(url=journal.URL) if journal.URL else RedisBroker(client=journal.master()))
job = dramatiq.actor(journal.work)


def producer():
    journal.produce(job.send)
