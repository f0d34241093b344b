"""Durable writes in an emulated cloud, where an fsync takes 1 ms and a round trip between nodes 0.5 ms."""
import contextlib
import functools
import shutil
import statistics
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import harness
from partitions import network
from partitions.servers import CLUSTER_PORT, PEER_PORT, PLAIN_PORT

from .. import etcd, peers
from ..formatting import section, table
from ..load_generator import VALUE_BYTES
from ..options import Options
from ..rounds import Result, medians, progress
from ..testbed import hosts, isolation, links, martlet_nodes, valkey_nodes

FSYNC_MS, ROUND_TRIP_MS = 1, 0.5
CLIENT_COUNTS = (1, 8)
HOST = 1
# Unlike a preloaded library, this also reaches etcd, which makes its system calls without the C library.
SLOW_FSYNC = ("strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--output=/dev/null", "--trace=fsync,fdatasync",
              f"--inject=fsync,fdatasync:delay_exit={FSYNC_MS}ms")
WAITAOF = harness.request(("WAITAOF", 1, 1, 0))
METHOD = (f"Data is in memory, each fsync is delayed by {FSYNC_MS:g} ms, and each round trip between nodes by {ROUND_TRIP_MS:g} ms. The emulation adds "
          "its own overhead to both. Clients share a server's host, and write one key at a time. The systems run one after the other, "
          "and all but Redis have three nodes.")

Write = Callable[[bytes], None]
# Opens a connection, and returns the function that writes one key over it.
Connect = Callable[[], Write]


@contextlib.contextmanager
def cloud() -> Iterator[hosts.Hosts]:
    with links.delayed((ROUND_TRIP_MS,) * len(links.NODES)) as made:
        made.wrapper = SLOW_FSYNC
        yield made


def closed_loop(connect: Connect, client_count: int, options: Options) -> Result:
    def latencies(number: int, write: Write) -> list[float]:
        found = []
        while (begin := time.perf_counter()) < end:
            write(b"key:%d" % number)
            if (done := time.perf_counter()) >= start:
                found.append(done - begin)
        return found

    writes = [connect() for _ in range(client_count)]
    start = time.perf_counter() + options.warmup
    end = start + options.seconds
    with ThreadPoolExecutor(client_count) as pool:
        times = [one for own in pool.map(latencies, range(client_count), writes) for one in own]
    return {"ms": statistics.median(times) * 1000, "throughput": len(times) / (time.perf_counter() - start)}


def measure(name: str, connect: Connect, options: Options) -> Result:
    """The clients have their own process, because the links' relay is a thread of this one."""
    loads = []
    for count in CLIENT_COUNTS:
        rounds = []
        for _ in range(options.rounds):
            found = isolation.in_child(functools.partial(closed_loop, connect, count), options)
            assert found, f"the clients of {name} failed"
            rounds.append(found)
        loads.append({"clients": count, "rounds": rounds})
    case = {"name": name, "loads": loads}
    progress("   " + " | ".join(cells(case)))
    return case


def set_client(port: int, database: int = 0) -> Write:
    client = hosts.connect(HOST, port, database)
    return lambda key: hosts.expect_ok(client, "SET", key, b"v" * VALUE_BYTES)


def waitaof_client(is_pipelined: bool) -> Write:
    client = hosts.connect(HOST, CLUSTER_PORT)

    def write(key: bytes) -> None:
        client.send_raw(harness.request(("SET", key, b"v" * VALUE_BYTES)) + WAITAOF * is_pipelined)
        assert client.reply() == b"+OK\r\n"
        if not is_pipelined:
            client.send_raw(WAITAOF)
        assert client.reply() in (b"*2\r\n:1\r\n:1\r\n", b"*2\r\n:1\r\n:2\r\n")

    return write


def etcd_client(host: int) -> Write:
    connection = network.inside(host, etcd.Connection, PLAIN_PORT)

    def write(key: bytes) -> None:
        connection.send(*next(etcd.put(key, 0)))
        while connection.receive() is None:
            pass

    return write


