"""Martlet as a cache: hit ratios beside redis-server, what evictions cost clients, and how well memory is counted."""
import concurrent.futures
import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import accounting
import cache_loads
import harness
from pipelines import Connection, leader_of, wait_served

from ..formatting import table
from ..load_generator import martlet_bench
from ..options import Options
from ..rounds import Result, progress

ROW = "cache"
ROWS = (ROW,)


class Scale(NamedTuple):
    workload_count: int
    key_count: int
    warm_up_count: int
    request_count: int
    write_seconds: float
    # Fields of the large hash, of 1,000 bytes each.
    field_count: int
    # Keys whose memory is counted.
    small_count: int
    large_count: int


FULL = Scale(3, 100_000, 80_000, 160_000, 4, 1_000_000, 1_000_000, 1000)
QUICK = Scale(1, 10_000, 4000, 2000, 0.3, 20_000, 20_000, 0)

WORKLOADS = (cache_loads.scans, cache_loads.drift, cache_loads.mixed_sizes)
LRU, LFU = "allkeys-lru", "allkeys-lfu"
REDIS, ONE, THREE, SHARDED = "redis-server", "1 node", "3 nodes", "3 nodes, sharded"
SIDES = [(LRU, REDIS), (LRU, ONE), (LFU, REDIS), (LFU, ONE), (LFU, THREE), (LFU, SHARDED)]
# Redis's LRU clock counts seconds. At full speed all its keys would seem to be of the same age.
REQUESTS_A_SECOND = 6000
PERIODIC = "durability=periodic"
WRITE_CLIENTS, WRITE_BYTES = 50, 1000
# The limit while writes are timed, for each second that they take.
WRITE_LIMIT_A_SECOND = 16_000_000


def set_limit(client: Connection, byte_count: int, policy: str) -> None:
    assert client.run("CONFIG", "SET", "maxmemory", byte_count, "maxmemory-policy", policy) == b"OK"


@contextlib.contextmanager
def martlet(side: str, settings: Sequence[str] = (PERIODIC,)) -> Iterator[harness.LocalCluster]:
    more = ["plain.database0=sharded"] * (side == SHARDED)
    with harness.cluster(1 if side == ONE else 3, [*settings, *more]) as nodes:
        nodes.wait_ready()
        if side != ONE:
            nodes.wait_balanced()
        yield nodes


@contextlib.contextmanager
def limited(side: str, byte_count: int, policy: str) -> Iterator[Connection]:
    """A connection to a new server that has so much memory for keys."""
    with contextlib.ExitStack() as stack:
        if side == REDIS:
            client = stack.enter_context(Connection(stack.enter_context(harness.redis_server())[0]))
            # Redis counts its own memory, and the histogram that it makes at each command's first call.
            for words in (("SET", "key", "value"), ("GET", "key"), ("DEL", "key"), ("CONFIG", "SET", "maxmemory", 0), ("INFO",)):
                client.run(*words)
            byte_count += client.info("used_memory")
        else:
            client = stack.enter_context(Connection(stack.enter_context(martlet(side)).nodes[0]["plain_port"]))
        set_limit(client, byte_count, policy)
        yield client


def hit_percents(clients: Sequence[Connection], workload: cache_loads.Workload, start: int, end: int,
                 requests_a_second: int = REQUESTS_A_SECOND) -> list[float]:
    """Replays these requests, no faster than told."""
    hits, step, begin = [0] * len(clients), 4 * cache_loads.BATCH, time.monotonic()
    for first in range(start, end, step):
        time.sleep(max(0.0, begin + (first - start) / requests_a_second - time.monotonic()))
        found = cache_loads.replay(clients, workload, first, min(first + step, end))
        hits = [total + count for total, count in zip(hits, found, strict=True)]
    return [100 * count / (end - start) for count in hits]


