"""Resource usage of server processes, from /proc."""
import os
import pathlib
import re
import time
from collections.abc import Iterable


def cpu_seconds(pids: Iterable[int]) -> float:
    ticks = 0
    for pid in pids:
        fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def precise_cpu_seconds(pid: int) -> float:
    """Includes threads that have ended. The ID is that of `clock_getcpuclockid`, which Python lacks."""
    return time.clock_gettime(~pid << 3 | 2)


def resident_bytes(pid: int) -> int:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) * 1024


def scheduling(pid: int) -> tuple[float, int]:
    """The CPU seconds of a process's live threads, precise to the nanosecond, and how often they have gone to sleep."""
    threads = list(pathlib.Path(f"/proc/{pid}/task").iterdir())
    nanoseconds = sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads)
    sleeps = sum(int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text(), re.MULTILINE)[0]) for thread in threads)
    return nanoseconds / 1e9, sleeps
