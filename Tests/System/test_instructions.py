#!/usr/bin/env python3
"""How many instructions a request takes: a gate for speed that doesn't depend on how busy the machine is.

valgrind counts what the thread of a node's loop executes. A client sends pipelines of 16 requests, each of which is one
turn of the loop. A forwarded request is counted on the client's node, on the leader, and in a proxy. Each shard is on one of
two nodes only, so that those counts exclude replication. Keys are in the sharded keyspace, unless a row says "standalone" or "numbered":
those use a numbered database, as the standalone port does by default.

Replication and follower reads are counted in a second cluster, with one shard on two nodes. Each commit needs both nodes, so
they work in lockstep however they are scheduled.
"""
import contextlib
import hashlib
import itertools
import json
import os
import pathlib
import platform
import re
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

import proxies
from counting import Symbols, compile_library
from harness import (MARTLET, ROOT, RawClient, Suite, end_process, folder, free_base_port, request,
                     wait_until)
from released import RELEASES

# Instructions a request. A change that needs more raises them, and the message of its commit gives the reason. A change
# that needs fewer lowers them, or else the next one may waste what it saved. The test prints the numbers.
INSTRUCTIONS = {
    "SET": 3180,
    "GET": 1710,
    "INCR": 3365,
    "HSET": 3810,  # runs of one program differ by up to 100
    "XADD": 6540,
    "MULTI": 5115,
    "EVALSHA": 18670,  # runs of one program differ by up to 200
    "unlock script": 12210,
    "XADD DELAY": 7650,  # runs of one program differ by up to 4 %
    "work queue": 8750,
    "blocked BRPOP": 11240,
    "standalone SET": 3275,
    "forwarded SET": 2505,
    "forwarded GET": 2295,
    "leader of a forwarded SET": 5060,
    "leader of a forwarded GET": 2460,
    "proxied GET": 2330,
    "forwarded numbered GET": 2170,
    "leader of a forwarded numbered GET": 2500,
    "unpipelined SET": 22550,
    "unpipelined GET": 8150,
    "replicated SET": 4385,
    "follower of a replicated SET": 3020,
    "follower GET": 2780,
    "unpipelined follower GET": 25400,
    "captured SET": 12600,
    "SET of 1 KB": 10050,
    "GET of 1 KB": 1900,
    "JSON.SET of 1 KB": 17200,
    "JSON.GET of 1 KB": 2040,
    "GET beside a disabled command": 1710,
}
# By how much a count may exceed the table. Counts of the same program differ by 1 %, and are 1 % higher on a very busy machine.
SLACK = 0.02

# The counts that this file prints with the last release in MARTLET: its release build, because the packages have no symbols.
# A request that the release lacks has no row.
RELEASE = "ef3127ae"
AT_RELEASE = {
    "SET": 3103,
    "GET": 1663,
    "INCR": 3250,
    "HSET": 3652,
    "XADD": 6318,
    "MULTI": 5064,
    "EVALSHA": 18429,
    "unlock script": 12180,
    "XADD DELAY": 7296,
    "work queue": 8705,
    "blocked BRPOP": 11143,
    "standalone SET": 3242,
    "forwarded SET": 2395,
    "forwarded GET": 2218,
    "leader of a forwarded SET": 5003,
    "leader of a forwarded GET": 2403,
    "proxied GET": 2236,
    "forwarded numbered GET": 2118,
    "leader of a forwarded numbered GET": 2465,
    "unpipelined SET": 21671,
    "unpipelined GET": 7803,
    "replicated SET": 4254,
    "follower of a replicated SET": 2982,
    "follower GET": 2652,
    "unpipelined follower GET": 24211,
    "captured SET": 12566,
    "SET of 1 KB": 9964,
    "GET of 1 KB": 1838,
    "JSON.SET of 1 KB": 17117,
    "JSON.GET of 1 KB": 1947,
    "GET beside a disabled command": 1668,
}
# By how much INSTRUCTIONS may exceed AT_RELEASE, so that small increases can't add up.
DRIFT = 0.05

# LoopShell.received(_:) handles messages of other threads, and is not counted: each second one of them asks for the state of
# the node. With one loop, no request needs such messages.
MAIL = "$s7Runtime9LoopShellC8receivedyySayAA0C4MailOGF"

