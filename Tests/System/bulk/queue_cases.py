"""RQ, Celery, Dramatiq, Huey, Sidekiq, taskiq and arq."""
import asyncio
import base64
import datetime
import json

import celery
import dramatiq
import huey
import rq
import taskiq
import taskiq_redis
from celery.app.task import Context
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker
from rq.scheduler import RQScheduler

from .server import FIRST, assert_same, item_ids

PAST = datetime.datetime(2020, 1, 1)


def rq_empty(server, count):
    queue = rq.Queue(connection=server.client)
    queue.enqueue("math.sqrt", 4, job_id=FIRST)
    server.clone(count)
    with server.observe():
        assert queue.empty() == count
    assert queue.count == 0
    assert_same(server.client.keys("rq:job:*"), [])


def rq_enqueue_many(server, count):
    queue = rq.Queue(connection=server.client)
    with server.observe():
        queue.enqueue_many([queue.prepare_data("math.sqrt", [4], job_id=item) for item in item_ids(count)])
    assert_same(queue.job_ids, item_ids(count))


def rq_fetch_many(server, count):
    rq.Queue(connection=server.client).enqueue("math.sqrt", 4, job_id=FIRST, description=FIRST)
    server.clone(count)
    with server.observe():
        jobs = rq.job.Job.fetch_many(item_ids(count), server.client)
    assert_same([job.description for job in jobs], item_ids(count))


def rq_clean_registries(server, count):
    queue = rq.Queue(connection=server.client)
    registries = queue.finished_job_registry.key, queue.failed_job_registry.key
    for key in registries:
        server.client.zadd(key, {FIRST: PAST.timestamp(), "kept": "+inf"})
    server.clone(count)
    with server.observe():
        rq.registry.clean_registries(queue)
    for key in registries:
        assert_same(server.client.zrange(key, 0, -1), [b"kept"])


def rq_due_jobs(server, count):
    queue = rq.Queue(connection=server.client)
    queue.enqueue_at(PAST, "math.sqrt", 4, job_id=FIRST)
    server.clone(count)
    scheduler = RQScheduler([queue], server.client)
    scheduler.prepare_registries([queue.name])
    with server.observe():
        for _ in range(0, count, 1000):
            scheduler.enqueue_scheduled_jobs()
    assert_same(queue.job_ids, item_ids(count))


def celery_app(server):
    url = f"redis://127.0.0.1:{server.port}/0"
    return celery.Celery(broker=url, backend=url)


def celery_purge(server, count):
    with celery_app(server) as app:
        app.send_task("send", task_id=FIRST, ignore_result=True)
        server.clone(count)
        with server.observe():
            assert app.control.purge() == count
    assert not server.client.exists("celery")


def celery_get_many(server, count):
    with celery_app(server) as app:
        app.backend.store_result(FIRST, FIRST, "SUCCESS")
        server.clone(count)
        with server.observe():
            results = dict(app.backend.get_many(item_ids(count), interval=0, max_iterations=1))
    assert_same([results[item]["result"] for item in item_ids(count)], item_ids(count))


def celery_chord(server, count):
    """The last task of a chord collects all results for the callback."""
    with celery_app(server) as app:
        def finish(item, index):
            callback = app.signature("total", ignore_result=True)
            app.backend.on_chord_part_return(Context(id=item, group="group", group_index=index, chord=callback), "SUCCESS", item)

        app.backend.set_chord_size("group", count + 1)
        finish(FIRST, 0)
        server.clone(count)
        with server.observe():
            finish("last", 1)
    [message] = server.client.lrange("celery", 0, -1)
    [results], *_ = json.loads(base64.b64decode(json.loads(message)["body"]))
    assert_same(results, [*item_ids(count), "last"])


def dramatiq_broker(server):
    """A broker with one queued message."""
    broker = RedisBroker(client=server.client, middleware=[], maintenance_chance=0)
    broker.declare_queue("default")
    message = dramatiq.Message("default", "send", (), {}, {"redis_message_id": FIRST})
    broker.do_enqueue("default", FIRST, message.encode())
    return broker


def dramatiq_maintain(server):
    """Runs the maintenance that some commands trigger, with every other worker and every dead letter timed out."""
    broker = RedisBroker(client=server.client, middleware=[], maintenance_chance=MAINTENANCE_SCALE, heartbeat_timeout=1, dead_message_ttl=1)
    with server.observe():
        broker.do_qsize("default")


def assert_dramatiq_queued(server, count):
    assert_same(sorted(item.decode() for item in server.client.lrange("dramatiq:default", 0, -1)), item_ids(count))
    assert server.client.keys("dramatiq:__acks__*") == []


def dramatiq_flush_all(server, count):
    broker = dramatiq_broker(server)
    server.clone(count)
    assert broker.do_qsize("default") == count
    with server.observe():
        broker.flush_all()
    assert server.client.keys("dramatiq:default*") == []


