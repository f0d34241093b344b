"""One library fills a server with jobs, and its workers then have to run them all."""
import contextlib
import dataclasses
import pathlib
import time
from collections.abc import Callable

import harness
from failover.experiment import CHILD_ENDED, QUEUES, Application
from library_loads import python
from messages import Client

from overload.servers import MIB, Scenario, Server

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


class Stalled(Exception):
    """The trial can't go on."""


@dataclasses.dataclass
class Outcome:
    accepted: int
    ran: int
    # Errors of logins, locks and rate limits.
    bystander_errors: int
    failures: list[str]


class Bystander:
    """The rest of the application: it logs users in, takes locks and counts requests."""

    def __init__(self, client: Client, is_martlet: bool) -> None:
        self.client, self.is_martlet = client, is_martlet
        self.rounds = 0
        self.errors: list[str] = []

    def step(self, session_bytes: int = 200) -> None:
        self.rounds += 1
        # New keys, because overwriting needs no memory. They expire, as they would otherwise fill the reserve in a long trial.
        session, lock, limit = (f"{prefix}:{self.rounds}" for prefix in ("session", "lock", "limit"))
        requests: list[tuple[object, ...]] = [("SET", session, "s" * session_bytes, "EX", 30)]
        if self.is_martlet:
            requests += [("LOCK.ACQUIRE", lock, "owner", "PX", 30_000), ("RATE.LIMIT", limit, 10, 30_000)]
        else:
            requests += [("SET", lock, "owner", "NX", "EX", 30), ("INCR", limit), ("EXPIRE", limit, 30)]
        for words in requests:
            reply = self.client.ask(*words)
            if reply is None or str(reply).startswith("-"):
                self.errors.append(f"{words[0]}: {reply}")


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
        if self.bystander.errors:
            failures.append(f"a bystander got {self.bystander.errors[0]}")
        return Outcome(len(accepted), len(accepted & ran), len(self.bystander.errors), failures)


def run(scenario: Scenario, server: Server, path: pathlib.Path, idle_seconds: float) -> Outcome:
    """The journal and the logs stay in `path`."""
    with contextlib.ExitStack() as stack:
        return Trial(scenario, server, path, idle_seconds, stack).run()
