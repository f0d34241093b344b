"""Runs the programs of a library, which are in libraries/, and reads their journal (libraries/driver.py)."""
import collections
import contextlib
import dataclasses
import os
import re
import signal
import subprocess
import sys

from harness import ROOT

PROGRAMS = ROOT / "Tests/System/libraries"


def python(name, call):
    """Calls a function of a module. Run as a script, the module would have another name in the client than in the worker."""
    return [sys.executable, "-c", f"import {name}; {name}.{call}"]


def module(words):
    return [sys.executable, "-m", *words.split()]


@dataclasses.dataclass
class Library:
    client: list
    worker: list | None = None
    # How many jobs a kill may leave undone, because of the library's own habits. None: any, as of messages.
    losses_per_kill: int | None = 0
    # Whether there are results in the cluster, to be read again after the last kill.
    has_results: bool = True
    # The one error with which the worker may end when a node dies. It is then started again, as a supervisor would.
    known_end: str | None = None
    # What the worker's log says when one of its processes has ended, though the first one lives.
    child_ended: str | None = None
    # Whether it needs the packages of requirements-older.txt.
    is_older: bool = False


class Load:
    """The client and the worker of one library, with a database and a folder of their own."""

    def __init__(self, library, path, port, database, with_kills, tag=""):
        self.library, self.path, self.with_kills = library, path, with_kills
        self.environment = dict(
            os.environ, LIBRARY_FOLDER=str(path), LIBRARY_PORT=str(port), LIBRARY_DATABASE=str(database),
            LIBRARY_KILLS="yes" if with_kills else "no", PYTHONUNBUFFERED="1", LIBRARY_TAG=tag,
            PYTHONPATH=str(ROOT / ".build-venv/older") if library.is_older else "")
        self.processes, self.restarts, self.failure = {}, 0, None
        self.events = collections.defaultdict(set)
        path.mkdir()
        (path / "journal").touch()
        self.journal_offset = 0
        # The jobs that were accepted before the last kill was over, and those of them that have no result.
        self.owed, self.missing = set(), set()

    def start(self, role):
        with open(self.path / f"{role}.log", "ab") as log:
            # In a group of its own, so that its children can be ended with it.
            self.processes[role] = subprocess.Popen(
                getattr(self.library, role), cwd=PROGRAMS, env=self.environment, process_group=0,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def __enter__(self):
        for role in ("worker", "client") if self.library.worker else ("client",):
            self.start(role)
        return self

    def __exit__(self, *_):
        for process in self.processes.values():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self.processes = {}

    def log(self, role):
        path = self.path / f"{role}.log"
        return path.read_text(errors="replace") if path.exists() else ""

    def fail(self, reason):
        """Keeps the first failure for this library's test, so that the other loads go on."""
        self.failure = self.failure or "\n".join(
            [reason, *(f"--- the end of {role}.log\n{self.log(role)[-2500:]}" for role in self.processes)])

    def look(self):
        """Reads what is new in the journal, and sees whether the processes live."""
        with open(self.path / "journal", "rb") as journal:
            journal.seek(self.journal_offset)
            for line in journal:
                if line.endswith(b"\n"):
                    self.journal_offset += len(line)
                    event, number = line.decode().split()
                    self.events[event].add(int(number))
        for role, process in self.processes.items():
            if process.poll() is None or self.failure:
                continue
            known_end = self.library.known_end
            if role == "worker" and self.with_kills and known_end and re.search(known_end, self.log(role)[-1000:]):
                self.restarts += 1
                self.start(role)
            else:
                self.fail(f"the {role} has ended with status {process.returncode}")

    def next_job(self):
        return max(self.events["accepted"], default=-1) + 1

    def finished(self):
        return self.events["done"] | self.events["kept"]
