"""Capacity and placement as a cluster grows, and the cost of idle nodes, beside Valkey Cluster."""
import functools
import time
from collections.abc import Iterator

from ..options import Options
from ..rounds import Result, progress
from ..testbed import capacity, hosts, isolation, martlet_nodes, placement, slow_motion, valkey_nodes

SIZES, CONTROL_SIZES, IDLE_SHARD_COUNTS = (3, 9, 24), (9, 24), (16, 1024)
# Idle shards need some time to stop their heartbeats.
IDLE_WAIT_SECONDS, IDLE_SECONDS = 20, 10
BALANCE_SECONDS = 10
LOADED = {"plain.database0": "sharded", "journal.segment-size": "4mb", **slow_motion.SETTINGS}
GROWING = {**LOADED, "cluster.join-delay": "3s", "cluster.balance-period": f"{BALANCE_SECONDS}s"}


def fill(node: int) -> None:
    with hosts.connect(node) as client:
        for first in range(0, len(capacity.KEYS), 500):
            hosts.expect_ok(client, "MSET", *(word for key in capacity.KEYS[first:first + 500] for word in (key, capacity.VALUE)))


def grown(size: int, options: Options) -> Result:
    """One cluster that has grown through the smaller sizes."""
    with hosts.created(size) as made:
        motion = slow_motion.SlowMotion(made)
        for step in SIZES[:SIZES.index(size) + 1]:
            martlet_nodes.start(made, range(len(made.processes) + 1, step + 1), settings=GROWING)
            shards = martlet_nodes.settle(made, 5 if step == SIZES[0] else BALANCE_SECONDS + 5)
            progress(f"   {step} nodes have settled with {len(shards)} shards")
            if step == SIZES[0]:
                fill(1)
                with hosts.connect(1) as client:
                    hosts.expect_ok(client, "STREAM.SET", capacity.STREAM, "PARTITIONS", capacity.PARTITIONS, "BY", "user", "MAXLEN", 100)
        nodes = made.network.nodes
        assert {node for shard in shards for node in shard.replicas} == set(nodes), "a node has no replica"
        return {"shards": len(shards), "led_slot_ratio": placement.led_slot_ratio(shards, nodes),
                "fatal_pair_share": placement.fatal_pair_share(shards, nodes),
                **{workload: capacity.measure(motion, workload, martlet_nodes.slot_leaders, options.rounds) for workload in capacity.WORKLOADS}}


def control(size: int, options: Options) -> Result:
    """Separate clusters of three, which divide the slots among them: linear scaling by this method."""
    with hosts.created(size) as made:
        motion, firsts = slow_motion.SlowMotion(made), range(1, size, 3)
        for first in firsts:
            members = range(first, first + 3)
            martlet_nodes.start(made, members, members, {**LOADED, "cluster.shards": 9})
        for first in firsts:
            martlet_nodes.settle(made, 5 if first == 1 else 2, first)
            fill(first)

        def owners() -> dict[int, int]:
            return {slot: leader for index, first in enumerate(firsts)
                    for slot, leader in martlet_nodes.slot_leaders(first).items() if slot % len(firsts) == index}

        return {capacity.SET: capacity.measure(motion, capacity.SET, owners, options.rounds)}


def valkey(size: int, options: Options) -> Result:
    with hosts.created(size) as made:
        motion = slow_motion.SlowMotion(made)
        owners = valkey_nodes.start_cluster(made)
        # The first round writes most keys, which Martlet's clusters hold from the start.
        rounds = capacity.measure(motion, capacity.SET, lambda: owners, 1 + options.rounds)[1:]
        return {"peer": str(valkey_nodes.installed()), capacity.SET: rounds}


def idle_cost(made: hosts.Hosts) -> Result:
    with made.real_time():
        time.sleep(IDLE_WAIT_SECONDS)
        before, begin = made.usages(), time.monotonic()
        time.sleep(IDLE_SECONDS)
        used, seconds = made.usages_since(before), time.monotonic() - begin
    return {"bytes_per_second": sum(usage.sent_bytes for usage in used) / seconds, "core_shares": [usage.cpu_seconds / seconds for usage in used]}


def idle(shard_count: int, _: Options) -> Result:
    """Counts the leader changes too, because a cluster that still rebalances is not idle."""
    with hosts.created(3) as made:
        martlet_nodes.start(made, made.network.nodes, settings={"cluster.shards": shard_count})
        before = martlet_nodes.settle(made, BALANCE_SECONDS)
        cost = idle_cost(made)
        after = martlet_nodes.shards()
        return {**cost, "leaders": [sum(shard.leader == node for shard in after) for node in made.network.nodes],
                "leader_changes": sum(old.leader != new.leader for old, new in zip(before, after, strict=True))}


def idle_valkey(_: Options) -> Result:
    with hosts.created(3) as made:
        valkey_nodes.start_cluster(made)
        return {"peer": str(valkey_nodes.installed()), **idle_cost(made)}


MEASUREMENTS: dict[str, isolation.Measurement] = {
    **{f"scale-{size}": functools.partial(grown, size) for size in SIZES},
    **{f"scale-control-{size}": functools.partial(control, size) for size in CONTROL_SIZES},
    **{f"scale-valkey-{size}": functools.partial(valkey, size) for size in SIZES},
    **{f"scale-idle-{count}": functools.partial(idle, count) for count in IDLE_SHARD_COUNTS},
    "scale-idle-valkey": idle_valkey}
ROWS = tuple(MEASUREMENTS)


def run(options: Options) -> Iterator[Result]:
    return isolation.run_rows("scale", MEASUREMENTS, options)
