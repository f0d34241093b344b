#!/usr/bin/env python3
"""Libraries that need Lua do their main job on three nodes: in calm, and while leaders are killed.

All loads run side by side, each in a database of its own and with a client of each node. Then each library is judged."""
import asyncio
import collections
import concurrent.futures
import itertools
import logging
import threading
import time
from unittest import mock

import bullmq
import dramatiq
import limits
import pottery
import redis
import redis.asyncio
import redis_lock
import redlock
import walrus
from dramatiq.brokers.redis import RedisBroker
from dramatiq.middleware import CurrentMessage, Retries

from harness import CALM, PATIENCE, Suite, cluster, kill_in_turn, options_of, wait_until

suite = Suite("script libraries")

# The libraries log each error that they get over.
logging.disable(logging.CRITICAL)

NODES = (1, 2, 3)
# How many steps each client has to do in calm, and after the last kill.
STEPS = 8
# No lock and no window ends by itself while the test runs.
HOUR = 3600


def is_of_failover(error):
    """Whether a client may get this error because a node has died."""
    if isinstance(error, pottery.QuorumIsImpossible):
        return all(map(is_of_failover, error.redis_errors))
    kinds = redis.exceptions
    if isinstance(error, (kinds.ConnectionError, kinds.TimeoutError, kinds.TryAgainError, kinds.ClusterError,
                          kinds.RedisClusterException)):
        return True
    # A pipeline puts words of its own before the reply.
    return isinstance(error, kinds.ResponseError) and any(
        word in str(error) for word in ("UNCERTAIN", "TRYAGAIN", "CLUSTERDOWN"))


class Load:
    """A client of each node does `step` again and again; it returns whether it got something done."""

    def __init__(self, nodes, database, with_kills):
        self.nodes, self.database, self.with_kills = nodes, database, with_kills
        self.steps = dict.fromkeys(NODES, 0)
        self.goal = None
        self.mutex = threading.Lock()
        self.errors, self.failures, self.threads = [], [], []

    def options(self, number):
        return {**options_of(self.nodes, number), "host": "127.0.0.1", "db": self.database,
                "socket_timeout": 5 * PATIENCE}

    def connect(self, number):
        return redis.Redis(**self.options(number))

    def prepare(self):
        self.clients = {number: self.connect(number) for number in NODES}

    def attempt(self, function, *arguments):
        """What the function returns, or None after an error. Any but that of a failover fails the load."""
        try:
            return function(*arguments)
        except Exception as error:
            (self.errors if self.with_kills and is_of_failover(error) else self.failures).append(error)
            return None

    def run(self, number):
        while not self.failures and (self.goal is None or self.steps[number] < self.goal[number]):
            if self.attempt(self.step, number):
                self.steps[number] += 1
            time.sleep(0.05)

    def or_fail(self, function, *arguments):
        """Keeps a failure for this load's test, so that the other loads go on."""
        try:
            if not self.failures:
                function(*arguments)
        except Exception as error:
            self.failures.append(error)

    def start(self):
        self.prepare()
        self.threads = [threading.Thread(target=self.run, args=(number,), daemon=True) for number in NODES]
        for thread in self.threads:
            thread.start()

    def wait_for(self, condition, what):
        wait_until(lambda: self.failures or condition(), 20, lambda: f"{what}: {self.steps}, {self.errors[-3:]}")

    def wait_for_step(self, before):
        self.wait_for(lambda: sum(self.steps.values()) > before, "a step is done")

    def finish(self):
        self.goal = {number: steps + STEPS for number, steps in self.steps.items()}
        self.wait_for(lambda: not any(thread.is_alive() for thread in self.threads), "every client does its steps")
        self.or_fail(self.check)

    def check(self):
        """What is left to check when the clients have ended."""


class OnClusterPort:
    def connect(self, number):
        options = self.options(number)
        del options["db"]
        return redis.RedisCluster(**{**options, "port": self.nodes.nodes[number - 1]["cluster_port"]})


class Locks(Load):
    """Clients take turns, and each holder lets a rival try through another node.

    `acquire` returns what releases the lock, or something false."""

    def prepare(self):
        super().prepare()
        self.held, self.generation, self.refusals = set(), 0, 0

    def step(self, number):
        name = f"lock{self.generation}"
        release = self.acquire(self.clients[number], name, True)
        with self.mutex:
            if not release:
                # After an error a lock may be taken without anybody knowing. In calm it has to come free.
                self.refusals += 1
                if self.with_kills and self.refusals >= 3:
                    self.generation, self.refusals = self.generation + 1, 0
                return False
            assert name not in self.held, f"{name} has two holders"
            self.held.add(name)
            self.refusals = 0
        rival = self.attempt(self.acquire, self.clients[number % 3 + 1], name, False)
        assert not rival, f"a rival got {name} too"
        self.held.remove(name)
        release()
        return True


