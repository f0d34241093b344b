"""Hosts in network namespaces of their own, joined by a router that loses and delays what it is told to.

All is inside the network and mounts of this process (`containers.isolate`), so nothing of the machine is touched, and nothing
is left behind.
"""
import ctypes
import os
import threading

from containers import CLONE_NEWNET, run
from partitions.slow_links import SlowLinks

# The host of the clients; nodes are the hosts from 1 on.
CLIENTS = 0
PREFIX = "10.77.0"
ROUTER = f"{PREFIX}.254"
# A second address of each host is this much higher: Redis Cluster has two servers on each.
SECOND = 100
TOOLS = ("ip", "iptables-restore", "nsenter", "setpriv", "ss")


def inside(host, function, *arguments):
    """Runs a function in a thread of its own that is on a host, and returns what it returns."""
    found = []
    thread = on_host(host, lambda: found.append(function(*arguments)))
    thread.join()
    return found[0] if found else None


def on_host(host, function):
    """Starts a thread whose sockets are those of a host."""
    def work():
        descriptor = os.open(f"/run/netns/{name_of(host)}", os.O_RDONLY)
        try:
            if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
        finally:
            os.close(descriptor)
        function()
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def name_of(host):
    return "clients" if host == CLIENTS else f"node-{host}"


def zone_of(host: int) -> str:
    return "abc"[(host - 1) % 3]


def address_of(host, second=False):
    return f"{PREFIX}.{(host or SECOND - 1) + (SECOND if second else 0)}"


def command_on(host, *words):
    """A command that runs on a host, in this process's mounts, and ends when this process does."""
    return ["setpriv", "--pdeathsig", "KILL", "nsenter", f"--net=/run/netns/{name_of(host)}", *map(str, words)]


class Network:
    """The hosts, and what happens to packets from one to another."""

    def __init__(self, count):
        self.nodes = range(1, count + 1)
        os.makedirs("/run/netns", exist_ok=True)
        run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
        with open("/proc/sys/net/ipv4/ip_forward", "w") as file:
            file.write("1")
        for host in (CLIENTS, *self.nodes):
            self._join(host)
        self.slow_links = SlowLinks()
        self.free_queues = list(range(self.slow_links.count))
        # What each fault does now: its rules of the filter, by the fault.
        self.rules = {}
        self.lock = threading.Lock()

    def _join(self, host):
        name, addresses = name_of(host), [address_of(host), address_of(host, second=True)]
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "address", "add", f"{ROUTER}/32", "dev", name)
        run("ip", "link", "set", name, "up")
        for command in (["link", "set", "lo", "up"], ["link", "set", "eth0", "up"],
                        *(["address", "add", f"{address}/32", "dev", "eth0"] for address in addresses),
                        ["route", "add", ROUTER, "dev", "eth0"],
                        ["route", "add", "default", "via", ROUTER, "src", addresses[0]]):
            run("ip", "-n", name, *command)
        for address in addresses:
            run("ip", "route", "add", address, "dev", name)

    def close(self):
        self.slow_links.close()

    def set(self, fault, rules):
        """Lets these rules hold as long as a fault does, besides those of other faults."""
        with self.lock:
            self.rules[fault] = rules
            self._apply()

    def clear(self, fault):
        with self.lock:
            if self.rules.pop(fault, None) is not None:
                self._apply()

    def _apply(self):
        # What cuts comes before what doubles, and that before what delays: the first rule that takes a packet decides.
        rules = sorted({rule for rules in self.rules.values() for rule in rules},
                       key=lambda rule: ("NFQUEUE" in rule, "TEE" in rule))
        text = "\n".join(["*filter", ":FORWARD ACCEPT", *rules, "COMMIT", ""])
        run("iptables-restore", input=text)

    def delay(self, fault, pairs, link, share=None):
        """Sends what goes from one host to another, or a share of it, for each of the pairs, over one slow link."""
        queue = self.free_queues.pop()
        self.slow_links.links[queue] = link
        rules = [rule(*pair, f"NFQUEUE --queue-num {queue} --queue-bypass", share=share) for pair in pairs]
        self.set(fault, self.rules.get(fault, []) + rules)
        return queue

    def end_delay(self, fault, queues):
        self.clear(fault)
        self.free_queues += queues

    def reset(self, host, *condition):
        """Breaks TCP connections of a host, as a firewall that forgets them does."""
        run(*command_on(host, "ss", "--kill", "--tcp", "--no-header", *condition), check=False)


def rule(source, target, action, protocol=None, share=None):
    """A line of the router's filter for what goes from one host to another, or for a share of it."""
    only = f"-p {protocol} " if protocol else ""
    some = f"-m statistic --mode random --probability {share} " if share else ""
    return f"-A FORWARD -i {name_of(source)} -o {name_of(target)} {only}{some}-j {action}"


def double(source, target, share):
    """The same: the target gets some packets twice."""
    return rule(source, target, f"TEE --gateway {address_of(target)}", share=share)
