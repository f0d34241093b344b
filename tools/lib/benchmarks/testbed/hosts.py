"""Numbered hosts with one server each, their counters and their scheduling."""
import contextlib
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import containers
import harness
from partitions import network
from partitions.servers import PLAIN_PORT

from ..processes import scheduling

CORES = frozenset(os.sched_getaffinity(0))
ETHERNET_HEADER_BYTES = 14


class Usage(NamedTuple):
    """A host's totals. Bytes include IP headers."""
    cpu_seconds: float
    sent_packets: int
    sent_bytes: int
    received_bytes: int


class Hosts:
    def __init__(self, net: network.Network, folder: pathlib.Path) -> None:
        self.network, self.folder = net, folder
        self.environment = dict(os.environ)
        # A command that each server runs under. It must leave the server its process ID.
        self.wrapper: Sequence[str] = ()
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, host: int, *command: object) -> None:
        """The working directory outlives the process, so a second start finds its data."""
        directory = self.folder / str(host)
        directory.mkdir(exist_ok=True)
        with open(directory / "log", "ab") as log:
            self.processes[host] = subprocess.Popen(network.command_on(host, *self.wrapper, *command), cwd=directory, env=self.environment,
                                                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, host: int) -> None:
        harness.end_process(self.processes.pop(host))

    def usage(self, host: int) -> Usage:
        pid = self.processes[host].pid
        counters = [int(field) for field in pathlib.Path(f"/proc/{pid}/net/dev").read_text().split("eth0:")[1].split()[:10]]
        received_bytes, received_packets, *_, sent_bytes, sent_packets = counters
        return Usage(scheduling(pid)[0], sent_packets, sent_bytes - ETHERNET_HEADER_BYTES * sent_packets,
                     received_bytes - ETHERNET_HEADER_BYTES * received_packets)

    def usages(self) -> list[Usage]:
        return [self.usage(host) for host in self.processes]

    def usages_since(self, before: Iterable[Usage]) -> list[Usage]:
        return [Usage._make(end - start for start, end in zip(old, new, strict=True)) for old, new in zip(before, self.usages(), strict=True)]

    @contextlib.contextmanager
    def real_time(self, cores: Iterable[int] = CORES) -> Iterator[None]:
        """Keeps other work on the machine from delaying the servers and the calling thread."""
        self._schedule(os.SCHED_RR, 1, set(cores))
        try:
            yield
        finally:
            self._schedule(os.SCHED_OTHER, 0, set(CORES))

    def _schedule(self, policy: int, priority: int, cores: set[int]) -> None:
        threads = [int(thread) for process in self.processes.values() for thread in os.listdir(f"/proc/{process.pid}/task")]
        for thread in (0, *threads):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(thread, cores)
                os.sched_setscheduler(thread, policy, os.sched_param(priority))


@contextlib.contextmanager
def created(count: int) -> Iterator[Hosts]:
    """Moves this process into a private network for good. The hosts' files are in memory."""
    containers.isolate()
    with contextlib.closing(network.Network(count)) as net, containers.memory() as folder:
        hosts = Hosts(net, folder)
        try:
            yield hosts
        except Exception:
            for log in sorted(folder.glob("*/log")):
                print(f"host {log.parent.name}:", *log.read_text().splitlines()[-3:], sep="\n  ", file=sys.stderr)
            raise
        finally:
            for process in hosts.processes.values():
                process.kill()
            for process in hosts.processes.values():
                process.wait()


def connect(host: int, port: int = PLAIN_PORT, database: int = 0) -> harness.RawClient:
    """A client that runs on the server's own host."""
    client = network.inside(host, harness.RawClient, network.address_of(host), port, 30)
    assert client, f"cannot connect to port {port} of host {host}"
    if database:
        expect_ok(client, "SELECT", database)
    return client


def expect_ok(client: harness.RawClient, *words: object) -> None:
    reply = client.run(*words)
    assert reply == b"+OK\r\n", f"{words[0]}: {reply!r}"