class RedisPyLock(Locks):
    def acquire(self, client, name, may_wait):
        lock = client.lock(name, timeout=HOUR, sleep=0.05, blocking_timeout=0.2)

        def release():
            assert lock.extend(10) and lock.reacquire()
            lock.release()
        return lock.acquire(blocking=may_wait) and release


class ClusterLock(OnClusterPort, RedisPyLock):
    pass


class PythonRedisLock(Locks):
    def acquire(self, client, name, may_wait):
        lock = redis_lock.Lock(client, name, expire=HOUR)

        def release():
            lock.extend()
            lock.release()
        return lock.acquire(blocking=may_wait, timeout=1 if may_wait else None) and release


class RedlockPy(Locks):
    def acquire(self, client, name, _):
        # The three nodes are one server, not three that vote.
        manager = redlock.Redlock([client], retry_count=1, retry_delay=0.01)
        lock = manager.lock(name, HOUR * 1000)
        return lock and (lambda: manager.unlock(lock))


class PotteryRedlock(Locks):
    def acquire(self, client, name, _):
        lock = pottery.Redlock(key=name, masters={client}, auto_release_time=HOUR, raise_on_redis_errors=True)

        def release():
            assert lock.locked()
            lock.extend()
            lock.release()
        return lock.acquire(blocking=False) and release


class WithWalrus:
    def connect(self, number):
        return walrus.Database(**self.options(number))


class WalrusLock(WithWalrus, Locks):
    def acquire(self, client, name, may_wait):
        lock = client.lock(name, ttl=HOUR * 1000)

        def release():
            assert lock.release(), f"{name} was lost"
        # It can only wait without a limit, which would be for the whole hour after an error.
        return lock.acquire(block=may_wait and not self.with_kills) and release


class Script(Load):
    """A script counts: no number comes twice, and none is lost. Its text changes, so it is loaded again and again."""

    def prepare(self):
        super().prepare()
        self.calls = itertools.count()
        self.sent, self.given = collections.Counter(), collections.defaultdict(list)

    def call(self, client, script, key):
        return script(keys=[key], args=[1])

    def step(self, number):
        client, call = self.clients[number], next(self.calls)
        key = f"count{call % 5}"
        script = client.register_script(
            f"return redis.call('INCRBY', KEYS[1], ARGV[1]) -- {type(self).__name__} {call // 20}")
        with self.mutex:
            self.sent[key] += 1
        count = self.call(client, script, key)
        with self.mutex:
            self.given[key].append(count)
        return True

    def check(self):
        for key, given in self.given.items():
            assert len(set(given)) == len(given), f"{key} gave a number twice: {sorted(given)}"
            stored = int(wait_until(lambda: self.attempt(self.clients[1].get, key), 5, f"{key} is there"))
            assert max(given) <= stored <= self.sent[key], f"{key} is {stored} after {self.sent[key]} calls: {given}"


class ScriptInPipeline(Script):
    def call(self, client, script, key):
        with client.pipeline(transaction=key < "count3") as pipe:
            script(keys=[key], args=[1], client=pipe)
            count, after = pipe.get(key).execute()
        assert int(after) == count if pipe.transaction else int(after) >= count, (count, after)
        return count


class ClusterScript(OnClusterPort, Script):
    pass


class PotteryNextID(Load):
    def prepare(self):
        super().prepare()
        self.given = []

    def step(self, number):
        with self.mutex:
            highest = max(self.given, default=0)
        try:
            given = next(pottery.NextID(key="ids", masters={self.clients[number]}, raise_on_redis_errors=True))
        except pottery.QuorumNotAchieved:
            # Others were faster.
            return False
        with self.mutex:
            assert given > highest and given not in self.given, f"{given} after {self.given[-5:]}"
            self.given.append(given)
        return True


