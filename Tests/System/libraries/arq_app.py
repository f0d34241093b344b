"""arq: plain jobs, deferred ones, and retries."""
import arq
import driver
from arq.connections import RedisSettings
from arq.jobs import Job

SETTINGS = RedisSettings(
    driver.HOST, driver.PORT, database=driver.DATABASE, conn_timeout=driver.SOCKET_TIMEOUT, retry=driver.ASYNC_RETRY,
    retry_on_error=list(driver.CONNECTION_ERRORS))


async def job(context, number):
    if number % 3 == 2 and context["job_try"] == 1:
        raise arq.Retry(defer=0.2)
    return driver.work(number)


class Worker:
    functions = [job]
    redis_settings = SETTINGS
    # A job that was taken without a reply runs 10 seconds after this time.
    job_timeout = 1


def client():
    pool = driver.call(arq.create_pool(SETTINGS))

    def send(number):
        # It returns None when the connection breaks: then the job may be there or not, and its ID keeps it from being there twice.
        while not driver.call(pool.enqueue_job("job", number, _job_id=str(number), _defer_by=0.5 if number % 3 == 1 else None)):
            if driver.call(Job(str(number), pool).status()) != "not_found":
                break
        return Job(str(number), pool)

    def result(sent):
        found = driver.call(sent.result_info())
        return found and found.result

    driver.drive(send, result, (*driver.CONNECTION_ERRORS, driver.redis.WatchError))
