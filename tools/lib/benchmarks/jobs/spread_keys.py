"""What requests cost with a spread rule for their keys, and without one."""
import concurrent.futures
import contextlib
import pathlib
import random
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

import harness

from ..formatting import section, table
from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..processes import precise_cpu_seconds
from ..rounds import Result, progress, spread_of

ROW = "spread-keys"
ROWS = (ROW,)
SIDES = ("whole", "spread")
# A round of all cases takes half a minute.
MOST_ROUNDS = 3
Command = Sequence[object]
END = b"$10\r\nend marker\r\n"


class Bench:
    def __init__(self, nodes: harness.LocalCluster, scale: float) -> None:
        self.nodes, self.scale = nodes, scale

    def scaled(self, count: int) -> int:
        return max(1, int(count * self.scale))

    @contextlib.contextmanager
    def connect(self, number: int = 0) -> Iterator[socket.socket]:
        with socket.create_connection(("127.0.0.1", self.nodes.nodes[number % self.nodes.count]["plain_port"]), 120) as link:
            yield link

    def send(self, commands: Iterable[Command]) -> None:
        with self.connect() as link:
            exchange(link, encode(commands))

    def spread(self) -> None:
        """Adds rules for this module's keys and for those of `martlet bench`."""
        self.send([("FLUSHDB",), ("MSET", "cache:0", 0, "key:0", 0)])
        subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{self.nodes.nodes[0]['cluster_port']}", "--quiet",
                        "--add", "cache:", "--add", "key:"], check=True, stdout=subprocess.DEVNULL)

    def cpu_seconds(self) -> list[float]:
        return [precise_cpu_seconds(node["pid"]) for node in self.nodes.nodes]

    def busiest_microseconds(self, before: Sequence[float]) -> float:
        return max(end - start for start, end in zip(before, self.cpu_seconds(), strict=True)) * 1e6

    def written_bytes(self) -> int:
        return sum(int(pathlib.Path(f"/proc/{node['pid']}/io").read_text().split("wchar: ")[1].split()[0]) for node in self.nodes.nodes)


def encode(commands: Iterable[Command]) -> bytes:
    return b"".join(map(harness.request, [*commands, ("ECHO", "end marker")]))


def transaction(commands: Iterable[Command]) -> bytes:
    return encode([("MULTI",), *commands, ("EXEC",)])


def exchange(link: socket.socket, requests: bytes) -> None:
    """Sends a pipeline that ends with the marker, and reads its replies. An error reply ends the benchmark."""
    def receive() -> None:
        replies = bytearray(b"\n")
        while not replies.endswith(END):
            if not (chunk := link.recv(1 << 20)):
                raise ConnectionError("the node has closed the connection")
            replies += chunk
        if (start := replies.find(b"\n-")) >= 0:
            raise RuntimeError(replies[start + 2:start + 200].decode().splitlines()[0])

    if len(requests) < 1 << 16:
        link.sendall(requests)
        receive()
        return
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        received = pool.submit(receive)
        link.sendall(requests)
        received.result()


def seconds_of(bench: Bench, requests: bytes) -> float:
    with bench.connect() as link:
        start = time.monotonic()
        exchange(link, requests)
        return time.monotonic() - start


def large_set(bench: Bench) -> float:
    bench.send(("SADD", "cache:tag:1", *range(first, first + 1000)) for first in range(0, bench.scaled(100_000), 1000))
    time.sleep(0.5)
    before, count = bench.written_bytes(), 30
    for number in range(count):
        seconds_of(bench, transaction([("SET", f"cache:{number}", "x"), ("SADD", "cache:tag:1", f"cache:{number}")]))
        # Each transaction pays for all of its steps, instead of sharing disk writes with the next one.
        time.sleep(0.02)
    return (bench.written_bytes() - before) / count / 1000


def wide_read(bench: Bench) -> float:
    names = [f"cache:{number}" for number in range(10_000)]
    bench.send(("HSET", name, "f", 1) for name in names)
    # Reads are logged for 2 s after a flush.
    time.sleep(2)
    requests = [transaction(("HGET", name, "f") for name in random.sample(names, 800)) for _ in range(20)]
    before, count = sum(bench.cpu_seconds()), bench.scaled(300)
    # Through each node in turn, so that the share of forwarded requests doesn't depend on where the leaders are.
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(bench.connect(number)) for number in range(bench.nodes.count)]
        for number in range(count):
            exchange(links[number % len(links)], requests[number % len(requests)])
    return (sum(bench.cpu_seconds()) - before) / count * 1000


def many_large_values(bench: Bench) -> float:
    names = [f"cache:{number}" for number in range(bench.scaled(10_000))]
    bench.send(("SET", name, "x" * 10_000) for name in names)
    time.sleep(3 * bench.scale)
    return seconds_of(bench, transaction(("EXPIRE", name, 3600) for name in names)) * 1000


