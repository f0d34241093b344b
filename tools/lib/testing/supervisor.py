"""Runs one job and reaps its detached servers, so that their CPU time counts as the job's.

usage: supervisor.py normal|idle host|private COMMAND...    (as the leader of a new session)
"""
import contextlib
import ctypes
import fcntl
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys

PR_SET_CHILD_SUBREAPER = 36
CAP_NET_ADMIN = 12
CLONE_NEWNET = 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def lower_priority() -> None:
    os.nice(19)
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    # With autogroups, a process's priority only counts within its session. See sched(7).
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("19")


def isolate_network() -> None:
    """Enters a new network namespace with only a loopback interface, if that is permitted.

    A user namespace would permit it to every user, but tests would then see uid 0 without root's rights."""
    # Creating the namespace and configuring it take different capabilities, and a container may grant only the first.
    capabilities = pathlib.Path("/proc/self/status").read_text().partition("CapEff:")[2].split()[0]
    if int(capabilities, 16) >> CAP_NET_ADMIN & 1 and ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:
        with socket.socket() as control:
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        # Tells the job that it may change the network's settings.
        os.environ["TEST_OWN_NETWORK"] = "1"


def main(priority: str, network: str, *command: str) -> int:
    if network == "private":
        isolate_network()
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
