"""Every job of tools/test: its command, its tier, its prerequisites and the paths that make CI run it."""
import dataclasses
import enum
import pathlib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from . import regressions, results, system_tests
from .scheduler import ROOT, Job, Mode
from .system_tests import DEFAULT_SETUP

MARTLET = ROOT / ".build/release/martlet"
LOGS = ROOT / ".build/test-logs"
PARTS = ["lint", "unit", "fuzz", "simulate", "teeth", "asserts", "model", "system", "bench", "quickstart"]
DEFAULT_SEEDS = (1, 20)
# Each range runs as one batch, because a batch must reach every rare path of its scenario.
SEED_FAMILIES = [
    (1, 294),  # crashes, partitions and disk faults
    (500001, 500024),  # the same with a periodic database
    (1000001, 1000040),  # messages, keyspace events and tracking
    (2000001, 2000012),  # eviction
    (3000001, 3000024),  # nodes join and leave
    (4000001, 4000032),  # shards split
    (5000001, 5000016),  # drills: blocked clients and leases
    (6000001, 6000004),  # scripts store every reply
    (7000001, 7000008),  # spread keys are lent and moved
    (7000015, 7000015),  # and nodes without a replica delegate reads
    (8000001, 8000006),  # a stream captures keys of several shards
    (9000001, 9000004),  # searches are compared with scans
    (9500001, 9500008),  # power failures beside a periodic database
    *((first, first + 49) for first in range(10000001, 10000301, 50)),  # random combinations of features
]
# CI runs the family that starts with the seed when something at or below one of the paths has changed.
FAMILY_PATHS = {
    1: ["Sources/CatchUp", "Sources/Consensus", "Sources/Journal", "Sources/Replication"],
    500001: ["Sources/Journal", "Sources/Replication/Durability"],
    1000001: ["Sources/PubSub"],
    2000001: ["Sources/Keyspace/Eviction", "Sources/Replication/Memory"],
    3000001: ["Sources/ControlPlane", "Sources/Topology"],
    5000001: ["Sources/Forwarding"],
    6000001: ["Sources/CLua", "Sources/Lua"],
    7000001: ["Sources/Node/Spread", "Sources/ShardState/Spread"],
    8000001: ["Sources/Node/Capture", "Sources/ShardState/Capture"],
    9000001: ["Sources/Search"],
    9500001: ["Sources/Journal", "Sources/Replication/Durability"],
    10000001: ["Sources/Node", "Sources/PubSub", "Sources/Replication", "Sources/ShardState"],
}
CALIBRATION_SEEDS = "295..304"
TEETH_PARTS = 4
# Unit test targets without clocks, threads or sockets. They can run beside system tests.
PURE_TESTS = r"^(Commands|Consensus|Expectations|Gossip|Journal|JSON|Keyspace|Lua|Node|Primitives|RESP|Search|Simulation|Topology)Tests\."
# A system test file that matches waits for the build of martlet-testkit.
USES_TESTKIT = r"simulate|workload|partitions|testkit|tools/package|tools/release"
# The files of the extended tier that CI always runs.
GATES = ["fresh_machine", "instructions", "upgrades"]
# CI runs these files of the extended tier when something at or below the path has changed, or the file itself.
SYSTEM_PATHS = {
    ".github": "workflow",
    "deploy": "chart containers deploy kubernetes package scheduled_backups",
    "examples": "examples",
    "Sources/Admin": "console console_scripts",
    "Sources/Backup": "scheduled_backups",
    "Sources/Backup/Following": "import_sentinel",
    "Sources/Bench": "bench",
    "Sources/CatchUp": "catch_up large_transfers",
    "Sources/CLua": "arm64",
    "Sources/Consensus": "faults no_elections",
    "Sources/ControlPlane": "growth join_sidekiq replacement",
    "Sources/CPrimitives": "arm64",
    "Sources/Replication/Durability": "durability_databases",
    "Sources/ScatterGather": "sharded_recipes",
    "Sources/hot-code.txt": "lone_write",
    "Sources/Journal": "corruption disks faults overlapping_writes",
    "Sources/Replication": "eviction faults splits",
    "Sources/Replication/Memory": "overload",
    "Sources/Search": "search_libraries",
    "Sources/Sessions/Connections": "client_memory",
    "Sources/Topology": "growth splits",
    "Sources/Workloads": "workload",
    "Tests/Arm64": "arm64",
    "Tests/RedisSuite": "redis_access redis_suite redis_suite_runner valkey_suite",
    "Tests/System/bulk": "bulk_libraries",
    "Tests/System/clients": "cluster_clients go_client handshakes sentinel_clients",
    "Tests/System/containers.py": "containers package",
    "Tests/System/failover": "join_sidekiq overload proxy_libraries scale_out",
    "Tests/System/libraries": "libraries script_libraries search_libraries",
    "Tests/System/redis_suite.py": "redis_access redis_suite redis_suite_runner valkey_suite",
    "Tests/System/shims": "faults system_errors",
    "tools/chart": "chart",
    "tools/dev-build": "runner_commands",
    "tools/dev-test": "runner_commands",
    "tools/lib/completions.py": "package",
    "tools/lib/manual.py": "package",
    "tools/lib/overload": "overload",
    "tools/lib/partitions": "partitions partitions_recovery",
    "tools/lib/testing": "runner_commands",
    "tools/overload": "overload",
    "tools/package": "containers package",
    "tools/release": "package release workflow",
    "tools/test": "runner_commands",
}


