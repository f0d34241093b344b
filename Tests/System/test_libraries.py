#!/usr/bin/env python3
"""Job queues, sessions and messages of well-known libraries, unchanged, on three nodes: in calm, and while leaders are killed.

Clients and workers are processes (libraries/), and reach the plain listeners through HAProxy. All loads run side by side, each in a
database of its own. Then each library is judged. MARTLET_TEST_LIBRARIES=Celery,RQ runs only these."""
import contextlib
import re
import time

from haproxy import haproxy
from harness import CALM, LONG, OPTIONS, Suite, client_of, cluster, folder, wait_until
from library_loads import Library, Load, module, python

suite = Suite("libraries")

VICTIMS = (1, 2, 3) * (6 if LONG else 2)
# So many jobs in a row have to be done in calm, and after the last kill. They are of each kind that a client sends.
RUN = 8

# Celery, Sidekiq, Huey and channels-redis take a job with a pop, and lose it with the reply: one for each connection that pops.
# Huey's scheduler pops several, and Celery may also fail a chord. Dramatiq leaves what it fetched without a reply with the worker,
# and its client checks that it is still there.
LIBRARIES = {
    # After a reconnection its worker may misread the pipe from its own pool.
    "Celery": Library(
        python("celery_app", "client()"), module("celery -A celery_app worker --concurrency 2 --loglevel INFO"),
        losses_per_kill=2, child_ended="exited with",
        known_end=r"(?s)asynpool.*_recv_message.*UnpicklingError"),
    "RQ": Library(python("rq_app", "client()"), python("rq_app", "worker()"), child_ended=r"Scheduler \[PID \d+\] raised"),
    "Sidekiq": Library(
        ["ruby", "sidekiq_app.rb"], ["sidekiq", "--require", "./sidekiq_app.rb", "--concurrency", "2"], losses_per_kill=3),
    "BullMQ": Library(python("bullmq_app", "client()"), python("bullmq_app", "worker()")),
    "Dramatiq": Library(
        python("dramatiq_app", "client()"), module("dramatiq dramatiq_app --processes 1 --threads 2"), losses_per_kill=4),
    "Huey": Library(
        python("huey_app", "client()"), module("huey.bin.huey_consumer huey_app.huey --workers 2 --disable-health-check"),
        losses_per_kill=4, child_ended="died"),
    # Its worker doesn't repeat a WATCH, and its redis-py not the first commands of a connection.
    "arq": Library(python("arq_app", "client()"), module("arq arq_app.Worker"), known_end="WatchError|ConnectionError", is_older=True),
    "taskiq": Library(python("taskiq_app", "client()"), module("taskiq worker taskiq_app:broker --workers 1 --max-fails 1")),
    "Django's cache and sessions": Library(python("django_app", "cache_and_sessions()")),
    "Flask-Session": Library(python("flask_app", "client()")),
    "channels-redis": Library(python("django_app", "channels('core')"), losses_per_kill=1, has_results=False),
    "channels-redis with pub/sub": Library(python("django_app", "channels('pubsub')"), losses_per_kill=None, has_results=False),
    "Socket.IO": Library(
        python("socketio_app", "client()"), python("socketio_app", "worker()"), losses_per_kill=None, has_results=False),
    "a lock like Redisson's": Library(python("redisson_lock", "client()"), has_results=False),
}
if "MARTLET_TEST_LIBRARIES" in OPTIONS:
    LIBRARIES = {name: LIBRARIES[name] for name in OPTIONS["MARTLET_TEST_LIBRARIES"].split(",")}


def wait_for_all(loads, condition, seconds, what):
    """Waits until the condition has held for each load. A load for which it doesn't has failed."""
    waiting = list(loads)

    def is_over():
        time.sleep(0.1)
        for load in loads:
            load.look()
        waiting[:] = [load for load in waiting if not load.failure and not condition(load)]
        return not waiting

    try:
        wait_until(is_over, seconds, what)
    except AssertionError as error:
        for load in waiting:
            missing = sorted(load.events["accepted"] - load.finished())[:30]
            load.fail(f"{error}; without a result: {missing}, of which ran: {sorted(load.events['ran'].intersection(missing))}")


