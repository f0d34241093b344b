"""Durable SET on this build beside another one. Beside itself, the ratios show the machine's noise.

Both clusters run throughout and take rounds in turn, so a machine whose speed drifts slows both.
"""
import contextlib
import pathlib
import statistics
from collections.abc import Iterator

import harness

from ..formatting import section, table
from ..load_generator import CLIENTS, KEYS, VALUE_BYTES, cluster_addresses, martlet_bench
from ..options import Options
from ..rounds import Result, alternating, progress

ROW = "builds"
ROWS = (ROW,)


def start(program: pathlib.Path, options: Options, stack: contextlib.ExitStack) -> harness.LocalCluster:
    own, harness.MARTLET = harness.MARTLET, program
    try:
        return stack.enter_context(harness.cluster(3, options.node_settings))
    finally:
        harness.MARTLET = own


def run(options: Options) -> Iterator[Result]:
    other = options.against or harness.MARTLET
    progress(f"== {ROW}: SET on three sync nodes, beside {other}")
    limit = ("--requests", 2000) if options.quick else ("--seconds", options.seconds)
    cases = []
    with contextlib.ExitStack() as stack:
        sides = {"this": start(harness.MARTLET, options, stack), "other": start(other, options, stack)}
        for cluster in sides.values():
            cluster.wait_ready()
            cluster.wait_balanced()
        for pipeline in (16, 1):
            rates: dict[str, list[float]] = {side: [] for side in sides}
            for number in range(options.rounds):
                for side in alternating(sides, number):
                    report = martlet_bench("--cluster", cluster_addresses(sides[side]), "--command", "set", "--clients", CLIENTS, "--keys", KEYS,
                                           "--size", VALUE_BYTES, "--pipeline", pipeline, "--warmup", options.warmup, "--no-fill", *limit)
                    rates[side].append(report["median"]["throughput"])
            cases.append({"pipeline": pipeline, **rates})
    yield {"row": ROW, "other": str(other), "cases": cases}


def cells(case: Result) -> list[str]:
    ratios = sorted(this / other for this, other in zip(case["this"], case["other"], strict=True))
    quarter = len(ratios) // 4
    return [str(case["pipeline"]), *(f"{statistics.median(case[side]):,.0f}" for side in ("this", "other")),
            f"**{statistics.median(ratios):.3f}**", f"{ratios[quarter]:.2f}–{ratios[-1 - quarter]:.2f}"]


def markdown(result: Result) -> list[str]:
    return [*section("Two builds", f"`SET`s per second on three `sync` nodes. The other build is `{result['other']}`."),
            *table(["Pipeline", "This build", "Other build", "Ratio", "Interquartile range"], 0, [cells(case) for case in result["cases"]])]