def hit_ratios(workload: cache_loads.Workload, scale: Scale) -> list[Result]:
    """A row for each policy."""
    limit = workload.data_byte_count // 10
    rows: dict[str, Result] = {policy: {"workload": workload.name, "policy": policy, "limit": limit} for policy in (LRU, LFU)}
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(limited(side, limit, policy)) for policy, side in SIDES]
        hit_percents(clients, workload, 0, scale.warm_up_count)
        percents = hit_percents(clients, workload, scale.warm_up_count, len(workload.requests))
        for (policy, side), client, percent in zip(SIDES, clients, percents, strict=True):
            rows[policy][side] = {"percent": percent, "keys": client.integer("DBSIZE")}
            progress(f"   {workload.name}, {policy}, {side}: {percent:.1f} % hits, {rows[policy][side]['keys']:,} keys")
    return list(rows.values())


def failovers(scale: Scale) -> list[Result]:
    """Hit ratios around the death of a leader, beside those of a node that gets the same requests and lives."""
    warm_count = scale.warm_up_count + scale.request_count
    workload = cache_loads.zipf(scale.key_count, warm_count + scale.key_count)
    limit, sides = workload.data_byte_count // 10, (THREE, SHARDED)
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(martlet(side)) for side in sides]
        victims = [leader_of(clusters[0]), 1]
        # Each client uses the node after the victim.
        clients = [stack.enter_context(Connection(nodes.nodes[victim % 3]["plain_port"]))
                   for nodes, victim in zip(clusters, victims, strict=True)]
        for client in clients:
            set_limit(client, limit, LFU)
        clients.append(stack.enter_context(limited(ONE, limit, LFU)))

        def percents(start: int, end: int) -> list[float]:
            return hit_percents(clients, workload, start, end, 2 * REQUESTS_A_SECOND)

        percents(0, warm_count * 3 // 4)
        before = percents(warm_count * 3 // 4, warm_count)
        count = clients[0].integer("DBSIZE")
        for nodes, victim in zip(clusters, victims, strict=True):
            nodes.kill(victim)
        for client in clients:
            wait_served(client)
        after = percents(warm_count, warm_count + count)
        later = percents(warm_count + count, warm_count + 4 * count)
    rows = [{"side": side, "keys": count, "before": before[index], "after": after[index], "later": later[index]}
            for index, side in enumerate((*sides, ONE))]
    for row in rows:
        progress(f"   failover, {row['side']}: {row['before']:.1f} % before, {row['after']:.1f} % after, {row['later']:.1f} % later")
    return rows


def writes(side: str, durability: str, scale: Scale) -> Result:
    """How long SETs of new keys take, with full memory and without a limit."""
    row: Result = {"side": f"{side}, {durability}"}
    for name, limit in (("full", int(scale.write_seconds * WRITE_LIMIT_A_SECOND)), ("unlimited", 0)):
        with martlet(side, [f"durability={durability}"]) as nodes, contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Connection(node["cluster_port"])) for node in nodes.nodes]
            set_limit(clients[0], limit, LFU)
            load = ["--cluster", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--command", "set", "--no-fill",
                    "--keys", 1_000_000, "--size", WRITE_BYTES, "--clients", WRITE_CLIENTS, "--pipeline", 1, "--warmup", 0]
            martlet_bench(*load, "--requests", int(1.1 * scale.write_seconds * WRITE_LIMIT_A_SECOND / WRITE_BYTES))
            before = sum(client.info("evicted_keys") for client in clients)
            found = martlet_bench(*load, "--seconds", scale.write_seconds, "--seed", 2)["median"]
            evicted = sum(client.info("evicted_keys") for client in clients) - before
        assert bool(evicted) == bool(limit), f"{evicted} keys were evicted with maxmemory {limit}"
        row[name] = {"throughput": found["throughput"], "p99_ms": found["p99_us"] / 1000, "longest_ms": found["max_us"] / 1000}
        progress(f"   writes, {row['side']}, {name}: p99 {row[name]['p99_ms']:.1f} ms, slowest {row[name]['longest_ms']:.1f} ms")
    return row


