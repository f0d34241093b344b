import dramatiq
import journal
from dramatiq.brokers.redis import RedisBroker

names = {"namespace": journal.PREFIX} if journal.PREFIX else {}
broker = RedisBroker(url=journal.URL, **names) if journal.URL else RedisBroker(client=journal.master(), **names)
dramatiq.set_broker(broker)
retries = {"max_retries": 1, "min_backoff": 1000} if journal.FAILS else {}
job = dramatiq.actor(journal.work, queue_name=journal.QUEUE or "default", **retries)


def producer():
    journal.produce(job.send)


def auditor() -> None:
    dead_letters = f"{broker.namespace}:{job.queue_name}.XQ.msgs"
    journal.audit(lambda: [dramatiq.Message.decode(data).args[0] for data in broker.client.hvals(dead_letters)])
