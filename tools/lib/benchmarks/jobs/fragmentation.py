"""Resident memory after most small keys are replaced by larger ones. To try another allocator, set LD_PRELOAD."""
import base64
import random
import time
from collections.abc import Iterable, Iterator

import harness
from pipelines import Connection

from ..formatting import section, table
from ..options import Options
from ..processes import resident_bytes
from ..rounds import Result, progress

ROW = "fragmentation"
ROWS = (ROW,)
KEYS, QUICK_KEYS = 1_000_000, 5000
Command = tuple[object, ...]


def text(length: int) -> str:
    return base64.b64encode(random.randbytes(length))[:length].decode()


def key(number: int) -> str:
    return f"user:{number // 1000:06}:{number % 1000:04}"


def mixed(count: int) -> Iterator[Command]:
    """80 % strings and 20 % small collections of random base64, a third with TTLs, plus a large sorted set and list."""
    for number in range(count):
        name, kind = key(number), number % 1000
        if kind < 800:
            yield "SET", name, text(random.randint(24, 144))
        elif kind < 900:
            yield "HSET", name, *(word for field in range(5) for word in (f"field{field}", text(16)))
        elif kind < 970:
            yield "SADD" if kind < 940 else "RPUSH", name, *(text(12) for _ in range(6))
        else:
            yield "ZADD", name, *(word for score in range(5) for word in (score, text(12)))
        if number % 3 == 0:
            yield "EXPIRE", name, 86400 + kind
        if kind == 0:
            yield "ZADD", "big:zset", *(word for index in range(200) for word in (index * count + number, key(number + index)))
            yield "RPUSH", "big:list", *(key(number + index) for index in range(300))


def send(port: int, commands: Iterable[Command]) -> None:
    """Sends pipelines of about 128 KiB."""
    with harness.RawClient("127.0.0.1", port, timeout=120) as client:
        requests = map(harness.request, commands)
        for first in requests:
            batch, count = bytearray(first), 1
            while len(batch) < 128 << 10 and (request := next(requests, None)):
                batch += request
                count += 1
            client.send_raw(batch)
            for _ in range(count):
                reply = client.reply()
                assert not reply.startswith(b"-"), reply


def run(options: Options) -> Iterator[Result]:
    count = QUICK_KEYS if options.quick else KEYS
    progress(f"== {ROW}: {count:,} mixed keys, of which 80 % are replaced by larger values")
    random.seed(1)
    doomed = [key(number) for number in range(count) if random.random() < 0.8]
    deletions = [("DEL", *doomed[first:first + 800]) for first in range(0, len(doomed), 800)]
    random.shuffle(deletions)
    steps: dict[str, Iterable[Command]] = {
        "Empty": [], "Loaded": mixed(count), "80 % deleted": deletions,
        "Refilled": (("SET", f"new:{number}", text(random.randint(1000, 3000))) for number in range(count * 65 // 1000)),
        "`MEMORY PURGE`": [("MEMORY", "PURGE")]}
    found = []
    with harness.cluster(1, options.node_settings) as cluster, Connection(cluster.nodes[0]["plain_port"]) as client:
        for name, commands in steps.items():
            send(cluster.nodes[0]["plain_port"], commands)
            # The refill doesn't wait for defragmentation.
            if commands is not deletions and not options.quick:
                time.sleep(2)
            found.append({"step": name, "resident": resident_bytes(cluster.nodes[0]["pid"]), "used": client.info("used_memory")})
    yield {"row": ROW, "keys": count, "steps": found}


def markdown(result: Result) -> list[str]:
    return [*section("Fragmentation", f"One node loads {result['keys']:,} mixed keys, deletes most, and refills with values of 1 to 3 KB."),
            *table(["Step", "RSS, MB", "`used_memory`, MB"], 1, [
                (step["step"], f"{step['resident'] / 1e6:.0f}", f"{step['used'] / 1e6:.0f}") for step in result["steps"]])]
