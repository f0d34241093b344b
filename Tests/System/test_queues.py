#!/usr/bin/env python3
"""Work queues on three nodes: workers on all of them, some of which die, while leaders are killed."""
import collections
import random
import threading
import time

import redis

from harness import Suite, client_of, kill_in_turn, wait_until

suite = Suite("queues")


def take(client, consumer, milliseconds, count=1, key="jobs"):
    """The entries that a consumer gets."""
    reply = client.xreadgroup("g", consumer, {key: ">"}, count=count, block=milliseconds)
    return reply[0][1] if reply else []


@suite.test
def wakes(nodes):
    """who waits on another node gets what comes back, when a limit allows it, and what was put back"""
    with client_of(nodes, 1) as client, client_of(nodes, 2) as other:
        client.flushall()
        client.execute_command("STREAM.SET", "jobs", "GROUP", "g", "ACKWAIT", 500, "BACKOFF", 200, 200,
                               "MAXPENDING", 1, "MAXDELIVER", 3)
        first = client.xadd("jobs", {"n": 1})
        begin = time.monotonic()
        assert take(client, "a", 1) == [(first, {"n": "1"})]
        assert take(other, "b", 5000) == [(first, {"n": "1"})], "nobody acknowledged it"
        assert time.monotonic() - begin > 0.69
        # From here on nothing comes back by itself.
        client.execute_command("STREAM.SET", "jobs", "GROUP", "g", "ACKWAIT", 60_000)
        second = client.xadd("jobs", {"n": 2})
        threading.Timer(0.3, lambda: client.xack("jobs", "g", first)).start()
        assert take(other, "b", 5000) == [(second, {"n": "2"})], "the first one was done"
        assert client.execute_command("XNACK", "jobs", "g", "FATAL", "IDS", 1, second, "REASON", "no") == 1
        assert client.xrange("{jobs}:dead")[0][1] == {
            "n": "2", "dead:id": second, "dead:group": "g", "dead:count": "1", "dead:reason": "no"}
        threading.Timer(0.3, lambda: client.execute_command("STREAM.REDRIVE", "jobs")).start()
        assert take(other, "b", 5000)[0][1] == {"n": "2"}, "it was put back"
        # Who waits for dead letters is told, too.
        last = client.xrevrange("jobs", count=1)[0][0]
        giving_up = threading.Timer(0.3, lambda: client.execute_command(
            "XNACK", "jobs", "g", "FATAL", "IDS", 1, last))
        giving_up.start()
        assert other.xread({"{jobs}:dead": "$"}, block=5000)[0][1][0][1]["dead:reason"] == "fatal"
        # Its reply may come after that.
        giving_up.join()


class Worker(threading.Thread):
    """Takes entries, notes by its own clock when it certainly had each, and acknowledges most of them."""

    HELD = 2.0

    def __init__(self, nodes, key, number, stop):
        super().__init__(daemon=True)
        self.nodes, self.key, self.number, self.stop = nodes, key, number, stop
        self.held, self.done, self.errors = [], [], collections.Counter()
        self.acknowledgements = []  # When the first attempt was sent, when the last was answered, and the entry.

    def run(self):
        client = client_of(self.nodes, self.number % 3 + 1)
        choice = random.Random(self.number)
        while not self.stop.is_set():
            try:
                asked = time.monotonic()
                entries = take(client, f"w{self.number}", 300, key=self.key)
            except redis.RedisError as error:
                self.errors[str(error)[:40]] += 1
                time.sleep(0.05)
                continue
            for entry, job in entries:
                got = time.monotonic()
                # At times a worker dies with an entry, which then comes back.
                if choice.random() < 0.01:
                    self.held.append((got, asked + 0.99 * self.HELD, asked, entry, job))
                    continue
                time.sleep(choice.uniform(0, 0.01))
                self.held.append((got, min(time.monotonic(), asked + 0.99 * self.HELD), asked, entry, job))
                self.acknowledge(client, entry, job)

    def acknowledge(self, client, entry, job):
        sent = time.monotonic()
        while True:
            try:
                client.xack(self.key, "g", entry)
                self.acknowledgements.append((sent, time.monotonic(), entry))
                return self.done.append((entry, job))
            except redis.RedisError as error:
                self.errors[str(error)[:40]] += 1
                time.sleep(0.05)