PIPELINE = 16
# Some rounds have a little more to do, such as to make an array larger. So the least of them is what a request takes.
ROUNDS = 5
BATCHES_A_ROUND = 20
WARM_UP_BATCHES = 20
# How many times slower the clocks are while requests are counted, so that no timer is due: see Tests/Counting/slow_clock.c.
SLOWNESS = 1000
# How many functions are shown when there are too many instructions.
SHOWN = 25

VALUE = "v" * 16
# 1,009 bytes: 24 strings and 8 numbers.
DOCUMENT = json.dumps({f"field{number}": "v" * 23 if number % 4 else 10**6 + number for number in range(12, 44)}, separators=(",", ":"))
SCRIPT = "if tonumber(redis.call('GET', KEYS[1]) or 0) < 1e9 then return redis.call('INCRBY', KEYS[1], ARGV[1]) end"
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
# Of a client, in seconds.
TIMEOUT = 60
# All as long: what a request takes also depends on the length of its key.
TAGS = map(str, range(1000, 2000))

suite = Suite("instructions")
replicated_suite = Suite("instructions")
disabled_suite = Suite("instructions")


def keys(tag: str) -> list[str]:
    """Keys of one shard."""
    return [f"{{{tag}}}{number}" for number in range(PIPELINE)]


# The requests of a pipeline, from its keys.
PIPELINES: dict[str, Callable[[list[str]], list[list[str]]]] = {
    "SET": lambda keys: [["SET", key, VALUE] for key in keys],
    "GET": lambda keys: [["GET", key] for key in keys],
    "SET of 1 KB": lambda keys: [["SET", f"{key}:text", DOCUMENT] for key in keys],
    "GET of 1 KB": lambda keys: [["GET", f"{key}:text"] for key in keys],
    "JSON.SET of 1 KB": lambda keys: [["JSON.SET", f"{key}:json", "$", DOCUMENT] for key in keys],
    "JSON.GET of 1 KB": lambda keys: [["JSON.GET", f"{key}:json", "$"] for key in keys],
    "INCR": lambda keys: [["INCR", f"{key}:number"] for key in keys],
    "HSET": lambda keys: [["HSET", f"{key}:hash", "field", VALUE] for key in keys],
    "XADD": lambda keys: [["XADD", f"{key}:stream", "*", "field", VALUE] for key in keys],
    "MULTI": lambda keys: [words for one, other in zip(keys[:4], keys[4:8], strict=True)
                           for words in (["MULTI"], ["SET", one, VALUE], ["SET", other, VALUE], ["EXEC"])],
    "EVALSHA": lambda keys: [["EVALSHA", hashlib.sha1(SCRIPT.encode()).hexdigest(), "1", f"{key}:script", "1"] for key in keys],
    "unlock script": lambda keys: [words for key in keys[:8] for words in (
        ["SET", f"{key}:lock", VALUE, "PX", "30000"], ["EVALSHA", hashlib.sha1(UNLOCK.encode()).hexdigest(), "1", f"{key}:lock", VALUE])],
    "XADD DELAY": lambda keys: [["XADD", f"{key}:delayed", "DELAY", "3600000", "*", "field", VALUE] for key in keys],
}


class SlowClock:
    """The clocks of nodes, which can be slowed while the nodes run."""

    def __init__(self, path: pathlib.Path) -> None:
        self.library = compile_library(path, ROOT / "Tests/Counting/slow_clock.c")
        self.file = path / "clock"
        self.file.write_bytes(bytes(16))

    def environment(self) -> dict[str, str]:
        return dict(os.environ, LD_PRELOAD=str(self.library), SLOW_CLOCK_FILE=str(self.file),
                    SWIFT_DETERMINISTIC_HASHING="1")

    @contextlib.contextmanager
    def slowed(self) -> Iterator[None]:
        """Slows the clocks meanwhile. Afterwards the nodes need true ones in order to stop."""
        with self.file.open("r+b", buffering=0) as file:
            # In this order: a clock that had been slow since the machine's start would jump back.
            file.write(struct.pack("<q", time.monotonic_ns()))
            file.write(struct.pack("<q", SLOWNESS))
            try:
                yield
            finally:
                file.seek(8)
                file.write(bytes(8))


