"""Dramatiq's own worker program, and its results. test_script_libraries.py has retries, and the jobs of a dead worker."""
import dramatiq
import driver
import redis
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import ResultMissing, Results
from dramatiq.results.backends import RedisBackend

connection = redis.Redis.from_url(driver.URL, retry=driver.RETRY, socket_timeout=driver.SOCKET_TIMEOUT)
broker = RedisBroker(client=connection, namespace=driver.TAG or "dramatiq")
broker.add_middleware(Results(backend=RedisBackend(client=connection), result_ttl=3_600_000))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True)
def job(number):
    return driver.work(number)


def result(message):
    # Looked at first: a job leaves the queue after its result is stored.
    is_queued = connection.hexists(f"{broker.namespace}:default.msgs", message.options["redis_message_id"])
    try:
        return message.get_result()
    except ResultMissing:
        assert is_queued, f"job {message.args} has no result, and isn't in the queue"
        return None


def client():
    driver.drive(job.send, result)