class Limit(Load):
    """Clients use up a limit together, then that of the next key. `hit` returns whether it was allowed."""

    LIMIT = 2 * STEPS

    def prepare(self):
        super().prepare()
        self.sent, self.allowed, self.refused = (collections.Counter() for _ in range(3))

    def step(self, number):
        with self.mutex:
            key = f"user{len(self.refused)}"
            self.sent[key] += 1
        is_allowed = self.hit(self.clients[number], key)
        with self.mutex:
            (self.allowed if is_allowed else self.refused)[key] += 1
            assert self.allowed[key] <= self.LIMIT, f"{key} has exceeded its limit"
        return True

    def check(self):
        assert self.refused, "no limit was reached"
        for key, refused in self.refused.items():
            # Calls that ended with an error may have counted.
            assert self.sent[key] - refused >= self.LIMIT, f"{key} was refused after {self.allowed[key]} calls"


def limits_with(strategy):
    class Limits(Limit):
        def connect(self, number):
            options = self.options(number)
            address = f"redis://{options.pop('host')}:{options.pop('port')}/{options.pop('db')}"
            return strategy(limits.storage.storage_from_string(address, **options))

        def hit(self, limiter, key):
            item = limits.RateLimitItemPerHour(self.LIMIT)
            if limiter.hit(item, key):
                return True
            # An error here must not hide the refusal.
            window = self.attempt(limiter.get_window_stats, item, key)
            assert window is None or window.remaining == 0, window
            return False
    Limits.__name__ = strategy.__name__
    return Limits


class WalrusLimit(WithWalrus, Limit):
    def hit(self, client, key):
        # Its other rate limit, without a script, is not made for several clients.
        return not client.rate_limit_lua("limit", limit=self.LIMIT, per=HOUR).limit(key)


class Dramatiq(Load, dramatiq.Middleware):
    """Each job fails once. Its retry is enqueued like a new job, and is owed only if that was confirmed."""

    def connect(self, number, **more):
        broker = RedisBroker(client=super().connect(number), middleware=[self, CurrentMessage(), Retries()], **more)

        @dramatiq.actor(broker=broker, min_backoff=20, max_backoff=100)
        def work(job):
            retries = CurrentMessage.get_current_message().options.get("retries", 0)
            self.ran.add((job, retries))
            if not retries:
                raise RuntimeError("the first try fails")

        self.workers.append(dramatiq.Worker(broker, worker_threads=2, worker_timeout=200))
        self.workers[-1].start()
        return work

    def prepare(self):
        self.jobs, self.confirmed, self.ran, self.workers = itertools.count(), set(), set(), []
        super().prepare()

    def after_enqueue(self, broker, message, delay):
        self.confirmed.add((message.args[0], message.options.get("retries", 0)))

    def step(self, number):
        self.clients[number].send(next(self.jobs))
        time.sleep(0.1)
        return True

    def check(self):
        if self.with_kills:
            # What a worker fetched without getting the reply stays with it until another one finds it dead.
            for worker in self.workers:
                worker.stop()
            self.workers.clear()
            self.connect(1, heartbeat_timeout=500, maintenance_chance=1_000_000)
        broker = self.workers[0].broker
        wait_until(lambda: self.attempt(broker.do_qsize, "default") == 0, 20, "the queue is empty")
        for worker in self.workers:
            worker.stop()
        assert self.confirmed <= self.ran, f"confirmed jobs are lost: {self.confirmed - self.ran}"
        retried = sum(retries == 1 for _, retries in self.ran)
        assert retried >= len(NODES) * STEPS, f"only {retried} jobs were retried"


class BullMQ(Load):
    """Jobs are plain, delayed, urgent or fail once. Those of a second queue wait until the end, and go by priority."""

    DELAY = 200
    KINDS = ({}, {"delay": DELAY}, {"priority": 3}, {"backoff": {"type": "exponential", "delay": 20}})
    PRIORITIES = (5, 1, 4, 2, 6, 3)

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(20 * PATIENCE)

    def connection(self, number):
        options = {**self.options(number), "retry": redis.asyncio.retry.Retry(redis.backoff.NoBackoff(), 0)}
        return {"connection": redis.asyncio.Redis(**options, decode_responses=True)}

    async def add_worker(self, number, queue, process):
        # A job that was taken without a reply comes back when its lock has ended.
        self.workers.append(bullmq.Worker(queue, process, {
            **self.connection(number), "lockDuration": 2000, "stalledInterval": 1000, "maxStalledCount": 1000,
            "runRetryDelay": 100, "drainDelay": 1}))

    def connect(self, number):
        self.call(self.add_worker(number, "jobs", self.process))
        return bullmq.Queue("jobs", self.connection(number))

    def prepare(self):
        self.jobs, self.confirmed, self.done, self.workers = itertools.count(), set(), set(), []
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        super().prepare()
        ranked = bullmq.Queue("ranked", self.connection(1))
        for priority in self.PRIORITIES:
            self.call(ranked.add("job", priority, {"priority": priority}))

    async def process(self, job, _):
        kind = self.KINDS[job.data["job"] % len(self.KINDS)]
        if time.time() * 1000 < job.timestamp + kind.get("delay", 0) - 1:
            self.failures.append(AssertionError(f"{job.data} ran before its time"))
        if "backoff" in kind and not job.attemptsMade:
            raise RuntimeError("the first try fails")
        self.done.add(job.data["job"])

    def step(self, number):
        job = next(self.jobs)
        self.call(self.clients[number].add("job", {"job": job}, {**self.KINDS[job % len(self.KINDS)], "attempts": 100}))
        self.confirmed.add(job)
        time.sleep(0.1)
        return True

    def check(self):
        order = []

        async def note(job, _):
            order.append(job.data)

        self.call(self.add_worker(2, "ranked", note))
        wait_until(lambda: self.confirmed <= self.done, 20, lambda: f"jobs are done: {self.confirmed - self.done}")
        wait_until(lambda: set(order) == set(self.PRIORITIES), 20, lambda: f"jobs with priorities are done: {order}")
        assert list(dict.fromkeys(order)) == sorted(self.PRIORITIES), f"not by priority: {order}"
        for worker in self.workers:
            self.call(worker.close())