class Node:
    """A node, whose instructions are counted if it runs under valgrind."""

    def __init__(self, path: pathlib.Path, process: subprocess.Popen[bytes], base: int) -> None:
        self.path = path
        self.process = process
        self.cluster_port = base
        self.plain_port = base + 40

    def serves(self) -> bool:
        """Whether keys of all shards can be written, also by commands of the newest level."""
        assert self.process.poll() is None, (self.path / "log").read_text()
        with contextlib.suppress(OSError), RawClient("127.0.0.1", self.plain_port, TIMEOUT) as client:
            return all(client.run("SADD", f"ready:{number}", 1).startswith(b":") for number in range(200))
        return False

    def control(self, *words: str) -> None:
        command = ["callgrind_control", *words, str(self.process.pid)]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == 0 and "OK." in done.stdout, f"{command}: {done.stdout}{done.stderr}"

    def counted(self) -> tuple[int, pathlib.Path]:
        """The instructions of the loop's thread since the last call, and the file that has them by function."""
        before = set(self.path.glob("counts.*"))
        self.control("--dump")
        totals = {}
        for file in set(self.path.glob("counts.*")) - before:
            total = re.search(r"^totals: (\d+)$", file.read_text(), re.MULTILINE)
            totals[file] = int(total[1]) if total else 0
        assert totals, "valgrind has written no counts"
        # Another thread works out the node's health each second, which may take more than a round.
        loop = max(totals, key=lambda file: ("4Node8LoopCoreV" in file.read_text(), totals[file]))
        for file in totals:
            if file != loop:
                file.unlink()
        return totals[loop], loop


class Servers(NamedTuple):
    counted: Node
    other: Node
    proxy: Node


@contextlib.contextmanager
def node(path: pathlib.Path, clock: SlowClock, base: int, *options: str, is_counted: bool = True,
         is_proxy: bool = False, durability: str = "periodic", profiler_options: tuple[str, ...] = ()) -> Iterator[Node]:
    """A node with one loop, or a proxy, in a folder of its own."""
    path.mkdir()
    program = [str(MARTLET)]
    if is_counted:
        # valgrind can't read the debug information of the program.
        subprocess.run(["objcopy", "-g", str(MARTLET), str(path / "martlet")], check=True)
        program = ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--separate-threads=yes",
                   f"--toggle-collect={MAIL}", "--collect-atstart=yes", f"--callgrind-out-file={path}/counts",
                   *profiler_options, str(path / "martlet")]
    role = ["proxy", "--listen.metrics", f"127.0.0.1:{base + 80}"] if is_proxy else [
        "serve", "--durability", durability, "--node.loops", "1", "--node.data-dir", str(path / "data"),
        "--listen.cluster", f"127.0.0.1:{base}", "--listen.admin", f"127.0.0.1:{base + 80}",
        "--listen.peer", f"127.0.0.1:{base + 10000}"]
    with (path / "log").open("wb") as log:
        process = subprocess.Popen(
            [*program, *role, "--listen.plain", f"127.0.0.1:{base + 40}", f"--{proxies.SECRET}", *options],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=clock.environment())
    try:
        yield Node(path, process, base)
    finally:
        end_process(process)


def send(client: RawClient, pipeline: list[list[str]], count: int) -> None:
    """Sends a pipeline several times, each time after the replies to the one before."""
    data = b"".join(request(words) for words in pipeline)
    for _ in range(count):
        client.send_raw(data)
        replies = [client.reply() for _ in pipeline]
        errors = [reply for reply in replies if reply.startswith(b"-")]
        assert not errors, errors[0]


def functions(file: pathlib.Path, requests: int) -> str:
    """The functions that cost most, with their instructions a request."""
    text = subprocess.run(["callgrind_annotate", "--threshold=100", str(file)], check=True, capture_output=True,
                          text=True).stdout
    # Such as "2,611,200 ( 6.49%)  ???:name [file]".
    rows = re.findall(r"^ *([\d,]+) \( *[\d.]+%\)  [^:\n]*:(.*?)(?: \[.*)?$", text, re.MULTILINE)[:SHOWN]
    names = Symbols.demangled({index: [name] for index, (_, name) in enumerate(rows)})
    return "\n".join(f"       {int(count.replace(',', '')) / requests:7.0f}  {names[index][0]}"
                     for index, (count, _) in enumerate(rows))


