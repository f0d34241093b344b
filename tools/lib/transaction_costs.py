"""The rows of tools/bench-transactions. Each measures one cost, of which less is better."""
import argparse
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

Command = Sequence[object]
CLIENT_COUNT = 50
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

    def cpu_seconds(self) -> list[float]:
        return [sum(int(task.read_text().split()[0]) for task in pathlib.Path(f"/proc/{node['pid']}/task").glob("*/schedstat")) / 1e9
                for node in self.nodes.nodes]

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
    requests = [[transaction(draw()) for _ in range(count)] for _ in range(CLIENT_COUNT)]

    def work(number: int) -> None:
        with bench.connect(number) as link:
            for request in requests[number]:
                exchange(link, request)

    before = bench.cpu_seconds()
    with concurrent.futures.ThreadPoolExecutor(CLIENT_COUNT) as pool:
        list(pool.map(work, range(CLIENT_COUNT)))
    return max(end - start for start, end in zip(before, bench.cpu_seconds(), strict=True)) / count / CLIENT_COUNT * 1e6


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


class Row(NamedTuple):
    title: str
    measure: Callable[[Bench], float]


ROWS = [
    Row("`SET`, and `SADD` to a set of 100,000: kB written by all nodes", large_set),
    Row("800 `HGET`s: CPU ms of all nodes", wide_read),
    Row("10,000 `EXPIRE`s on 100 MB: ms", many_large_values),
    Row("1,000,000 `DEL`s: s", many_keys),
    Row("`INCR` of two random keys, 50 connections: CPU µs of the busiest node",
        lambda bench: busiest_node(bench, lambda: [("INCR", random_key()), ("INCR", random_key())])),
    Row("`INCR` of a random key and of a shared one, 50 connections: the same",
        lambda bench: busiest_node(bench, lambda: [("INCR", random_key()), ("INCR", "cache:tag:1")])),
    Row("A script on a sorted set of 1,000,000: longest wait of scripts on other keys, ms", longest_wait),
]


def median(bench: Bench, row: Row, rounds: int) -> float:
    figures = []
    for _ in range(rounds):
        bench.send([("FLUSHDB",)])
        figures.append(row.measure(bench))
    return statistics.median(figures)


def main(description: str) -> None:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the counts of keys and requests")
    parser.add_argument("--only", default="", help="a part of the rows' titles, such as HGET")
    options = parser.parse_args()
    rows = [row for row in ROWS if options.only in row.title]
    if not rows:
        parser.error(f"no row has '{options.only}' in its title")
    with harness.cluster(options.nodes, (f"cluster.shards={max(4, options.nodes)}", "cluster.shards-per-node=0")) as nodes:
        bench = Bench(nodes, options.scale)
        without = [median(bench, row, options.rounds) for row in rows]
        bench.send([("FLUSHDB",), ("SET", "cache:0", 0)])
        subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet", "--add", "cache:"],
                       check=True, stdout=subprocess.DEVNULL)
        print("| Transaction | Without a rule | With a rule | Ratio |\n|---|--:|--:|--:|")
        for row, base in zip(rows, without, strict=True):
            cost = median(bench, row, options.rounds)
            print(f"| {row.title} | {base:.3g} | {cost:.3g} | {cost / base:.1f} |", flush=True)
