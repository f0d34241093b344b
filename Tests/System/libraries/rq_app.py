"""RQ with its scheduler: plain jobs, scheduled ones, and retries."""
import datetime
import time

import driver
import redis
import rq

connection = redis.Redis.from_url(driver.URL, retry=driver.RETRY, socket_timeout=driver.SOCKET_TIMEOUT)
queue = rq.Queue(connection=connection)


def fails_once(number):
    if driver.is_first_try(number):
        raise RuntimeError("the first try fails")
    return driver.work(number)


def send(number):
    options = {"retry": rq.Retry(max=5, interval=1), "result_ttl": 3600}
    if number % 3 == 1:
        return queue.enqueue_in(datetime.timedelta(seconds=1), driver.work, number, **options)
    return queue.enqueue(fails_once if number % 3 else driver.work, number, **options)


def skip_waits(job):
    """RQ takes up a job whose BLMOVE had no reply after a minute, and a lock without an owner after 15. No setting shortens that."""
    first_seen = queue.intermediate_queue.get_first_seen_key(job.id)
    if job.id in queue.intermediate_queue.get_job_ids() and job.get_status() == "queued":
        connection.delete(queue.registry_cleaning_key)
        connection.set(first_seen, time.time() - 61, xx=True)


def result(job):
    value = job.return_value(refresh=True)
    if value is None and driver.WITH_KILLS and driver.are_kills_over():
        skip_waits(job)
    return value


def worker():
    rq.Worker([queue], connection=connection, maintenance_interval=5).work(with_scheduler=True)


def client():
    driver.drive(send, result)
