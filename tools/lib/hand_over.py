"""How fast elements go from a client that pushes them to clients that wait for them."""
import csv
import io
import subprocess

import harness


def measure(port: int, worker_count: int, element_count: int) -> float:
    """Elements a second. One client pushes for many workers, so that most of them wait at any time."""
    benchmark = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(port), "-P", "16", "--csv"]
    producer = subprocess.Popen([*benchmark, "-c", "1", "-n", str(10**9), "LPUSH", "jobs", "x" * 64],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        done = subprocess.run([*benchmark, "-c", str(worker_count), "-n", str(element_count), "BLPOP", "jobs", "0"],
                              capture_output=True, text=True, check=True, timeout=300)
    finally:
        harness.end_process(producer)
    with harness.RawClient("127.0.0.1", port) as client:
        client.run("DEL", "jobs")
    return float(next(csv.DictReader(io.StringIO(done.stdout)))["rps"])