class Tier(enum.Enum):
    DEFAULT = enum.auto()
    EXTENDED = enum.auto()
    # Only with --long, which CI never uses.
    LONG = enum.auto()


@dataclasses.dataclass(eq=False)
class Check:
    """A job that can be selected. Builds and other prerequisites follow from the selection."""

    job: Job
    part: str
    tier: Tier = Tier.EXTENDED
    # Whether CI runs it every time, although it is in the extended tier.
    is_gate: bool = False
    # CI runs it when something at or below one of these paths has changed.
    paths: Sequence[str] = ()
    seeds: tuple[int, int] | None = None

    def is_named(self, name: str) -> bool:
        """A job's first word names its whole group, such as `teeth`."""
        return name in (self.job.name, self.job.name.split()[0])

    def covers(self, other: "Check") -> bool:
        """Whether this batch of seeds includes all of another one."""
        if self is other or self.seeds is None or other.seeds is None:
            return False
        return self.seeds[0] <= other.seeds[0] and other.seeds[1] <= self.seeds[1]


def swift_build(name: str, product: str, needs: Sequence[Job]) -> Job:
    return Job(name, ["tools/build", product], needs=needs, mode=Mode.HEAVY, uses_network=True, is_incremental=True,
               setup=DEFAULT_SETUP)


def swift_test(name: str, arguments: Sequence[str], reports: pathlib.Path, mode: Mode) -> Job:
    return Job(name, ["swift", "test", "--xunit-output", reports / f"{name}.xml", *arguments],
               lambda _: results.from_junit(reports / f"{name}-swift-testing.xml"), mode=mode, uses_network=True, setup=DEFAULT_SETUP)


