"""The CPU use of a cluster without clients."""
import time
from collections.abc import Iterator

import harness

from ..formatting import section
from ..options import Options
from ..processes import cpu_seconds
from ..rounds import Result, progress

ROW = "idle"
ROWS = (ROW,)


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: three empty nodes")
    seconds = options.rounds * options.seconds
    with harness.cluster(3, options.node_settings) as cluster:
        if not options.quick:
            cluster.wait_balanced()
            time.sleep(seconds)
        pids = [node["pid"] for node in cluster.nodes]
        before, begin = cpu_seconds(pids), time.monotonic()
        time.sleep(2 * seconds)
        share = (cpu_seconds(pids) - before) / (time.monotonic() - begin) / len(pids)
    yield {"row": ROW, "core_share": share}


def markdown(result: Result) -> list[str]:
    return section("Idle CPU", f"Three empty nodes use **{result['core_share'] * 100:.1f} %** of a core each.")
