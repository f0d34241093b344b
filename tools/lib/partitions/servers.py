"""What runs on the hosts: Martlet, or Redis Cluster. Each host has a disk of its own, which can lose its power."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess

from disks import run
from harness import MARTLET, Closed, RawClient, admin, end_process, wait_until
from partitions.network import CLIENTS, address_of, command_on, inside, zone_of

CLUSTER_PORT, PLAIN_PORT, PEER_PORT, ADMIN_PORT = 7000, 6379, 17000, 7080
WELL_SECONDS = 90
SECRET = "0123456789abcdef"
LED = re.compile(rb'^martlet_replication_lag_entries{.*shard="(\d+)"', re.MULTILINE)


class Host:
    """A machine: an address, a disk, a clock, and the processes of a server."""

    def __init__(self, number, disk, path, clock_library):
        self.number, self.disk, self.path = number, disk, path
        self.processes = []
        # Each process's command, and the file of its output.
        self.commands = []
        # Where the output of the last process that was started begins in its file.
        self.log_start = 0
        # Whether the processes were asked to exit for an upgrade.
        self.is_upgrading = False
        self.clock = path / f"clock-{number}"
        self.clock.write_bytes(bytes(16))
        self.frozen_nanoseconds = 0
        self.environment = dict(os.environ, LD_PRELOAD=str(clock_library), CLOCK_FILE=str(self.clock))

    def start(self):
        self.is_upgrading = False
        for name, command in self.commands:
            with open(self.path / f"{name}.log", "ab") as log:
                self.log_start = log.tell()
                self.processes.append(subprocess.Popen(
                    command_on(self.number, *command), cwd=self.disk.point, env=self.environment,
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def install(self, program):
        """Replaces the program, and asks the running one to exit."""
        self.commands = [(name, [program, *command[1:]]) for name, command in self.commands]
        self.is_upgrading = True
        self.signal(signal.SIGTERM)

    def shut_down(self):
        self.signal(signal.SIGTERM)
        for process in self.processes:
            process.wait(WELL_SECONDS)

    def signal(self, number):
        for process in self.processes:
            process.send_signal(number)

    def pause(self):
        """Returns when the processes stand still: the thread that gets the signal may first have to end a write."""
        self.signal(signal.SIGSTOP)
        for process in self.processes:
            if process.returncode is None:
                os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def kill(self):
        self.signal(signal.SIGKILL)
        for process in self.processes:
            process.wait()
        self.processes = []

    def ended(self):
        """The exit statuses of processes that ended by themselves."""
        return [process.returncode for process in self.processes if process.poll() is not None]

    def stop(self):
        for process in self.processes:
            end_process(process)
        self.processes = []

    def log(self):
        """The output since the last start."""
        return (self.path / f"{self.commands[0][0]}.log").read_bytes()[self.log_start:]

    def was_removed(self):
        """Whether its server has said, since its last start, that it is no member of the cluster any more."""
        return b"was removed from the cluster" in self.log()

    def read_files(self):
        return {path: path.read_bytes() for path in pathlib.Path(self.disk.point).rglob("*") if path.is_file()}

    def restore_files(self, files):
        """Like a disk snapshot, this leaves a valid copy marker."""
        for path in pathlib.Path(self.disk.point).rglob("*"):
            if path.is_file() and path not in files:
                path.unlink()
        for path, contents in files.items():
            if path.name != "copy-marker":
                path.write_bytes(contents)
        os.sync()

    def set_clock(self, seconds):
        """Lets the time of day on this host be wrong by some seconds."""
        with open(self.clock, "r+b") as file:
            file.write(struct.pack("=q", int(seconds * 1e9)))

    def hold_back_clocks(self, nanoseconds):
        """Makes the monotonic clocks miss a time in which all processes of this host were stopped."""
        self.frozen_nanoseconds += nanoseconds
        with open(self.clock, "r+b") as file:
            file.seek(8)
            file.write(struct.pack("=q", self.frozen_nanoseconds))


def clock_library(path):
    """Builds what moves the clocks of servers."""
    library = path / "clock.so"
    run(compiler(), "-O2", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("clock.c"), "-ldl")
    return library


def compiler():
    """Debian's C compiler, or the one that comes with Swift."""
    return shutil.which("cc") or shutil.which("clang")


