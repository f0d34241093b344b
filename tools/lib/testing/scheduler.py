"""Runs jobs concurrently and reports their results and times.

Most system tests wait for timeouts and elections, so several share the cores. Jobs that only compute run at idle
priority and use the CPU time that is left.
"""
import contextlib
import dataclasses
import enum
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence

from . import fresh_machine
from .results import Result, verdict

ROOT = pathlib.Path(__file__).resolve().parents[3]
# The slots share this range. Peer ports are 10,000 higher, which is still below the ephemeral ports.
FIRST_PORT, PORT_COUNT = 11000, 10000
DEFAULT_SLOTS, MAX_SLOTS = 4, 6
IDLE_JOBS = 2
CLEANUP_SECONDS = 60


class Mode(enum.Enum):
    # Takes a slot, with its own range of ports.
    SHARED = enum.auto()
    # Takes two slots. It only computes, but other jobs wait for it, so it can't run at idle priority.
    HEAVY = enum.auto()
    # Runs beside idle jobs only.
    EXCLUSIVE = enum.auto()
    # May be starved for minutes, so it must not depend on a clock.
    IDLE = enum.auto()


@dataclasses.dataclass(eq=False)
class Job:
    name: str
    command: Sequence[str | pathlib.Path]
    # Gives the counts for the job's output. Without it, the job is one test, decided by its exit status.
    read: Callable[[str], Result | None] | None = None
    needs: Sequence["Job"] = ()
    mode: Mode = Mode.SHARED
    # A job that takes longer is considered hung.
    limit_seconds: float = 5400
    # Whether all output is shown immediately. Otherwise only failures are, and the rest when the job ends.
    streams: bool = False
    # Exit statuses that don't by themselves mean failure.
    good_statuses: Sequence[int] = (0,)
    # Jobs that go first if they are part of the run. Unlike `needs`, they don't have to pass.
    after: Sequence["Job"] = ()
    # Whether the job needs the machine's network. Other jobs get their own network namespace where that is permitted.
    uses_network: bool = False
    # Whether the job reuses the products of earlier runs, so that its CPU time says nothing about its cost.
    is_incremental: bool = False
    # The command that installs all that the job needs. Other packages are hidden from it where that is permitted.
    setup: tuple[str, ...] | None = None


@dataclasses.dataclass
class Outcome:
    result: Result
    started: float
    seconds: float = 0
    cpu_seconds: float = 0


class Process:
    """A running job."""

    def __init__(self, job: Job, ports: range | None, logs: pathlib.Path) -> None:
        self.job, self.ports = job, ports
        self._started = time.monotonic()
        self._interrupted: float | None = None
        self._output = ""
        self._shown = 0
        environment = dict(os.environ, PYTHONDONTWRITEBYTECODE="1")
        if ports:
            environment.update(TEST_PORTS=f"{ports.start}-{ports.stop}")
        path = logs / (re.sub(r"[^\w.]+", "-", job.name) + ".log")
        launcher = fresh_machine.launcher(job.setup, logs) if job.setup else []
        with path.open("wb") as log:
            self._process = subprocess.Popen(
                [sys.executable, pathlib.Path(__file__).with_name("supervisor.py"),
                 "idle" if job.mode is Mode.IDLE else "normal", "host" if job.uses_network else "private", *launcher, *job.command],
                cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self._log = path.open(errors="replace")

    def interrupt(self) -> None:
        """Acts like Ctrl-C, which lets a test stop its servers."""
        if self._interrupted is None:
            self._interrupted = time.monotonic()
            self._signal(signal.SIGINT)

    def poll(self) -> Outcome | None:
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        now = time.monotonic()
        self._output += self._log.read()
        if self.job.streams or not pid:
            self._show_progress()
        if not pid:
            if now - self._started > self.job.limit_seconds:
                self.interrupt()
            if self._interrupted is not None and now - self._interrupted > CLEANUP_SECONDS:
                self._signal(signal.SIGKILL)
            return None
        self._log.close()
        code = self._process.returncode = os.waitstatus_to_exitcode(status)
        code = 0 if code in self.job.good_statuses else code
        result = verdict(self.job.read(self._output) if self.job.read else Result(int(code == 0)), code, self._output)
        outcome = Outcome(result, self._started, now - self._started, usage.ru_utime + usage.ru_stime)
        if self._interrupted is not None:
            result.failures.append(f"interrupted after {self._interrupted - self._started:.0f} s")
        if not self.job.streams:
            print(f"\n== {self.job.name}\n{self._output.rstrip()}")
        print(f"{'FAILED' if result.failures else '=='} {self.job.name}: {result}; "
              f"{outcome.seconds:.0f} s, CPU {outcome.cpu_seconds:.0f} s", flush=True)
        return outcome

    def _show_progress(self) -> None:
        end = self._output.rfind("\n") + 1
        for line in self._output[self._shown:end].splitlines():
            if self.job.streams or re.match(r"(\S+::.* )?FAILED |✘", line):
                print(line, flush=True)
        self._shown = end

    def _signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)


