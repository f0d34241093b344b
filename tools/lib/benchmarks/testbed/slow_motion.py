"""Lets all hosts take turns on one core, like saturated machines in slow motion."""
import contextlib
import os
import pathlib
import struct
import time
from collections.abc import Iterator

import containers
from partitions.servers import compiler

from .hosts import CORES, Hosts

# The clocks jump forward after a load, which must not start an election.
SETTINGS = {"raft.heartbeat": "200ms", "raft.election-timeout": "4s"}
# Keeps the coarse clock, which lags by a tick, from running backwards at the start.
LEAD_NANOSECONDS = 20_000_000


class SlowMotion:
    """Create it before the servers start."""

    def __init__(self, hosts: Hosts) -> None:
        self.hosts, self.control = hosts, hosts.folder / "slow-motion"
        self.control.write_bytes(bytes(16))
        library = hosts.folder / "slow_motion.so"
        containers.run(compiler(), "-O2", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_suffix(".c"), "-ldl")
        hosts.environment |= {"LD_PRELOAD": str(library), "SLOW_MOTION_FILE": str(self.control)}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Slows the event loops' clocks by the number of nodes, so that timers take their usual share of a node's time."""
        with self.hosts.real_time({max(CORES)}), open(self.control, "r+b") as control:
            os.pwrite(control.fileno(), struct.pack("q", len(self.hosts.processes)), 8)
            os.pwrite(control.fileno(), struct.pack("q", time.monotonic_ns() + LEAD_NANOSECONDS), 0)
            try:
                yield
            finally:
                os.pwrite(control.fileno(), bytes(8), 0)
