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
from library_loads import python
from messages import Client

from overload import bystander, servers
from overload.bystander import Bystander
from overload.report import Row, entries, positive
from overload.servers import MIB, Server

OWN_QUEUE = "Martlet"
# The producer and the worker.
LIBRARIES = {name: QUEUES[name] for name in ("Celery", "Sidekiq", "RQ", "BullMQ", "Dramatiq", "Huey")} | {
    OWN_QUEUE: (python("stream_jobs", "producer()"), python("stream_jobs", "worker()"))}
# The memory counts as full after this many refusals.
REFUSALS = 10
# Producers keep trying until the workers have run this share of the backlog.
CONTESTED_SHARE = 0.25
# Limits are approximate.
SLACK = MIB // 2
WORKERS = ("before", "after")
# The bystander's keys, and Martlet's own queue.
SPREAD_PREFIXES = (*bystander.KEY_PREFIXES, "jobs")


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

    @property
    def reserve(self) -> int:
        return max(self.limit // 16, min(8 * MIB, self.limit // 2))

    @property
    def variations(self) -> list[str]:
        return ["quota"] * self.has_quota + ["spread keys"] * bool(self.spread_prefixes) + ["killed leader"] * self.kills_leader


class Stalled(Exception):
    """The trial can't go on."""


@dataclasses.dataclass
class Outcome:
    accepted: int
    ran: int
    # Errors of logins, locks and rate limits.
    bystander_errors: int
    failures: list[str]


class Trial:
    def __init__(self, scenario: Scenario, server: Server, path: pathlib.Path, idle_seconds: float, stack: contextlib.ExitStack) -> None:
        self.scenario, self.server, self.path, self.idle_seconds, self.stack = scenario, server, path, idle_seconds, stack
        self.application = Application(
            scenario.library, path,
            {"FAILOVER_URL": f"redis://127.0.0.1:{server.port}/0", "FAILOVER_SENTINELS": "", "FAILOVER_DATABASE": "0",
             "FAILOVER_INTERVAL": "0", "FAILOVER_JOB_BYTES": str(scenario.job_bytes)},
            dict(zip(("producer", "worker"), LIBRARIES[scenario.library], strict=True)))
        self.observer = stack.enter_context(Client(server.port))
        self.bystander = Bystander(stack.enter_context(Client(server.port)), server.is_martlet)
        # Quotas and spread rules apply to database 0 only.
        self.bystander.client.ok("SELECT", 0 if scenario.has_quota or scenario.spread_prefixes else 1)
        self.peak = 0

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
            if self.server.is_martlet and self.peak > self.scenario.limit + self.scenario.reserve + SLACK:
                raise Stalled(f"the data grew to {self.peak:,} bytes")
            if (current := len(self.jobs(event))) > count:
                count, deadline = current, time.monotonic() + self.idle_seconds
            elif time.monotonic() > deadline:
                raise Stalled(f"stalled while {what}")
            time.sleep(0.1)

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

    def is_worker_connected(self) -> bool:
        # Dramatiq polls instead of blocking, and leaves a heartbeat.
        return bool(self.observer.info("blocked_clients") or self.observer.ask("DBSIZE"))

    def drain(self) -> None:
        goal = len(self.jobs("ran")) + CONTESTED_SHARE * len(self.jobs("accepted"))
        if self.scenario.kills_leader:
            self.server.kill_leader()
        if self.scenario.workers == "before":
            (self.path / "hold").unlink()
        else:
            self.start("worker")
        self.wait("producers kept trying", lambda: len(self.jobs("ran")) >= goal, "ran")
        (self.path / "stop").touch()
        producer = self.application.processes["producer"]
        self.wait("draining", lambda: producer.poll() == 0 and self.jobs("accepted") <= self.jobs("ran"), "ran")

    def run(self) -> Outcome:
        failures = []
        try:
            self.fill()
            self.drain()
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
        failures += self.bystander.failures()
        return Outcome(len(accepted), len(accepted & ran), len(self.bystander.errors), failures)


def run(scenario: Scenario, server: Server, path: pathlib.Path, idle_seconds: float) -> Outcome:
    """The journal and the library's logs stay in `path`."""
    with contextlib.ExitStack() as stack:
        return Trial(scenario, server, path, idle_seconds, stack).run()


def summary(outcomes: Sequence[Outcome]) -> str:
    ran, accepted, errors = (sum(getattr(outcome, field) for outcome in outcomes) for field in ("ran", "accepted", "bystander_errors"))
    return f"{ran:,} of {accepted:,} jobs ran" + f", {errors:,} other errors" * bool(errors)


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
    return Row(f"Full queue: {name}", ", ".join(through), summary(ours), summary(theirs) if theirs else "n/a", failures)


def rows(options: argparse.Namespace, path: pathlib.Path) -> Iterator[Row]:
    plain = Scenario(OWN_QUEUE, (options.maxmemory or 8) * MIB, options.job_size)
    chosen = dataclasses.replace(plain, has_quota=options.quota, kills_leader=options.kill_leader,
                                 spread_prefixes=() if options.spread is None else tuple(options.spread or SPREAD_PREFIXES))
    through = entries(options, "follower", "proxy")
    if options.kill_leader and "leader" in through:
        raise SystemExit("overload: --kill-leader needs another --entry than the leader")
    for library in options.only or LIBRARIES:
        yield measure(dataclasses.replace(chosen, library=library), through, options.workers, options, path)
    if not options.only and not chosen.variations:
        # One run of each variation, since all combinations would take four times as long.
        for scenario, entry in ((dataclasses.replace(plain, library="Dramatiq", has_quota=True), "follower"),
                                (dataclasses.replace(plain, spread_prefixes=SPREAD_PREFIXES), "proxy"),
                                (dataclasses.replace(plain, library="BullMQ", kills_leader=True), "proxy")):
            yield measure(scenario, [entry], ["after"], options, path)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("backlog")
    group.add_argument("--only", nargs="+", choices=list(LIBRARIES),
                       help="the libraries (default: all, and one run each with a quota, spread keys and a killed leader)")
    group.add_argument("--workers", nargs="+", choices=WORKERS, default=WORKERS,
                       help="whether workers start before or after the memory is full (default: each)")
    group.add_argument("--job-size", type=positive, default=8192, metavar="BYTES", help="a job's payload (default: 8192)")
    group.add_argument("--quota", action="store_true", help="make the limit a quota of database 0")
    group.add_argument("--kill-leader", action="store_true", help="kill database 0's leader once the memory is full, or during retries")
    group.add_argument("--idle", type=positive, default=70, metavar="SECONDS",
                       help="give up after this long without progress (default: 70, since BullMQ recovers a stalled job within 60)")


TRIALS = {"backlog": rows}
