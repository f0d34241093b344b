"""Runs `martlet bench`, and defines the default load."""
import json
import subprocess
from typing import NamedTuple

import harness

from .rounds import Result

CLIENTS, KEYS, VALUE_BYTES = 50, 100_000, 64


class Load(NamedTuple):
    """One round."""
    command: str
    clients: int
    pipeline: int
    keys: int
    seconds: float
    warmup: float
    seed: int
    # Requests per second; None is unlimited.
    rate: int | None


def martlet_bench(*words: object) -> Result:
    done = subprocess.run([str(harness.MARTLET), "bench", *map(str, words), "--json"],
                          capture_output=True, text=True)
    if done.returncode:
        raise SystemExit(f"martlet bench {' '.join(map(str, words))}: status {done.returncode}: "
                         f"{done.stderr.strip()}")
    return json.loads(done.stdout)


def cluster_addresses(cluster: harness.LocalCluster) -> str:
    """The argument of `--cluster`."""
    return ",".join(f"{host}:{port}" for host, port in cluster.addresses())
