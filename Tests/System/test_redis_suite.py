#!/usr/bin/env python3
"""Redis's own Tcl units: on the plain listener of a node of three that leads nothing of database 0,
on the cluster listener of a node that is alone, and without their hash tags on three nodes that spread every key.
Tests/RedisSuite/skip.txt says what is left out.

usage: test_redis_suite.py [--spread] [UNIT...]    (e.g. type/string; default: all of Tests/RedisSuite/units.txt)

  --spread  only with spread keys
"""
import contextlib
import functools
import os
import pathlib
import subprocess
import sys

from followers import follower_port, forwards
from harness import CALM, MARTLET, LocalCluster, RawClient, Suite, cluster, redis_cluster_node, redis_server, wait_until
from redis_suite import FOLDER, Skips, check_judge, fetch, judge, run_unit, suite_for, without_tags

suite = Suite("redis_suite")

UNITS = [unit for line in (FOLDER / "units.txt").read_text().splitlines() for unit in line.partition("#")[0].split()]
# This unit expects used_memory to follow each write within 4 KB, and a follower applies a write after its acknowledgment.
# So it gets a node that forwards nothing.
ON_LEADER = ["maxmemory"]
# The units send hundreds of thousands of writes, one at a time.
PERIODIC = "durability=periodic"


@functools.cache
def reference_run(unit, port, *flags):
    """redis-server's run of a unit, with its hash tags."""
    prepare(port, unit)
    with suite_for(unit) as folder:
        return run_unit(folder, unit, port, flags)


class Setup:
    """A listener of Martlet beside the redis-server that it must be like."""

    def __init__(self, nodes, redis_port):
        self.nodes, self.redis_port = nodes, redis_port
        # The names that redis-server passes, by unit.
        self.passed = {}
        self.hangs = False

    def clusters(self):
        return [self.nodes]

    def check(self, unit, skips):
        skipped = skips.names.get(unit, []) + skips.names.get(f"{self.name}:{unit}", [])
        keeps_tags = self.name != "spread"
        theirs = reference_run(unit, self.redis_port, *self.flags(unit))
        if not keeps_tags:
            theirs = without_tags(theirs)
        self.passed[unit] = theirs.passed
        assert not self.hangs, "an earlier unit hung on this listener"
        for nodes in self.clusters():
            prepare(nodes.nodes[0]["cluster_port"], unit)
        with suite_for(unit, keeps_tags) as folder:
            ours, problems = self.run(folder, unit, skipped)
        self.hangs = ours.timed_out
        problems += judge(ours, theirs, skipped) + [
            f"node {node['number']} is {node['state']}"
            for node in self.nodes.local("status") if node["state"] != "running"]
        print(f"       {self.name} {unit}: {ours.passed.total()} passed, "
              f"{ours.skipped.total()} skipped, {len(problems)} wrong; "
              f"redis-server: {theirs.passed.total()} passed, {theirs.ignored} not for this set-up")
        for problem in problems:
            print("       - " + problem.replace("\n", "\n         "))
        assert not problems, f"{len(problems)} differences"


class Cluster(Setup):
    """The cluster listener of a node that is alone; the suite doesn't follow redirections."""

    name = "cluster"

    def flags(self, unit):
        return ["--cluster-mode"]

    def run(self, folder, unit, skipped):
        return run_unit(folder, unit, self.nodes.nodes[0]["cluster_port"], self.flags(unit), skipped), []


class Plain(Setup):
    """The plain listener of a node that leads nothing of database 0, and so forwards all writes."""

    name = "plain"

    def __init__(self, nodes, redis_port, alone):
        super().__init__(nodes, redis_port)
        self.alone = alone

    def clusters(self):
        return [self.nodes, self.alone]

    def flags(self, unit):
        return ["--singledb"]

    def run(self, folder, unit, skipped):
        if unit in ON_LEADER:
            return run_unit(folder, unit, self.alone.nodes[0]["plain_port"], self.flags(unit), skipped), []
        port = follower_port(self.nodes)
        if unit == "lazyfree":
            wait_until_empty(port)
        before = forwards(port)
        ours = run_unit(folder, unit, port, self.flags(unit), skipped)
        # Some units reset the counter.
        has_forwarded = forwards(port) != before or follower_port(self.nodes) == port
        return ours, [] if has_forwarded else ["no request was forwarded to another node"]


