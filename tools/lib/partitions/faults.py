"""The faults. Each draws whom it strikes from the seed, begins, and ends; `says` explains it to whoever looks at the report.

Faults of different lanes can go on at the same time; within a lane there is one after the other.
"""
import itertools
import signal
import threading
import time

from harness import MARTLET
from partitions.corruption import FILES, NEWEST
from partitions.network import CLIENTS, double, rule, zone_of
from partitions.slow_links import Link


class Fault:
    lane = "cuts"
    says = ""
    least_nodes = 2
    # Whether it needs a Martlet cluster with fewer copies than nodes. Such a fault strikes only when it is named.
    moves_copies = False
    # Whether it changes Martlet's files. Such a fault, too, strikes only when it is named.
    corrupts = False
    # Whether it stops a node's clocks, by which clients' staleness bounds are measured. The same holds for such a fault.
    stops_clocks = False
    # Whether it strikes only when it is named for another reason: it weakens a check, or needs intact peers.
    is_optional = False

    def __init__(self, nodes, random):
        self.nodes = nodes
        self.target = "all nodes"
        self.draw(random)

    def draw(self, random):
        """Chooses whom it strikes: one node, unless a fault says otherwise."""
        self.node = random.choice(self.nodes)
        self.target = f"node {self.node}"

    def others(self):
        return [node for node in self.nodes if node != self.node]

    def cuts(self):
        """The pairs of nodes (from, to) between which nothing arrives."""
        return set()

    def down(self):
        """The nodes that can't serve meanwhile."""
        return set()

    def keeps_down(self, node):
        """Whether a node that has exited stays down until the fault ends."""
        return node in self.down()

    def begin(self, world):
        world.network.set(self, [rule(*pair, "DROP") for pair in sorted(self.cuts())])

    def end(self, world):
        world.network.clear(self)


def both_ways(pairs):
    return {pair for one, other in pairs for pair in ((one, other), (other, one))}


def between(one, other):
    return both_ways(itertools.product(one, other))


class Isolate(Fault):
    says = "The node and the others can't reach each other."

    def cuts(self):
        return between([self.node], self.others())