def longest_wait_ms(client: Connection, is_over: Callable[[int], bool]) -> float:
    """Asks for `used_memory` without a pause until it ends the wait, and answers how long the slowest reply took."""
    longest, end = 0.0, time.monotonic() + 60
    while time.monotonic() < end:
        begin = time.perf_counter()
        used = client.info("used_memory")
        longest = max(longest, time.perf_counter() - begin)
        if is_over(used):
            return longest * 1000
    raise AssertionError("the large value is not freed within a minute")


def large_value(scale: Scale) -> Result:
    """What another client notices when a large hash is evicted and freed."""
    value = b"v" * 1000
    # No snapshot is taken meanwhile: it would keep the value.
    with martlet(ONE, [PERIODIC, "journal.snapshot-after=16gb"]) as nodes, \
            Connection(nodes.nodes[0]["plain_port"]) as client, Connection(nodes.nodes[0]["plain_port"]) as other:
        client.run_all((harness.request(["HSET", "large", *(word for number in range(first, first + 100) for word in (number, value))])
                        for first in range(0, scale.field_count, 100)), 4)
        used = accounting.settled(client)[0]
        limit, begin = used // 100, time.monotonic()
        client.socket.sendall(harness.request(["CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", LFU]))
        longest = longest_wait_ms(other, lambda now: now <= limit)
        seconds = time.monotonic() - begin
        assert client.reply() == b"OK" and client.info("evicted_keys") == 1
        calm = longest_wait_ms(other, lambda _: time.monotonic() > begin + 2 * seconds)
    progress(f"   a hash of {used / 1e6:,.0f} MB goes in {seconds:.2f} s: longest wait {longest:.1f} ms, afterwards {calm:.1f} ms")
    return {"bytes": used, "fields": scale.field_count, "seconds": seconds, "longest_ms": longest, "calm_ms": calm}


def counted_memory(scale: Scale) -> list[Result]:
    def row(case: accounting.Case) -> Result:
        count = scale.large_count if case.is_large else scale.small_count
        used, resident = accounting.growth(case, count)
        progress(f"   {count:,} {case.name}: used_memory grows by {used / 1e6:.1f} MB, the process by {resident / 1e6:.1f} MB")
        return {"keys": f"{count:,} {case.name}", "used": used, "resident": resident}

    # Nothing is timed, so several nodes run at once.
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        return list(pool.map(row, [case for case in accounting.CASES if scale.large_count or not case.is_large]))


def measure(scale: Scale) -> Result:
    request_count = scale.warm_up_count + scale.request_count
    return {"scale": scale._asdict(),
            "accounting": counted_memory(scale),
            "hits": [row for make in WORKLOADS[:scale.workload_count] for row in hit_ratios(make(scale.key_count, request_count), scale)],
            "failovers": failovers(scale),
            "writes": [writes(ONE, "periodic", scale), writes(THREE, "sync", scale)],
            "large_value": large_value(scale)}


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: counted memory, hit ratios beside redis-server, and times while keys are evicted")
    yield {"row": ROW} | measure(QUICK if options.quick else FULL)


# ---- the report


def gain(row: Result) -> float:
    return row[ONE]["percent"] - row[REDIS]["percent"]


def error_percent(row: Result) -> float:
    return 100 * (row["used"] / max(row["resident"], 1) - 1)


