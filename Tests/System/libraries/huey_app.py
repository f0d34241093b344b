"""Huey: plain tasks, delayed ones, and retries."""
import driver
from huey import RedisHuey
from huey.exceptions import TaskException
from redis import ConnectionPool

pool = ConnectionPool.from_url(driver.URL, retry=driver.RETRY, socket_timeout=driver.SOCKET_TIMEOUT)
huey = RedisHuey("jobs", connection_pool=pool)


@huey.task(retries=1)
def job(number):
    if number % 3 == 2 and driver.is_first_try(number):
        raise RuntimeError("the first try fails")
    return driver.work(number)


def send(number):
    return (job.schedule((number,), delay=0.5) if number % 3 == 1 else job(number)).id


def result(task):
    try:
        return huey.result(task, preserve=True)
    except TaskException:
        # The error of the first try.
        return None


def client():
    driver.drive(send, result)
