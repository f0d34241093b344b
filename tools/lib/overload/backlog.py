"""One library fills a server with jobs, and its workers then have to run them all."""
import argparse
import contextlib
import dataclasses
import itertools
import pathlib
import time
from collections.abc import Callable, Iterator, Sequence

import harness
from failover.experiment import CHILD_ENDED, QUEUES, Application
from library_loads import module, python
from messages import Client

from overload import bystander, servers
from overload.bystander import Bystander
from overload.report import Row, entries, positive
from overload.servers import MIB, Server

OWN_QUEUE = "Martlet"
# These replace every library's defaults, so that the server can't recognize a queue by its name.
KEY_PREFIX = "shop"
QUEUE_NAME = "orders"


@dataclasses.dataclass(frozen=True)
class Library:
    producer: list[str]
    worker: list[str]
    # Lists the failed jobs that the library stores. None if it hands them to the application instead.
    auditor: list[str] | None = None
    # The delay of its delayed jobs, or 0 if its application has none.
    delay_seconds: int = 0
    is_always_delayed: bool = False
    # The prefixes of its keys that don't begin with KEY_PREFIX.
    other_prefixes: tuple[str, ...] = ()


def php(program: str, role: str) -> list[str]:
    return ["php", f"{program}.php", role]


def known(name: str, auditor: list[str] | None = None, delay_seconds: int = 0) -> Library:
    """A library with the producer and the worker of tools/failover."""
    producer, worker = QUEUES[name]
    return Library(producer, worker, auditor, delay_seconds)


LIBRARIES = {
    "Celery": known("Celery"),
    "Sidekiq": known("Sidekiq", ["ruby", "sidekiq_jobs.rb", "auditor"], delay_seconds=1),
    "RQ": known("RQ", python("rq_jobs", "auditor()")),
    "BullMQ": known("BullMQ", python("bullmq_jobs", "auditor()")),
    "Dramatiq": known("Dramatiq", python("dramatiq_jobs", "auditor()")),
    # Huey's worker moves a job to the schedule, and only if it isn't due yet. The delay must therefore outlast the filling.
    "Huey": known("Huey", python("huey_jobs", "auditor()"), delay_seconds=8),
    "arq": Library(python("arq_jobs", "producer()"), module("arq arq_jobs.BacklogWorker"), python("arq_jobs", "auditor()"),
                   other_prefixes=("arq:",)),
    "Laravel": Library(php("laravel_jobs", "producer"), php("laravel_jobs", "worker"), delay_seconds=1),
    "Symfony": Library(php("symfony_jobs", "producer"), php("symfony_jobs", "worker"), php("symfony_jobs", "auditor"),
                       delay_seconds=1, is_always_delayed=True),
    OWN_QUEUE: Library(python("stream_jobs", "producer()"), python("stream_jobs", "worker()"), python("stream_jobs", "auditor()"),
                       other_prefixes=(QUEUE_NAME, f"{{{QUEUE_NAME}}}")),
}
# The memory counts as full after this many refusals.
REFUSALS = 10
# Producers keep trying until the workers have run this share of the backlog.
CONTESTED_SHARE = 0.25
# Limits are approximate.
SLACK = MIB // 2
WORKERS = ("before", "after")
# The bystander's keys, and Martlet's own queue.
SPREAD_PREFIXES = (*bystander.KEY_PREFIXES, QUEUE_NAME)
ALL_KEYS = ("*",)