def check(node: Node, client: RawClient, name: str, pipeline: list[list[str]]) -> None:
    """Counts the instructions of a request, prints them, and compares them with the table."""
    batches = BATCHES_A_ROUND * PIPELINE // len(pipeline)
    send(client, pipeline, WARM_UP_BATCHES)
    node.counted()
    rounds = []
    for _ in range(ROUNDS):
        if name.startswith("XADD"):
            # What an entry costs depends on how many entries its stream has.
            send(client, [["DEL", words[1]] for words in pipeline], 1)
            send(client, pipeline, WARM_UP_BATCHES)
            node.control("--zero")
        send(client, pipeline, batches)
        rounds.append(node.counted())
    compare(name, rounds, batches * len(pipeline))


def check_batches(node: Node, name: str, run_batch: Callable[[], None], requests: int,
                  prepare_round: Callable[[], None] = lambda: None) -> None:
    """The same for a batch of `requests` that is not one fixed pipeline. The first round is the warm-up."""
    rounds = []
    for _ in range(ROUNDS):
        prepare_round()
        for _ in range(BATCHES_A_ROUND):
            run_batch()
        rounds.append(node.counted())
    compare(name, rounds[1:], BATCHES_A_ROUND * requests)


def compare(name: str, rounds: list[tuple[int, pathlib.Path]], requests: int) -> None:
    least, file = min(rounds)
    found, allowed = round(least / requests), INSTRUCTIONS[name]
    shown = ", ".join(f"{count / requests:.0f}" for count, _ in rounds)
    print(f"       {name}: {found} instructions a request, {allowed} in the table; rounds: {shown}")
    assert found > allowed / 2, f"{name}: {found} instructions a request are too few: valgrind doesn't see them all"
    if found > allowed * (1 + SLACK):
        print(f"       instructions a request by function, {name}:\n{functions(file, requests)}")
        raise AssertionError(f"{name}: {found} instructions a request, {allowed} in the table, which is "
                             f"{100 * found / allowed - 100:.1f} % more")


def tag_of_keys(client: RawClient, are_led_here: bool) -> str:
    """An unused tag whose keys the client's node leads, or else the other node.

    Each slot has its own hash table. In one that earlier tests have filled, the cluster's random hash secret would decide how far a
    lookup probes, which changes the count of a single key's requests by up to 3 %.
    """
    return next(tag for tag in TAGS
                if client.run("GET", f"{{{tag}}}").startswith(b"-MOVED") != are_led_here)


def forwards(client: RawClient) -> int:
    return int(re.findall(rb"martlet_forwards:(\d+)", client.run("INFO", "stats"))[0])


def select_database(client: RawClient, is_led_here: bool) -> None:
    """Selects a numbered database that the client's node leads, or else the other node."""
    def select_is_local(database: int) -> bool:
        before = forwards(client)
        send(client, [["SELECT", str(database)], ["SET", "probe", ""]], 1)
        return forwards(client) == before

    assert is_led_here in map(select_is_local, range(1, 16)), "one node leads all numbered databases"


@suite.test
def drift(_: Servers) -> None:
    """no limit has drifted far from the last release"""
    assert RELEASE == list(RELEASES)[-1], "AT_RELEASE is not from the last release"
    drifted = {name: f"{count} → {INSTRUCTIONS[name]}" for name, count in AT_RELEASE.items() if INSTRUCTIONS[name] > count * (1 + DRIFT)}
    assert not drifted, f"more than {DRIFT:.0%} above release {RELEASE}: {drifted}"


@suite.test_each(*PIPELINES)
def own_keys(name: str, servers: Servers) -> None:
    """a request takes no more instructions than it did"""
    node = servers.counted
    with RawClient("127.0.0.1", node.cluster_port, TIMEOUT) as client:
        names = keys(tag_of_keys(client, are_led_here=True))
        # A read must find its keys.
        send(client, PIPELINES[name.replace("GET", "SET")](names), 1)
        check(node, client, name, PIPELINES[name](names))


@suite.test
def numbered_database(servers: Servers) -> None:
    """a SET on the standalone port of its database's leader takes no more instructions than it did"""
    with RawClient("127.0.0.1", servers.counted.plain_port, TIMEOUT) as client:
        select_database(client, is_led_here=True)
        check(servers.counted, client, "standalone SET", PIPELINES["SET"](keys("1000")))


