"""Parses the command line, runs the selected jobs and reports their results."""
import argparse
import os
import pathlib
import subprocess

import harness

from . import machine, report
from .jobs import (blocked_readers, cache, element_sizes, failover, keys_at_rest, large_values, loop_affinity,
                   loop_stalls, pubsub, queues, read_scaling, snapshots, standalone_port, thread_scaling, throughput)
from .options import Options
from .rounds import Result, progress

# In the order of execution, which is also the order of rows in benchmarks.json.
JOBS = (standalone_port, queues, throughput, read_scaling, thread_scaling, loop_affinity, failover, snapshots, keys_at_rest, blocked_readers,
        element_sizes, loop_stalls, large_values, pubsub, cache)
ROWS = [row for job in JOBS for row in job.ROWS]
# Names that --only accepts for several rows.
GROUPS = {"standalone-port": standalone_port.ROWS, "queues": queues.ROWS}


def parse_arguments(description: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/bench", description=description)
    parser.add_argument("--quick", action="store_true",
                        help="every row for a moment, once: shows that it works, not how fast it is")
    parser.add_argument("--rounds", type=int, help="how often each row is measured (default: 5)")
    parser.add_argument("--seconds", type=float, help="how long each time (default: 4)")
    parser.add_argument("--failovers", type=int, help="how many leaders are killed (default: 10)")
    parser.add_argument("--only", action="append", choices=[*GROUPS, *ROWS], metavar="ROW",
                        help=f"this group or row only, repeatable: {', '.join([*GROUPS, *ROWS])}")
    parser.add_argument("--publish", action="store_true",
                        help="also write docs/benchmarks.md, .json and .svg, to be committed")
    parser.add_argument("--out", type=pathlib.Path, metavar="FOLDER",
                        help="also write the same files into this folder")
    parser.add_argument("--no-build", action="store_true", help="use the program that was built last")
    arguments = parser.parse_args()
    if arguments.publish and arguments.quick:
        parser.error("--publish needs rows that are measured in full: leave out --quick")
    return arguments


def measure(options: Options) -> Result:
    facts, ticks = machine.describe(), machine.cpu_ticks()
    results = [result for job in JOBS if any(map(options.selects, job.ROWS)) for result in job.run(options)]
    busy, stolen = (end - begin for begin, end in zip(ticks, machine.cpu_ticks(), strict=True))
    facts["stolen"] = stolen / max(busy, 1)
    return {"machine": facts, "rounds": options.rounds, "seconds": options.seconds, "results": results}


def main(description: str) -> int:
    arguments = parse_arguments(description)
    if not arguments.no_build and "MARTLET" not in os.environ:
        build = ["swift", "build", "-c", "release", "--product", "martlet"]
        if subprocess.run(build, cwd=harness.ROOT).returncode:
            return 1
    quick = arguments.quick
    document = measure(Options(
        quick=quick,
        rounds=arguments.rounds or (1 if quick else 5),
        seconds=arguments.seconds or (0.3 if quick else 4),
        failovers=arguments.failovers or (1 if quick else 10),
        only=[row for name in arguments.only or () for row in GROUPS.get(name, [name])]))
    progress(f"\n{report.markdown(document)}")
    if arguments.publish:
        if arguments.only:
            document = report.with_published(document, ROWS)
        report.write(document, report.DOCS)
    if arguments.out:
        report.write(document, arguments.out)
    return 0
