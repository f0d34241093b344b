"""The files of Tests/System: their tiers and how each is run."""
import argparse
import dataclasses
import pathlib
import re

from . import results
from .scheduler import DEFAULT_SLOTS, MAX_SLOTS, ROOT, Job, Mode

DIRECTORY = ROOT / "Tests/System"
PYTHON = ROOT / ".build-venv/bin/python"
PYTEST_COLLECTED_NOTHING = 5
DEFAULT_SETUP = ("tools/setup",)

# The extended tier: files that need root, the packages of `tools/setup --extended`, or much time. Every other file is
# in the default tier.
EXTENDED = """
    redis_suite following growth upgrades eviction faults containers disks libraries splits plain script_libraries
    examples partitions partitions_recovery corruption handshakes console sealing package streams loop_ports replacement instructions bench workload
    slow_node deploy redis_access system_errors redis_suite_runner no_elections bulk_libraries long_scripts large_transfers catch_up
    proxy_libraries inventory valkey_suite scheduled_backups arm64 overload client_memory import_sentinel
    sentinel_clients cluster_clients go_client kubernetes chart scale_out search_libraries runner_commands release workflow
    durability_databases sharded_recipes overlapping_writes lone_write fresh_machine join_sidekiq console_scripts clock_steps
    large_commands script_memory
""".split()
# These run alone. On a busy machine a node's periodic work would count as the cost of its requests, and a stalled node
# would cause an election.
EXCLUSIVE = ["counts", "instructions", "no_elections", "libraries", "bulk_libraries", "proxy_libraries", "scale_out"]
# These stay in the machine's network namespace. They may download something, or a node advertises the machine's address.
USES_NETWORK = ["containers", "package", "valkey_suite", "redis_server"]
# Each line holds the arguments of one job of test_redis_suite.py.
REDIS_UNITS = ROOT / "Tests/RedisSuite/units.txt"


def short_name(path: pathlib.Path) -> str:
    return path.stem.removeprefix("test_")


def files() -> list[pathlib.Path]:
    return [DIRECTORY / "compare_commands.py", *sorted(DIRECTORY.glob("test_*.py"))]


def jobs(path: pathlib.Path, reports: pathlib.Path, is_long: bool) -> list[Job]:
    """A file with top-level `test_` functions or `Test` classes runs under pytest; any other is a script on harness.Suite."""
    name = short_name(path)
    # With --long, a test may build an earlier release.
    job = Job(path.name, [PYTHON, path, *["--long"] * is_long], results.from_script,
              mode=Mode.EXCLUSIVE if name in EXCLUSIVE else Mode.SHARED, limit_seconds=5400 if is_long else 3000,
              uses_network=name in USES_NETWORK or is_long and "released" in path.read_text(),
              setup=DEFAULT_SETUP if path.parent == DIRECTORY and name not in EXTENDED else None)
    if name == "redis_suite":
        groups = [units for line in REDIS_UNITS.read_text().splitlines() if (units := line.partition("#")[0].split())]
        return [dataclasses.replace(job, name=f"{path.name} {units[0]}", command=[*job.command, *units]) for units in groups]
    if re.search(r"^(def test_|class Test)", path.read_text(), re.MULTILINE):
        report = reports / f"{path.stem}.xml"
        job.command = ["env", f"MARTLET_TEST_LONG={int(is_long)}", PYTHON, "-m", "pytest", "-v", "-c", DIRECTORY / "pytest.ini",
                       f"--rootdir={path.parent}", f"--confcutdir={path.parent}", f"--junitxml={report}", path]
        job.read = lambda _: results.from_junit(report)
        # pytest has one status for an empty file and for a skipped one. The report tells them apart.
        job.good_statuses = (0, PYTEST_COLLECTED_NOTHING)
    return [job]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--long", action="store_true", help="run longer, with more rounds")
    parser.add_argument("--no-skips", action="store_true", help="fail if a test is skipped")
    parser.add_argument("--jobs", type=int, default=DEFAULT_SLOTS, choices=range(1, MAX_SLOTS + 1), metavar="N",
                        help=f"run N files at once (default: {DEFAULT_SLOTS}, at most {MAX_SLOTS})")
