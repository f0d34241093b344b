"""Throughput and latency of single workloads, compared with Redis or Valkey."""
import contextlib
import csv
import io
import statistics
import subprocess
from collections.abc import Iterator, Sequence

import certificates
import harness

from .. import valkey_servers
from ..formatting import pair, ratio, table
from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, cluster_addresses, martlet_bench
from ..options import Options
from ..rounds import Result, medians, progress
from ..throughput_cases import COLLECTIONS, OWN_SCRIPTS, SETUPS, Case, Setup

ROWS = tuple(case.name for setup in SETUPS for case in setup.cases)
# Labels of the workloads that are more than one plain command.
LABELS = {"xrange": "XRANGE of 100 entries", "multi": "MULTI, 4 SETs, EXEC",
          "xreadgroup": "XGROUP SETID, XREADGROUP, XACK of 10 entries",
          "lock": "LOCK.ACQUIRE, LOCK.RELEASE", "rate": "RATE.LIMIT",
          "rpop": "RPOP, LPUSH in a list of 100", "lrange": "LRANGE of 100", "sadd": "SADD, SREM in a set of 100",
          "sismember": "SISMEMBER in a set of 100", "zadd": "ZADD, ZREM in a sorted set of 100",
          "zrange": "ZRANGE of 100", "zrangebyscore": "ZRANGEBYSCORE, 10 of 100",
          "sliding-script": "sliding-window script", "loop-script": "script of 100 SETs"}
# Labels of the peer's substitute workloads.
SCRIPTS = {"lock-script": "SET PX, unlock script", "window-script": "script, fixed windows",
           "sliding-script": "script, sliding windows",
           "set-waitaof": "WAITAOF 1 1 after each pipeline"}
# Streams of 100 entries, and collections: fewer keys.
STREAM_KEYS = 1000
# How redis-benchmark is told to send what it has no test for; others it can't send.
VALUE = "x" * VALUE_BYTES
WORDS = {"hgetall": ["HGETALL", "ten:__rand_int__"], "xadd": ["XADD", "add:__rand_int__", "*", "field", VALUE],
         "multi": None, "xreadgroup": None, "xrange": None, "lock": None, "rate": None,
         **dict.fromkeys(COLLECTIONS + OWN_SCRIPTS)}


def redis_benchmark(port: int, command: str, pipeline: int, requests: int, tls: Sequence[str]) -> float | None:
    """Requests a second, by redis-benchmark; None for what it can't send."""
    words = WORDS.get(command, ["-t", command])
    if words is None:
        return None
    done = subprocess.run(
        ["redis-benchmark", "-h", "127.0.0.1", "-p", str(port), "-c", str(CLIENTS), "-d", str(VALUE_BYTES),
         "-r", str(KEYS), "-P", str(pipeline), "-n", str(max(requests, 1000)), "--csv",
         *tls, *words],
        capture_output=True, text=True, check=True)
    rows = list(csv.DictReader(io.StringIO(done.stdout)))
    return float(rows[0]["rps"])


class Row:
    """One case: what each round gave for each side."""

    def __init__(self, setup: Setup, case: Case) -> None:
        self.setup = setup
        self.name, self.command, self.pipeline, self.substitute = case
        self.ours: list[Result] = []
        self.peer: list[Result] = []
        self.check: list[float | None] = []
        self.nodes: int | None = None

    def measure(self, cluster: harness.LocalCluster, port: int, peer_pids: Sequence[int], options: Options, number: int,
                tls: Sequence[str]) -> None:
        keys = STREAM_KEYS if self.command in ("xrange", "xreadgroup", *COLLECTIONS) else KEYS
        load = ["--clients", CLIENTS, "--keys", keys, "--size", VALUE_BYTES, "--pipeline", self.pipeline,
                "--seconds", options.seconds,
                "--warmup", options.warmup, "--seed", number + 1, *tls]
        if number > 0:
            load.append("--no-fill")
        pids = [node["pid"] for node in cluster.nodes]
        addresses = cluster_addresses(cluster)

        def ours() -> None:
            # One of the scripts makes up keys without a tag.
            where = ["--port", cluster.nodes[0]["plain_port"]] if self.command in OWN_SCRIPTS else ["--cluster", addresses]
            report = martlet_bench(*load, *where, "--command", self.command, "--pids", ",".join(map(str, pids)))
            self.nodes = report["nodes"]
            self.ours.append(report["median"])

        def peer() -> None:
            self.peer.append(
                martlet_bench(*load, "--port", port, "--command", self.substitute or self.command,
                              "--pids", ",".join(map(str, peer_pids)))["median"])

        def check() -> None:
            expected = self.peer[-1]["throughput"] if self.peer else 50_000 * self.pipeline
            is_wanted = options.checks_generator and self.setup.valkey_replicas is None
            self.check.append(redis_benchmark(port, self.command, self.pipeline, int(expected * options.seconds), tls) if is_wanted else None)

        for part in (ours, peer, check) if number % 2 == 0 else (peer, check, ours):
            part()
        progress(f"   round {number + 1}: martlet {self.ours[-1]['throughput']:>9.0f}/s, "
                 f"peer {self.peer[-1]['throughput']:>9.0f}/s"
                 + (f", by redis-benchmark {self.check[-1]:>9.0f}/s" if self.check[-1] else ""))

    def result(self) -> Result:
        ours, peer = medians(self.ours), medians(self.peer)
        check = statistics.median(rate for rate in self.check if rate is not None) if self.check[0] else None
        return {
            "row": self.name, "command": self.command, "pipeline": self.pipeline,
            "martlet": self.setup.ours, "nodes": self.nodes,
            "peer": self.setup.peer + (f": {SCRIPTS[self.substitute]}" if self.substitute else ""),
            "martlet_median": ours, "peer_median": peer,
            "ratio": ours["throughput"] / peer["throughput"],
            "redis_benchmark_throughput": check,
            "generator_over_redis_benchmark": peer["throughput"] / check if check else None,
            "martlet_rounds": self.ours, "peer_rounds": self.peer,
            "redis_benchmark_rounds": self.check,
        }