class Catalog:
    def __init__(self, is_long: bool = False, builds: bool = True) -> None:
        self.setup = Job("setup", ["tools/setup"], uses_network=True, is_incremental=True)
        self._image = Job("Debian image", [system_tests.PYTHON, "Tests/System/containers.py"], needs=[self.setup],
                          uses_network=True, is_incremental=True)
        # SwiftPM locks the tree, so the builds run one after another.
        self._build = swift_build("build", "martlet", [])
        self._build.streams = True
        testkit = swift_build("build testkit", "martlet-testkit", [self._build])
        tests = swift_build("build tests", "martletPackageTests", [testkit])
        self._program, self._testkit, self._tests = ([job] * builds for job in (self._build, testkit, tests))
        self.calibration = Job("calibration", [MARTLET, "simulate", "--digests", "--jobs", "1", "--seeds", CALIBRATION_SEEDS],
                               needs=self._testkit, mode=Mode.IDLE)
        self.prerequisites = [self._build, self.setup, self._image, testkit, tests, self.calibration]
        self._quickstart = Job("quickstart", ["tools/quickstart", "--no-build", "--once"], needs=[*self._program, self.setup],
                               mode=Mode.EXCLUSIVE, setup=("tools/setup", "--quickstart"))
        unit_tests = list(self._unit_tests())
        self.checks = [*unit_tests, *self._tools(), *self._system_tests(is_long), *self._seeds()]
        # Shared jobs fill the slots beside the builds and the core's unit tests. Exclusive jobs follow directly, while
        # idle jobs are left to use the other core.
        for check in self.checks:
            if check.job.mode is Mode.EXCLUSIVE:
                check.job.after = [*self._tests, unit_tests[0].job]

    def build_with_quickstart(self) -> None:
        """Leaves the first build to the README's first command, as on a new user's machine."""
        job = self._quickstart
        job.command, job.needs, job.after, job.mode = ["tools/quickstart", "--once"], [], [], Mode.HEAVY
        job.streams = job.uses_network = job.is_incremental = True
        self._build.needs = [job]

    def jobs(self, checks: Iterable[Check], costs: Mapping[str, float], calibrates: bool = True) -> list[Job]:
        """The checks and their prerequisites in starting order, without batches of seeds that a larger one includes."""
        checks = list(checks)
        seeds = [check for check in checks if check.seeds]
        kept = [check for check in checks if not any(other.covers(check) for other in seeds)]
        # Unit tests and the lint report first. Then the longest jobs start, so that none runs alone at the end.
        kept.sort(key=lambda check: (check.part not in ("lint", "unit", "fuzz"), check.job.mode is not Mode.EXCLUSIVE,
                                     -costs.get(check.job.name, 0), check.job.name))
        jobs = [check.job for check in kept]
        needed: set[Job] = set()
        pending = [*jobs, *[self.calibration] * calibrates]
        while pending:
            needed.add(job := pending.pop())
            pending += job.needs
        prerequisites = [job for job in self.prerequisites if job in needed]
        return list(dict.fromkeys([*self._build.needs, *prerequisites, *jobs]))

    def _unit_tests(self) -> Iterator[Check]:
        # Without --skip-build, `swift test` would repeat the release build with other options.
        for configuration, tier, options in (("release", Tier.DEFAULT, ["--skip-build"]), ("debug", Tier.LONG, [])):
            # The fuzz corpus has its own process, which an input that traps would end.
            for part, label, selection, mode in (
                    ("unit", "unit-core", ["--filter", PURE_TESTS], Mode.HEAVY),
                    ("unit", "unit-io", ["--skip", rf"{PURE_TESTS}|^FuzzTests\."], Mode.EXCLUSIVE),
                    ("fuzz", "fuzz", ["--filter", r"^FuzzTests\."], Mode.EXCLUSIVE)):
                job = swift_test(f"{label}-{configuration}", ["-c", configuration, *options, *selection], LOGS, mode)
                job.needs = self._tests
                yield Check(job, part, tier)

    def _tools(self) -> Iterator[Check]:
        yield Check(self._quickstart, "quickstart", Tier.DEFAULT)
        # These two need no release build, and use the core that it often leaves idle.
        yield Check(Job("lint", ["tools/lint"], needs=[self.setup], mode=Mode.IDLE), "lint", is_gate=True)
        yield Check(Job("model", ["tools/model-check"], needs=[self.setup], mode=Mode.IDLE), "model",
                    paths=["Tests/Models", "tools/model-check"])
        # Its debug build follows the release builds, so that only one build needs memory at a time.
        yield Check(Job("asserts", ["tools/asserts"], needs=[self.setup], after=self._tests, mode=Mode.IDLE, uses_network=True,
                        is_incremental=True), "asserts", paths=["tools/asserts"])
        # On a busy machine, a round of 0.3 s can end without one completed request.
        yield Check(Job("bench", ["tools/bench", "--quick", "--no-build"], needs=[*self._program, self.setup], mode=Mode.EXCLUSIVE),
                    "bench", paths=["tools/bench", "tools/lib/benchmarks"])
        for number in range(1, TEETH_PARTS + 1):
            part = f"{number}/{TEETH_PARTS}"
            job = Job(f"teeth {part}", ["tools/teeth", "--part", part], results.from_teeth, needs=self._testkit, mode=Mode.IDLE)
            yield Check(job, "teeth", paths=["tools/teeth"])

    def _system_tests(self, is_long: bool) -> Iterator[Check]:
        for path in system_tests.files():
            name, source = system_tests.short_name(path), path.read_text()
            paths = [str(path.relative_to(ROOT)), *(key for key, names in SYSTEM_PATHS.items() if name in names.split())]
            for job in system_tests.jobs(path, LOGS, is_long):
                job.needs = [self.setup, *(self._testkit if re.search(USES_TESTKIT, source) else self._program),
                             *[self._image] * ("containers.debian()" in source)]
                yield Check(job, "system", Tier.EXTENDED if name in system_tests.EXTENDED else Tier.DEFAULT, name in GATES, paths)

    def _seeds(self) -> Iterator[Check]:
        def batch(first: int, last: int) -> Check:
            text = f"{first}..{last}"
            job = Job(f"seeds {text}", [MARTLET, "simulate", "--seeds", text], needs=self._testkit, mode=Mode.IDLE, setup=DEFAULT_SETUP)
            return Check(job, "simulate", seeds=(first, last))

        yield dataclasses.replace(batch(*DEFAULT_SEEDS), tier=Tier.DEFAULT)
        for first, last in SEED_FAMILIES:
            if first != DEFAULT_SEEDS[0]:
                yield dataclasses.replace(batch(first, first), is_gate=True)
            if first != last:
                yield dataclasses.replace(batch(first, last), paths=FAMILY_PATHS.get(first, ()))
        for seed in regressions.seeds_to_run():
            if not any(first <= seed <= last for first, last in SEED_FAMILIES):
                yield dataclasses.replace(batch(seed, seed), paths=[regressions.TABLE])