@suite.test
def captured(servers: Servers) -> None:
    """a SET that is captured with its value takes no more instructions than it did"""
    with RawClient("127.0.0.1", servers.counted.cluster_port, TIMEOUT) as client:
        tag = tag_of_keys(client, are_led_here=True)
        stream = f"{{{tag}}}events"

        def prepare_round() -> None:
            send(client, [["DEL", stream], ["STREAM.SET", stream, "CAPTURE", f"{{{tag}}}", "VALUES", "100"]], 1)
            servers.counted.control("--zero")

        pipeline = PIPELINES["SET"](keys(tag))
        try:
            check_batches(servers.counted, "captured SET", lambda: send(client, pipeline, 1), PIPELINE, prepare_round)
        finally:
            send(client, [["DEL", stream]], 1)


@suite.test
def work_queue(servers: Servers) -> None:
    """adding, reading and acknowledging an entry take no more instructions than they did"""
    with RawClient("127.0.0.1", servers.counted.cluster_port, TIMEOUT) as client:
        queues = [f"{key}:queue" for key in keys(tag_of_keys(client, are_led_here=True))]
        send(client, [["STREAM.SET", queue, "KEEP", "UNACKED", "GROUP", "group"] for queue in queues], 1)
        stamps = itertools.count(1_700_000_000_000)

        def run_batch() -> None:
            stamp = next(stamps)
            send(client, [words for queue in queues for words in (
                ["XADD", queue, f"{stamp}-0", "field", VALUE], ["XREADGROUP", "GROUP", "group", "one", "COUNT", "1", "STREAMS", queue, ">"],
                ["XACK", queue, "group", f"{stamp - 1}-0"])], 1)

        check_batches(servers.counted, "work queue", run_batch, 3 * len(queues))
        assert client.run("XLEN", queues[0]) == b":1\r\n"


@suite.test
def blocked_pop(servers: Servers) -> None:
    """an LPUSH and the blocked BRPOP that it serves take no more instructions than they did"""
    with contextlib.ExitStack() as stack:
        producer, *workers = (stack.enter_context(RawClient("127.0.0.1", servers.counted.cluster_port, TIMEOUT))
                              for _ in range(1 + PIPELINE))
        key = f"{{{tag_of_keys(producer, are_led_here=True)}}}jobs"

        def block_workers() -> None:
            # With all pops sent in advance, the workers block again in the same turn, however the processes are scheduled.
            for worker in workers:
                worker.send_raw(request(["BRPOP", key, "0"]) * BATCHES_A_ROUND)
            wait_until(lambda: b"blocked_clients:%d\r" % PIPELINE in producer.run("INFO", "clients"), TIMEOUT, "all workers are blocked")
            servers.counted.control("--zero")

        def run_batch() -> None:
            send(producer, [["LPUSH", key, VALUE]] * PIPELINE, 1)
            assert all(worker.reply() == request([key, VALUE]) for worker in workers)

        check_batches(servers.counted, "blocked BRPOP", run_batch, 2 * PIPELINE, block_workers)


@suite.test_each(*(name for name in INSTRUCTIONS if name.startswith(("forwarded", "leader", "proxied"))))
def forwarded(name: str, servers: Servers) -> None:
    """forwarding takes no more instructions than it did"""
    role, *_, command = name.split()
    origin, counted = {"forwarded": (servers.counted, servers.counted), "leader": (servers.other, servers.counted),
                       "proxied": (servers.proxy, servers.proxy)}[role]
    with RawClient("127.0.0.1", servers.counted.cluster_port, TIMEOUT) as client:
        tag = tag_of_keys(client, are_led_here=role == "leader")
    with RawClient("127.0.0.1", origin.plain_port, TIMEOUT) as client:
        if "numbered" in name:
            select_database(client, is_led_here=False)
        send(client, PIPELINES["SET"](keys(tag)), 1)
        check(counted, client, name, PIPELINES[command](keys(tag)))


@suite.test_each("unpipelined SET", "unpipelined GET")
def unpipelined(name: str, servers: Servers) -> None:
    """a request with a loop iteration of its own takes no more instructions than it did"""
    with RawClient("127.0.0.1", servers.counted.cluster_port, TIMEOUT) as client:
        key = keys(tag_of_keys(client, are_led_here=True))[:1]
        send(client, PIPELINES["SET"](key), 1)
        check(servers.counted, client, name, PIPELINES[name.split()[-1]](key))


