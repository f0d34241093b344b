import journal
from huey import RedisHuey

master = None if journal.URL else journal.master()
huey = RedisHuey(url=journal.URL) if journal.URL else RedisHuey(connection_pool=master.connection_pool)
job = huey.task()(journal.work)


def producer():
    journal.produce(job)
