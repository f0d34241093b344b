"""Runs a producer and a worker of each library while nodes fail, and counts what the applications noticed."""
import collections
import contextlib
import dataclasses
import itertools
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time

import harness
from library_loads import module, python


def asynchronous(app: str) -> tuple[list[str], ...]:
    return tuple([sys.executable, "-c", f"import journal, {app}; journal.run({app}.{role}())"] for role in ("producer", "worker"))


# The producer and the worker. Process counts are fixed, since the defaults grow with the machine.
QUEUES = {
    "Celery": (python("celery_jobs", "producer()"), module("celery -A celery_jobs worker --concurrency 2")),
    "Sidekiq": (["ruby", "sidekiq_jobs.rb"], ["sidekiq", "--require", "./sidekiq_jobs.rb"]),
    "RQ": (python("rq_jobs", "producer()"), python("rq_jobs", "worker()")),
    "BullMQ": (python("bullmq_jobs", "producer()"), python("bullmq_jobs", "worker()")),
    "Huey": (python("huey_jobs", "producer()"), module("huey.bin.huey_consumer huey_jobs.huey")),
    "Dramatiq": (python("dramatiq_jobs", "producer()"), module("dramatiq dramatiq_jobs --processes 1")),
    "arq": (python("arq_jobs", "producer()"), module("arq arq_jobs.Worker")),
}
# These producers wait for each job's result.
CALLERS = {
    "Celery-results": (python("celery_results", "producer()"), module("celery -A celery_results worker --concurrency 2")),
    "Docket": asynchronous("docket_results"),
    "FastStream": asynchronous("faststream_results"),
}
# These workers are subscribers, which must get the messages in order.
BROADCASTS = {"python-socketio": asynchronous("socketio_messages"), "Channels": asynchronous("channels_messages")}
LIBRARIES = QUEUES | CALLERS | BROADCASTS
LOGGED_ERROR = re.compile(r"^.*(?:\bERROR\b|\bCRITICAL\b|[Cc]ould not connect|Connection.* lost).*|^[\w.]*(?:Error|Exception)\b.*", re.MULTILINE)
CHILD_ENDED = re.compile(r"exited with|Worker \d+ died|exited unexpectedly|terminated unexpectedly")
# A job is lost if its worker has been idle for this long. BullMQ takes up to 60 s to recover a stalled job.
IDLE_SECONDS = 70


@dataclasses.dataclass
class Outcome:
    accepted: int
    lost: int
    duplicates: int
    # Messages that arrived after a later one. Jobs have no order.
    reordered: int
    # Raised by the producer's call.
    exceptions: int
    # Calls of the producer that timed out.
    hangs: int
    ended_workers: int
    # Error lines in the logs of the worker and the producer.
    logged_errors: list[str]

    @property
    def is_clean(self):
        return not (self.lost or self.duplicates or self.reordered or self.exceptions or self.hangs or self.ended_workers or self.logged_errors)


class Application:
    def __init__(self, name, path, environment, commands=None):
        self.name, self.path, self.processes, self.restarts = name, path, {}, 0
        self.commands = commands or dict(zip(("producer", "worker"), LIBRARIES[name], strict=True))
        self.environment = dict(os.environ, **environment, FAILOVER_FOLDER=str(path), PYTHONUNBUFFERED="1",
                                PYTHONPATH=str(harness.ROOT / ".build-venv/older") if name == "arq" else "")
        path.mkdir()
        (path / "journal").touch()

    def start(self, role):
        with open(self.path / f"{role}.log", "ab") as log:
            self.processes[role] = subprocess.Popen(
                self.commands[role], cwd=pathlib.Path(__file__).parent / "apps", env=self.environment, process_group=0,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, role):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.processes[role].pid, signal.SIGKILL)
        self.processes[role].wait()

    def supervise(self):
        """Restarts a worker that has ended."""
        assert not self.processes["producer"].poll(), (self.path / "producer.log").read_text()
        if self.processes["worker"].poll() is not None:
            self.restarts += 1
            self.kill("worker")
            self.start("worker")

    def jobs(self, event):
        return collections.Counter(re.findall(rf"{event} (\d+)\n", (self.path / "journal").read_text()))

    def is_drained(self):
        is_idle = time.time() - (self.path / "journal").stat().st_mtime > IDLE_SECONDS
        return self.processes["producer"].poll() == 0 and (is_idle or not self.jobs("accepted") - self.jobs("ran"))

    def outcome(self):
        accepted, ran, log = self.jobs("accepted"), self.jobs("ran"), (self.path / "worker.log").read_text(errors="replace")
        log += (self.path / "producer.log").read_text(errors="replace")
        arrivals = list(map(int, ran)) if self.name in BROADCASTS else []
        reordered = sum(number < highest for number, highest in zip(arrivals, itertools.accumulate(arrivals, max), strict=True))
        return Outcome(len(accepted), len(accepted - ran), ran.total() - len(ran), reordered, len(self.jobs("raised")), len(self.jobs("hung")),
                       self.restarts + len(CHILD_ENDED.findall(log)), LOGGED_ERROR.findall(log))


def faults(count, seed):
    """Pairs of a node and whether it is killed rather than paused. Kinds alternate, and each three faults hit all nodes."""
    generator = random.Random(seed)
    victims = [node for _ in range(0, count, 3) for node in generator.sample((1, 2, 3), 3)]
    return [(node, index % 2 == 0) for index, node in enumerate(victims[:count])]


def run(deployment, path, schedule, names=tuple(LIBRARIES), outage=3.0, rate=10.0, report=print):
    """Returns each library's Outcome. Journals and logs stay in `path`."""
    applications = []

    def wait_for_all(condition, seconds, what):
        def pending():
            time.sleep(0.1)
            for application in applications:
                application.supervise()
            return [application.name for application in applications if not condition(application)]

        harness.wait_until(lambda: not pending(), seconds, lambda: f"{what}: {pending()}")

    def let_run(seconds):
        end = time.monotonic() + seconds
        wait_for_all(lambda _: time.monotonic() >= end, seconds + 1, "time passes")

    with contextlib.ExitStack() as stack:
        nodes, address = stack.enter_context(deployment(path))
        for database, name in enumerate(names):
            environment = dict(address(database), FAILOVER_DATABASE=str(database), FAILOVER_INTERVAL=str(1 / rate))
            applications.append(Application(name, path / name, environment))
            for role in ("worker", "producer"):
                applications[-1].start(role)
                stack.callback(applications[-1].kill, role)
        wait_for_all(lambda application: application.jobs("ran"), 30, "a first job runs")
        for index, (node, is_kill) in enumerate(schedule, 1):
            report(f"{time.strftime('%T')} fault {index} of {len(schedule)}: {'kill' if is_kill else 'pause'} node {node}")
            (nodes.kill if is_kill else nodes.pause)(node)
            let_run(outage)
            (nodes.restart if is_kill else nodes.resume)(node)
            nodes.wait_ready()
            let_run(2.5)
        for application in applications:
            (application.path / "stop").touch()
        wait_for_all(Application.is_drained, 120, "the queues drain")
        return {application.name: application.outcome() for application in applications}
