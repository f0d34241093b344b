"""Latency, large transfers and elections across delayed links, beside a Valkey primary with two replicas."""
import concurrent.futures
import contextlib
import functools
import re
import time
from collections.abc import Callable, Iterator, Sequence

import harness
from partitions.network import zone_of
from partitions.servers import CLUSTER_PORT

from ..load_generator import VALUE_BYTES
from ..options import Options
from ..rounds import Result
from ..testbed import hosts, isolation, links, martlet_nodes, valkey_nodes

NEAR_MS, FAR_MS = 2, 70
NEAR_NODE, FAR_NODE = 1, 3
ONE_FAR, ALL_FAR = (NEAR_MS, FAR_MS, FAR_MS), (FAR_MS,) * 3
VALUE, LARGE_MEGABYTES, STALENESS_MS = b"v" * VALUE_BYTES, 8, 500
# Lets the slower replica and the disks finish with the previous value.
LARGE_PAUSE_SECONDS = 3
SNAPSHOT_KEYS, SNAPSHOT_VALUE = 2000, b"v" * 100_000
LOSS_SECONDS, LOSS_WAIT_SECONDS, LOSS_WRITES_PER_SECOND = 60, 20, 100


@contextlib.contextmanager
def martlet(round_trips_ms: Sequence[float], quiet_seconds: float = 5) -> Iterator[hosts.Hosts]:
    """Three settled nodes with default settings, whose leaders don't follow the benchmark's clients."""
    with links.delayed(round_trips_ms) as made:
        martlet_nodes.start(made, links.NODES)
        martlet_nodes.settle(made, quiet_seconds)
        with hosts.connect(NEAR_NODE) as client:
            hosts.expect_ok(client, "CONFIG", "SET", "cluster-leader-affinity", "no")
        with made.real_time():
            yield made


def near_database() -> int:
    return next(database for database, leader in martlet_nodes.database_leaders().items() if leader == NEAR_NODE)


def timed(action: Callable[[], None], count: int, pause_seconds: float = 0.005) -> list[float]:
    """The milliseconds of each call."""
    times = []
    for _ in range(count):
        time.sleep(pause_seconds)
        begin = time.perf_counter()
        action()
        times.append(round((time.perf_counter() - begin) * 1000, 3))
    return times


def write(client: harness.RawClient, value: bytes = VALUE) -> None:
    hosts.expect_ok(client, "SET", "key", value)


def write_and_wait(client: harness.RawClient, value: bytes = VALUE) -> None:
    write(client, value)
    assert client.run("WAIT", 1, 0) in (b":1\r\n", b":2\r\n")


def read(client: harness.RawClient) -> None:
    reply = client.run("GET", "key")
    assert VALUE in reply, f"GET: {reply!r}"


def leaders(_: Options) -> Result:
    with martlet(ONE_FAR, quiet_seconds=10):
        leader_of, writes = martlet_nodes.database_leaders(), []
        for database, leader in leader_of.items():
            with hosts.connect(NEAR_NODE, database=database) as client:
                writes.append({"leader": leader, "ms": timed(functools.partial(write, client), 15)})
        return {"leaders": [list(leader_of.values()).count(node) for node in links.NODES], "databases": writes}


def reads(_: Options) -> Result:
    with martlet(ONE_FAR, quiet_seconds=10), hosts.connect(FAR_NODE, database=near_database()) as client:
        write(client)
        linearizable = timed(lambda: read(client), 15)
        hosts.expect_ok(client, "CLIENT", "MAX-STALENESS", STALENESS_MS)
        return {"linearizable_ms": linearizable, "stale_ms": timed(lambda: read(client), 101, 0.02)}


def large_writes(action: Callable[[bytes], None], options: Options) -> list[float]:
    return timed(functools.partial(action, b"v" * (LARGE_MEGABYTES << 20)), options.rounds, LARGE_PAUSE_SECONDS)


def large_value(options: Options) -> Result:
    with martlet(ALL_FAR), hosts.connect(NEAR_NODE, database=near_database()) as client:
        return {"ms": large_writes(functools.partial(write, client), options)}


def is_sending_snapshot(client: harness.RawClient) -> bool:
    return int(re.findall(rb"martlet_snapshots_sending:(\d+)", client.run("INFO", "everything"))[0]) > 0