def dramatiq_dead_worker(server, count):
    dramatiq_broker(server).do_fetch("default", 1)
    server.clone(count)
    dramatiq_maintain(server)
    assert_dramatiq_queued(server, count)


def dramatiq_requeue(server, count):
    """A worker that stops returns all messages that it holds, which includes every delayed one."""
    broker = dramatiq_broker(server)
    broker.do_fetch("default", 1)
    server.clone(count)
    with server.observe():
        broker.do_requeue("default", *item_ids(count))
    assert_dramatiq_queued(server, count)


def dramatiq_dead_letters(server, count):
    broker = dramatiq_broker(server)
    broker.do_fetch("default", 1)
    broker.do_nack("default", FIRST)
    server.clone(count)
    assert server.client.zcard("dramatiq:default.XQ") == count
    dramatiq_maintain(server)
    assert server.client.keys("dramatiq:default*") == []


def huey_task(app):
    return app.task(name="send")(lambda: None).task_class(id=FIRST, eta=PAST)


def huey_due_tasks(server, count):
    app = huey.RedisHuey(url=server.url)
    app.add_schedule(huey_task(app))
    server.clone(count)
    with server.observe():
        tasks = app.read_schedule()
    assert_same([task.id for task in tasks], item_ids(count))
    assert app.scheduled_count() == 0


def huey_list_and_flush(server, count, kind=huey.RedisHuey):
    app = kind(url=server.url)
    task = huey_task(app)
    app.enqueue(task)
    app.add_schedule(task)
    app.put_result(FIRST, 1)
    server.clone(count)
    with server.observe():
        for tasks in (app.pending(), app.scheduled()):
            assert_same(sorted(task.id for task in tasks), item_ids(count))
        assert_same(sorted(app.all_results()), item_ids(count))
        app.flush()
    assert server.client.dbsize() == 0


def huey_list_and_flush_expiring(server, count):
    huey_list_and_flush(server, count, huey.RedisExpireHuey)


def sidekiq(server, count, operation, *sets):
    """Fills the sets, runs the operation, and returns the sizes that aren't zero."""
    jobs = [json.dumps({"class": "Import", "args": [], "queue": "default", "jid": item, "retry_count": 1}) for item in item_ids(count)]
    # The times differ: Sidekiq looks a job up by its time, and reads all jobs that share it.
    server.load(("LPUSH", "queue:default", job) if name == "queue" else ("ZADD", name, number, job)
                for name in sets for number, job in enumerate(jobs))
    with server.observe():
        return server.call("sidekiq_calls.rb", operation)


def sidekiq_push_bulk(server, count):
    with server.observe():
        assert server.call("sidekiq_calls.rb", "push_bulk", count) == {"queue": count}


def sidekiq_clear(server, count):
    assert sidekiq(server, count, "clear", "queue", "schedule", "retry", "dead") == {}
    assert server.client.dbsize() == 0


def sidekiq_scan(server, count):
    assert sidekiq(server, count, "scan", "retry") == {"retry": count, "matches": count}


def sidekiq_retry_all(server, count):
    assert sidekiq(server, count, "retry_all", "retry") == {"queue": count}


def sidekiq_kill_all(server, count):
    """Sidekiq keeps fewer than 10,000 dead jobs."""
    assert sidekiq(server, count, "kill_all", "retry") == {"dead": min(count, 9999)}


def sidekiq_due_jobs(server, count):
    assert sidekiq(server, count, "enqueue_due", "schedule") == {"queue": count}


def taskiq_backlog(server, count):
    """A worker reads a backlog in one call; then a producer with `maxlen` trims it."""
    async def run():
        broker = taskiq_redis.RedisStreamBroker(server.url, xread_count=None, maxlen=10, approximate=False)
        await broker.startup()
        server.load(("XADD", broker.queue_name, "*", "data", item) for item in item_ids(count))
        with server.observe():
            messages = broker.listen()
            received = [(await anext(messages)).data.decode() for _ in range(count)]
            await messages.aclose()
            await broker.kick(taskiq.BrokerMessage(task_id="last", task_name="send", message=b"last", labels={}))
        await broker.shutdown()
        assert_same(received, item_ids(count))
        assert server.client.xlen(broker.queue_name) == 10
        assert server.client.xpending(broker.queue_name, broker.consumer_group_name)["pending"] == count

    asyncio.run(asyncio.wait_for(run(), 600))


def arq_queued_jobs(server, count):
    server.call("arq_calls.py", "enqueue", FIRST)
    server.clone(count)
    with server.observe():
        assert_same(server.call("arq_calls.py", "queued_jobs"), item_ids(count))


def arq_all_job_results(server, count):
    server.call("arq_calls.py", "finish", FIRST)
    server.clone(count)
    with server.observe():
        assert_same(server.call("arq_calls.py", "all_job_results"), item_ids(count))
