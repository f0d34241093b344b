"""What keys cost while nobody uses them: memory for each, and time when the server starts with them."""
import random
import statistics
import time
from collections.abc import Callable, Iterator

import harness

from ..formatting import section
from ..load_generator import VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress
from ..servers import Martlet, Redis, Server

MEMORY, RESTART = "memory", "restart"
ROWS = (MEMORY, RESTART)
AT_REST_KEYS, QUICK_AT_REST_KEYS = 1_000_000, 100_000
# Keys that are asked for after a start; with 16 shards, no shard is likely to be left out.
SAMPLE = 200


def measure(kind: type[Server], count: int, fill: Callable[[int], None]) -> Result:
    """One server, from its first start to its second.

    - kind: Which, `Martlet` or `Redis`.
    - count: How many keys `fill` writes, given the port: those that `martlet bench` does.
    - Returns: Resident growth in bytes for each key, and seconds from the second start until the first
      GET is answered right, and until all of a sample are.
    """
    draw = random.Random(count)
    keys = [f"key:{draw.randrange(count):012}" for _ in range(SAMPLE)]
    with harness.folder() as folder:
        server = kind(folder)
        server.start()
        try:
            server.wait_answer("none", b"$-1\r\n")
            before = server.settled()
            fill(server.port)
            after = server.settled()
            with server.connect() as client:
                size = client.run("DBSIZE")
                assert size == b":%d\r\n" % count, f"{size} keys of {count}"
                values = [client.run("GET", key) for key in keys]
            server.stop()
            begin = time.monotonic()
            server.start()
            server.wait_answer(keys[0], values[0])
            first = time.monotonic() - begin
            for key, value in zip(keys, values, strict=True):
                server.wait_answer(key, value)
            everything = time.monotonic() - begin
            with server.connect() as client:
                assert client.run("DBSIZE") == size, "keys are missing after the start"
        finally:
            harness.end_process(server.process)
    return {"bytes_per_key": (after - before) / count, "first_s": first, "all_s": everything}


def run(options: Options) -> Iterator[Result]:
    """Both servers in turn, each filled in an empty folder and started again."""
    count = QUICK_AT_REST_KEYS if options.quick else AT_REST_KEYS
    progress(f"== {MEMORY}, {RESTART}: {count:,} keys of 16 bytes with values of {VALUE_BYTES}: 1 node, beside "
             "redis-server, appendfsync everysec")

    def fill(port: int) -> None:
        martlet_bench("--port", port, "--keys", count, "--size", VALUE_BYTES, "--pipeline", 16, "--command", "get",
                      "--seconds", 0.1, "--warmup", 0)

    rounds: dict[str, list[Result]] = {"martlet": [], "redis-server": []}
    for number in range(options.rounds):
        sides: list[tuple[str, type[Server]]] = [("martlet", Martlet), ("redis-server", Redis)]
        for name, server in alternating(sides, number):
            rounds[name].append(measure(server, count, fill))
        progress(f"   round {number + 1}: " + ", ".join(
            f"{name} {each[-1]['bytes_per_key']:.0f} B a key, first GET after "
            f"{each[-1]['first_s']:.2f} s, all after {each[-1]['all_s']:.2f} s"
            for name, each in rounds.items()))

    def row(name: str, key: str) -> Result:
        ours, peer = (statistics.median(one[key] for one in rounds[side]) for side in rounds)
        return {"row": name, "keys": count, "martlet_median": ours, "peer_median": peer,
                "ratio": ours / peer, "rounds": rounds}
    memory, restart = row(MEMORY, "bytes_per_key"), row(RESTART, "first_s")
    restart["martlet_all_median"] = row(RESTART, "all_s")["martlet_median"]
    yield from (result for result in (memory, restart) if options.selects(result["row"]))


def memory_markdown(result: Result) -> list[str]:
    return section("Memory per key", f"With {result['keys']:,} 16-byte keys and {VALUE_BYTES}-byte values, RSS grows by "
                   f"**{result['martlet_median']:.0f}/{result['peer_median']:.0f}** bytes per key. Unlike `used_memory`, this includes "
                   "buffers and a 16 MiB `limits.entry-cache`.")


def restart_markdown(result: Result) -> list[str]:
    return section("Restart", "With those keys, after SIGTERM and with a warm page cache, the first correct `GET` comes "
                   f"**{result['martlet_median']:.2f}/{result['peer_median']:.2f}** s after process start. All shards answer after "
                   f"{result['martlet_all_median']:.2f} s.")
