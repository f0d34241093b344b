"""The CPU time that a node spends on refusing JSON and search requests that are past a limit.

Each violation comes at the end of its input. The baseline is a request with the same arguments that fails without examining them.
"""
import pathlib
import socket
import statistics
import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from benchmarks import processes

Words = Sequence[str]
TARGET_MILLISECONDS = 50
QUERY_BYTES, NODE_COUNT = 16 << 20, 8 << 20
WRITES = {"JSON.SET", "JSON.MSET", "JSON.MERGE", "JSON.ARRAPPEND", "FT.CREATE"}


class Case(NamedTuple):
    name: str
    error: str
    request: Words
    setup: Sequence[Words] = ()


def array(element: str, count: int, last: str | None = None) -> str:
    return "[" + (element + ",") * (count - 1) + (last or element) + "]"


def nested(depth: int, core: str = "") -> str:
    return "[" * depth + core + "]" * depth


def document(text: str) -> list[Words]:
    return [["JSON.SET", "k", "$", text]]


def values(size: int) -> Iterator[Case]:
    for shape, element in [("numbers", "1"), ("objects", r'{"a": "\u00e9", "b": [1.5]}'), ("brackets", nested(127))]:
        yield Case(f"value depth, after {shape}", "128 levels", ["JSON.SET", "k", "$", array(element, size // (len(element) + 1), nested(128))])
    value, target = array('{"a": 1}', size // 9, nested(127)), document('{"a":[]}')
    for command, path in [("SET", "$.a"), ("SET", "$..a"), ("MERGE", "$.b"), ("MSET", "$.a"), ("ARRAPPEND", "$.a")]:
        yield Case(f"depth at the target, {command} {path}", "128 levels", [f"JSON.{command}", "k", path, value], target)
    yield Case("depth, last of 500,000 values", "128 levels", ["JSON.ARRAPPEND", "k", "$.a", *["[1]"] * 499_999, nested(127)], target)
    yield Case("path length, with a large value", "64 KiB", ["JSON.ARRAPPEND", "k", ".a" * 40_000, value], target)
    value = array('{"a": 1}', size // 9, nested(126))
    yield Case("depth at the target, MSET $..a", "128 levels", ["JSON.MSET", "k", "$..a", value], document('[{"a":0}]'))
    text, targets = '"' + "x" * 6_000_000 + '"', document(array("0", 1000))
    for command in ["SET", "MERGE"]:
        yield Case(f"document size, {command}", "512 MiB", [f"JSON.{command}", "k", "$[*]", text], targets)
    yield Case("document size, MERGE of an object", "512 MiB", ["JSON.MERGE", "k", "$[*]", '{"a":' + text + "}"], document(array(f'"{"x" * 20_000}"', 1000)))
    yield Case("document size, from a large value", "512 MiB", ["JSON.SET", "k", "$[*]", value], targets)


def replies() -> Iterator[Case]:
    large = document(array('"' + "x" * 1000 + '"', 16_000))
    yield Case("reply size, one path", "reply would", ["JSON.GET", "k", "$" + array("*", 40)], large)
    yield Case("reply size, 40 paths", "reply would", ["JSON.GET", "k", *[f"$[{start}:]" for start in range(40)]], document(array('"' + "x" * 10_000 + '"', 3000)))
    yield Case("reply size, MGET", "reply would", ["JSON.MGET", *["k"] * 40, "$"], large)
    yield Case("reply size, INDENT", "reply would", ["JSON.GET", "k", "INDENT", " " * 34_000], large)
    yield Case("reply size, RESP", "reply would", ["JSON.RESP", "k", "$" + array("*", 9)], large)


def paths(size: int) -> Iterator[Case]:
    plain, filtered = "$" + ".a" * 32_000, "$" + "[?(@.a)]" * 8000
    for name, error, ending in [
        ("path length", "64 KiB", ".a" * 1000),
        ("path depth", "32 levels", "[?" + "!(" * 16 + "@" + ")" * 16 + "]"),
        ("regex size", "regular expression", '[?@=~"(a{200}){200}"]'),
        ("regex depth", "regular expression", '[?@=~"' + "(" * 33 + ")" * 33 + '"]'),
    ]:
        yield Case(name, error, ["JSON.GET", "k", plain + ending])
        yield Case(f"{name}, last of many paths", error, ["JSON.GET", "k", *[filtered] * (size // 64_020), plain + ending])
    yield Case("regex size, in a document", "regular expression", ["JSON.GET", "k", "$[?@=~$[0]]"], document('["' + "a" * 65_000 + '"]'))
    flat, rows = array("0", NODE_COUNT + 1), array(array("0", 3000), 3000)
    for path, text in [
        ("$[*]", flat), ("$[?@>0]", flat), ("$[*][*]", rows), ("$[0:][0:]", rows), ("$..*", array("[0]", NODE_COUNT // 2 + 1)),
        ("$..a", array("[]", NODE_COUNT)), ("$..*..*..*", array(nested(100), 5000)),
    ]:
        yield Case(f"visited values, {path}", "visits more", ["JSON.GET", "k", path], document(text))
    yield Case("visited values, $[0,0][0,0]…", "visits more", ["JSON.GET", "k", "$" + "[0,0]" * 40], document(nested(127)))
    numbers = document(array("0", 10_000))
    for name, path, setup in [
        ("selectors", "$[*]" + array("1", 30_000), document(array("[0]", 10_000))),
        ("filters", "$" + array("?@>1", 5000), numbers),
        ("alternatives", "$[?" + "||".join(f"@=={number}" for number in range(1, 5000)) + "]", numbers),
        ("pairs", "$[?$[*]<$[*]]", numbers),
        ("regex", '$[?@=~"(a{60}){60}b"]', document(array('"' + "a" * 5000 + '"', 20))),
    ]:
        yield Case(f"path work, {name}", "too expensive", ["JSON.GET", "k", path], setup)


def searches(size: int) -> Iterator[Case]:
    create = ["FT.CREATE", "i", "ON", "JSON"]
    schema = ["SCHEMA", "$.t", "AS", "t", "TAG", "$.n", "AS", "n", "NUMERIC"]
    keys = [word for number in range(10_000) for word in (f"k{number}", "$", f'{{"t":"tag{number}","n":{number}}}')]
    index = [create + schema, ["JSON.MSET", *keys], ["FT.SEARCH", "i", "*", "LIMIT", "0", "0"]]
    long, deep, path = "@n>1 " * (QUERY_BYTES // 5 - 1000), "(" * 256 + "*" + ")" * 256, "$" + ".a" * 32_000
    columns = [path] * (size // 64_020)
    parameters = [word for number in range(100_000) for word in (f"p{number}", "x" * 170)]
    for name, error, words in [
        ("query size", "16 MiB", [" " * QUERY_BYTES + "*"]),
        ("query size, one parameter", "16 MiB", ["@n>$p " * (QUERY_BYTES // 7 + 1), "PARAMS", "2", "p", "1"]),
        ("query size, 100,000 parameters", "16 MiB", ["@t:{$" + "|$".join(parameters[::2]) + "}", "PARAMS", "200000", *parameters]),
        ("query depth, groups", "256 levels", [long + deep]),
        ("query depth, negated unions", "256 levels", [long + "-@n>1|" * 256 + "*"]),
        ("query depth, with many paths", "256 levels", [deep, "RETURN", str(len(columns)), *columns]),
        ("RETURN path length", "64 KiB", ["*", "RETURN", str(len(columns) + 1), *columns, path * 2]),
        ("RETURN count", "RETURN may", [long, "RETURN", "3073", *["t"] * 3073]),
        ("LIMIT, after 500,000 keys", "LIMIT needs", ["*", "INKEYS", "500000", *["k"] * 500_000, "LIMIT", "0", "1000001"]),
        ("query work, tags", "too expensive", ["@t:{" + "a|" * 1_000_000 + "a}"]),
        ("query work, negations", "too expensive", ["".join(f"-@t:{{x{number}}} " for number in range(5000))]),
        ("query work, wildcards", "too expensive", ["@t:{" + "|".join(f"*x{number}*" for number in range(5000)) + "}"]),
    ]:
        yield Case(name, error, ["FT.SEARCH", "i", *words], index)
    fields = [word for number in range(1025) for word in ("$" + ".a" * 110 + f".f{number}", "TAG")]
    prefixes = ["PREFIX", "1000", *map(str, range(1000))]
    yield Case("definition size", "256 KiB", [*create, "SCHEMA", "x" * size, "TAG"])
    yield Case("fields", "1024 fields", [*create, "SCHEMA", *fields])
    yield Case("prefixes", "1024 prefixes", [*create, "PREFIX", "20000", *["p"] * 20_000, *schema])
    yield Case("prefixes in all", "in all", create + prefixes + schema, [["FT.CREATE", f"i{number}", *prefixes, *schema] for number in range(20)])
    yield Case("indexes and aliases", "and aliases", ["FT.CREATE", "j", *schema], [create + schema, *(["FT.ALIASADD", f"a{number}", "i"] for number in range(9999))])


def cases(size: int) -> Iterator[Case]:
    """The largest requests have about `size` bytes."""
    yield from values(size)
    yield from replies()
    yield from paths(size)
    yield from searches(size)


def encode(words: Words) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


class Node:
    """One connection to a node that has no other clients."""

    def __init__(self, port: int, pid: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), 300)
        self._replies, self._pid = self._socket.makefile("rb"), pid

    def prepare(self, requests: Sequence[Words]) -> None:
        self._socket.sendall(b"".join(map(encode, [["FLUSHDB"], *requests, ["PING"]])))
        while (line := self._replies.readline()) != b"+PONG\r\n":
            if not line or line.startswith(b"-"):
                raise RuntimeError(f"the setup got {line!r}")

    def refuse(self, request: bytes, error: str) -> float:
        """The milliseconds of CPU time, on all threads, until the node is idle again. The reply must be an error that contains `error`."""
        before = self._idle_seconds()
        self._socket.sendall(request)
        line = self._replies.readline().decode()
        if not line.startswith("-") or error not in line:
            raise RuntimeError(f"expected an error with {error!r}, got {line!r}")
        return (self._idle_seconds() - before) * 1000

    def worker_milliseconds(self) -> float:
        """The CPU time of the worker threads so far. It excludes reading, whose cost varies widely for large requests."""
        threads = pathlib.Path(f"/proc/{self._pid}/task").iterdir()
        return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads if (thread / "comm").read_text() == "worker\n") / 1e6

    def _idle_seconds(self) -> float:
        """The CPU time so far, once background work such as a snapshot has ended."""
        seconds = processes.scheduling(self._pid)[0]
        for _ in range(100):
            time.sleep(0.03)
            former, seconds = seconds, processes.scheduling(self._pid)[0]
            if seconds - former < 0.002:
                break
        return seconds


def report(node: Node, size: int, rounds: int, names: Sequence[str]) -> None:
    """Prints the median times of `rounds` for each case whose name contains one of `names`, or for all."""
    print(f"{'Limit':42} {'Request bytes':>13} {'Reading ms':>11} {'Beyond ms':>10} {'Worker ms':>10}")
    for case in cases(size):
        if names and not any(name in case.name for name in names):
            continue
        node.prepare(case.setup)
        # A write is logged before it is refused, so its baseline is a write too.
        command = "JSON.CLEAR" if case.request[0] in WRITES else "JSON.TYPE"
        request, baseline = encode(case.request), encode([command, *case.request[1:], "surplus"])
        before = node.worker_milliseconds()
        times = [(node.refuse(baseline, "syntax"), node.refuse(request, case.error)) for _ in range(rounds)]
        worker = (node.worker_milliseconds() - before) / rounds
        reading = statistics.median(pair[0] for pair in times)
        beyond = statistics.median(pair[1] for pair in times) - reading
        note = f"  over {TARGET_MILLISECONDS} ms" if max(beyond, worker) > TARGET_MILLISECONDS else ""
        print(f"{case.name:42} {len(request):13,} {reading:11,.0f} {beyond:10,.0f} {worker:10,.0f}{note}", flush=True)
