"""Runs one job and reaps its detached servers, so that their CPU time counts as the job's.

usage: supervisor.py normal|idle COMMAND...    (as the leader of a new session)
"""
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import sys

PR_SET_CHILD_SUBREAPER = 36


def lower_priority() -> None:
    os.nice(19)
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    # With autogroups, a process's priority only counts within its session. See sched(7).
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("19")


def main(priority: str, *command: str) -> int:
    if priority == "idle":
        lower_priority()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # Outlive the job's cleanup. The job would inherit SIG_IGN, but doesn't inherit a handler.
    signal.signal(signal.SIGINT, lambda *_: None)
    job = subprocess.Popen(command)
    while True:
        pid, status = os.wait()
        if pid == job.pid:
            job.returncode = os.waitstatus_to_exitcode(status)
            return job.returncode if job.returncode >= 0 else 128 - job.returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
