"""Runs the trials of tools/overload."""
import argparse
import resource
import sys
import traceback

import harness

from overload import backlog, clients, reconnects, report, retries
from overload.report import Row, TrialModule, positive

MODULES: list[TrialModule] = [backlog, clients, retries, reconnects]
TRIALS = {name: trial for module in MODULES for name, trial in module.TRIALS.items()}


def parse(description: str | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--trials", nargs="+", choices=list(TRIALS), default=list(TRIALS), help="the trials (default: all)")
    parser.add_argument("--redis", metavar="PATH", help="add a column for this redis-server, without replicas")
    parser.add_argument("--entry", nargs="+", choices=("leader", "follower", "proxy"),
                        help="where clients connect (default: depends on the trial; reconnects always uses all nodes)")
    parser.add_argument("--maxmemory", type=positive, metavar="MIB", help="the memory limit (default: 8 for backlog, 256 for clients)")
    parser.add_argument("--spread", nargs="*", metavar="PREFIX",
                        help="spread these keys in backlog and clients, or all for '*' (default: the trial's own)")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting for all nodes; may be repeated")
    for module in MODULES:
        module.add_options(parser)
    return parser.parse_args()


def main(description: str | None) -> None:
    options = parse(description)
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    rows = []
    with harness.folder() as path:
        for name in dict.fromkeys(options.trials):
            (path / name).mkdir()
            try:
                for row in TRIALS[name](options, path / name):
                    print(f"{row.trial} ({row.through}): {'; '.join(row.failures) or 'ok'}", file=sys.stderr)
                    rows.append(row)
            except Exception as error:
                # A crashed server must not cost the other trials' rows.
                traceback.print_exc()
                rows.append(Row(name, "n/a", "n/a", failures=[f"aborted by {type(error).__name__}"]))
        print(report.table(rows, bool(options.redis)))
        if any(row.failures for row in rows):
            # Inside the block, so that the logs are kept.
            sys.exit(1)