@replicated_suite.test_each("replicated SET", "follower of a replicated SET")
def replication(name: str, leader: Node, follower: Node) -> None:
    """replication takes no more instructions than it did"""
    with RawClient("127.0.0.1", leader.cluster_port, TIMEOUT) as client:
        check(follower if "follower" in name else leader, client, name, PIPELINES["SET"](keys("1000")))


@replicated_suite.test_each("follower GET", "unpipelined follower GET")
def follower_read(name: str, leader: Node, follower: Node) -> None:
    """a follower read takes no more instructions than it did"""
    names = keys("1000")[:1 if "unpipelined" in name else PIPELINE]
    with RawClient("127.0.0.1", follower.plain_port, TIMEOUT) as client:
        def is_served_locally() -> bool:
            before = forwards(client)
            send(client, PIPELINES["GET"](names), WARM_UP_BATCHES)
            return forwards(client) == before

        send(client, PIPELINES["SET"](names), 1)
        wait_until(is_served_locally, TIMEOUT, "the follower serves reads")
        before = forwards(client)
        check(follower, client, name, PIPELINES["GET"](names))
        assert forwards(client) == before, "the counted reads were forwarded"


@disabled_suite.test
def beside_disabled_command(node: Node) -> None:
    """a disabled command makes other requests no costlier"""
    with RawClient("127.0.0.1", node.cluster_port, TIMEOUT) as client:
        names = keys(tag_of_keys(client, are_led_here=True))
        send(client, PIPELINES["SET"](names), 1)
        check(node, client, "GET beside a disabled command", PIPELINES["GET"](names))


@contextlib.contextmanager
def cluster(*options: str, counts_both: bool = False, has_proxy: bool = False, disabled: str = "") -> Iterator[list[Node]]:
    """Two nodes and optionally a proxy, serving with slowed clocks. All but the second node are always counted."""
    with folder() as path, contextlib.ExitStack() as stack:
        clock = SlowClock(path)
        bases = free_base_port(), free_base_port()
        seeds = "--cluster.seeds", ",".join(f"127.0.0.1:{base + 10000}" for base in bases)
        options += (*seeds, "--cluster.bootstrap", "auto", "--cluster.secret", "secret of the test", "--raft.election-timeout", "2s")
        if disabled:
            options += ("--rename-command", disabled, "")
        nodes = [stack.enter_context(node(path / str(base), clock, base, *options, is_counted=is_counted))
                 for base, is_counted in zip(bases, (True, counts_both), strict=True)]
        for each in nodes:
            wait_until(each.serves, 60, "both nodes serve")
        if has_proxy:
            nodes.append(stack.enter_context(node(path / "proxy", clock, free_base_port(), *seeds, is_proxy=True)))
            wait_until(nodes[-1].serves, 60, "the proxy serves")
        with RawClient("127.0.0.1", nodes[0].plain_port, TIMEOUT) as client:
            for script in (SCRIPT, UNLOCK):
                assert client.run("SCRIPT", "LOAD", script).startswith(b"$40")
            if disabled:
                wait_until(lambda: client.run(disabled, "key").startswith(b"-ERR unknown command"), 60, f"{disabled} is disabled")
        with clock.slowed():
            for each in nodes:
                if counts_both or each is not nodes[1]:
                    each.control("--instr=on")
            yield nodes


def check_replicated() -> None:
    with cluster("--cluster.shards", "1", "--cluster.balance", "false", counts_both=True) as nodes:
        with RawClient("127.0.0.1", nodes[0].cluster_port, TIMEOUT) as client:
            if client.run("GET", "key").startswith(b"-MOVED"):
                nodes.reverse()
        replicated_suite.check_all(*nodes)


def check_unreplicated() -> None:
    with cluster("--cluster.replicas", "1", "--plain.database0", "sharded", has_proxy=True) as nodes:
        suite.check_all(Servers(*nodes))


def check_disabled() -> None:
    with cluster("--cluster.replicas", "1", "--plain.database0", "sharded", disabled="STRLEN") as nodes:
        disabled_suite.check_all(nodes[0])


if __name__ == "__main__":
    if platform.machine() != "x86_64":
        suite.skip_all("the counts are for x86-64")
    check_unreplicated()
    check_replicated()
    check_disabled()
    suite.end()
