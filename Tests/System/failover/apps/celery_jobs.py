import celery
import celery.signals
import journal

if journal.URL:
    app = celery.Celery("jobs", broker=journal.URL)
else:
    app = celery.Celery("jobs", broker=";".join(f"sentinel://{host}:{port}/{journal.DATABASE}" for host, port in journal.SENTINELS),
                        broker_transport_options={"master_name": journal.MASTER})
if journal.PREFIX:
    app.conf.update(task_default_queue=journal.QUEUE, broker_transport_options={
        "global_keyprefix": f"{journal.PREFIX}:", "unacked_key": "taken", "unacked_index_key": "taken-at", "unacked_mutex_key": "taken-lock"})
if journal.IS_SPREAD:
    # Celery blocks on one list per priority, and a blocking command can't wait for spread keys in several hash slots.
    app.conf.broker_transport_options["priority_steps"] = [0]
job = app.task(journal.work)


@celery.signals.task_failure.connect
def report_failure(args: list[object], **_: object) -> None:
    """Without a result backend, Celery stores nothing of a failed task."""
    journal.note("dead", journal.number_of(args[0]))


def producer():
    journal.produce(job.delay)