LIBRARIES = {
    "redis-py": (RedisPyLock, Script, ScriptInPipeline),
    "redis-py's RedisCluster": (ClusterLock, ClusterScript),
    "limits": tuple(map(limits_with, limits.strategies.STRATEGIES.values())),
    "python-redis-lock": (PythonRedisLock,),
    "redlock-py": (RedlockPy,),
    "pottery": (PotteryRedlock, PotteryNextID),
    "walrus": (WalrusLock, WalrusLimit),
    "dramatiq": (Dramatiq,),
    "BullMQ": (BullMQ,),
}


def side_by_side(loads, function):
    with concurrent.futures.ThreadPoolExecutor(len(loads)) as pool:
        list(pool.map(lambda load: load.or_fail(function, load), loads))


class Patient:
    """Nodes of which a killed one stays away until every load has done a step without it."""

    def __init__(self, nodes, loads):
        self.nodes, self.loads, self.wait_ready = nodes, loads, nodes.wait_ready

    def kill(self, number):
        self.nodes.kill(number)
        self.before = {load: sum(load.steps.values()) for load in self.loads}

    def restart(self, number):
        side_by_side(self.loads, lambda load: load.wait_for_step(self.before[load]))
        self.nodes.restart(number)


def unless_consumer_lost_its_node(error, report=threading.excepthook):
    """Dramatiq's consumer thread dies if its node is killed while it holds a delayed job. `Dramatiq.check` then expects
    another worker to run that job."""
    if not (isinstance(error.thread, dramatiq.worker.ConsumerThread) and is_of_failover(error.exc_value)):
        report(error)


def run_loads(with_kills):
    """Runs all loads to their ends on new nodes, and returns them by library."""
    with cluster(3, () if with_kills else CALM) as nodes:
        nodes.hold_leaders()
        databases = itertools.count(1)
        found = {name: [kind(nodes, None if issubclass(kind, OnClusterPort) else next(databases), with_kills)
                        for kind in kinds] for name, kinds in LIBRARIES.items()}
        loads = [load for some in found.values() for load in some]
        side_by_side(loads, Load.start)
        if with_kills:
            side_by_side(loads, lambda load: load.wait_for_step(0))
            kill_in_turn(Patient(nodes, loads))
            # A reply that is lost with a change of leaders would let one job pass another.
            nodes.wait_balanced()
        side_by_side(loads, Load.finish)
    return found


def judge(loads):
    print("      ", "; ".join(f"{type(load).__name__}: {sum(load.steps.values())} steps, {len(load.errors)} errors"
                              for load in loads))
    for load in loads:
        if load.failures:
            raise AssertionError(f"{type(load).__name__} has failed") from load.failures[0]


@suite.test_each(*LIBRARIES)
def calm(name, in_calm, _):
    """does its job without any error"""
    judge(in_calm[name])


@suite.test_each(*LIBRARIES)
def through_failovers(name, _, with_kills):
    """keeps its promise, and goes on, while each node is killed in turn"""
    judge(with_kills[name])


if __name__ == "__main__":
    calm_loads = run_loads(with_kills=False)
    with mock.patch("threading.excepthook", unless_consumer_lost_its_node):
        failover_loads = run_loads(with_kills=True)
    suite.check_all(calm_loads, failover_loads)
    suite.end()