def wait_for_new_jobs(loads, count, what):
    """Waits until each load has done so many jobs in a row that it sends from now on."""
    for load in loads:
        load.look()
    first = {load: load.next_job() for load in loads}

    def has_run(load):
        finished = load.finished()
        return any(finished.issuperset(range(job, job + count)) for job in range(first[load], load.next_job()))

    wait_for_all(loads, has_run, 30, what)


def kill_leaders(nodes, loads):
    """A killed node stays away until every load has done a job without it."""
    for victim in VICTIMS:
        wait_until(lambda: nodes.slots_led_by(victim), 20, f"node {victim} leads a shard")
        nodes.kill(victim)
        wait_for_new_jobs(loads, 1, f"a job is done without node {victim}")
        nodes.restart(victim)
        nodes.wait_ready()


def settle(loads, kills):
    """Waits for the results of all jobs that have been accepted so far, but for those that a library may lose."""
    for load in loads:
        load.look()
        load.owed = set(load.events["accepted"])
        (load.path / "kills-are-over").touch()
    wait_for_new_jobs(loads, RUN, f"{RUN} jobs in a row are done")
    begin = time.monotonic()

    def is_settled(load):
        load.missing = load.owed - (load.events["kept"] if load.library.has_results else load.finished())
        losses = load.library.losses_per_kill
        if not load.missing or (kills and losses is None):
            return True
        # The time only keeps jobs that are late out of the count of lost ones, which is printed.
        return (len(load.missing) <= kills * (losses or 0) and not load.missing & (load.events["ran"] | load.events["done"])
                and time.monotonic() > begin + 8)

    wait_for_all(loads, is_settled, 30, "accepted jobs are done, and all that ran have their results")


def run_loads(with_kills):
    """Runs all loads on new nodes, and returns them by name."""
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(cluster(3, () if with_kills else CALM))
        nodes.hold_leaders()
        if with_kills:
            client_of(nodes, 1).config_set("failover-errors", "close")
        port, path = stack.enter_context(haproxy(nodes)), stack.enter_context(folder())
        found = {name: stack.enter_context(Load(library, path / str(database), port, database, with_kills))
                 for database, (name, library) in enumerate(LIBRARIES.items())}
        loads = list(found.values())
        wait_for_all(loads, Load.finished, 40, "a first job is done")
        if with_kills:
            kill_leaders(nodes, loads)
        else:
            wait_for_all(loads, lambda load: load.next_job() >= RUN, 20, f"{RUN} jobs are accepted")
        settle(loads, len(VICTIMS) if with_kills else 0)
        for load in loads:
            check_logs(load)
    return found


def check_logs(load):
    if load.library.child_ended and re.search(load.library.child_ended, load.log("worker")):
        load.fail("a process of the worker has ended")
    error = re.search(r"redis\.exceptions\..*|Redis::\w*Error.*", load.log("worker") + load.log("client"))
    if not load.with_kills and (error or load.events["error"]):
        load.fail(f"an error in calm: {error and error[0]}")


def judge(load):
    assert not load.failure, load.failure
    print(f"       {len(load.owed)} accepted, {len(load.missing)} of them not done; {len(load.events['error'])} errors in the client; "
          f"worker started again {load.restarts} times")


@suite.test_each(*LIBRARIES)
def calm(name, in_calm, _):
    """does every job, without any error"""
    judge(in_calm[name])


@suite.test_each(*LIBRARIES)
def through_failovers(name, _, with_kills):
    """goes on, and loses no more than its own habits explain, while leaders are killed"""
    judge(with_kills[name])


if __name__ == "__main__":
    suite.check_all(run_loads(with_kills=False), run_loads(with_kills=True))
    suite.end()
