"""A run: hosts, servers, the workload, faults that come and go, and what is seen of it all."""
import contextlib
import functools
import json
import shutil
import signal
import subprocess
import threading
import time

import containers
import disks
import released_programs
from harness import MARTLET, end_process, folder, wait_until
from partitions import network, periodic_writers, schedule, stale_readers, subscribers, upgrade
from partitions.answers import Answers
from partitions.corruption import Corruptions
from partitions.faults import FAULTS
from partitions.servers import CLUSTER_PORT, PLAIN_PORT, TARGETS, WELL_SECONDS, Host, clock_library, compiler

SAMPLE_SECONDS = 0.1
RESTART_SECONDS = 1
# The longer a run was, the more there is to read and to judge.
SETTLE_SECONDS = 900
DISK_MEGABYTES = 256


def obstacle(path):
    """Why there can be no run here; None when there can."""
    if not MARTLET.exists():
        return f"not built: {MARTLET}"
    if not compiler():
        return "not installed: a C compiler"
    return containers.obstacle(*network.TOOLS) or disks.obstacle(path)


class World:
    """Hosts that run a cluster."""

    def __init__(self, target, hosts, net):
        self.target, self.hosts, self.network = target, hosts, net
        self.nodes = [host.number for host in hosts]
        # What is seen, with times of the monotonic clock in seconds: (time, node, list of shards that it leads from then on,
        # or None), (begin, end, Planned), (time, whether a majority could talk), and (time, node, exit status).
        self.samples, self.faults, self.talks, self.ends = [], [], [], []
        self.active = []
        # The nodes that have left the cluster and were started empty, in their order.
        self.renewed = []
        # The same as (time, node).
        self.departures = []
        # At the end of a run in which copies move.
        self.shard_count = None
        self.corruptions = Corruptions(target)
        # In a run with an upgrade.
        self.versions = None
        self.is_over = threading.Event()

    def host(self, number):
        return self.hosts[number - 1]

    def watch(self):
        def work(number):
            before = None
            while not self.is_over.is_set():
                begin = time.monotonic()
                led = self.target.state(number)
                if led != before:
                    self.samples.append((begin, number, led))
                before = led
                self.is_over.wait(max(0.01, begin + SAMPLE_SECONDS - time.monotonic()))
        for number in self.nodes:
            network.on_host(number, lambda number=number: work(number))

    def note_majority(self):
        can_talk = schedule.majority_can_talk(self.nodes, [entry.fault for entry in self.active])
        self.talks.append((time.monotonic(), can_talk))

    def begin(self, entry):
        entry.began = time.monotonic()
        entry.fault.begin(self)
        self.active.append(entry)
        self.note_majority()

    def finish(self, entry):
        entry.fault.end(self)
        self.active.remove(entry)
        self.faults.append((entry.began, time.monotonic(), entry))
        self.note_majority()

    def revive(self):
        """Starts what has ended by itself, as an operator's system would."""
        self.corruptions.replace_emptied()
        for host in self.hosts:
            statuses = host.ended()
            if statuses and not any(entry.fault.keeps_down(host.number) for entry in self.active):
                if min(statuses) >= 0 and host.was_removed():
                    self.renewed.append(host.number)
                    self.departures.append((time.monotonic(), host.number))
                    shutil.rmtree(host.disk.point / "data")
                # A process that has only just started has no signal handler yet.
                elif not (host.is_upgrading and set(statuses) <= {0, -signal.SIGTERM}):
                    self.ends += [(time.monotonic(), host.number, status) for status in statuses]
                host.stop()
                time.sleep(RESTART_SECONDS)
                host.start()

    def play(self, planned, seconds, workload, tell):
        """Lets the faults come and go, each at its time, as long as there are clients."""
        start = time.monotonic()
        steps = sorted([(entry.begin, True, entry) for entry in planned]
                       + [(entry.end, False, entry) for entry in planned], key=lambda step: step[:2])

        def wait(moment):
            while (left := start + moment - time.monotonic()) > 0:
                workload.check()
                self.revive()
                time.sleep(min(left, SAMPLE_SECONDS))
        for moment, begins, entry in steps:
            wait(moment)
            tell(f"{moment:6.1f} s  {'begins' if begins else 'ends  '}  {entry.name}: {entry.fault.target}")
            (self.begin if begins else self.finish)(entry)
        wait(seconds)

    def wait_well(self):
        def is_well():
            self.revive()
            return not any(host.is_upgrading for host in self.hosts) and self.corruptions.replace_emptied() and self.target.is_well()
        wait_until(is_well, WELL_SECONDS, "the cluster is well")

    def wait_rebuilt(self):
        def is_rebuilt():
            time.sleep(0.5)
            self.revive()
            return not self.target.health()
        wait_until(is_rebuilt, WELL_SECONDS, lambda: f"every replica is intact and has caught up: {self.target.health()}")

    def heal(self):
        for entry in list(self.active):
            with contextlib.suppress(AssertionError, OSError):
                self.finish(entry)


@contextlib.contextmanager
def world(path, count, target, durability, **options):
    """A cluster that runs, in a network that this process moves into."""
    containers.isolate()
    net = network.Network(count)
    images = path / "disks"
    images.mkdir()
    points = [images / f"node-{number}" for number in range(1, count + 1)]
    # In memory, so that only the faults make them slow.
    with containers.in_memory(images), disks.disks(images, points, DISK_MEGABYTES) as made:
        library = clock_library(path)
        hosts = [Host(number, disk, path, library) for number, disk in enumerate(made, 1)]
        result = World(TARGETS[target](hosts, durability, **options), hosts, net)
        try:
            for host in hosts:
                host.start()
            result.target.found()
            result.wait_well()
            result.watch()
            result.note_majority()
            yield result
        finally:
            result.is_over.set()
            result.heal()
            for host in hosts:
                host.stop()
            net.close()