def snapshot(_: Options) -> Result:
    """The far node misses so many writes that it needs a snapshot."""
    with martlet(ONE_FAR) as made, hosts.connect(NEAR_NODE, database=near_database()) as client:
        # Keeps the leadership on the node whose transfer is watched.
        hosts.expect_ok(client, "CONFIG", "SET", "cluster-leader-zones", zone_of(NEAR_NODE))
        made.stop(FAR_NODE)
        for number in range(3 * SNAPSHOT_KEYS):
            hosts.expect_ok(client, "SET", number % SNAPSHOT_KEYS, SNAPSHOT_VALUE)
        time.sleep(5)
        martlet_nodes.start(made, [FAR_NODE])
        harness.wait_until(lambda: is_sending_snapshot(client), 10, "the leader sends a snapshot")
        before, begin = made.usage(FAR_NODE).received_bytes, time.monotonic()
        harness.wait_until(lambda: not is_sending_snapshot(client), 30, "the snapshot is sent")
        return {"bytes": made.usage(FAR_NODE).received_bytes - before, "seconds": time.monotonic() - begin}


def keep_writing(database: int, pause_seconds: float) -> list[bytes]:
    """The replies."""
    replies, end = [], time.monotonic() + LOSS_SECONDS
    with hosts.connect(links.NODES[database % len(links.NODES)], database=database) as client:
        while (begin := time.monotonic()) < end:
            replies.append(client.run("SET", "key", VALUE))
            time.sleep(max(0, begin + pause_seconds - time.monotonic()))
    return replies


def loss(round_trip_ms: float, has_writer: bool, _: Options) -> Result:
    """Every new term counts as an election, whether or not the leader changes."""
    with martlet((round_trip_ms,) * 3) as made:
        databases, replies = martlet_nodes.database_leaders(), []
        time.sleep(0 if has_writer else LOSS_WAIT_SECONDS)
        before = sum(shard.term for shard in martlet_nodes.shards())
        links.impair(made)
        if has_writer:
            with concurrent.futures.ThreadPoolExecutor(len(databases)) as pool:
                for own in pool.map(functools.partial(keep_writing, pause_seconds=len(databases) / LOSS_WRITES_PER_SECOND), databases):
                    replies += own
        else:
            time.sleep(LOSS_SECONDS)
        return {"elections": sum(shard.term for shard in martlet_nodes.shards()) - before, "writes": len(replies),
                "errors": len(replies) - replies.count(b"+OK\r\n")}


@contextlib.contextmanager
def valkey(round_trips_ms: Sequence[float]) -> Iterator[harness.RawClient]:
    """Yields a client of the primary, which is on the near node."""
    with links.delayed(round_trips_ms) as made:
        valkey_nodes.start_replicated(made)
        with made.real_time(), hosts.connect(NEAR_NODE, CLUSTER_PORT) as client:
            write(client)
            assert client.run("WAIT", 2, 0) == b":2\r\n"
            yield client


def valkey_latency(_: Options) -> Result:
    with valkey(ONE_FAR) as primary, hosts.connect(FAR_NODE, CLUSTER_PORT) as replica:
        return {"peer": str(valkey_nodes.installed()), "write_ms": timed(lambda: write_and_wait(primary), 101),
                "stale_ms": timed(lambda: read(replica), 101, 0.02)}


def valkey_large_value(options: Options) -> Result:
    with valkey(ALL_FAR) as primary:
        return {"peer": str(valkey_nodes.installed()), "ms": large_writes(functools.partial(write_and_wait, primary), options)}


MEASUREMENTS: dict[str, isolation.Measurement] = {
    "distance-leaders": leaders, "distance-reads": reads, "distance-large-value": large_value, "distance-snapshot": snapshot,
    **{f"distance-loss-{round_trip}-{load}": functools.partial(loss, round_trip, load == "writer")
       for round_trip in (NEAR_MS, FAR_MS) for load in ("writer", "idle")},
    "distance-valkey": valkey_latency, "distance-valkey-large-value": valkey_large_value}
ROWS = tuple(MEASUREMENTS)


def run(options: Options) -> Iterator[Result]:
    return isolation.run_rows("distance", MEASUREMENTS, options)