class Halves(Fault):
    says = "The nodes are split into two groups that can't reach each other."
    least_nodes = 3

    def draw(self, random):
        mixed = random.sample(self.nodes, len(self.nodes))
        self.groups = sorted(mixed[:len(mixed) // 2]), sorted(mixed[len(mixed) // 2:])
        self.target = " | ".join(" ".join(map(str, group)) for group in self.groups)

    def cuts(self):
        return between(*self.groups)


class OneWay(Fault):
    says = "What the node sends to the others is lost, but it still hears them; or the other way round."

    def draw(self, random):
        super().draw(random)
        self.is_deaf = random.random() < 0.5
        self.target += " hears nobody" if self.is_deaf else " isn't heard"

    def cuts(self):
        return {(other, self.node) if self.is_deaf else (self.node, other) for other in self.others()}


class Bridge(Fault):
    says = "Two groups can't reach each other, but one node in the middle reaches both."
    least_nodes = 3

    def draw(self, random):
        self.node, *rest = random.sample(self.nodes, len(self.nodes))
        self.groups = sorted(rest[:len(rest) // 2]), sorted(rest[len(rest) // 2:])
        one, other = (" ".join(map(str, group)) for group in self.groups)
        self.target = f"{one} – {self.node} – {other}"

    def cuts(self):
        return between(*self.groups)


class Ring(Fault):
    says = "Each node reaches only its two neighbours in a ring."
    least_nodes = 4

    def draw(self, random):
        self.ring = random.sample(self.nodes, len(self.nodes))
        self.target = " – ".join(map(str, self.ring + self.ring[:1]))

    def cuts(self):
        neighbours = both_ways(zip(self.ring, self.ring[1:] + self.ring[:1]))
        return set(itertools.permutations(self.nodes, 2)) - neighbours


class Alone(Fault):
    says = "No node reaches any other."

    def draw(self, random):
        pass

    def cuts(self):
        return set(itertools.permutations(self.nodes, 2))


class OneLink(Fault):
    says = "Two nodes keep one of their two links: TCP carries their data, UDP tells who is alive."

    def draw(self, random):
        self.pair = sorted(random.sample(self.nodes, 2))
        self.protocol = random.choice(["tcp", "udp"])
        self.target = f"{self.pair[0]} – {self.pair[1]}, no {self.protocol.upper()}"

    def cuts(self):
        # Without UDP they still have what a majority needs.
        return both_ways([self.pair]) if self.protocol == "tcp" else set()

    def begin(self, world):
        world.network.set(self, [rule(*pair, "DROP", self.protocol) for pair in sorted(both_ways([self.pair]))])


class NoClients(Fault):
    says = "Clients can't reach the node; the other nodes can."

    def begin(self, world):
        world.network.set(self, [rule(CLIENTS, self.node, "DROP"), rule(self.node, CLIENTS, "DROP")])


class Loss(Fault):
    lane = "weather"
    says = "Some of the packets between the nodes are lost."

    def draw(self, random):
        self.percent = random.choice([5, 10, 20, 30])
        self.target = f"{self.percent} % of all"

    def begin(self, world):
        world.network.set(self, [rule(*pair, "DROP", share=self.percent / 100) for pair in itertools.permutations(self.nodes, 2)])


class Delay(Fault):
    lane = "weather"
    says = "What the node and the others send each other arrives late, now more and now less."

    def draw(self, random):
        super().draw(random)
        self.milliseconds = random.choice([5, 20, 50, 100])
        self.seed = random.getrandbits(32)
        self.target += f", {self.milliseconds} ms"

    def link(self, seed):
        return Link(delay=self.milliseconds / 1000, jitter=self.milliseconds / 2000, seed=seed)

    def begin(self, world):
        pairs = [[(self.node, other) for other in self.others()], [(other, self.node) for other in self.others()]]
        self.queues = [world.network.delay(self, way, self.link(self.seed + number)) for number, way in enumerate(pairs)]

    def end(self, world):
        world.network.end_delay(self, self.queues)


class SlowLink(Delay):
    says = "The node's link to the others carries little."

    def draw(self, random):
        super().draw(random)
        self.kilobytes = random.choice([50, 200, 1000])
        self.target = f"node {self.node}, {self.kilobytes} kB/s"

    def link(self, seed):
        return Link(bytes_per_second=self.kilobytes * 1000)


class Disorder(Fault):
    lane = "weather"
    says = "Some of the packets between the nodes arrive twice, and some are overtaken by later ones."

    def draw(self, random):
        self.percent = random.choice([2, 10, 25])
        self.target = f"{self.percent} % of all"

    def begin(self, world):
        pairs, share = list(itertools.permutations(self.nodes, 2)), self.percent / 100
        world.network.set(self, [double(*pair, share) for pair in pairs])
        self.queue = world.network.delay(self, pairs, Link(delay=0.01, jitter=0.009), share)

    def end(self, world):
        world.network.end_delay(self, [self.queue])


class Repeated(Fault):
    """A fault that does something again and again."""
    seconds = 0.5

    def begin(self, world):
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self._work, args=(world,), daemon=True)
        self.thread.start()

    def end(self, world):
        self.is_over.set()
        self.thread.join()

    def _work(self, world):
        while not self.is_over.is_set():
            self.strike(world)
            self.is_over.wait(self.seconds)


class Resets(Repeated):
    lane = "weather"
    says = "All TCP connections of the node are broken twice a second, those of clients too."

    def strike(self, world):
        world.network.reset(self.node)


class Kill(Fault):
    lane = "machines"
    says = "The node's process is killed (kill -9). At the end it is started again."

    def down(self):
        return {self.node}

    def begin(self, world):
        world.host(self.node).kill()

    def end(self, world):
        world.host(self.node).start()


class Pause(Kill):
    says = "The node's process is stopped, and later goes on as if nothing had happened."

    def begin(self, world):
        world.host(self.node).pause()

    def end(self, world):
        world.host(self.node).signal(signal.SIGCONT)


class Freeze(Kill):
    says = "The node's virtual machine is paused with its clocks. Afterwards its clients reach it sooner than its peers do."
    stops_clocks = True

    def begin(self, world):
        world.host(self.node).pause()
        self.since = time.monotonic_ns()
        world.network.set(self, [rule(*pair, "DROP") for pair in sorted(between([self.node], self.others()))])

    def end(self, world):
        world.host(self.node).hold_back_clocks(time.monotonic_ns() - self.since)
        world.host(self.node).signal(signal.SIGCONT)
        time.sleep(0.2)
        world.network.clear(self)


class Restart(Fault):
    lane = "machines"
    says = "All nodes are killed at once. At the end all are started again."

    def draw(self, random):
        pass

    def down(self):
        return set(self.nodes)

    def begin(self, world):
        for host in world.hosts:
            host.signal(signal.SIGKILL)
        for host in world.hosts:
            host.kill()

    def end(self, world):
        for host in world.hosts:
            host.start()


class PowerCut(Restart):
    says = "All nodes lose their power at once, and with it all that was not on disk. At the end all are started again."

    def begin(self, world):
        for host in world.hosts:
            host.disk.cut_power()
        super().begin(world)
        for host in world.hosts:
            host.disk.remount()


class Clock(Fault):
    lane = "machines"
    says = "The time of day on the node jumps. At the end it jumps back."

    def draw(self, random):
        super().draw(random)
        self.seconds = random.choice([-3600, -30, -1, 1, 30, 3600])
        self.target += f", {self.seconds:+} s"

    def begin(self, world):
        world.host(self.node).set_clock(self.seconds)

    def end(self, world):
        world.host(self.node).set_clock(0)


class Clocks(Fault):
    lane = "machines"
    says = "The time of day on all nodes jumps. At the end it jumps back."
    is_optional = True

    def draw(self, random):
        self.seconds = random.choice([-3600, -30, 30, 3600])
        self.target += f", {self.seconds:+} s"

    def begin(self, world):
        for host in world.hosts:
            host.set_clock(self.seconds)

    def end(self, world):
        for host in world.hosts:
            host.set_clock(0)


class SlowDisk(Repeated):
    lane = "machines"
    says = "The node's disk hangs again and again for a part of a second."
    seconds = 0.1

    def draw(self, random):
        super().draw(random)
        self.hangs = itertools.cycle([random.uniform(0.05, 0.25) for _ in range(16)])

    def strike(self, world):
        disk = world.host(self.node).disk
        disk.freeze()
        self.is_over.wait(next(self.hangs))
        disk.thaw()


class FullDisk(Repeated):
    lane = "machines"
    says = "The node's disk is full, and so is what it frees there."

    def down(self):
        return {self.node}

    def begin(self, world):
        self.strike(world)
        super().begin(world)

    def strike(self, world):
        world.host(self.node).disk.fill_reserves()

    def end(self, world):
        super().end(world)
        world.host(self.node).disk.free()


class FlipBit(Fault):
    lane = "machines"
    says = "A bit flips in a file of the node, which is running, stopped or killed. At the end the node restarts."
    least_nodes = 3
    corrupts = True
    truncates = False

    def draw(self, random):
        # Always the same minority, because other faults can delay a repair for any time.
        self.node = random.choice(self.nodes[len(self.nodes) // 2 + 1:])
        self.seed = random.getrandbits(32)
        self.aim(random.choice([*FILES, NEWEST, NEWEST, "any segment", "snapshot"]), random.choice(["running", "stopped", "killed"]))

    def aim(self, kind, state):
        self.kind, self.state = kind, state
        self.target = f"node {self.node}, {state}, {kind}"

    def down(self):
        return set() if self.state == "running" else {self.node}

    def keeps_down(self, node):
        return node == self.node

    def begin(self, world):
        host = world.host(self.node)
        if self.state == "stopped":
            host.shut_down()
        elif self.state == "killed":
            host.kill()
        self.corruption = world.corruptions.inflict(host, self.kind, self.truncates, self.seed)

    def end(self, world):
        host = world.host(self.node)
        world.ends += [(time.monotonic(), self.node, status) for status in host.ended() if status not in (0, -signal.SIGTERM)]
        world.corruptions.restart(host, self.corruption)


class Truncate(FlipBit):
    says = "A file of the node, which is running, stopped or killed, loses its end. At the end the node restarts."
    truncates = True


class LostTail(FlipBit):
    says = "The node's WAL loses writes that a minority has missed. Then the node reaches only that minority."
    LAG_SECONDS, LOST_BATCHES = 2, 100

    def draw(self, random):
        super().draw(random)
        others = random.sample(self.others(), len(self.nodes) - 1)
        self.lagging, self.intact = sorted(others[:len(others) // 2]), sorted(others[len(others) // 2:])
        self.target = f"node {self.node}, with {' '.join(map(str, self.lagging))}"

    def cuts(self):
        return between([self.node, *self.lagging], self.intact)

    def down(self):
        return {self.node}

    def lag_and_kill(self, world):
        world.network.set(self, [rule(*pair, "DROP") for pair in sorted(between(self.lagging, [self.node, *self.intact]))])
        time.sleep(self.LAG_SECONDS)
        world.host(self.node).kill()
        Fault.begin(self, world)

    def begin(self, world):
        host = world.host(self.node)
        self.lag_and_kill(world)
        world.corruptions.restart(host, world.corruptions.inflict(host, NEWEST, True, self.seed, self.LOST_BATCHES))

    def end(self, world):
        world.network.clear(self)


class Rollback(LostTail):
    says = "The node's disk returns to a snapshot from before writes that a minority has missed. Then the node reaches only that minority."
    corrupts, is_optional = False, True
    # A snapshot from the moment of a peer's last contact looks like a crash at that moment.
    AGE_SECONDS = 2.5

    def begin(self, world):
        host = world.host(self.node)
        host.pause()
        snapshot = host.read_files()
        host.signal(signal.SIGCONT)
        time.sleep(self.AGE_SECONDS)
        self.lag_and_kill(world)
        host.restore_files(snapshot)
        host.start()


class Upgrade(Fault):
    lane = "upgrade"
    says = "The node shuts down, and starts with the new program."

    def __init__(self, node):
        self.node, self.target = node, f"node {node}"

    def down(self):
        return {self.node}

    def begin(self, world):
        world.host(self.node).install(MARTLET)

    def end(self, world):
        """`World.revive` starts the node, once it has exited and no other fault keeps it down."""


class Remove(Repeated):
    lane = "members"
    says = "The node is removed from the cluster. Then it joins again with an empty disk, and takes its share."
    least_nodes = 4
    moves_copies = True

    def begin(self, world):
        self.is_asked = False
        super().begin(world)

    def strike(self, world):
        self.is_asked = self.is_asked or world.target.remove(self.node)


class Split(Remove):
    lane = "shards"
    says = "Shards split, until there is one more for each node."

    def strike(self, world):
        self.is_asked = self.is_asked or world.target.split(self.node)


class Zone(Fault):
    says = "One of three zones can't reach the others. Its clients, which allow stale reads, still reach it."
    least_nodes = 3
    moves_copies = True

    def draw(self, random):
        zone = zone_of(random.choice(self.nodes))
        self.lost = [node for node in self.nodes if zone_of(node) == zone]
        self.target = f"zone {zone}, nodes {' '.join(map(str, self.lost))}"

    def cuts(self):
        return between(self.lost, [node for node in self.nodes if node not in self.lost])


FAULTS = {
    "isolate": Isolate, "halves": Halves, "one-way": OneWay, "bridge": Bridge, "ring": Ring, "alone": Alone,
    "one-link": OneLink, "no-clients": NoClients, "loss": Loss, "disorder": Disorder, "delay": Delay,
    "slow-link": SlowLink, "resets": Resets, "kill": Kill, "pause": Pause, "restart": Restart, "power-cut": PowerCut,
    "clock": Clock, "slow-disk": SlowDisk, "full-disk": FullDisk, "remove": Remove, "split": Split, "zone": Zone,
    "flip-bit": FlipBit, "truncate": Truncate, "lost-tail": LostTail, "freeze": Freeze, "clocks": Clocks, "rollback": Rollback}