def hits_section(found: Result) -> list[str]:
    scale = Scale(**found["scale"])

    def cell(row: Result, side: str) -> str:
        return f"{row[side]['percent']:.1f} ({row[side]['keys']:,})" if side in row else ""

    return [
        "", "### Hit ratio", "",
        f"A client sends `GET` in pipelines of {cache_loads.BATCH}, and `SET` after a miss, over {scale.key_count:,} keys (Zipf, exponent 1) "
        f"with {cache_loads.VALUE_BYTES:,}-byte values. `maxmemory` is a tenth of the data; Redis also gets its empty footprint of about "
        f"1 MB. All servers get the same seeded requests: {scale.warm_up_count:,} to warm up, then {scale.request_count:,}. The rate is "
        f"capped at {REQUESTS_A_SECOND:,}/s because Redis's LRU clock counts seconds. Redis has default settings, so its LFU counters "
        "barely decay in a run. Martlet uses the standalone port and `periodic`.", "",
        f"- Scans: a fifth of the requests, in runs of {scale.key_count // 10:,}, read keys that are never reused.",
        f"- Drift: each rank moves to a new key once per {scale.key_count:,} requests.",
        f"- Mixed sizes: {cache_loads.SMALLEST_BYTES} bytes to {cache_loads.LARGEST_BYTES // 1000} KB (Pareto, exponent ½), independent of popularity.",
        "", "Hit ratio in percent, with the final key count in parentheses:",
        *table(["workload", "policy", "`maxmemory`", REDIS, ONE, "gain", THREE, SHARDED], 2, [
            (row["workload"], f"`{row['policy']}`", f"{row['limit'] / 1e6:.1f} MB", cell(row, REDIS), cell(row, ONE),
             f"**{gain(row):+.1f}**", cell(row, THREE), cell(row, SHARDED)) for row in found["hits"]])]


def markdown(found: Result) -> list[str]:
    large, count = found["large_value"], found["failovers"][0]["keys"]
    seconds = found["scale"]["write_seconds"]
    return [
        "", "## Cache workloads", "", "These results come from one run of `tools/bench --only cache`.", *hits_section(found),
        "", "### Hit ratio after a failover", "",
        f"Plain Zipf with `{LFU}` at twice the rate, and {count:,} cached keys. SIGKILL stops the leader of the database, or of a "
        "third of the sharded keyspace. The single node is the control.",
        *table(["server", "before", f"first {count:,} requests after", f"next {3 * count:,}"], 1, [
            (row["side"] + ", not killed" * (row["side"] == ONE), *(f"{row[name]:.1f}" for name in ("before", "after", "later")))
            for row in found["failovers"]]),
        "", "### Latency during eviction", "",
        f"{WRITE_CLIENTS} clients `SET` {WRITE_BYTES:,}-byte values over a million keys for {seconds:g} s, unpipelined, after filling a "
        f"`maxmemory` of {seconds * WRITE_LIMIT_A_SECOND / 1e6:g} MB. Times are in ms.",
        *table(["server", "memory", "requests/s", "p99", "slowest"], 2, [
            (row["side"], text, f"{row[name]['throughput']:,.0f}", f"{row[name]['p99_ms']:.1f}", f"{row[name]['longest_ms']:.1f}")
            for row in found["writes"] for name, text in (("full", f"full, `{LFU}`"), ("unlimited", "no limit"))]),
        "", f"A hash of {large['fields']:,} fields and {large['bytes'] / 1e6:,.0f} MB is evicted and freed in {large['seconds']:.2f} s. "
        f"A client polling `INFO` waits at most **{large['longest_ms']:.1f} ms** meanwhile, and {large['calm_ms']:.1f} ms in an equal "
        "period afterwards.",
        "", "### Memory accounting", "",
        f"Growth of one node in MB, with 16-byte keys, {accounting.ELEMENT_BYTES}-byte elements or field-value pairs, and a 1 MiB "
        "`limits.entry-cache`. A fifth as many keys are written first to warm up the buffers.",
        *table(["keys", "`used_memory`", "`used_memory_rss`", "difference"], 1, [
            (row["keys"], f"{row['used'] / 1e6:.1f}", f"{row['resident'] / 1e6:.1f}", f"{error_percent(row):+.1f} %")
            for row in found["accounting"]])]
