"""The options and the table of tools/overload."""
import argparse
import dataclasses
import itertools
import sys

import harness

from overload import backlog, servers
from overload.backlog import LIBRARIES, OWN_QUEUE, Outcome
from overload.servers import MIB, Scenario

ENTRIES, WORKERS = ("follower", "proxy"), ("before", "after")
# The bystander's keys, and Martlet's own queue.
SPREAD_PREFIXES = ("session:", "lock:", "limit:", "jobs")


def parse(description: str | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--only", nargs="+", choices=list(LIBRARIES), default=list(LIBRARIES), help="the libraries (default: all)")
    parser.add_argument("--entry", nargs="+", choices=ENTRIES, default=ENTRIES, help="where clients connect (default: each)")
    parser.add_argument("--workers", nargs="+", choices=WORKERS, default=WORKERS,
                        help="whether workers start before or after the memory is full (default: each)")
    parser.add_argument("--maxmemory", type=int, default=8, metavar="MIB", help="the memory limit (default: 8)")
    parser.add_argument("--job-size", type=int, default=8192, metavar="BYTES", help="a job's payload (default: 8192)")
    parser.add_argument("--quota", action="store_true", help="make the limit a quota of database 0")
    parser.add_argument("--spread", nargs="*", metavar="PREFIX", help=f"spread these keys (default: {' '.join(SPREAD_PREFIXES)})")
    parser.add_argument("--kill-leader", action="store_true", help="kill database 0's leader once the memory is full")
    parser.add_argument("--redis", metavar="PATH", help="add a column for this redis-server, alone and with maxmemory only")
    parser.add_argument("--idle", type=float, default=70, metavar="SECONDS",
                        help="give up after this long without progress (default: 70, since BullMQ recovers a stalled job within 60)")
    options = parser.parse_args()
    if min(options.maxmemory, options.job_size, options.idle) <= 0:
        parser.error("--maxmemory, --job-size and --idle must be positive")
    return options


def cell(outcome: Outcome) -> str:
    return f"{outcome.ran:,} of {outcome.accepted:,} | {outcome.bystander_errors:,}"


def main(description: str | None) -> None:
    options = parse(description)
    prefixes = () if options.spread is None else tuple(options.spread or SPREAD_PREFIXES)
    names = ["Martlet", *["Redis"] * bool(options.redis)]
    rows = ["| Library | Through | Workers start | " + "".join(f"{name}: jobs run | {name}: other errors | " for name in names) + "Result |",
            "|---|---|---|" + "--:|--:|" * len(names) + "---|"]
    on_redis: dict[tuple[str, str], str] = {}
    has_failed = False
    with harness.folder() as path:
        for number, (library, entry, workers) in enumerate(itertools.product(options.only, options.entry, options.workers)):
            scenario = Scenario(library, entry, workers, options.maxmemory * MIB, options.job_size, options.quota, prefixes, options.kill_leader)
            print(f"{library} through the {entry}, workers {workers}", file=sys.stderr)
            with servers.martlet(scenario) as server:
                outcome = backlog.run(scenario, server, path / f"{number}-{library}", options.idle)
            has_failed |= bool(outcome.failures)
            cells = [library, entry, workers, cell(outcome)]
            if options.redis and library != OWN_QUEUE and (library, workers) not in on_redis:
                plain = dataclasses.replace(scenario, has_quota=False, spread_prefixes=(), kills_leader=False)
                with servers.redis(options.redis, plain) as server:
                    on_redis[library, workers] = cell(backlog.run(plain, server, path / f"{number}-{library}-redis", options.idle))
            if options.redis:
                cells.append(on_redis.get((library, workers), "n/a | n/a"))
            rows.append("| " + " | ".join([*cells, "; ".join(outcome.failures) or "ok"]) + " |")
        print("\n".join(rows))
        if has_failed:
            # Inside the block, so that the logs are kept.
            sys.exit(1)