class Spread(Plain):
    """The same after `martlet spread --add '*'`, so that most requests with several keys span shards."""

    name = "spread"

    def __init__(self, nodes: LocalCluster, redis_port: int, alone: LocalCluster) -> None:
        super().__init__(nodes, redis_port, alone)
        for each in self.clusters():
            subprocess.run([MARTLET, "spread", "--add", "*", f"--connect=127.0.0.1:{each.nodes[0]['cluster_port']}"],
                           check=True, capture_output=True, timeout=300)


def prepare(port, unit):
    with RawClient("127.0.0.1", port) as client:
        # Some units leave a small maxmemory behind, or latency-tracking off. Others expect Redis's limit for compact hashes.
        assert client.run("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "noeviction",
                          "latency-tracking", "yes", "hash-max-listpack-value", 64) == b"+OK\r\n"
        # It waits for used_memory to fall below twice that of the empty server, which is 0 here. Scripts count, and stay.
        if unit == "lazyfree":
            assert client.run("SCRIPT", "LOAD", "return 1" + " " * 20_000).startswith(b"$40")


def wait_until_empty(port):
    with RawClient("127.0.0.1", port) as client:
        assert client.run("FLUSHALL") == b"+OK\r\n"
        wait_until(lambda: {b"used_memory_dataset:0", b"lazyfree_pending_objects:0"} <= set(client.run("INFO", "memory").split()),
                   20, "the follower has freed its data")


def shrink_socket_buffers():
    """obuf-limits fills the kernel's buffers with 33 bytes for each PUBLISH and CLIENT LIST. Megabytes take over 15 minutes."""
    if os.environ.get("TEST_OWN_NETWORK"):
        for name in ("tcp_rmem", "tcp_wmem"):
            with contextlib.suppress(OSError):
                pathlib.Path("/proc/sys/net/ipv4", name).write_text("4096 16384 131072")


def main(arguments):
    named = [word for word in arguments if word not in ("--long", "--spread")]
    is_only_spread = "--spread" in arguments
    chosen = named or UNITS
    if not set(chosen) <= set(UNITS):
        sys.exit(__doc__)
    if "obuf-limits" in chosen:
        shrink_socket_buffers()
    check_judge()
    fetch()
    skips = Skips((FOLDER / "skip.txt").read_text())

    with contextlib.ExitStack() as stack:
        def start_clusters() -> list[LocalCluster]:
            started = [stack.enter_context(cluster(3, [*CALM, PERIODIC])), stack.enter_context(cluster(1, [PERIODIC]))]
            for nodes in started:
                nodes.wait_ready()
            return started

        three, one = start_clusters()
        redis_port = stack.enter_context(redis_server())[0]
        setups = [Spread(three, redis_port, one)]
        if not is_only_spread:
            three, one = start_clusters()
            setups += [Plain(three, redis_port, one), Cluster(one, stack.enter_context(redis_cluster_node()))]

        for setup in setups:
            for unit in chosen:
                # In cluster mode redis-server itself fails in these units.
                if setup.name == "cluster" and unit in ("obuf-limits", "client-eviction"):
                    continue

                def as_redis(setup=setup, unit=unit):
                    setup.check(unit, skips)
                as_redis.__doc__ = f"{setup.name} listener: {unit} passes what redis-server does"
                suite.test(as_redis)

        @suite.test
        def skip_file():
            """skip.txt leaves out only tests that redis-server passes, and whose commands are missing"""
            passed = {unit: {name for setup in setups for name in setup.passed.get(unit, ())}
                      for unit in chosen}
            wrong = skips.errors + skips.overdue(one.nodes[0]["plain_port"]) + [
                f"redis-server passes no such test: {line}" for line in skips.unknown(passed)
                if line.split(" ")[0].split(":")[-1] not in set(UNITS) - set(chosen)]
            assert not wrong, "\n".join(wrong)

        suite.check_all()
    suite.end()


main(sys.argv[1:])