class Queue:
    """A stream with workers, and one client that adds jobs of 20 users."""

    def __init__(self, nodes, key, *settings):
        self.nodes, self.key, self.stop, self.added = nodes, key, threading.Event(), []
        with client_of(nodes, 1) as client:
            client.execute_command("STREAM.SET", key, *settings, "KEEP", "UNACKED", "GROUP", "g", "PERKEY", "user", 1,
                                   "ACKWAIT", int(1000 * Worker.HELD), "BACKOFF", 20, 100, "MAXDELIVER", 0)
        self.workers = [Worker(nodes, key, number, self.stop) for number in range(6)]
        self.threads = [threading.Thread(target=self.add, daemon=True), *self.workers]
        for thread in self.threads:
            thread.start()

    def add(self):
        client, number = client_of(self.nodes, 2), 0
        while not self.stop.is_set():
            try:
                client.execute_command("XADD", self.key, "IDMP", "p", number, "*", "user", number % 20, "n", number)
                self.added.append(number)
                number += 1
            except redis.RedisError:
                time.sleep(0.05)
            time.sleep(0.004)

    def finish(self):
        """Does what is left, and checks who has had what, and when."""
        self.stop.set()
        for thread in self.threads:
            thread.join(30)
            assert not thread.is_alive(), f"{thread} hangs"
        rest = Worker(self.nodes, self.key, 99, threading.Event())
        with client_of(self.nodes, 1) as client:
            def is_done():
                asked = time.monotonic()
                for entry, job in take(client, "last", 100, count=100, key=self.key):
                    rest.held.append((time.monotonic(), time.monotonic(), asked, entry, job))
                    rest.acknowledge(client, entry, job)
                return client.xlen(self.key) == 0

            wait_until(is_done, 60, lambda: f"the rest to be done: {client.xpending(self.key, 'g')}")
        workers = [*self.workers, rest]
        until, entry_until, order = {}, {}, collections.defaultdict(int)
        # A worker whose node is down may acknowledge an entry after its redelivery. That frees the user's next job.
        ack_sent, ack_answered = {}, {}
        for sent, answered, entry in (ack for worker in workers for ack in worker.acknowledgements):
            ack_sent[entry] = min(sent, ack_sent.get(entry, sent))
            ack_answered[entry] = min(answered, ack_answered.get(entry, answered))
        held = sorted(turn for worker in workers for turn in worker.held)
        for got, end, asked, entry, job in held:
            assert entry_until.get(entry, 0) <= got, f"two workers have {job} at a time"
            entry_until[entry] = end
            assert asked < ack_answered[entry], f"{job} was delivered after its acknowledgement"
            if ack_sent[entry] < got:
                continue
            assert until.get(job["user"], 0) <= got, f"{job} overlaps the user's previous job"
            until[job["user"]] = min(end, ack_sent[entry])
            assert int(job["n"]) >= order[job["user"]], f"{job} comes after {order[job['user']]}"
            order[job["user"]] = int(job["n"])
        done = {int(job["n"]) for worker in workers for _, job in worker.done}
        assert done == set(self.added), f"{len(self.added)} added, {len(done)} done"
        errors = sum((worker.errors for worker in workers), collections.Counter())
        print(f"       {self.key}: {len(self.added)} jobs, {len(held)} deliveries;", dict(errors))


class Reader(threading.Thread):
    """Reads a sharded stream on from the last entry that it knows."""

    def __init__(self, nodes, number, stop):
        super().__init__(daemon=True)
        self.nodes, self.number, self.stop, self.seen = nodes, number, stop, []

    def run(self):
        client, last = client_of(self.nodes, self.number), "0"
        while True:
            is_last = self.stop.is_set()
            try:
                reply = client.xread({"log": last}, count=50, block=200)
            except redis.RedisError:
                time.sleep(0.05)
                continue
            if not reply and is_last:
                return
            for last, entry in reply[0][1] if reply else []:
                self.seen.append(int(entry["n"]))


@suite.test
def names_deliveries(nodes):
    """a late thread's token ends nothing, also in a transaction or script, and a blocked reader gets the next token"""
    script = "return redis.call('XACK', KEYS[1], 'g', ARGV[1], 'OWNER', 'me', 'DELIVERY', ARGV[2])"
    with client_of(nodes, 1) as client:
        client.response_callbacks.pop("XREADGROUP", None)

        def deliver():
            reply = client.execute_command("XREADGROUP", "GROUP", "g", "me", "BLOCK", 5000, "WITHDELIVERY", "STREAMS", "jobs", ">")
            (_, _, attempt, token), = reply["jobs"] if isinstance(reply, dict) else reply[0][1]
            return attempt, token

        client.flushall()
        client.execute_command("STREAM.SET", "jobs", "GROUP", "g", "ACKWAIT", 60_000)
        job = client.xadd("jobs", {"n": 1})
        attempt, stale = deliver()
        assert client.execute_command("XNACK", "jobs", "g", "SILENT", "IDS", 1, job, "DELAY", 200, "OWNER", "me", "DELIVERY", stale) == 1
        again, present = deliver()
        assert attempt == again == 1 and present != stale
        with client.pipeline() as transaction:
            transaction.execute_command("XNACK", "jobs", "g", "FATAL", "IDS", 1, job, "OWNER", "me", "DELIVERY", stale)
            transaction.eval(script, 1, "jobs", job, stale)
            transaction.eval(script, 1, "jobs", job, present)
            assert transaction.execute() == [0, 0, 1]


@suite.test
def while_leaders_die(nodes):
    """nothing is lost, nothing is in two hands, each user's jobs are done in order, and readers miss nothing"""
    with client_of(nodes, 1) as client:
        client.flushall()
        client.execute_command("STREAM.SET", "log", "PARTITIONS", 16, "BY", "n")
    queues = [Queue(nodes, "jobs"), Queue(nodes, "spread", "PARTITIONS", 16, "BY", "user")]
    stop, logged = threading.Event(), []

    def log():
        client, number = client_of(nodes, 3), 0
        while not stop.is_set():
            number += 1
            try:
                client.xadd("log", {"n": number})
                logged.append(number)
            except redis.RedisError:
                time.sleep(0.05)
            time.sleep(0.004)

    readers = [Reader(nodes, number, stop) for number in (1, 2)]
    writer = threading.Thread(target=log, daemon=True)
    for thread in [writer, *readers]:
        thread.start()
    kill_in_turn(nodes)
    for queue in queues:
        queue.finish()
    stop.set()
    for thread in [writer, *readers]:
        thread.join(30)
        assert not thread.is_alive(), f"{thread} hangs"
    for reader in readers:
        missed = set(logged) - set(reader.seen)
        assert not missed, f"{len(missed)} of {len(logged)} entries missed: {sorted(missed)[:5]}"
        assert len(set(reader.seen)) == len(reader.seen), "an entry was read twice"
    print(f"       log: {len(logged)} entries")


suite.run_on_cluster(["plain.database0=sharded"])
