"""One `periodic` node's CPU time per request under `redis-benchmark`, beside the cheaper of Redis and Valkey."""
import contextlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import harness

from .. import peers, redis_benchmark, valkey_servers
from ..formatting import pair, section, table
from ..load_generator import KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..processes import scheduling
from ..rounds import Result, Spread, alternating, medians, metric_spread, progress

CLIENTS = 48
# CPU time depends on the neighbors' use of shared caches, so these rows take more and shorter rounds.
SPLIT_COUNT = 3
GET = ("GET", "key:__rand_int__")
SET = ("SET", "key:__rand_int__", "v" * VALUE_BYTES)
ZADD = ("ZADD", "scores", "__rand_int__", "member:__rand_int__")


class Case(NamedTuple):
    label: str
    # `None` for GET from `martlet bench`.
    words: tuple[str, ...] | None
    pipeline: int
    # About a second's worth.
    requests: int


CASES = {
    "cpu-get-16": Case("`GET`, pipeline 16", GET, 16, 400_000),
    "cpu-set-16": Case("`SET`, pipeline 16", SET, 16, 300_000),
    "cpu-zadd-16": Case(f"`ZADD` in a set of {KEYS:,}, pipeline 16", ZADD, 16, 200_000),
    "cpu-get-1": Case("`GET`", GET, 1, 50_000),
    "cpu-set-1": Case("`SET`", SET, 1, 50_000),
    "cpu-own-get-16": Case("`GET`, pipeline 16, from `martlet bench`", None, 16, 600_000),
}
ROWS = tuple(CASES)


def send(case: Case, port: int, requests: int, is_filling: bool = False) -> None:
    if case.words:
        redis_benchmark.run(port, case.words, requests, CLIENTS, case.pipeline)
    else:
        martlet_bench("--servers", f"127.0.0.1:{port}", "--command", "get", "--clients", CLIENTS, "--pipeline", case.pipeline, "--keys", KEYS,
                      "--size", VALUE_BYTES, "--requests", requests, "--warmup", 0, "--fill" if is_filling else "--no-fill")


def measure(case: Case, port: int, pid: int, requests: int) -> Result:
    before = scheduling(pid)
    send(case, port, requests)
    seconds, sleeps = (end - start for start, end in zip(before, scheduling(pid), strict=True))
    return {"cpu_us": seconds * 1e6 / requests, "sleeps_per_100_pipelines": 100 * sleeps * case.pipeline / requests}


def run(options: Options) -> Iterator[Result]:
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(harness.cluster(1, ["durability=periodic"])).nodes[0]
        servers = {"martlet": (node["plain_port"], node["pid"])}
        for peer in filter(None, (peers.newest("Redis", "redis-server"), peers.newest("Valkey", valkey_servers.PROGRAM))):
            servers[str(peer)] = stack.enter_context(harness.redis_server(*peers.EVERYSEC, program=peer.path))
        for port, _ in servers.values():
            for words in (SET, ZADD):
                redis_benchmark.run(port, words, 5000 if options.quick else 5 * KEYS, CLIENTS, 32)
        for row, case in CASES.items():
            if not options.selects(row):
                continue
            progress(f"== {row}: {case.label}")
            requests = 5000 if options.quick else int(case.requests * options.seconds * 2 / SPLIT_COUNT)
            rounds: dict[str, list[Result]] = {name: [] for name in servers}
            for port, _ in servers.values():
                send(case, port, 5000, is_filling=True)
            for number in range(options.rounds * SPLIT_COUNT):
                for name in alternating(servers, number):
                    rounds[name].append(measure(case, *servers[name], requests))
            found = {name: medians(results) for name, results in rounds.items()}
            ours = found.pop("martlet")
            cheapest = min(found, key=lambda name: found[name]["cpu_us"])
            yield {"row": row, "peer": cheapest, "ratio": found[cheapest]["cpu_us"] / ours["cpu_us"], "martlet_median": ours,
                   "peer_median": found[cheapest], "rounds": rounds}


METHOD = ("Pipelined `GET` leads by less under `redis-benchmark` than under `martlet bench`: the slower generator lets Martlet sleep between "
          "pipelines, and waking up costs CPU time.")


def spread(result: Result) -> Spread:
    return metric_spread("cpu_us", result["rounds"][result["peer"]], result["rounds"]["martlet"])


def markdown(results: Sequence[Result], method_link: str = "") -> list[str]:
    """Without a link, the explanation is part of the section."""
    return [*section("CPU time under redis-benchmark", (
        f"{CLIENTS} clients load one `periodic` node in {len(results[0]['rounds']['martlet'])} rounds, beside the cheaper of Redis and Valkey. "
        + (f"[The load generator affects the ratios]({method_link})." if method_link else METHOD))),
        *table(["Workload", "Peer", "CPU per request, µs", "Ratio", "Spread"], 2, [
            (CASES[result["row"]].label, result["peer"], pair(result, "cpu_us", ".2f"), f"**{result['ratio']:.2f}**{spread(result).tie_mark}",
             str(spread(result))) for result in results])]
