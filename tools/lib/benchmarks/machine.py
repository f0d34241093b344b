"""The hardware and software that a run was measured on."""
import os
import pathlib
import platform
import re
import subprocess
import tempfile
import time

import harness

from .rounds import Result


def describe() -> Result:
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    memory = int(re.findall(r"MemTotal:\s+(\d+)", pathlib.Path("/proc/meminfo").read_text())[0])
    system = re.search(r'PRETTY_NAME="(.*)"', pathlib.Path("/etc/os-release").read_text())
    disk = subprocess.run(["df", "--output=fstype", tempfile.gettempdir()], capture_output=True,
                          text=True).stdout.split()[-1]
    redis = subprocess.run(["redis-server", "--version"], capture_output=True, text=True).stdout
    if not redis.startswith("Redis "):
        raise SystemExit(f"the first redis-server on the PATH is not Redis ({redis.strip()}): move its folder to the end")
    # The program's commit, which need not be the one that is checked out.
    version = subprocess.run([harness.MARTLET, "--version"], capture_output=True, text=True, check=True).stdout
    commit = re.search(r"commit (\w+)", version)
    return {"cpu": model[1] if model else platform.machine(), "cores": os.cpu_count(),
            "memory_gib": round(memory / 2**20, 1), "system": system[1] if system else "Linux",
            "kernel": platform.release(), "file_system": disk,
            "redis": re.findall(r"v=(\S+)", redis)[0], "commit": commit[1] if commit else "unknown",
            "date": time.strftime("%Y-%m-%d", time.gmtime())}


def cpu_ticks() -> tuple[int, int]:
    """Non-idle clock ticks of all cores, and the steal time among them."""
    user, nice, system, _, _, irq, softirq, steal = map(int, pathlib.Path("/proc/stat").read_text().split()[1:9])
    return user + nice + system + irq + softirq + steal, steal
