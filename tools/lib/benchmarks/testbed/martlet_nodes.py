"""Starts Martlet on the hosts, and reads the placement of its shards."""
import json
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import harness
from partitions.network import address_of, inside, zone_of
from partitions.servers import ADMIN_PORT, CLUSTER_PORT, PEER_PORT, PLAIN_PORT, ask

from .hosts import Hosts

LEADER_LIMIT_SECONDS, SETTLE_LIMIT_SECONDS = 60, 420


class Shard(NamedTuple):
    """Nodes are named by the numbers of their hosts."""
    slots: Sequence[range]
    databases: Sequence[int]
    replicas: frozenset[int]
    leader: int
    term: int


def start(hosts: Hosts, nodes: Iterable[int], seeds: Sequence[int] = (1, 2, 3), settings: Mapping[str, object] | None = None) -> None:
    for node in nodes:
        address = address_of(node)
        options = {"node.name": f"node-{node}", "node.zone": zone_of(node), "node.data-dir": "data", "cluster.secret": "0123456789abcdef",
                   "cluster.seeds": ",".join(f"{address_of(seed)}:{PEER_PORT}" for seed in seeds), "cluster.bootstrap": "auto",
                   "listen.cluster": f"{address}:{CLUSTER_PORT}", "listen.plain": f"{address}:{PLAIN_PORT}",
                   "listen.peer": f"{address}:{PEER_PORT}", "listen.admin": f"127.0.0.1:{ADMIN_PORT}", **(settings or {})}
        hosts.start(node, harness.MARTLET.resolve(), "serve", "--insecure", *(f"--{key}={value}" for key, value in options.items()))


def stable_shards(node: int) -> list[Shard]:
    """The node's view; empty unless it answers, every shard has a leader and no replica is moving."""
    status, body = inside(node, ask, "/topology", 20)
    if status != 200:
        return []
    topology = json.loads(body)
    host_of = {member["id"]: int(member["peer"].split(":")[0].split(".")[-1]) for member in topology["nodes"]}
    if topology.get("moving") or not all(shard.get("leader") in host_of for shard in topology["shards"]):
        return []
    return [Shard([range(first, last + 1) for first, last in shard["slots"]], shard.get("databases", []),
                  frozenset(host_of[replica["node"]] for replica in shard["replicas"]), host_of[shard["leader"]], shard["term"])
            for shard in topology["shards"]]


def shards(node: int = 1) -> list[Shard]:
    """Polls slowly, because the topology of many shards is costly to produce."""
    end = time.monotonic() + LEADER_LIMIT_SECONDS
    while not (found := stable_shards(node)):
        assert time.monotonic() < end, f"a shard has no leader, or still moves, after {LEADER_LIMIT_SECONDS} s"
        time.sleep(0.5)
    return found


def settle(hosts: Hosts, quiet_seconds: float, node: int = 1) -> list[Shard]:
    """Waits until no shard, replica or leader has changed for `quiet_seconds`."""
    begin = changed = time.monotonic()
    last: list[Shard] = []
    while time.monotonic() < changed + quiet_seconds:
        assert all(process.poll() is None for process in hosts.processes.values()), "a node has exited"
        assert time.monotonic() < begin + SETTLE_LIMIT_SECONDS, f"the placement still changes after {SETTLE_LIMIT_SECONDS} s"
        time.sleep(1)
        current = stable_shards(node)
        if not current or current != last:
            changed, last = time.monotonic(), current
    return last


def slot_leaders(node: int = 1) -> dict[int, int]:
    return {slot: shard.leader for shard in shards(node) for slots in shard.slots for slot in slots}


def database_leaders() -> dict[int, int]:
    return dict(sorted((database, shard.leader) for shard in shards() for database in shard.databases))
