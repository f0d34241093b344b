"""Projects a cluster's capacity from the CPU time of its busiest node."""
import binascii
import collections
import contextlib
import time
from collections.abc import Callable, Mapping

import harness
from partitions.network import CLIENTS, inside
from partitions.servers import CLUSTER_PORT, PLAIN_PORT

from ..load_generator import VALUE_BYTES
from ..rounds import Result, progress
from .closed_loop import ClosedLoop
from .slow_motion import SlowMotion
from .valkey_nodes import SLOT_COUNT

CLIENTS_PER_NODE, PARTITIONS = 16, 64
# Well below the election timeout, because the nodes' clocks jump by almost this much afterwards.
LOAD_SECONDS = 1.5
KEYS = [f"key:{number:06}" for number in range(30_000)]
STREAM, VALUE = "events", "v" * VALUE_BYTES
SET, CLUSTER_XADD, STANDALONE_XADD = "set", "cluster_xadd", "standalone_xadd"
WORKLOADS = (SET, CLUSTER_XADD, STANDALONE_XADD)
# A leader change during a load causes a few redirects.
TOLERATED_ERROR_SHARE = 0.01


def slot_of(key: str) -> int:
    return binascii.crc_hqx(key.encode(), 0) % SLOT_COUNT


def requests_by_node(workload: str, owners: Mapping[int, int], node_count: int) -> dict[int, list[bytes]]:
    """Cluster clients send to the leader of the key's slot; standalone clients are spread evenly."""
    requests = collections.defaultdict(list)
    for index, key in enumerate(KEYS):
        words = ("SET", key, VALUE) if workload == SET else ("XADD", STREAM, "*", "user", key, "data", VALUE)
        node = index % node_count + 1 if workload == STANDALONE_XADD else owners[slot_of(words[1])]
        requests[node].append(harness.request(words))
    return requests


def one_round(motion: SlowMotion, workload: str, owners: Mapping[int, int]) -> Result:
    hosts, node_count = motion.hosts, len(motion.hosts.processes)
    requests = requests_by_node(workload, owners, node_count)
    port = PLAIN_PORT if workload == STANDALONE_XADD else CLUSTER_PORT
    with contextlib.closing(ClosedLoop(requests, port, CLIENTS_PER_NODE * node_count)) as load:
        time.sleep(0.3)
        with motion.running():
            time.sleep(0.05)
            before = hosts.usages()
            count, errors = load.run(LOAD_SECONDS)
            used = hosts.usages_since(before)
    time.sleep(0.5)
    assert len(errors) <= TOLERATED_ERROR_SHARE * count, f"{len(errors)} errors beside {count} successes, such as {errors[0]!r}"
    return {"capacity": count / max(usage.cpu_seconds for usage in used), "packets": sum(usage.sent_packets for usage in used) / count,
            "requests": count, "errors": len(errors)}


def measure(motion: SlowMotion, workload: str, owners: Callable[[], Mapping[int, int]], round_count: int) -> list[Result]:
    """`owners` returns the current leader of each slot."""
    rounds = []
    for _ in range(round_count):
        result = inside(CLIENTS, one_round, motion, workload, owners())
        assert result, "the load failed"
        progress(f"   {workload}: {result['capacity']:,.0f}/s projected, {result['packets']:.2f} packets per request, {result['errors']} errors")
        rounds.append(result)
    return rounds
