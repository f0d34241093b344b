"""How fast elements go from a client that pushes them to clients that wait for them."""
import csv
import io
import statistics
import subprocess
from collections.abc import Iterator

import harness

from ..formatting import section
from ..load_generator import CLIENTS
from ..options import Options
from ..peers import EVERYSEC
from ..rounds import Result, alternating, progress

ROW = "hand-over"
ROWS = (ROW,)


def measure(port: int, worker_count: int, element_count: int) -> float:
    """Elements a second. One client pushes for many workers, so that most of them wait at any time."""
    benchmark = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(port), "-P", "16", "--csv"]
    producer = subprocess.Popen([*benchmark, "-c", "1", "-n", str(10**9), "LPUSH", "jobs", "x" * 64],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        done = subprocess.run([*benchmark, "-c", str(worker_count), "-n", str(element_count), "BLPOP", "jobs", "0"],
                              capture_output=True, text=True, check=True, timeout=300)
    finally:
        harness.end_process(producer)
    with harness.RawClient("127.0.0.1", port) as client:
        client.run("DEL", "jobs")
    return float(next(csv.DictReader(io.StringIO(done.stdout)))["rps"])


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: LPUSH to clients in BLPOP: 1 node, periodic, beside redis-server, appendfsync everysec")
    rounds: dict[str, list[float]] = {"martlet": [], "redis-server": []}
    with harness.cluster(1, ("durability=periodic",)) as cluster, harness.redis_server(*EVERYSEC) as (port, _):
        cluster.wait_ready()
        ports = {"martlet": cluster.nodes[0]["plain_port"], "redis-server": port}
        for number in range(options.rounds):
            for name in alternating(ports, number):
                rounds[name].append(measure(ports[name], CLIENTS, int(options.seconds * 50_000)))
    ours, peer = map(statistics.median, rounds.values())
    progress(f"   martlet {ours:.0f}/s, redis-server {peer:.0f}/s")
    yield {"row": ROW, "martlet_median": ours, "peer_median": peer, "ratio": ours / peer, "rounds": rounds}


def markdown(result: Result) -> list[str]:
    return section("Blocking pops", f"One client sends `LPUSH` to {CLIENTS} clients in `BLPOP` (`redis-benchmark`, pipeline 16): "
                   f"**{result['martlet_median']:,.0f}/{result['peer_median']:,.0f}** elements per second.")
