"""Runs `redis-benchmark`, the load generator that is independent of Martlet."""
import csv
import subprocess

from .load_generator import KEYS


def run(port: int, words: tuple[object, ...], requests: int, clients: int, pipeline: int = 1) -> dict[str, float]:
    """The columns of its CSV output, such as `rps` and `p50_latency_ms`. It fails at the first error reply."""
    command = ["redis-benchmark", "-p", port, "-n", requests, "-c", clients, "-P", pipeline, "-r", KEYS, "--csv", *words]
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    rows = list(csv.DictReader(done.stdout.splitlines()))
    if done.returncode or len(rows) != 1:
        raise SystemExit(f"redis-benchmark {words[0]} on port {port}: status {done.returncode}: {done.stderr.strip()}")
    return {name: float(value) for name, value in rows[0].items() if name != "test"}