class Martlet:
    """A Martlet cluster with a replica of each shard on each node; with three of each if copies are to move."""
    name, title = "martlet", "Martlet"
    kinds = None
    has_plain_port = True
    # Whether a node that reaches no majority stops to lead.
    needs_majority = True

    def __init__(self, hosts, durability, moves_copies=False, allows_debug=False, has_zones=False, program=MARTLET,
                 options_of=lambda number: []):
        self.hosts, self.shards_per_node = hosts, 3
        # Short waits, so that copies move within a run: also those of a node that another fault keeps away.
        copies = ["--cluster.replicas", 3, "--cluster.join-delay", "1s", "--cluster.leave-delay", "1s",
                  "--cluster.replace-after", "5s", "--cluster.balance-period", "10s"]
        seeds = ",".join(f"{address_of(host.number)}:{PEER_PORT}" for host in hosts)
        for host in hosts:
            address = address_of(host.number)
            host.commands = [(f"node-{host.number}", [
                program, "serve", "--insecure", "--node.name", f"node-{host.number}", "--node.data-dir", "data",
                "--listen.cluster", f"{address}:{CLUSTER_PORT}", "--listen.plain", f"{address}:{PLAIN_PORT}",
                "--listen.peer", f"{address}:{PEER_PORT}", "--listen.admin", f"127.0.0.1:{ADMIN_PORT}",
                "--cluster.secret", SECRET, "--cluster.seeds", seeds, "--cluster.bootstrap", "auto",
                *(copies if moves_copies else ["--cluster.replicas", min(len(hosts), 7)]), "--durability", durability,
                *(["--node.zone", zone_of(host.number)] if has_zones else []),
                *(["--security.debug-commands=true"] if allows_debug else []),
                *options_of(host.number),
                # So small that old files are used again, and snapshots taken, within a minute.
                "--journal.segment-size", "1mb", "--journal.snapshot-after", "1mb"])]

    def addresses(self):
        return [address_of(host.number) for host in self.hosts]

    def found(self):
        """The nodes find each other by themselves."""

    def is_well(self):
        if not all(inside(host.number, ask, "/readyz")[0] == 200 for host in self.hosts):
            return False
        status, body = inside(1, ask, "/topology")
        return status == 200 and not {"leaving", "moving"} & set(json.loads(body))

    @staticmethod
    def health():
        """The complaints of `martlet health --cluster`; empty when every replica is intact and has caught up."""
        done = run(*command_on(1, MARTLET, "health", "--cluster", "--connect", f"127.0.0.1:{ADMIN_PORT}"), check=False)
        return f"status {done.returncode}: {done.stderr}" if done.returncode else ""

    @staticmethod
    def topology(number):
        status, body = inside(number, ask, "/topology")
        return json.loads(body) if status == 200 else None

    def replace(self, number):
        """Asks for an emptied node to replace its former ID; whether that is complete."""
        own, report = self.topology(number), self.topology(1)
        if not own or not report:
            return False
        members = {node["id"] for node in report["nodes"] if node.get("name") == f"node-{number}"}
        if own["node"] not in members:
            return False
        for former in members - {own["node"], *(leaving["node"] for leaving in report.get("leaving", []))}:
            inside(1, lambda: ask("/departures", body=json.dumps({"node": former, "successor": own["node"]})))
        return len(members) == 1

    @staticmethod
    def remove(number):
        """Has a node ask for its own removal; whether the cluster has taken that."""
        status, body = inside(number, ask, "/topology")
        if status != 200:
            return False
        report = json.loads(body)
        inside(number, lambda: ask("/removals", body=json.dumps({"node": report["node"]})))
        return any(leaving["node"] == report["node"] for leaving in report.get("leaving", []))

    def split(self, number):
        """Has a node raise the number of shards for each node; whether the cluster has taken that."""
        def configure():
            with contextlib.suppress(OSError, Closed), RawClient(address_of(number), PLAIN_PORT, timeout=2) as client:
                return client.run("CONFIG", "SET", "cluster-shards-per-node", self.shards_per_node + 1) == b"+OK\r\n"
            return False
        is_taken = inside(number, configure)
        self.shards_per_node += is_taken
        return is_taken

    def shard_count(self):
        return len(json.loads(inside(1, lambda: ask("/topology", timeout=30))[1])["shards"])

    @staticmethod
    def state(host):
        """The shards that the host leads, as it sees it; None without an answer. Called on the host."""
        status, body = ask("/metrics")
        if status != 200:
            return None
        # A leader tells how far its followers are. Group 0 is the directory, which has no keys.
        return sorted({int(shard) for shard in LED.findall(body)} - {0})