class Scheduler:
    """Starts jobs in their order, as soon as their prerequisites have passed and a slot is free."""

    def __init__(self, jobs: Sequence[Job], slots: int, logs: pathlib.Path,
                 on_outcome: Callable[[Job, Outcome], None] = lambda *_: None) -> None:
        width = PORT_COUNT // max(slots, DEFAULT_SLOTS) // 100 * 100
        self._slots = [range(first, first + width) for first in range(FIRST_PORT, FIRST_PORT + slots * width, width)]
        self._logs = logs
        self._on_outcome = on_outcome
        self._waiting = list(jobs)
        self._running: list[Process] = []
        self._outcomes: dict[Job, Outcome] = {}
        self._is_cancelled = False

    def cancel(self) -> None:
        self._is_cancelled = True

    def cancel_on_signals(self) -> None:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, lambda *_: self.cancel())

    def run(self) -> dict[Job, Outcome]:
        """The outcomes of the jobs that ran."""
        try:
            has_freed_slot = True
            while True:
                if has_freed_slot and not self._is_cancelled:
                    self._start_ready_jobs()
                has_freed_slot = False
                if not self._running:
                    return self._outcomes
                time.sleep(0.1)
                for process in list(self._running):
                    if self._is_cancelled:
                        process.interrupt()
                    if outcome := process.poll():
                        self._running.remove(process)
                        self._outcomes[process.job] = outcome
                        self._on_outcome(process.job, outcome)
                        has_freed_slot = True
        finally:
            for process in self._running:
                process.interrupt()

    def _is_pending(self, job: Job) -> bool:
        """Whether the job is running or can still start."""
        if job in self._waiting:
            return all(self._has_passed(need) or self._is_pending(need) for need in job.needs)
        return any(process.job is job for process in self._running)

    def _has_passed(self, job: Job) -> bool:
        return job in self._outcomes and not self._outcomes[job].result.failures

    def _width(self, job: Job) -> int:
        """How many slots the job takes."""
        count = len(self._slots)
        return {Mode.IDLE: 0, Mode.SHARED: 1, Mode.HEAVY: min(2, count), Mode.EXCLUSIVE: count}[job.mode]

    def _start_ready_jobs(self) -> None:
        # Later jobs don't overtake one that waits for several slots, or it would have to wait for all of them.
        is_reserved = False
        for job in list(self._waiting):
            if not all(map(self._has_passed, job.needs)) or any(map(self._is_pending, job.after)):
                continue
            free = [ports for ports in self._slots if all(process.ports != ports for process in self._running)]
            taken = sum(self._width(process.job) for process in self._running)
            if job.mode is Mode.IDLE:
                can_start = sum(process.job.mode is Mode.IDLE for process in self._running) < IDLE_JOBS
            else:
                can_start = not is_reserved and taken + self._width(job) <= len(self._slots)
                is_reserved |= not can_start
            if can_start:
                self._waiting.remove(job)
                self._running.append(Process(job, None if job.mode is Mode.IDLE else free[0], self._logs))


def report(jobs: Sequence[Job], outcomes: dict[Job, Outcome], allows_skips: bool, more_failures: Sequence[str] = ()) -> int:
    """Prints times, skips, failures and the line of counts; returns the exit status."""
    total = Result(failures=list(more_failures))
    begin = min((outcome.started for outcome in outcomes.values()), default=time.monotonic())
    print("\n start   wall    CPU  (seconds)")
    for job, outcome in sorted(outcomes.items(), key=lambda item: item[1].started):
        print(f"{outcome.started - begin:6.0f} {outcome.seconds:6.0f} {outcome.cpu_seconds:6.0f}  {job.name}")
        total.passed += outcome.result.passed
        total.failures += [f"{job.name}: {text}" for text in outcome.result.failures]
        total.skips += [f"{job.name}: {text}" for text in outcome.result.skips]
    print(f"{time.monotonic() - begin:13.0f} {sum(outcome.cpu_seconds for outcome in outcomes.values()):6.0f}  total\n")
    if len(outcomes) < len(jobs):
        total.failures.append(f"{len(jobs) - len(outcomes)} of {len(jobs)} jobs were not started")
    if total.skips and not allows_skips:
        total.failures.append("tests were skipped, which --no-skips forbids")
    if not total.passed and not total.failures:
        total.failures.append("no test ran")
    for text in total.skips:
        print(f"SKIPPED {text}")
    for text in total.failures:
        print(f"FAILED {text}")
    print(total)
    return 1 if total.failures else 0


def run(jobs: Sequence[Job], slots: int, logs: pathlib.Path, allows_skips: bool) -> int:
    """Runs the jobs as this program's main task; returns the exit status."""
    scheduler = Scheduler(jobs, slots, logs)
    scheduler.cancel_on_signals()
    return report(jobs, scheduler.run(), allows_skips)
