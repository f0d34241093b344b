#!/usr/bin/env python3
"""Each fault of tools/partitions strikes a real cluster, is felt, and leaves every answer right.

With --long, faults are drawn and combined for an hour instead (MARTLET_TEST_SECONDS says for how long). Needs root; skipped
without.
"""
import concurrent.futures
import errno
import itertools
import os
import random
import select
import socket
import sys
import time
from types import SimpleNamespace

from deliveries import Subscription
from harness import LONG, OPTIONS, ROOT, Suite, folder, wait_until

sys.path.append(str(ROOT / "tools/lib"))
from partitions import network, schedule, servers, subscribers, world  # noqa: E402
from partitions.faults import FAULTS  # noqa: E402
from partitions.report import Report  # noqa: E402

NODES = 5
SECONDS = int(OPTIONS.get("MARTLET_TEST_SECONDS", "3600"))
PROBE_PORT = 5000
# Those that are soon judged: nothing in them has to expire first.
KINDS = "register,counter,hash,several,transactions,once"

suite = Suite("partitions")


class Probes:
    """A socket on each host, to see what reaches whom."""

    def __init__(self, nodes):
        self.hosts = [network.CLIENTS, *nodes]
        self.sockets = {host: network.inside(host, self._open, host) for host in self.hosts}

    @staticmethod
    def _open(host):
        made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        made.bind((network.address_of(host), PROBE_PORT))
        return made

    def send(self, source, target, size=1):
        self.sockets[source].sendto(bytes([source]) * size, (network.address_of(target), PROBE_PORT))

    def arrived(self, patience=0.0):
        """The pairs (from, to) of what has arrived since."""
        found = []
        while ready := select.select(list(self.sockets.values()), [], [], patience)[0]:
            for host, one in self.sockets.items():
                if one in ready:
                    found.append((one.recv(1 << 16)[0], host))
        return found

    def sizes(self, target):
        """The sizes of what has arrived at a host since, in that order."""
        found = []
        while select.select([self.sockets[target]], [], [], 0)[0]:
            found.append(len(self.sockets[target].recv(1 << 16)))
        return found

    def lost(self):
        """The pairs between which nothing arrives."""
        pairs = set(itertools.permutations(self.hosts, 2))
        for pair in pairs:
            self.send(*pair)
        # What isn't lost arrives, however busy the machine is; the rest would have come by then.
        found = set()
        quiet = 0
        while quiet < 3:
            new = set(self.arrived(0.1))
            quiet = 0 if new else quiet + 1
            found |= new
        return pairs - found


class Struck:
    """A fault for the length of a `with`."""

    def __init__(self, made, name, seed=1):
        self.world = made
        self.entry = schedule.Planned(name, FAULTS[name](made.nodes, random.Random(seed)), 0, 0)

    def __enter__(self):
        self.world.begin(self.entry)
        return self.entry.fault

    def __exit__(self, *_):
        self.world.finish(self.entry)


# How many of the 20 pairs of five nodes are cut.
CUTS = {"isolate": 8, "halves": 12, "one-way": 4, "bridge": 8, "ring": 10, "alone": 20, "no-clients": 2}


@suite.test_each(*CUTS)
def cut(name, made, probes):
    """cuts as many ways through the network as it should, and nothing is cut afterwards"""
    with Struck(made, name):
        lost = probes.lost()
        assert len(lost) == CUTS[name], lost
        assert all((network.CLIENTS in pair) == (name == "no-clients") for pair in lost), lost
    assert not probes.lost()


@suite.test
def one_link(made, probes):
    """one-link: two nodes lose UDP, or TCP"""
    found = set()
    for seed in range(8):
        with Struck(made, "one-link", seed) as fault:
            assert len(probes.lost()) == (2 if fault.protocol == "udp" else 0), fault.target
            found.add(fault.protocol)
            if fault.protocol == "tcp":
                assert not network.inside(fault.pair[0], connects, fault.pair[1]), fault.target
        if len(found) == 2:
            return
    raise AssertionError(f"only {found}")


def connects(node):
    """Whether another host can open a connection to a node's listener for others."""
    try:
        with socket.create_connection((network.address_of(node), servers.PEER_PORT), timeout=0.5):
            return True
    except OSError:
        return False


@suite.test
def loss(made, probes):
    """loss: some packets are lost, and others aren't"""
    with Struck(made, "loss"):
        for _ in range(200):
            probes.send(1, 2)
        assert 0 < len(probes.arrived(0.5)) < 200