@dataclasses.dataclass(frozen=True)
class Scenario:
    library: str
    limit: int
    job_bytes: int
    # Whether the limit is database 0's quota instead of maxmemory.
    has_quota: bool = False
    spread_prefixes: tuple[str, ...] = ()
    kills_leader: bool = False
    # "before" or "after" the memory is full.
    workers: str = "after"
    delays_jobs: bool = False
    # Whether every job raises an exception.
    fails_jobs: bool = False
    # Whether sessions take all the memory that they can get, once the queue is full.
    has_flood: bool = False
    # How long the bystander continues after the last job.
    linger_seconds: int = 0

    @property
    def delay_seconds(self) -> int:
        library = LIBRARIES[self.library]
        return library.delay_seconds if self.delays_jobs or library.is_always_delayed else 0

    @property
    def reserve(self) -> int:
        return max(self.limit // 16, min(8 * MIB, self.limit // 2))

    @property
    def variations(self) -> list[str]:
        spread = "all keys spread" if self.spread_prefixes == ALL_KEYS else "spread keys"
        names = {"quota": self.has_quota, spread: bool(self.spread_prefixes), "killed leader": self.kills_leader,
                 "delayed jobs": self.delays_jobs, "failing jobs": self.fails_jobs, "session flood": self.has_flood}
        return [name for name, applies in names.items() if applies]


class Stalled(Exception):
    """The trial can't go on."""


@dataclasses.dataclass
class Outcome:
    accepted: int
    # The accepted jobs that ran or, if all jobs fail, that the library has recorded as failed.
    finished: int
    # Errors of logins, locks and rate limits.
    bystander_errors: int
    failures: list[str]


class Trial:
    def __init__(self, scenario: Scenario, server: Server, path: pathlib.Path, idle_seconds: float, stack: contextlib.ExitStack) -> None:
        self.scenario, self.server, self.path, self.idle_seconds, self.stack = scenario, server, path, idle_seconds, stack
        self.library = LIBRARIES[scenario.library]
        self.application = Application(
            scenario.library, path,
            {"FAILOVER_URL": f"redis://127.0.0.1:{server.port}/0", "FAILOVER_SENTINELS": "", "FAILOVER_DATABASE": "0",
             "FAILOVER_INTERVAL": "0", "FAILOVER_JOB_BYTES": str(scenario.job_bytes), "FAILOVER_PREFIX": KEY_PREFIX,
             "FAILOVER_QUEUE": QUEUE_NAME, "FAILOVER_DELAY": str(scenario.delay_seconds), "FAILOVER_FAILS": "yes" * scenario.fails_jobs,
             "FAILOVER_SPREAD": "yes" * bool(scenario.spread_prefixes)},
            {"producer": self.library.producer, "worker": self.library.worker, "auditor": self.library.auditor})
        self.observer = stack.enter_context(Client(server.port))
        self.bystander = Bystander(stack.enter_context(Client(server.port)), server.is_martlet)
        # Quotas and spread rules apply to database 0 only.
        self.bystander.client.ok("SELECT", 0 if scenario.has_quota or scenario.spread_prefixes else 1)
        self.peak = 0
        # The keys that were seen with a default name.
        self.default_names: set[str] = set()

    def jobs(self, event: str) -> set[str]:
        return set(self.application.jobs(event))

    def start(self, role: str) -> None:
        self.application.start(role)
        self.stack.callback(self.application.kill, role)

    def wait(self, what: str, is_over: Callable[[], object], event: str) -> None:
        """Serves the bystander until a condition holds. Gives up when the journal gets no more lines of `event`."""
        count, deadline = -1, 0.0
        while True:
            self.bystander.step()
            self.peak = max(self.peak, self.observer.info("used_memory"))
            if is_over():
                return
            for role, process in self.application.processes.items():
                if process.poll() is not None and (role == "worker" or process.returncode):
                    raise Stalled(f"the {role} exited")
            self.check_peak()
            if (current := len(self.jobs(event))) > count:
                count, deadline = current, time.monotonic() + self.idle_seconds + self.scenario.delay_seconds
            elif time.monotonic() > deadline:
                raise Stalled(f"stalled while {what}")
            time.sleep(0.1)

    def check_peak(self) -> None:
        if self.server.is_martlet and self.peak > self.scenario.limit + self.scenario.reserve + SLACK:
            raise Stalled(f"the data grew to {self.peak:,} bytes")

    def check_names(self) -> None:
        """A library that ignored its settings would make the trial easier."""
        expected = (KEY_PREFIX, *self.library.other_prefixes, *bystander.KEY_PREFIXES)
        self.default_names.update(key for key in self.observer.ask("KEYS", "*") if not key.startswith(expected))

    def fill(self) -> None:
        if self.scenario.workers == "before":
            # The jobs hang, as when a service that they call is down.
            (self.path / "hold").touch()
            self.start("worker")
            harness.wait_until(self.is_worker_connected, 30, "the worker starts")
        self.start("producer")
        self.wait("filling", lambda: len(self.jobs("refused")) >= REFUSALS, "accepted")
        # A burst of logins takes the room that the last refused job has left, in which a worker might get by.
        for _ in range(32):
            self.bystander.step(self.scenario.job_bytes // 8)

    def flood(self) -> None:
        """Stores ever smaller sessions, which outlive the trial, until the smallest are refused too."""
        keys = (f"session:flood:{number}" for number in itertools.count())
        for size in (8192, 512, 16):
            refusals = 0
            while refusals < REFUSALS:
                reply = self.bystander.client.ask("SET", next(keys), "s" * size, "EX", 3600)
                if str(reply).startswith("-OOM"):
                    refusals += 1
                    time.sleep(0.02)
                elif reply != "OK":
                    raise Stalled(f"the flood got {reply}")
                self.peak = max(self.peak, self.observer.info("used_memory"))
                self.check_peak()

    def is_worker_connected(self) -> bool:
        # Dramatiq, arq and Symfony poll instead of blocking, and leave a key. Laravel writes to the journal.
        return bool(self.observer.info("blocked_clients") or self.observer.ask("DBSIZE") or self.jobs("started"))

    def drain(self) -> None:
        goal = len(self.jobs("ran")) + CONTESTED_SHARE * len(self.jobs("accepted"))
        if self.scenario.kills_leader:
            self.server.kill_leader()
        if self.scenario.workers == "before":
            (self.path / "hold").unlink()
        else:
            self.start("worker")
        self.wait("producers kept trying", lambda: len(self.jobs("ran")) >= goal, "ran")
        self.check_names()
        (self.path / "stop").touch()
        producer = self.application.processes["producer"]
        self.wait("draining", lambda: producer.poll() == 0 and self.jobs("accepted") <= self.jobs("ran"), "ran")

    def account_for_failures(self) -> None:
        if self.library.auditor:
            self.start("auditor")
        self.wait("accounting for failed jobs", lambda: self.jobs("accepted") <= self.jobs("dead"), "dead")

    def linger(self) -> None:
        end = time.monotonic() + self.scenario.linger_seconds
        while time.monotonic() < end:
            self.bystander.step()
            time.sleep(0.1)

    def run(self) -> Outcome:
        failures = []
        try:
            self.fill()
            if self.scenario.has_flood:
                self.flood()
            self.drain()
            if self.scenario.fails_jobs:
                self.account_for_failures()
            self.linger()
        except Stalled as reason:
            failures.append(str(reason))
        accepted, ran, refused = self.jobs("accepted"), self.jobs("ran"), self.jobs("refused")
        log = self.path / "worker.log"
        if log.exists() and CHILD_ENDED.search(log.read_text(errors="replace")):
            failures.append("a process of the worker ended")
        if ran & refused:
            failures.append(f"{len(ran & refused)} refused jobs ran")
        if others := (self.jobs("raised") | self.jobs("hung")) - refused:
            failures.append(f"the producer got {len(others)} errors other than OOM")
        if self.default_names:
            failures.append(f"the key {min(self.default_names)} was not renamed")
        if self.scenario.has_flood:
            # The flood has taken the bystander's share of the reserve.
            self.bystander.errors = [error for error in self.bystander.errors if ": -OOM" not in error]
        failures += self.bystander.failures()
        finished = self.jobs("dead") if self.scenario.fails_jobs else ran
        return Outcome(len(accepted), len(accepted & finished), len(self.bystander.errors), failures)


def run(scenario: Scenario, server: Server, path: pathlib.Path, idle_seconds: float) -> Outcome:
    """The journal and the library's logs stay in `path`."""
    with contextlib.ExitStack() as stack:
        return Trial(scenario, server, path, idle_seconds, stack).run()


def summary(scenario: Scenario, outcomes: Sequence[Outcome]) -> str:
    finished, accepted, errors = (
        sum(getattr(outcome, field) for outcome in outcomes) for field in ("finished", "accepted", "bystander_errors"))
    end = "were recorded as failed" if scenario.fails_jobs else "ran"
    return f"{finished:,} of {accepted:,} jobs {end}" + f", {errors:,} other errors" * bool(errors)


def measure(base: Scenario, through: Sequence[str], starts: Sequence[str], options: argparse.Namespace, path: pathlib.Path) -> Row:
    """Sums the runs through each entry point, with each start of the workers."""
    scenarios = [dataclasses.replace(base, workers=workers) for workers in starts]
    parameters = ("maxmemory-databases", f"0:noeviction:{base.limit}") if base.has_quota else ("maxmemory", base.limit)
    name = ", ".join([base.library, *base.variations])
    ours, theirs, failures = [], [], []
    for entry, scenario in itertools.product(through, scenarios):
        logs = path / name / f"{entry}-{scenario.workers}"
        with servers.martlet(entry, logs, parameters, base.spread_prefixes, options.set) as server:
            ours.append(run(scenario, server, logs / "application", options.idle))
        failures += [f"{entry}, workers {scenario.workers}: {failure}" for failure in ours[-1].failures]
    if options.redis and base.library != OWN_QUEUE and not base.variations:
        for scenario in scenarios:
            with servers.redis(options.redis, limit=base.limit) as server:
                theirs.append(run(scenario, server, path / name / f"redis-{scenario.workers}", options.idle))
    return Row(f"Full queue: {name}", ", ".join(through), summary(base, ours), summary(base, theirs) if theirs else "n/a", failures)


def rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    plain = Scenario(OWN_QUEUE, (options.maxmemory or 8) * MIB, options.job_size, linger_seconds=options.linger or 0)
    chosen = dataclasses.replace(plain, has_quota=options.quota, kills_leader=options.kill_leader,
                                 delays_jobs=options.delayed, fails_jobs=options.failing, has_flood=options.flood,
                                 spread_prefixes=() if options.spread is None else tuple(options.spread or SPREAD_PREFIXES))
    through = entries(options, "follower", "proxy")
    if options.kill_leader and "leader" in through:
        raise SystemExit("overload: --kill-leader needs another --entry than the leader")
    available = [name for name, library in LIBRARIES.items() if library.delay_seconds or not options.delayed]
    if not set(options.only or ()) <= set(available):
        raise SystemExit(f"overload: --delayed supports only {', '.join(available)}")
    for library in options.only or available:
        yield measure(dataclasses.replace(chosen, library=library), through, options.workers, options, path)
    if not options.only and not chosen.variations:
        # One run of each variation, since all combinations would take many times as long.
        for scenario, entry in ((dataclasses.replace(plain, library="Dramatiq", has_quota=True), "follower"),
                                (dataclasses.replace(plain, spread_prefixes=SPREAD_PREFIXES), "proxy"),
                                (dataclasses.replace(plain, library="Celery", spread_prefixes=ALL_KEYS), "follower"),
                                (dataclasses.replace(plain, library="BullMQ", kills_leader=True), "proxy"),
                                (dataclasses.replace(plain, library="Sidekiq", delays_jobs=True), "proxy"),
                                (dataclasses.replace(plain, library="Huey", delays_jobs=True, workers="before"), "follower"),
                                (dataclasses.replace(plain, library="Sidekiq", fails_jobs=True), "follower"),
                                (dataclasses.replace(plain, library="RQ", has_flood=True), "proxy")):
            yield measure(scenario, [entry], [scenario.workers], options, path)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("backlog")
    group.add_argument("--only", nargs="+", choices=list(LIBRARIES),
                       help="the libraries (default: all, and one run of each variation)")
    group.add_argument("--workers", nargs="+", choices=WORKERS, default=WORKERS,
                       help="whether workers start before or after the memory is full (default: each)")
    group.add_argument("--job-size", type=positive, default=8192, metavar="BYTES", help="a job's payload (default: 8192)")
    group.add_argument("--quota", action="store_true", help="make the limit a quota of database 0")
    group.add_argument("--kill-leader", action="store_true", help="kill database 0's leader once the memory is full, or during retries")
    group.add_argument("--delayed", action="store_true", help="delay the jobs, so that the backlog is the schedule (Symfony's always are)")
    group.add_argument("--failing", action="store_true", help="let every job fail; the library must then record each as failed")
    group.add_argument("--flood", action="store_true", help="once the queue is full, store sessions until they are refused too")
    group.add_argument("--linger", type=positive, metavar="SECONDS",
                       help="keep checking other clients for this long after the last job, such as while dead letters fill the memory")
    group.add_argument("--idle", type=positive, default=70, metavar="SECONDS",
                       help="give up after this long without progress (default: 70, since BullMQ recovers a stalled job within 60)")


TRIALS = {"backlog": rows}
