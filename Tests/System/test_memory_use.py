#!/usr/bin/env python3
"""The default limit of memory, and what MEMORY tells and does in a real process."""
import mmap
import pathlib
import re
from typing import Any

from harness import LocalCluster, Suite, cluster, wait_until

suite = Suite("memory use")


def plain(nodes: LocalCluster, protocol: int = 2) -> Any:
    import redis
    return redis.Redis(port=nodes.nodes[0]["plain_port"], protocol=protocol)


def log(nodes: LocalCluster) -> str:
    return (pathlib.Path(nodes.nodes[0]["dir"]) / "node.log").read_text()


def resident(nodes: LocalCluster) -> int:
    """Asks the kernel, because INFO's figure may be a second old."""
    return int(pathlib.Path(f"/proc/{nodes.nodes[0]['pid']}/statm").read_text().split()[1]) * mmap.PAGESIZE


@suite.test
def default_limit(nodes: LocalCluster) -> None:
    """a node limits its data by the machine's memory, and the nodes of a local cluster share that"""
    shared = plain(nodes).info("memory")["maxmemory"]
    with cluster(1) as alone:
        whole = plain(alone).info("memory")
    assert 0 < whole["maxmemory"] <= whole["total_system_memory"] / 1.4, whole
    assert 0 < shared <= whole["maxmemory"] / 3, (shared, whole)
    with cluster(1, ["limits.max-memory=0"]) as unlimited:
        assert "data memory limit: unlimited, by limits.max-memory" in log(unlimited)
        assert plain(unlimited).info("memory")["maxmemory"] == 0


@suite.test
def statistics(nodes: LocalCluster) -> None:
    """redis-py reads MEMORY STATS in both protocols"""
    plain(nodes).set("key", "v" * 100_000)
    wait_until(lambda: plain(nodes).memory_stats()["keys.count"] == 1, 10, "the node has applied the write")
    for protocol in (2, 3):
        stats = plain(nodes, protocol).memory_stats()
        assert 100_000 < stats["dataset.bytes"] <= stats["total.allocated"], stats
        assert stats["startup.allocated"] > 1 << 20 and float(stats["fragmentation"]) > 0.5, stats


@suite.test
def purge(nodes: LocalCluster) -> None:
    """after most keys are deleted, MEMORY DOCTOR advises MEMORY PURGE, and that makes the process smaller"""
    client = plain(nodes)
    # The keys that stay keep the heap from shrinking at its end.
    for number in range(200):
        client.setrange(f"large{number}", 1 << 20, "x")
    client.delete(*(f"large{number}" for number in range(200) if number % 20 != 19))
    wait_until(lambda: client.info("memory")["used_memory"] < 32 << 20, 10, "the node has freed the deleted values")
    wait_until(lambda: b"try MEMORY PURGE" in client.execute_command("MEMORY", "DOCTOR"), 10, "the advice")
    before = resident(nodes)
    assert client.memory_purge()
    wait_until(lambda: resident(nodes) < before - (100 << 20), 10, "the process is smaller")
    wait_until(lambda: re.search(r"returned \d+ MB of free memory", log(nodes)), 10, "the log says so")


@suite.test
def drained_backlog(nodes: LocalCluster) -> None:
    """the memory of a drained backlog returns to the system without MEMORY PURGE"""
    with cluster(1, ["durability=periodic"]) as alone:
        client = plain(alone)
        # The keys between the jobs keep the heap from shrinking at its end.
        for number in range(200):
            client.eval("for i = 1, 64 do redis.call('RPUSH', KEYS[1], string.rep('j', 16000)) end", 1, "jobs")
            client.set(f"session{number}", "s" * 16000)
        before = resident(alone)
        while client.llen("jobs"):
            client.ltrim("jobs", 500, -1)
        wait_until(lambda: resident(alone) < before - (100 << 20), 20, "the process is smaller")


@suite.test
def compact_sessions(nodes: LocalCluster) -> None:
    """a hash with one long value stays compact"""
    client = plain(nodes)
    client.hset("session", mapping={"user": 12345, "agent": "M" * 120, "ip": "10.1.2.3", "csrf": "c" * 32, "at": 1700000000})
    assert client.object("encoding", "session") == b"listpack" and client.memory_usage("session") < 320


def main() -> None:
    with cluster(3) as nodes:
        suite.check_all(nodes)
    suite.end()


if __name__ == "__main__":
    main()