def martlet(options: Options) -> Result:
    with cloud() as made:
        martlet_nodes.start(made, links.NODES)
        martlet_nodes.settle(made, 5)
        with hosts.connect(HOST) as client:
            hosts.expect_ok(client, "CONFIG", "SET", "cluster-leader-affinity", "no")
        databases = {leader == HOST: database for database, leader in martlet_nodes.database_leaders().items()}
        cases = [measure(f"Martlet, on {role}", functools.partial(set_client, PLAIN_PORT, databases[is_leader]), options)
                 for role, is_leader in (("the leader", True), ("a follower", False))]
        with hosts.connect(HOST) as client:
            hosts.expect_ok(client, "CONFIG", "SET", "durability-databases", f"{databases[True]}:periodic")
        cases.append(measure("Martlet, periodic database, on the leader", functools.partial(set_client, PLAIN_PORT, databases[True]), options))
        return {"cases": cases}


def redis(persistence: tuple[str, ...], options: Options) -> Result:
    peer = peers.newest("Redis", "redis-server")
    assert peer, "this row needs redis-server on the PATH"
    with cloud() as made:
        made.start(HOST, peer.path, "--port", CLUSTER_PORT, "--protected-mode", "no", "--save", "", *persistence)
        valkey_nodes.wait_for(HOST, b"+PONG", "PING")
        return {"cases": [measure(f"One {peer}, `{persistence[-1]}`", functools.partial(set_client, CLUSTER_PORT), options)]}


def valkey(options: Options) -> Result:
    """Valkey can stall on a `WAITAOF` that is pipelined with its write, so both ways are measured."""
    with cloud() as made:
        valkey_nodes.start_replicated(made)
        return {"cases": [measure(f"{valkey_nodes.installed()}, `WAITAOF` {way}", functools.partial(waitaof_client, is_pipelined), options)
                          for way, is_pipelined in (("pipelined", True), ("after the reply", False))]}


def etcd_leader(options: Options) -> Result:
    peer = peers.newest("etcd", "etcd")
    assert peer, "this row needs etcd on the PATH"
    urls = {node: f"http://{network.address_of(node)}:{PEER_PORT}" for node in links.NODES}
    local = f"http://127.0.0.1:{PLAIN_PORT}"
    with cloud() as made:
        for node, url in urls.items():
            made.start(node, peer.path, "--name", node, "--listen-client-urls", local, "--advertise-client-urls", local,
                       "--listen-peer-urls", url, "--initial-advertise-peer-urls", url,
                       "--initial-cluster", ",".join(f"{name}={address}" for name, address in urls.items()))
        leader = harness.wait_until(lambda: next((node for node in urls if network.inside(node, etcd.is_leader, PLAIN_PORT)), None),
                                    etcd.TIMEOUT_SECONDS, "etcd has a leader")
        return {"cases": [measure(f"{peer}, on the leader", functools.partial(etcd_client, leader), options)]}


MEASUREMENTS: dict[str, isolation.Measurement] = {
    "cloud-martlet": martlet, "cloud-redis-always": functools.partial(redis, peers.ALWAYS),
    "cloud-redis-everysec": functools.partial(redis, peers.EVERYSEC), "cloud-valkey": valkey, "cloud-etcd": etcd_leader}
ROWS = tuple(MEASUREMENTS)


def run(options: Options) -> Iterator[Result]:
    if not options.quick and not shutil.which("strace"):
        raise SystemExit("cloud: these rows need strace")
    return isolation.run_rows("cloud", MEASUREMENTS, options)


def cells(case: Result) -> list[str]:
    found = [medians(load["rounds"]) for load in case["loads"]]
    return [case["name"], *(text for one in found for text in (f"{one['ms']:.2f}", f"{one['throughput']:,.0f}"))]


def comparison(results: list[Result], title: str = "System") -> list[str]:
    heads = [f"{count} client{'s' * (count > 1)}: {unit}" for count in CLIENT_COUNTS for unit in ("median ms", "writes/s")]
    cases = [case for result in results for case in result["cases"]]
    stalled = [case["name"] for case in cases if "WAITAOF" in case["name"] and medians(case["loads"][0]["rounds"])["ms"] > 100]
    note = ["", f"With one client, this emulation stalls {' and '.join(stalled)}, which is usually faster."] if stalled else []
    return [*table([title, *heads], 1, [cells(case) for case in cases]), *note]


def summary(results: list[Result]) -> list[str]:
    """For the README."""
    return ["", f"In an **emulated** cloud, where an fsync takes {FSYNC_MS:g} ms and a round trip between three nodes {ROUND_TRIP_MS:g} ms:",
            *comparison(results, "One write at a time"), "", "On loopback and a local disk, relative to the peer:"]


def markdown(results: list[Result]) -> list[str]:
    return [*section("Emulated cloud", METHOD), *comparison(results)]
