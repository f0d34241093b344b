"""How long a write waits when its leader stops without closing its connections."""
import contextlib
import os
import signal
import statistics
import time
from collections.abc import Iterator

import harness
from pipelines import leader_of

from ..formatting import section
from ..options import Options
from ..rounds import Result, progress

ROW = "hung-leader"
ROWS = (ROW,)


def can_write(node: Result) -> bool:
    with contextlib.suppress(OSError, harness.Closed), harness.RawClient("127.0.0.1", node["plain_port"]) as client:
        return client.run("SET", "probe", "") == b"+OK\r\n"
    return False


def measure(options: Options) -> float:
    """Starts a new cluster, because a stall lengthens the leases that follow it."""
    with harness.cluster(3, options.node_settings) as cluster:
        cluster.wait_ready()
        cluster.wait_balanced()
        number = leader_of(cluster)
        leader, follower = cluster.nodes[number - 1], cluster.nodes[number % 3]
        try:
            os.kill(leader["pid"], signal.SIGSTOP)
            begin = time.monotonic()
            harness.wait_until(lambda: can_write(follower), 30, "a follower takes over")
            return time.monotonic() - begin
        finally:
            os.kill(leader["pid"], signal.SIGCONT)


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: SIGSTOP of the leader of database 0, {options.failovers} times")
    yield {"row": ROW, "waits_s": [measure(options) for _ in range(options.failovers)]}


def markdown(result: Result) -> list[str]:
    waits = result["waits_s"]
    return section("Hung leader", f"After SIGSTOP of an idle leader, a write through a follower takes **{statistics.median(waits):.2f} s** "
                   f"(median of {len(waits)}; worst {max(waits):.2f} s). Without the proxy, many clients take far longer.")
