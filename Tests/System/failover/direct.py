"""Workers that block in BRPOP, without a proxy, must not be given a job once they or their node have gone."""
import contextlib
import dataclasses
import os
import pathlib
import time
from collections.abc import Callable, Iterator, Sequence

import harness
from messages import slot_leaders

from failover.experiment import Application

LIBRARIES = ("Celery", "Sidekiq", "Huey")
KILLED_IDLE, STOPPED_NODE, KILLED_BUSY = "Idle worker killed", "Worker's node stopped", "Busy worker killed"
# None of the libraries keeps a job in the server while it runs, so KILLED_BUSY is only measured.
JUDGED = (KILLED_IDLE, STOPPED_NODE)
FAULTS = (*JUDGED, KILLED_BUSY)
# More than Sidekiq's ten threads, each of which blocks.
BURST = 12
# The nodes of the worker and of the producer, counted from the database's leader.
PLACEMENTS = {"a follower, the producer at the leader": (1, 0), "a follower, the producer at the other one": (2, 1), "the leader": (0, 1)}
# A worker is idle once it has run no job for this long.
QUIET_SECONDS = 0.5


@dataclasses.dataclass
class Count:
    accepted: int
    lost: int


class Run:
    """One library. Its producer enqueues a job for each byte that arrives through the FIFO `requests`."""

    def __init__(self, name: str, database: int, nodes: harness.LocalCluster, path: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.database, self.nodes, self.stack = database, nodes, stack
        self.application = Application(name, path, {"FAILOVER_SENTINELS": "", "FAILOVER_DATABASE": str(database), "FAILOVER_INTERVAL": "0"})
        os.mkfifo(path / "requests")
        self.requests = stack.enter_context(open(path / "requests", "r+b", buffering=0))
        self.pushed = 0
        # The numbers of the jobs that were pushed after each kind of fault.
        self.jobs: dict[str, set[str]] = {fault: set() for fault in FAULTS}
        stack.callback(self.kill_all)

    def kill_all(self) -> None:
        for role in list(self.application.processes):
            self.kill(role)

    def kill(self, role: str) -> None:
        self.application.kill(role)
        del self.application.processes[role]

    def start(self, role: str, node: int) -> None:
        self.application.environment.update(
            FAILOVER_URL=f"redis://127.0.0.1:{self.nodes.nodes[node - 1]['plain_port']}/{self.database}", FAILOVER_FIRST_JOB=str(self.pushed))
        self.application.start(role)

    def push(self, count: int, fault: str) -> set[str]:
        self.requests.write(b"." * count)
        numbers = {str(number) for number in range(self.pushed, self.pushed + count)}
        self.pushed += count
        self.jobs[fault] |= numbers
        harness.wait_until(lambda: numbers <= {*self.application.jobs("accepted"), *self.application.jobs("raised")}, 10,
                           f"{self.application.name} enqueues")
        return numbers

    def start_idle_worker(self, node: int, last_fault: str) -> None:
        """Starts a worker, and waits until it has emptied the queue: a job that was pushed last has run."""
        self.start("worker", node)
        probes: set[str] = set()

        def has_run_probe() -> bool:
            # The last fault may still swallow a probe.
            probes.update(self.push(1, last_fault))
            time.sleep(QUIET_SECONDS)
            return bool(probes & set(self.application.jobs("ran")))

        harness.wait_until(has_run_probe, 20, f"{self.application.name}'s worker runs a job")
        journal = self.application.path / "journal"
        harness.wait_until(lambda: time.time() - journal.stat().st_mtime > QUIET_SECONDS, 20, "the worker is idle")

    def kill_idle_worker(self, node: int) -> None:
        # The worker's sockets are closed when `kill` returns.
        self.kill("worker")
        self.push(BURST, KILLED_IDLE)
        self.start_idle_worker(node, KILLED_IDLE)

    def stop_node(self, node: int) -> None:
        self.nodes.pause(node)
        self.push(BURST, STOPPED_NODE)
        # A node that resumed would still deliver the replies that it was sent.
        self.nodes.kill(node)
        self.kill("worker")
        self.nodes.restart(node)
        self.nodes.wait_ready()
        self.start_idle_worker(node, STOPPED_NODE)

    def kill_busy_worker(self, node: int) -> None:
        hold = self.application.path / "hold"
        hold.touch()
        self.push(1, KILLED_BUSY)
        time.sleep(QUIET_SECONDS)
        self.kill("worker")
        hold.unlink()
        # The probes find no worker, as after the kill of an idle one.
        self.start_idle_worker(node, KILLED_IDLE)

    def counts(self) -> dict[str, Count]:
        accepted, ran = set(self.application.jobs("accepted")), set(self.application.jobs("ran"))
        return {fault: Count(len(jobs & accepted), len(jobs & accepted - ran)) for fault, jobs in self.jobs.items()}


def run(path: pathlib.Path, names: Sequence[str], kills: int, report: Callable[[str], None]) -> Iterator[tuple[str, dict[str, Count]]]:
    """Each library's worker and producer take each of PLACEMENTS in turn. Journals and logs stay in `path`."""
    with harness.cluster(3) as nodes:
        nodes.hold_leaders()
        for database, name in enumerate(names):
            with contextlib.ExitStack() as stack:
                library = Run(name, database, nodes, path / name, stack)
                for placement, offsets in PLACEMENTS.items():
                    report(f"{time.strftime('%T')} {name}'s worker at {placement}")
                    # The last fault has moved leaders.
                    nodes.wait_settled()
                    leader = slot_leaders(nodes)(database * 1024)
                    node, producer_node = ((leader - 1 + offset) % 3 + 1 for offset in offsets)
                    library.start("producer", producer_node)
                    library.start_idle_worker(node, KILLED_IDLE)
                    for _ in range(kills):
                        library.kill_idle_worker(node)
                    library.kill_busy_worker(node)
                    library.stop_node(node)
                    library.kill_all()
                yield name, library.counts()