def many_keys(bench: Bench) -> float:
    names = [f"cache:{number}" for number in range(bench.scaled(1_000_000))]
    bench.send(("SET", name, "") for name in names)
    return seconds_of(bench, transaction(("DEL", name) for name in names))


def busiest_node(bench: Bench, draw: Callable[[], list[Command]]) -> float:
    count = bench.scaled(200)
    requests = [[transaction(draw()) for _ in range(count)] for _ in range(CLIENTS)]

    def work(number: int) -> None:
        with bench.connect(number) as link:
            for request in requests[number]:
                exchange(link, request)

    before = bench.cpu_seconds()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, range(CLIENTS)))
    return bench.busiest_microseconds(before) / count / CLIENTS


def single_keys(bench: Bench) -> float:
    servers = ",".join(f"127.0.0.1:{node['plain_port']}" for node in bench.nodes.nodes)
    before, count = bench.cpu_seconds(), bench.scaled(200_000)
    martlet_bench("--servers", servers, "--command", "set", "--clients", CLIENTS, "--pipeline", 16, "--keys", KEYS, "--size", VALUE_BYTES,
                  "--requests", count, "--warmup", 0)
    return bench.busiest_microseconds(before) / count


def longest_wait(bench: Bench) -> float:
    """Scripts use small keys of all shards while another script changes a large sorted set."""
    bench.send(("ZADD", "cache:tag:1", *(word for number in range(first, first + 1000) for word in (number, f"member:{number}")))
               for first in range(0, bench.scaled(1_000_000), 1000))
    time.sleep(3 * bench.scale)
    script = "redis.call('INCR', KEYS[1]) return redis.call('ZADD', KEYS[2], 0, 'new')"
    longest = 0.0
    with concurrent.futures.ThreadPoolExecutor(1) as pool, bench.connect(1) as link:
        # The second request waits until the set is back at its owner.
        large = pool.submit(bench.send, [("EVAL", script, 2, "runs", "cache:tag:1"), ("ZCARD", "cache:tag:1")])
        while not large.done():
            start = time.monotonic()
            exchange(link, encode([("EVAL", script, 2, random_key(), f"{random_key()}:scores")]))
            longest = max(longest, time.monotonic() - start)
        large.result()
    return longest * 1000


def random_key() -> str:
    return f"cache:{random.randrange(100_000)}"


class Case(NamedTuple):
    title: str
    measure: Callable[[Bench], float]
    node_count: int = 3


def two_keys(bench: Bench) -> float:
    return busiest_node(bench, lambda: [("INCR", random_key()), ("INCR", random_key())])


CASES = (
    Case("`SET`, pipeline 16, µs", single_keys),
    Case("… on nine nodes", single_keys, 9),
    Case("`MULTI`, two random keys, µs", two_keys),
    Case("… on nine nodes", two_keys, 9),
    Case("`MULTI`, 800 `HGET`s, CPU ms of all nodes", wide_read),
    Case("`MULTI`, `SET`, `SADD` to 100,000 members, kB written", large_set),
    Case("`MULTI`, 10,000 `EXPIRE`s on 100 MB, ms", many_large_values),
    Case("`MULTI`, 1,000,000 `DEL`s, s", many_keys),
    Case("Longest wait of scripts while another borrows 1,000,000 members, ms", longest_wait),
)


def measure(bench: Bench, case: Case, round_count: int) -> list[float]:
    figures = []
    for _ in range(round_count):
        bench.send([("FLUSHDB",)])
        figures.append(case.measure(bench))
    return figures


def run(options: Options) -> Iterator[Result]:
    results: list[Result] = [{"title": case.title} for case in CASES]
    for node_count in (3,) if options.quick else (3, 9):
        progress(f"== {ROW}: {node_count} nodes, without a rule and then with one")
        chosen = [(case, result) for case, result in zip(CASES, results, strict=True) if case.node_count == node_count]
        with harness.cluster(node_count, (f"cluster.shards={max(4, node_count)}", "cluster.shards-per-node=0", *options.node_settings)) as nodes:
            bench = Bench(nodes, 0.01 if options.quick else 1)
            for side in SIDES:
                if side == "spread":
                    bench.spread()
                for case, result in chosen:
                    result[side] = measure(bench, case, min(options.rounds, MOST_ROUNDS))
    yield {"row": ROW, "cases": [result for result in results if "spread" in result]}


def cells(case: Result) -> list[str]:
    whole, spread = (statistics.median(case[side]) for side in SIDES)
    return [case["title"], f"{whole:.3g}", f"{spread:.3g}", f"**{spread / whole:.1f}**" + spread_of(case["spread"], case["whole"]).tie_mark]


def markdown(result: Result) -> list[str]:
    return [*section("Spread keys", (
        f"Costs without and with a [spread rule](scaling.md), so **lower is better**; medians of {len(result['cases'][0]['spread'])} rounds on three nodes. "
        f"The µs are the busiest node's CPU time per request, from {CLIENTS} connections.")),
        *table(["Request", "Without", "With", "Factor"], 1, [cells(case) for case in result["cases"]])]
