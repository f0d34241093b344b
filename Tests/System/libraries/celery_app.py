"""Celery: plain tasks, retries with a countdown, chords, waiting for a result, and `visibility_timeout`."""
import contextlib
import time

import celery
import driver
import kombu.exceptions

app = celery.Celery("jobs", broker=driver.URL, backend=driver.URL)
app.conf.update(
    task_acks_late=True,
    broker_transport_options={
        "visibility_timeout": 5, "unacked_restore_interval": 1, "unacked_restore_throttle": 1, "unacked_mutex_expire": 5,
        "global_keyprefix": driver.TAG},
    result_backend_transport_options={"global_keyprefix": driver.TAG},
    task_publish_retry_policy={"max_retries": driver.RETRIES},
    result_backend_always_retry=True,
    # Also repeats once after a broken connection. Nothing else repeats the script that counts the parts of a chord.
    redis_retry_on_timeout=True,
)
# The connection of a consumer that never confirms its message. Closing it would put the message back.
abandoned = []


@app.task
def plain(number):
    return driver.work(number)


@app.task(bind=True)
def fails_once(self, number):
    if not self.request.retries:
        raise self.retry(countdown=0.3)
    # The first attempt stores RETRY after sending this one, and could overwrite its result. A kill may prevent that write.
    for _ in range(200):
        if app.backend.get_task_meta(self.request.id, cache=False)["status"] != "PENDING":
            break
        time.sleep(0.05)
    return driver.work(number)


@app.task
def part(value):
    return value


@app.task
def join(parts):
    assert parts[1:] == [1, 2], parts
    return driver.work(parts[0])


def abandon(number):
    """Sends a task that the worker can only get when `visibility_timeout` has passed."""
    sent = plain.apply_async((number,), queue="abandoned")
    abandoned.append(app.connection_for_read().SimpleQueue("abandoned"))
    assert abandoned[0].get().headers["id"] == sent.id
    # Remote control reaches the worker by pub/sub, once it has started.
    while not app.control.add_consumer("abandoned", reply=True, limit=1):
        pass
    return sent


def wait_for(number):
    """Sends a task whose result isn't there at once, so that `get` learns of it by pub/sub."""
    sent = plain.apply_async((number,), countdown=0.1)
    with contextlib.suppress(celery.exceptions.TimeoutError):
        assert sent.get(timeout=3 if driver.WITH_KILLS else None) == number * number
    return sent


def send(number):
    kinds = (plain.delay, fails_once.delay, lambda _: celery.chord(map(part.s, (number, 1, 2)))(join.s()), wait_for)
    return (kinds[number % 4] if number else abandon)(number).id


def result(task):
    found = app.backend.get_task_meta(task, cache=False)
    return found["result"] if found["status"] == "SUCCESS" else None


def client():
    driver.drive(send, result, (*driver.CONNECTION_ERRORS, kombu.exceptions.OperationalError))
