"""Valkey as a peer of tools/bench. Debian 12 has none, so its rows are measured only where `valkey-server` is on the PATH."""
import contextlib
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence

import harness

PROGRAM = "valkey-server"


def version() -> str | None:
    """None if it isn't installed."""
    if shutil.which(PROGRAM) is None:
        return None
    found = re.search(r"v=(\S+)", subprocess.run([PROGRAM, "--version"], capture_output=True, text=True, check=True).stdout)
    return found[1] if found else None


@contextlib.contextmanager
def running(options: Sequence[str], replica_count: int, program: str = PROGRAM) -> Iterator[tuple[int, list[int]]]:
    """A primary whose replicas follow it, all with the same options; yields its port and the pids of all."""
    with contextlib.ExitStack() as stack:
        port, pid = stack.enter_context(harness.redis_server(*options, "--repl-diskless-sync-delay", "0", program=program))
        pids = [pid]
        for _ in range(replica_count):
            pids.append(stack.enter_context(harness.redis_server(*options, "--replicaof", "127.0.0.1", str(port), program=program))[1])
        with harness.RawClient("127.0.0.1", port) as client:
            harness.wait_until(lambda: client.run("INFO", "replication").count(b"state=online") == replica_count, 30,
                               "Valkey's replicas follow")
        yield port, pids
