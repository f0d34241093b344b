"""taskiq with its broker for streams: plain tasks, and retries."""
import driver
from taskiq import SimpleRetryMiddleware
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

OPTIONS = {"retry": driver.ASYNC_RETRY, "socket_timeout": driver.SOCKET_TIMEOUT}
results = RedisAsyncResultBackend(driver.URL, **OPTIONS)
broker = RedisStreamBroker(driver.URL, idle_timeout=5000, unacknowledged_lock_timeout=5, **OPTIONS)
broker = broker.with_result_backend(results).with_middlewares(SimpleRetryMiddleware())


@broker.task(retry_on_error=True)
async def job(number):
    if number % 2 and driver.is_first_try(number):
        raise RuntimeError("the first try fails")
    return driver.work(number)


async def result(task):
    return (await task.get_result()).return_value if await task.is_ready() else None


def client():
    driver.call(broker.startup())
    driver.drive(lambda number: driver.call(job.kiq(number)), lambda task: driver.call(result(task)))
