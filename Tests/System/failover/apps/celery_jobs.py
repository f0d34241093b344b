import celery
import journal

if journal.URL:
    app = celery.Celery("jobs", broker=journal.URL)
else:
    app = celery.Celery("jobs", broker=";".join(f"sentinel://{host}:{port}/{journal.DATABASE}" for host, port in journal.SENTINELS),
                        broker_transport_options={"master_name": journal.MASTER})
job = app.task(journal.work)


def producer():
    journal.produce(job.delay)
