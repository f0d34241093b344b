"""What a proxy gains by sending reads in batches instead of forwarding them, by CPU time."""
import contextlib
import statistics
import subprocess
from collections.abc import Iterator

import harness
import proxies

from ..formatting import section, table
from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress
from .thread_scaling import loop_times

ROW = "proxy-reads"
ROWS = (ROW,)
DATABASES = {"spread keys": 0, "a whole database": 1}
# Requests for each of --seconds, by pipeline depth. Single reads are not batched.
RATES = {16: 600_000}
PROXIES = {"batches": [], "forwarding": ["raft.follower-reads=false"]}


def microseconds(pids: list[int], requests: int, load: list[object]) -> list[float]:
    """Each process's CPU time per request."""
    before = [loop_times(pid) for pid in pids]
    martlet_bench(*load, "--requests", requests)
    return [sum((loop_times(pid) - start).values()) / 1000 / requests for pid, start in zip(pids, before, strict=True)]


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: GET through a proxy, in batches and forwarded")
    reads: list[object] = ["--command", "get", "--keys", 1000 if options.quick else KEYS, "--size", VALUE_BYTES, "--warmup", 0]
    cases = []
    with harness.cluster(3, [proxies.SECRET]) as nodes, contextlib.ExitStack() as stack:
        subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet", "--add=key:"],
                       check=True, stdout=subprocess.DEVNULL)
        nodes.hold_leaders()
        sides = {name: stack.enter_context(proxies.running(nodes, *settings)) for name, settings in PROXIES.items()}
        for keys, database in DATABASES.items():
            martlet_bench(*reads, "--port", sides["batches"].port, "--database", database, "--requests", 1000, "--fill")
            for pipeline, rate in RATES.items():
                load = [*reads, "--no-fill", "--database", database, "--clients", CLIENTS, "--pipeline", pipeline]
                requests = max(0 if options.quick else int(rate * options.seconds), 2 * CLIENTS * pipeline)
                rounds: dict[str, list[Result]] = {name: [] for name in sides}
                for number in range(options.rounds):
                    for name in alternating(sides, number):
                        pids = [sides[name].process.pid, *(node["pid"] for node in nodes.nodes)]
                        proxy, *others = microseconds(pids, requests, [*load, "--port", sides[name].port])
                        rounds[name].append({"proxy": proxy, "node": max(others)})
                cases.append({"keys": keys, "pipeline": pipeline, **rounds})
                progress("   " + " | ".join(cells(cases[-1])))
    yield {"row": ROW, "cases": cases}


def cells(case: Result) -> list[str]:
    def gain(process: str) -> str:
        ratios = [slow[process] / fast[process] for slow, fast in zip(case["forwarding"], case["batches"], strict=True)]
        return f"**{statistics.median(ratios):.2f}** ({min(ratios):.2f}–{max(ratios):.2f})"

    return [case["keys"], str(case["pipeline"]), gain("node"), gain("proxy")]


def markdown(result: Result) -> list[str]:
    return [*section("Reads through a proxy", (
        f"{CLIENTS} clients send `GET` through one proxy to three nodes. A gain is the CPU time per request with forwarding "
        "(`raft.follower-reads = false` on the proxy), divided by that with read batches.")),
        *table(["Keys", "Pipeline", "Gain of the busiest node", "Gain of the proxy"], 1, [cells(case) for case in result["cases"]])]
