"""Parses the command line, runs the selected jobs and reports their results."""
import argparse
import dataclasses
import json
import os
import pathlib
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Sequence

import harness

from . import machine, method_page, network_report, page, report, scale_report
from .jobs import (applications, blocked_readers, builds, cache, cloud, cpu_cost, distance, element_sizes, failover, fragmentation, hung_leader,
                   idle, imports, keys_at_rest, large_values, loop_affinity, loop_stalls, multi_key, proxy_reads, pubsub, queues, read_costs,
                   read_scaling, scale, snapshots, spread_keys, standalone_port, thread_scaling, throughput)
from .options import Options
from .rounds import Result, progress

# In the order of execution. The manual's main rows come first, so that an interrupted run has them.
JOBS = (applications, standalone_port, cpu_cost, failover, hung_leader, throughput, pubsub, queues, read_scaling, keys_at_rest, idle, multi_key,
        thread_scaling, loop_affinity, snapshots, blocked_readers, element_sizes, loop_stalls, large_values, cache, fragmentation, imports, builds,
        read_costs, proxy_reads, spread_keys, cloud, scale, distance)
ROWS = [row for job in JOBS for row in job.ROWS]
# Names that --only accepts for several rows.
GROUPS = {"applications": applications.ROWS, "standalone-port": standalone_port.ROWS, "cpu": cpu_cost.ROWS, "queues": queues.ROWS,
          "cloud": cloud.ROWS, "scale": scale.ROWS, "distance": distance.ROWS}
FULL = Options(quick=False, rounds=5, seconds=4, failovers=10, only=())
QUICK = Options(quick=True, rounds=1, seconds=0.3, failovers=1, only=())
PUBLISHED = Options(quick=False, rounds=3, seconds=1, failovers=3, only=page.ROWS, checks_generator=False)
DOCS = harness.ROOT / "docs"
DATA = "benchmarks.json"


def rows_of(names: Sequence[str]) -> list[str]:
    return [row for name in names for row in GROUPS.get(name, [name])]