class Workload:
    """`martlet workload` on the clients' host."""

    def __init__(self, target, seed, path, kinds=None, only_cluster=False, options=()):
        self.file = path / "history.jsonl"
        self.errors = open(path / "workload.log", "w+")
        kinds = kinds or target.kinds
        plain_port = PLAIN_PORT if target.has_plain_port and not only_cluster else "none"
        self.process = subprocess.Popen(
            network.command_on(
                network.CLIENTS, MARTLET, "workload", "--nodes", ",".join(target.addresses()), "--cluster-port", CLUSTER_PORT,
                "--plain-port", plain_port, *(("--kinds", kinds) if kinds else ()), "--seed", seed, "--out", self.file, *options),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors, text=True)

    def wait_busy(self):
        """Until clients have got their first answers."""
        def is_busy():
            self.check()
            return self.file.exists() and self.file.stat().st_size > 0
        wait_until(is_busy, WELL_SECONDS, "clients are served")

    def complaints(self):
        """What it has said of itself."""
        self.errors.seek(0)
        return self.errors.read()[-2000:]

    def check(self):
        """Fails when it has ended too soon."""
        status = self.process.poll()
        assert status is None, f"martlet workload ended with status {status}: {self.complaints()}"

    def settle(self, seconds=0):
        """Its verdict after a run of so many seconds, when it has read everything once more."""
        self.check()
        output, _ = self.process.communicate("settle\n", timeout=SETTLE_SECONDS + seconds)
        try:
            return json.loads(output)
        except ValueError:
            raise AssertionError(
                f"martlet workload ended with status {self.process.returncode}: {self.complaints()}") from None


def run(count, seconds, seed, target, durability, faults, kinds=None, only_cluster=False, tell=print, keep=None, bug=None,
        release=None, planned=None, **lengths):
    """A whole run. Returns the world as it was, the workload's verdict, and what clients got.

    The nodes' logs and the whole history stay in the folder `keep`, if there is one. `lengths` are those of `schedule.plan`,
    unless the faults are already `planned`. With a `release`, the cluster starts on it and is upgraded.
    """
    options = {"moves_copies": True} if any(FAULTS[name].moves_copies for name in faults) else {}
    if bug:
        options["allows_debug"] = True
    if "zone" in faults:
        options["has_zones"] = True
    if release:
        options["program"] = released_programs.program_of(release)
    corrupts = any(FAULTS[name].corrupts for name in faults)
    is_mixed = durability == "mixed"
    durability = "sync" if is_mixed else durability
    with contextlib.nullcontext(keep) if keep else folder() as path, world(path, count, target, durability, **options) as made:
        planned = planned or schedule.plan(seed, seconds, count, faults, **lengths)
        if release:
            made.versions = upgrade.FeatureVersions(made.target, release, made.is_over)
            planned = planned + upgrade.plan(seed, seconds, made.nodes)
        if corrupts:
            made.corruptions.prepare()
        databases = ("--databases", periodic_writers.SYNC_DATABASE_COUNT) if is_mixed else ()
        workload = Workload(made.target, seed, path, kinds, only_cluster, databases)
        traffic = readers = writers = None
        try:
            workload.wait_busy()
            if made.target.has_plain_port and not only_cluster:
                traffic = subscribers.start(made.target.addresses(), bug if bug in subscribers.BUGS else None)
                if "zone" in faults:
                    readers = stale_readers.StaleReaders(
                        [(host, PLAIN_PORT) for host in made.target.addresses()], functools.partial(network.on_host, network.CLIENTS),
                        bug if bug in stale_readers.BUGS else None)
            if is_mixed:
                writers = periodic_writers.PeriodicWriters(
                    [(host, PLAIN_PORT) for host in made.target.addresses()], functools.partial(network.on_host, network.CLIENTS))
            made.start = time.monotonic()
            made.play(planned, seconds, workload, tell)
            made.heal()
            made.wait_well()
            if release:
                made.versions.finish()
            for corruption in made.corruptions.done:
                tell(str(corruption))
            if release or corrupts:
                made.wait_rebuilt()
            made.end = time.monotonic()
            if "moves_copies" in options:
                made.shard_count = made.target.shard_count()
                tell(f"{len(made.renewed)} nodes have left and joined again, and there are {made.shard_count} shards")
            tell("all faults are over and the cluster is well: every key is read once more")
            wrong = traffic.finish() + subscribers.needless_disconnects(traffic, made.faults, made.departures) if traffic else []
            wrong += made.corruptions.violations()
            if readers:
                wrong += readers.finish()
                tell(f"{readers.read_count} reads allowed staleness, and {readers.stale_count} of them were stale")
            if writers:
                wrong += writers.finish()
                tell(f"periodic databases acknowledged {writers.write_count} writes, and lost {writers.loss_count}")
            outcome = workload.settle(seconds)
            outcome["violations"] += [{"text": text, "history": []} for text in wrong]
            outcome["deliveries"] = sum(len(each.texts) for each in traffic.subscriptions) if traffic else 0
            made.revive()   # notes who has ended meanwhile
            with open(workload.file) as lines:
                return made, outcome, Answers(lines, made.start, made.end - made.start, count)
        finally:
            if readers:
                readers.finish()
            if writers:
                writers.finish()
            if traffic:
                traffic.close()
            end_process(workload.process)