@suite.test
def delay(made, probes):
    """delay: nothing comes sooner than it may"""
    with Struck(made, "delay") as fault:
        begin = time.monotonic()
        probes.send(fault.node, fault.others()[0])
        wait_until(probes.arrived, 10, "a packet arrives")
        assert time.monotonic() - begin >= fault.milliseconds / 2000


@suite.test
def disorder(made, probes):
    """disorder: some packets arrive twice, and some after later ones"""
    with Struck(made, "disorder", seed=5):
        sent, sizes = list(range(1, 101)), []
        for size in sent:
            probes.send(1, 2, size)

        def is_disordered():
            sizes.extend(probes.sizes(2))
            is_late = any(one > other for one, other in itertools.pairwise(sizes))
            return set(sizes) == set(sent) and len(sizes) > len(sent) and is_late
        wait_until(is_disordered, 10, lambda: f"all arrive, some twice and some late: {sizes}")


@suite.test
def slow_link(made, probes):
    """slow-link: a lot takes its time"""
    with Struck(made, "slow-link") as fault:
        begin, target, sizes = time.monotonic(), fault.others()[0], []

        # The link drops what doesn't fit its buffer, which the node's own packets can fill.
        def has_carried_enough():
            for _ in range(50):
                probes.send(fault.node, target, 1000)
            sizes.extend(probes.sizes(target))
            return sizes.count(1000) >= fault.kilobytes
        wait_until(has_carried_enough, 10, lambda: f"{fault.kilobytes} kB arrive, not {len(sizes)}")
        assert time.monotonic() - begin >= 1
    probes.arrived(0.5)


@suite.test
def resets(made, probes):
    """resets: open connections break"""
    with Struck(made, "resets") as fault:
        with network.inside(network.CLIENTS, socket.create_connection,
                            (network.address_of(fault.node), servers.CLUSTER_PORT), 5) as client:
            try:
                assert client.recv(1) == b"", "nobody has asked for anything"
            except ConnectionResetError:
                pass


@suite.test_each("kill", "pause", "restart", "power-cut")
def down(name, made, probes):
    """nodes that are struck don't answer, and all do so afterwards"""
    with Struck(made, name) as fault:
        for node in fault.down():
            assert network.inside(node, servers.ask, "/livez")[0] == 0, f"node {node} answers"
    made.wait_well()


@suite.test
def clock(made, probes):
    """clock: the node's time of day jumps, and no other's"""
    def hours(node):
        reply = wait_until(lambda: network.inside(
            network.CLIENTS, servers.talk, network.address_of(node), "TIME"), 20, f"node {node} answers")
        return round((int(reply.split(b"\r\n")[2]) - time.time()) / 3600, 2)
    with Struck(made, "clock", seed=5) as fault:
        assert hours(fault.node) == round(fault.seconds / 3600, 2), fault.target
        assert hours(fault.others()[0]) == 0
    assert hours(fault.node) == 0


@suite.test
def slow_disk(made, probes):
    """slow-disk: a write hangs"""
    with Struck(made, "slow-disk") as fault:
        slowest = 0
        for _ in range(20):
            begin = time.monotonic()
            with open(made.host(fault.node).disk.point / "probe", "wb") as file:
                file.write(b"x")
                os.fsync(file.fileno())
            slowest = max(slowest, time.monotonic() - begin)
            time.sleep(0.01)
        assert slowest > 0.02, f"{slowest} s"


@suite.test
def full_disk(made, probes):
    """full-disk: there is no room left"""
    with Struck(made, "full-disk") as fault:
        try:
            (made.host(fault.node).disk.point / "probe").write_bytes(bytes(1 << 20))
        except OSError as error:
            assert error.errno == errno.ENOSPC
        else:
            raise AssertionError("there is room")
    made.wait_well()


def same_schedule():
    """the same seed gives the same schedule, and another one another"""
    def told(seed):
        return [(entry.name, entry.fault.target, entry.begin, entry.end) for entry in schedule.plan(seed, 300, NODES)]
    assert told(1) == told(1) != told(2)
    assert {name for name, *_ in told(1)} == set(FAULTS) - {"remove", "split", "zone", "flip-bit", "truncate", "lost-tail", "freeze",
                                                            "clocks", "rollback"}


def late_departure():
    """a node that leaves long after its removal was requested may close its subscribers, but not once it has joined again"""
    def fault(name, node, begin, end):
        return begin, end, schedule.Planned(name, SimpleNamespace(node=node, is_asked=True), begin, end)
    traffic = SimpleNamespace(addresses=range(NODES), subscriptions=[Subscription((network.address_of(5), 6379), 0, 35)])
    faults = [fault("remove", 5, 14, 20), fault("isolate", 4, 26, 30)]
    assert not subscribers.needless_disconnects(traffic, faults, [(36, 5)])
    assert subscribers.needless_disconnects(traffic, faults, [(22, 5)])