def parse_arguments(description: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/bench", description=description)
    parser.add_argument("--quick", action="store_true",
                        help="every row for a moment, once: shows that it works, not how fast it is")
    parser.add_argument("--rounds", type=int, help="how often each row is measured (default: 5; 3 with --publish)")
    parser.add_argument("--seconds", type=float, help="how long each time (default: 4; 1 with --publish)")
    parser.add_argument("--failovers", type=int, help="how many leaders are killed (default: 10; 3 with --publish)")
    parser.add_argument("--only", action="append", choices=[*GROUPS, *ROWS], metavar="ROW",
                        help=f"this group or row only, repeatable: {', '.join([*GROUPS, *ROWS])}")
    parser.add_argument("--against", type=lambda text: pathlib.Path(text).resolve(), metavar="PROGRAM",
                        help=f"the other build of Martlet for the rows '{builds.ROW}' and '{read_costs.ROW}' (default: this one)")
    parser.add_argument("--publish", action="store_true",
                        help="measure the rows of docs/benchmarks.md, and rewrite it, its data, its charts and the README's summary; "
                             "scale and distance are measured only if --only names them")
    parser.add_argument("--out", type=pathlib.Path, metavar="FOLDER",
                        help="write the report, its data and its charts into this folder; with --publish, instead of the manual")
    parser.add_argument("--resume", action="store_true",
                        help="keep the rows that an interrupted run of the same commit wrote, and measure the rest")
    parser.add_argument("--no-build", action="store_true", help="use the program that was built last")
    arguments = parser.parse_args()
    if arguments.publish and arguments.quick:
        parser.error("--publish measures in full: leave out --quick")
    if arguments.publish and arguments.only and (arguments.resume or not set(rows_of(arguments.only)) <= set(network_report.ROWS)):
        parser.error("--publish accepts --only for the rows of scale and distance alone, and then without --resume")
    if arguments.resume and not (arguments.publish or arguments.out):
        parser.error("--resume needs --publish or --out")
    if any(value is not None and value <= 0 for value in (arguments.rounds, arguments.seconds, arguments.failovers)):
        parser.error("--rounds, --seconds and --failovers must be positive")
    return arguments


def options_of(arguments: argparse.Namespace) -> Options:
    base = QUICK if arguments.quick else PUBLISHED if arguments.publish else FULL
    return dataclasses.replace(
        base, rounds=arguments.rounds or base.rounds, seconds=arguments.seconds or base.seconds,
        failovers=arguments.failovers or base.failovers, against=arguments.against,
        only=rows_of(arguments.only or base.only))


def resumed(fresh: Result, path: pathlib.Path) -> Result:
    """The document at `path`, provided that it was measured under the conditions of `fresh`."""
    def conditions(document: Result) -> Result:
        return {key: value for key, value in (document | document["machine"]).items() if key not in ("machine", "results", "date", "stolen")}

    if not path.exists():
        raise SystemExit(f"cannot resume: {path} does not exist")
    earlier = json.loads(path.read_text())
    if changed := [key for key, value in conditions(fresh).items() if conditions(earlier).get(key) != value]:
        raise SystemExit(f"cannot resume: {path} differs in {', '.join(changed)}")
    return earlier


def measure(document: Result, options: Options, save: Callable[[], None]) -> bool:
    """Adds the selected rows that `document` lacks, and saves after each. Returns False if a job failed; the others still run."""
    facts, ticks, begin, succeeded = document["machine"], machine.cpu_ticks(), time.monotonic(), True
    measured, stolen_earlier = {result["row"] for result in document["results"]}, facts.get("stolen", 0)
    for job in JOBS:
        if not (rows := [row for row in job.ROWS if options.selects(row) and row not in measured]):
            continue
        try:
            for result in job.run(dataclasses.replace(options, only=rows)):
                busy, stolen = (end - start for start, end in zip(ticks, machine.cpu_ticks(), strict=True))
                facts["stolen"] = max(stolen_earlier, stolen / max(busy, 1))
                document["results"].append(result)
                save()
        except (Exception, SystemExit) as error:
            # Jobs exit with a message, signal handlers with a status.
            if isinstance(error, SystemExit) and isinstance(error.code, int):
                raise
            traceback.print_exc()
            succeeded = False
        progress(f"   {time.monotonic() - begin:.0f} s elapsed")
    return succeeded


def write(document: Result, folder: pathlib.Path, render: Callable[[Result], str]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / DATA).write_text(json.dumps(document, indent=1) + "\n")
    (folder / "benchmarks.md").write_text(render(document))
    if leading := report.leading_results(document):
        (folder / standalone_port.CHART).write_text(standalone_port.svg(leading))
    if capacities := scale_report.svg(network_report.by_row(document)):
        (folder / scale_report.CHART).write_text(capacities)


def publish(document: Result, folder: pathlib.Path, is_partial: bool) -> None:
    """Writes the manual's pages into `folder`, with the published rows that this run doesn't replace."""
    earlier = folder / DATA if (folder / DATA).exists() else DOCS / DATA
    document = network_report.merged(json.loads(earlier.read_text()), document, is_partial)
    write(document, folder, page.markdown)
    (folder / method_page.PATH).parent.mkdir(exist_ok=True)
    (folder / method_page.PATH).write_text(method_page.markdown(document))
    if folder == DOCS:
        readme = harness.ROOT / "README.md"
        readme.write_text(page.with_summary(readme.read_text(), document))


def main(description: str) -> int:
    arguments = parse_arguments(description)
    if arguments.publish and not arguments.only and standalone_port.missing_peers():
        sys.exit(f"--publish needs {method_page.PEERS} on the PATH")
    if not arguments.no_build and "MARTLET" not in os.environ:
        # With a cached build plan, SwiftPM skips the plugin that records the commit.
        subprocess.run(["tools/commit-id", ".build/commit_id.h"], cwd=harness.ROOT, check=True)
        build = ["swift", "build", "-c", "release", "--product", "martlet"]
        if subprocess.run(build, cwd=harness.ROOT).returncode:
            return 1
    options = options_of(arguments)
    document: Result = {"machine": machine.describe(), "rounds": options.rounds, "seconds": options.seconds, "quick": options.quick, "results": []}
    if arguments.resume:
        document = resumed(document, (arguments.out or DOCS) / DATA)

    def save() -> None:
        if arguments.publish:
            publish(document, arguments.out or DOCS, is_partial=bool(arguments.only))
        elif arguments.out:
            write(document, arguments.out, report.markdown)

    succeeded = measure(document, options, save)
    if document["results"]:
        save()
    progress(f"\n{report.markdown(document)}")
    if not succeeded:
        print("tools/bench: a job failed; its error is above the report", file=sys.stderr)
    return 0 if succeeded else 1
