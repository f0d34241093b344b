"""Seeded requests of an application that uses a cache, and a client that replays them: GET, and SET after a miss."""
import itertools
import random
from collections.abc import Sequence
from typing import NamedTuple

from pipelines import Connection, get, put

VALUE_BYTES = 1000
SMALLEST_BYTES, LARGEST_BYTES = 100, 100_000
# GETs in one pipeline.
BATCH = 50
_FILLER = b"v" * LARGEST_BYTES


class Workload(NamedTuple):
    name: str
    # The number of the key of each request.
    requests: list[int]
    # Bytes of each key's value, by its number.
    sizes: list[int]
    # Bytes of the values that are asked for by popularity; scans and drift bring further keys.
    data_byte_count: int


def ranks(draw: random.Random, key_count: int, request_count: int) -> list[int]:
    """Numbers from 0, drawn by Zipf's law with exponent 1."""
    weights = list(itertools.accumulate(1 / rank for rank in range(1, key_count + 1)))
    return draw.choices(range(key_count), cum_weights=weights, k=request_count)


def of_equal_sizes(name: str, requests: list[int], key_count: int) -> Workload:
    return Workload(name, requests, [VALUE_BYTES] * (max(requests) + 1), key_count * VALUE_BYTES)


def zipf(key_count: int, request_count: int) -> Workload:
    return of_equal_sizes("Zipf", ranks(random.Random(1), key_count, request_count), key_count)


def scans(key_count: int, request_count: int) -> Workload:
    """Each fifth stretch of requests asks for keys that are never asked for again, a tenth as many as there are others."""
    fresh = itertools.count(key_count)
    requests = [next(fresh) if index // (key_count // 10) % 5 == 2 else rank
                for index, rank in enumerate(ranks(random.Random(2), key_count, request_count))]
    return of_equal_sizes("Zipf with scans", requests, key_count)


def drift(key_count: int, request_count: int) -> Workload:
    """Each rank passes to a new key once in `key_count` requests, at a moment of its own."""
    draw = random.Random(3)
    phases = [draw.randrange(key_count) for _ in range(key_count)]
    requests = [rank + (index + phases[rank]) // key_count * key_count
                for index, rank in enumerate(ranks(draw, key_count, request_count))]
    return of_equal_sizes("drifting popularity", requests, key_count)


def mixed_sizes(key_count: int, request_count: int) -> Workload:
    """Sizes by a bounded Pareto distribution with exponent 1/2, whatever a key's popularity."""
    draw = random.Random(4)
    tail = (SMALLEST_BYTES / LARGEST_BYTES) ** 0.5
    sizes = [int(SMALLEST_BYTES / draw.uniform(tail, 1) ** 2) for _ in range(key_count)]
    return Workload("mixed sizes", ranks(draw, key_count, request_count), sizes, sum(sizes))


def replay(clients: Sequence[Connection], workload: Workload, start: int, end: int) -> list[int]:
    """Sends requests `start` up to `end` to all servers, batch by batch, and answers how many were hits on each.

    A key that is missing twice in a batch is one miss: an application would have stored it in between."""
    hits = [end - start] * len(clients)
    for first in range(start, end, BATCH):
        numbers = workload.requests[first:min(first + BATCH, end)]
        reads = b"".join(get(b"key:%012d" % number) for number in numbers)
        for client in clients:
            client.socket.sendall(reads)
        miss_counts = []
        for client in clients:
            missing = {}
            for number in numbers:
                value, size = client.reply(), workload.sizes[number]
                if value is None:
                    missing[number] = put(b"key:%012d" % number, _FILLER[:size])
                else:
                    assert isinstance(value, bytes) and len(value) == size, f"key number {number} has another value"
            client.socket.sendall(b"".join(missing.values()))
            miss_counts.append(len(missing))
        for index, client in enumerate(clients):
            hits[index] -= miss_counts[index]
            for _ in range(miss_counts[index]):
                assert client.reply() == b"OK"
    return hits
