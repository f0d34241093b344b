"""Whether `used_memory` grows as the process does."""
import time
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

import harness
from pipelines import Connection, put

# The entry cache is no data. This is its smallest size, and it is filled before the first figure is taken.
SETTINGS = ("limits.entry-cache=1mb", "durability=periodic")
SMALL_VALUE, LARGE_VALUE = b"v" * 64, b"v" * 100_000
ELEMENT_COUNT, ELEMENTS_A_REQUEST, ELEMENT_BYTES = 2000, 250, 32


class Case(NamedTuple):
    name: str
    is_large: bool
    # The requests that make these keys, and how many of them are sent at a time.
    requests: Callable[[Iterable[bytes]], Iterator[bytes]]
    depth: int


def strings(value: bytes) -> Callable[[Iterable[bytes]], Iterator[bytes]]:
    return lambda keys: (put(key, value) for key in keys)


def strings_with_ttl(keys: Iterable[bytes]) -> Iterator[bytes]:
    template = harness.request(["SET", "k" * 16, SMALL_VALUE, "EX", 100_000])
    return (template.replace(b"k" * 16, key) for key in keys)


def collections(command: str) -> Callable[[Iterable[bytes]], Iterator[bytes]]:
    def words(number: int) -> list[object]:
        scattered = number * 2654435761 % 2**32
        element = f"{scattered:0{ELEMENT_BYTES}x}"
        choices: dict[str, list[object]] = {"HSET": [element[-16:], element[-16:]], "ZADD": [scattered, element]}
        return choices.get(command, [element])

    def requests(keys: Iterable[bytes]) -> Iterator[bytes]:
        templates = [
            harness.request([command, "k" * 16, *(word for number in range(first, first + ELEMENTS_A_REQUEST) for word in words(number))])
            for first in range(0, ELEMENT_COUNT, ELEMENTS_A_REQUEST)]
        return (template.replace(b"k" * 16, key) for key in keys for template in templates)
    return requests


CASES = [
    Case(f"strings of {len(SMALL_VALUE)} bytes", False, strings(SMALL_VALUE), 1000),
    Case(f"strings of {len(SMALL_VALUE)} bytes, with a TTL", False, strings_with_ttl, 1000),
    Case(f"strings of {len(LARGE_VALUE) // 1000} KB", True, strings(LARGE_VALUE), 1),
    *(Case(f"{name} of {ELEMENT_COUNT:,} elements", True, collections(command), 8)
      for name, command in (("hashes", "HSET"), ("sets", "SADD"), ("lists", "RPUSH"), ("sorted sets", "ZADD")))]


def settled(client: Connection) -> tuple[int, int]:
    """`used_memory` and `used_memory_rss`, once they have stood still for longer than INFO keeps the second."""
    last, since = (0, 0), time.monotonic()
    while time.monotonic() - since < 1.2:
        now = client.info("used_memory"), client.info("used_memory_rss")
        if now[0] != last[0] or abs(now[1] - last[1]) > 1 << 18 or client.info("martlet_snapshots_taking"):
            last, since = now, time.monotonic()
        time.sleep(0.05)
    return last


def growth(case: Case, key_count: int) -> tuple[int, int]:
    """By how many bytes `used_memory` and `used_memory_rss` of a new node grow with so many keys, of 16 bytes each."""
    with harness.cluster(1, SETTINGS) as nodes, Connection(nodes.nodes[0]["cluster_port"]) as client:
        # The entry cache fills, and buffers get the sizes that these requests need.
        first = key_count // 5
        client.run_all(case.requests(b"key:%012d" % number for number in range(first)), case.depth)
        before = settled(client)
        client.run_all(case.requests(b"key:%012d" % number for number in range(first, first + key_count)), case.depth)
        assert client.run("DBSIZE") == first + key_count
        after = settled(client)
    return after[0] - before[0], after[1] - before[1]