def ask(path, timeout=0.5, body=None):
    """(status, body) of the admin listener of the host that this thread is on; status 0 without an answer."""
    return admin({"admin_port": ADMIN_PORT}, path, timeout, body)


class RedisCluster:
    """A primary on each host, and its replica on the next one.

    Every write is on disk before it is confirmed, so that only the cluster can lose it. `cluster-node-timeout` is that of
    Redis's own tutorial.
    """
    name, title = "redis-cluster", "Redis Cluster"
    # What clients can do with it.
    kinds = "register,counter,hash"
    has_plain_port = False
    needs_majority = False
    NODE_TIMEOUT = 5000

    def __init__(self, hosts, durability):
        self.hosts = hosts
        for host in hosts:
            host.commands = []
            for second in (False, True):
                name = f"node-{host.number}-{'replica' if second else 'primary'}"
                (host.disk.point / name).mkdir()
                address = address_of(host.number, second)
                host.commands.append((name, [
                    "redis-server", "--port", CLUSTER_PORT, "--bind", address, "--dir", name, "--protected-mode", "no",
                    "--cluster-enabled", "yes", "--cluster-announce-ip", address,
                    "--cluster-node-timeout", self.NODE_TIMEOUT, "--save", "", "--appendonly", "yes",
                    "--appendfsync", "always" if durability == "sync" else "everysec"]))

    def addresses(self):
        return [address_of(host.number, second) for second in (False, True) for host in self.hosts]

    def found(self):
        inside(CLIENTS, self._found)

    def _found(self):
        count = len(self.hosts)
        primaries, replicas = self.addresses()[:count], self.addresses()[count:]
        for number, address in enumerate(self.addresses()):
            wait_until(lambda: talk(address, "PING") == b"+PONG\r\n", 10, f"redis-server at {address}")
            assert talk(address, "CLUSTER", "SET-CONFIG-EPOCH", number + 1) == b"+OK\r\n"
            if number:
                assert talk(address, "CLUSTER", "MEET", primaries[0], CLUSTER_PORT) == b"+OK\r\n"
        for number, address in enumerate(primaries):
            first, last = number * 16384 // count, (number + 1) * 16384 // count - 1
            assert talk(address, "CLUSTER", "ADDSLOTSRANGE", first, last) == b"+OK\r\n"
        # The replica of a primary is on the next host.
        for number, address in enumerate(primaries):
            identity = talk(address, "CLUSTER", "MYID").split(b"\r\n")[1]
            replica = replicas[(number + 1) % count]
            wait_until(lambda: talk(replica, "CLUSTER", "REPLICATE", identity) == b"+OK\r\n", 20, "a replica")

    def is_well(self):
        return inside(CLIENTS, self._is_well)

    def _is_well(self):
        def field(text, name):
            return dict(re.findall(rb"(\w+):([^\r]*)", text)).get(name)
        for address in self.addresses():
            state = talk(address, "CLUSTER", "INFO")
            replication = talk(address, "INFO", "replication")
            if field(state, b"cluster_state") != b"ok" or field(state, b"cluster_slots_ok") != b"16384":
                return False
            if field(replication, b"role") == b"slave" and field(replication, b"master_link_status") != b"up":
                return False
        return True

    @staticmethod
    def state(host):
        led = None
        for second in (False, True):
            for line in talk(address_of(host, second), "CLUSTER", "NODES").decode().splitlines():
                fields = line.split()
                if len(fields) > 2 and "myself" in fields[2]:
                    # A shard's name is its first slot.
                    led = (led or []) + [int(slots.split("-")[0]) for slots in fields[8:9] if "master" in fields[2]]
        return led


def talk(address, *words):
    """The reply of a Redis server; nothing when it doesn't answer."""
    with contextlib.suppress(OSError, Closed):
        with RawClient(address, CLUSTER_PORT, timeout=0.5) as client:
            return client.run(*words)
    return b""


TARGETS = {target.name: target for target in (Martlet, RedisCluster)}