def long_run():
    """faults come and go for long, and every answer is right"""
    seed = random.randrange(100000)
    print(f"       tools/partitions --seconds {SECONDS} --seed {seed}", flush=True)
    with folder() as path:
        report = Report(*world.run(NODES, SECONDS, seed, "martlet", "sync", [], tell=lambda line: None, keep=path), "")
        assert report.is_right, report.text()
    print(report.text())


def zone():
    """nine nodes lose a zone, and its readers stay within their bound; a planted bug is caught"""
    def violations(bug):
        with concurrent.futures.ProcessPoolExecutor(1) as other:
            return other.submit(lose_zone, bug).result()
    assert violations(None) == []
    assert any("was acknowledged" in fault["text"] for fault in violations("freshness-unanswered"))


def lose_zone(bug):
    return world.run(9, 20, 1, "martlet", "sync", ["zone"], KINDS, tell=lambda line: None, bug=bug, lengths=(3, 8))[1]["violations"]


def lose_power():
    """The verdict on a cluster with durability = "periodic" of which all nodes lose their power.

    What was just synced is kept, so there may be nothing lost; then it is tried again.
    """
    for seed in range(1, 6):
        outcome = world.run(3, 5, seed, "martlet", "periodic", ["power-cut"], "register,counter", tell=lambda line: None,
                            lengths=(0.5, 0.5), pauses=(0.5, 0.5))[1]
        outcome["violations"] = [fault for fault in outcome["violations"] if "subscriber" not in fault["text"]]
        if outcome["violations"]:
            break
    return outcome


def lose_power_beside_periodic_databases():
    """The verdict on the `sync` databases. Their fsyncs cover the periodic ones too, so those lose a write only by chance."""
    return world.run(3, 8, 1, "martlet", "mixed", ["power-cut"], KINDS, tell=lambda line: None, lengths=(0.5, 0.5), pauses=(1, 2))[1]


def move_copies():
    """Which nodes have left a cluster and joined again while others were killed and cut off, and the verdict."""
    # A slow machine may finish no removal in a short run. A run that shows anything wrong is never repeated.
    for scale in (1, 2, 4):
        made, outcome, _ = world.run(NODES, 30 * scale, 1, "martlet", "sync", ["remove", "kill", "isolate"], KINDS,
                                     tell=lambda line: None, lengths=(3 * scale, 8 * scale), pauses=(2 * scale, 4 * scale))
        if made.renewed or made.ends or outcome["violations"]:
            break
    return made.renewed, made.ends, outcome


def live():
    """A cluster on which each fault strikes once, under load."""
    with folder() as path, world.world(path, NODES, "martlet", "sync") as made:
        workload = world.Workload(made.target, 1, path, KINDS)
        workload.wait_busy()
        suite.check_all(made, Probes(made.nodes))
        made.wait_well()
        return workload.settle()


def main():
    with folder() as path:
        reason = world.obstacle(path)
    if reason:
        suite.skip_all(reason)
    whole = Suite("partitions")
    whole.test(same_schedule)
    whole.test(late_departure)
    if LONG:
        whole.test(zone)
        whole.test(long_run)
    else:
        # Each in a network of its own, which a process moves into.
        with concurrent.futures.ProcessPoolExecutor(1) as other, concurrent.futures.ProcessPoolExecutor(1) as third:
            powerless = other.submit(lose_power)
            mixed = other.submit(lose_power_beside_periodic_databases)
            moved = third.submit(move_copies)
            outcome = live()

        @whole.test
        def every_answer():
            """every answer was right, whatever was broken"""
            assert outcome["done"] > 100 and not outcome["violations"], outcome

        @whole.test
        def remove():
            """remove: nodes leave and join again while others are killed and cut off, and every answer is right"""
            renewed, ends, verdict = moved.result()
            assert renewed and not ends and min(verdict["done"], verdict["deliveries"]) > 100 and not verdict["violations"], moved.result()

        @whole.test
        def periodic():
            """with durability = "periodic", a power cut of all nodes loses confirmed writes, and the verdict shows it"""
            assert powerless.result()["violations"], powerless.result()

        @whole.test
        def periodic_databases():
            """a power cut of all nodes loses no write of a sync database beside periodic ones"""
            assert mixed.result()["done"] and not mixed.result()["violations"], mixed.result()
    whole.check_all()
    whole.end()


if __name__ == "__main__":
    main()