def run_setup(setup: Setup, options: Options) -> Iterator[Result]:
    chosen = [case for case in setup.cases if options.selects(case.name)]
    if not chosen:
        return
    if setup.valkey_replicas is not None:
        if (version := valkey_servers.version()) is None:
            progress(f"== {', '.join(case.name for case in chosen)}: not measured, {valkey_servers.PROGRAM} is not on the PATH")
            return
        setup = setup._replace(peer=setup.peer.format(version=version))
    with contextlib.ExitStack() as stack:
        settings, peer_options, tls = [*setup.settings], [*setup.peer_options], []
        if setup.tls:
            authority = certificates.Authority(stack.enter_context(harness.folder()))
            settings += authority.settings()
            peer_options += authority.redis_options()
            tls = authority.client_options()
        cluster = stack.enter_context(harness.cluster(setup.nodes, settings))
        if setup.nodes == 3:
            cluster.wait_balanced()
        if setup.valkey_replicas is not None:
            port, pids = stack.enter_context(valkey_servers.running(peer_options, setup.valkey_replicas))
        else:
            port, *pids = stack.enter_context(harness.redis_server(*peer_options, tls=bool(tls)))
        for row in (Row(setup, case) for case in chosen):
            progress(f"== {row.name}: {row.command.upper()}, pipeline {row.pipeline}: {setup.ours} "
                     f"beside {setup.peer}")
            for number in range(options.rounds):
                row.measure(cluster, port, pids, options, number, tls)
            yield row.result()


def run(options: Options) -> Iterator[Result]:
    for setup in SETUPS:
        yield from run_setup(setup, options)


def markdown(rows: Sequence[Result]) -> list[str]:
    lines = ["", "## Throughput", "",
             f"{CLIENTS} clients, {VALUE_BYTES}-byte values, {KEYS:,} random keys ({STREAM_KEYS:,} for collections and stream reads). Unless "
             "noted, a node has one event loop and clients use the cluster port; scripts use the standalone port. Every reply "
             "is verified. Latency is per request, in ms. CPU is seconds of all server processes per million requests."]
    setups: dict[str, list[Sequence[str]]] = {}
    for result in rows:
        peer, _, substitute = result["peer"].partition(": ")
        case = LABELS.get(result["command"], result["command"].upper()) + f" (peer: {substitute})" * bool(substitute)
        setups.setdefault(f"**Martlet: {result['martlet']}. Peer: {peer}.**", []).append((
            case, str(result["pipeline"]), pair(result, "throughput", ",.0f"), ratio(result),
            *(pair(result, key, ".1f", 0.001) for key in ("p50_us", "p99_us", "p99_9_us")),
            pair(result, "server_cpu_s_per_million", ".2f")))
    for title, cases in setups.items():
        lines += ["", title, *table(["Workload", "Pipeline", "Requests/s", "Ratio", "p50", "p99", "p99.9", "CPU"], 1, cases)]
    if checks := [result["generator_over_redis_benchmark"] for result in rows if result["redis_benchmark_throughput"]]:
        lines += ["", f"As a check on the load generator: on the same Redis, `martlet bench` measures {min(checks):.2f} to "
                  f"{max(checks):.2f} times the throughput that `redis-benchmark` does ({len(checks)} cases)."]
    return lines
