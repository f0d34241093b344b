"""CI's slices cover every job and fit its time limit, and changes select their jobs."""
import os
import subprocess
import sys

import pytest

from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from testing import budgets, rotation, system_tests  # noqa: E402
from testing.catalog import SEED_FAMILIES, SYSTEM_PATHS, Catalog, Tier  # noqa: E402

CATALOG, COSTS = Catalog(), budgets.read()
SLICES = rotation.slices(CATALOG, COSTS)


def names(checks):
    return {check.job.name for check in checks}


def test_slices_cover_every_job():
    runs = [names(rotation.plan(CATALOG, COSTS, each, [], 0).checks) for each in SLICES]
    covered = set.union(*runs)
    assert covered == names(check for check in CATALOG.checks if check.tier is not Tier.LONG)
    assert covered >= {"teeth 1/4", "teeth 2/4", "teeth 3/4", "teeth 4/4", "bench", "asserts", "model", "seeds 1..294",
                       "test_redis_suite.py type/zset", "test_redis_suite.py maxmemory"}
    assert set.intersection(*runs) >= {"quickstart", "lint", "unit-core-release", "unit-io-release", "fuzz-release", "seeds 1..20",
                                       "test_instructions.py", "test_upgrades.py", "test_locks.py",
                                       *(f"seeds {first}..{first}" for first, _ in SEED_FAMILIES[1:])}


def test_each_redis_unit_is_in_one_job():
    units = [unit for check in CATALOG.checks if check.is_named("test_redis_suite.py") for unit in check.job.command[2:]]
    assert len(set(units)) == len(units) >= 38


@pytest.mark.parametrize("number", range(1, rotation.SLICE_COUNT + 1))
def test_slice_fits_the_limit(number):
    total = rotation.total_cost(CATALOG, rotation.fixed(CATALOG) + SLICES[number - 1], COSTS)
    assert total <= rotation.LIMIT_CPU_SECONDS, "CI has grown: make tests cheaper, or move files to the extended tier"


def test_every_job_has_a_budget():
    jobs = {job.name for job in CATALOG.prerequisites} | names(check for check in CATALOG.checks if check.tier is not Tier.LONG)
    assert jobs == set(COSTS), "run tools/test --record with the new jobs"


def test_declared_paths_and_files_exist():
    assert [path for check in CATALOG.checks for path in check.paths if not (ROOT / path).exists()] == []
    declared = {*" ".join(SYSTEM_PATHS.values()).split(), *system_tests.EXTENDED, *system_tests.EXCLUSIVE, *system_tests.USES_NETWORK}
    assert declared - set(map(system_tests.short_name, system_tests.files())) == set()


def test_no_seed_runs_twice():
    for each in SLICES:
        checks = rotation.fixed(CATALOG) + each
        jobs = CATALOG.jobs(checks, COSTS)
        seeds = [seed for check in checks if check.seeds and check.job in jobs for seed in range(check.seeds[0], check.seeds[1] + 1)]
        assert len(seeds) == len(set(seeds)) and set(seeds) >= set(range(1, 21))


@pytest.mark.parametrize("path, added", [
    ("Tests/Models/spread.pml", {"model"}), ("Tests/System/test_faults.py", {"test_faults.py"}),
    ("Sources/Backup/Archive/File.swift", {"test_scheduled_backups.py"}),
    ("Sources/Consensus/RaftGroup.swift", {"seeds 1..294", "test_faults.py", "test_no_elections.py"}), ("tools/bench-size", set()), ("README.md", set())])
def test_changed_path_selects_its_jobs(path, added):
    assert names(rotation.plan(CATALOG, COSTS, [], [path], 0).checks) - names(rotation.fixed(CATALOG)) == added


def test_change_of_everything_stays_below_the_ceiling_and_names_what_it_omits():
    changed = [check for check in CATALOG.checks if check.paths]
    for each in SLICES:
        plan = rotation.plan(CATALOG, COSTS, each, [path for check in changed for path in check.paths], 0)
        assert plan.omitted and rotation.total_cost(CATALOG, plan.checks, COSTS) <= rotation.CEILING_CPU_SECONDS
        assert names(plan.checks) >= {*names(rotation.fixed(CATALOG)), max(names(each), key=COSTS.get)}
        assert names(plan.checks) ^ names(plan.omitted) == names(rotation.fixed(CATALOG) + changed + each)


def test_changed_jobs_run_beyond_the_limit():
    changed = ["Tests/System/test_eviction.py", "Tests/System/libraries", "Tests/System/bulk", "Tests/System/test_splits.py"]
    wanted = names(rotation.plan(CATALOG, COSTS, [], changed, 0, 1e9, 1e9).checks)
    plans = [rotation.plan(CATALOG, COSTS, each, changed, 0) for each in SLICES]
    assert all(names(plan.checks) >= wanted for plan in plans)
    assert max(rotation.total_cost(CATALOG, plan.checks, COSTS) for plan in plans) > rotation.LIMIT_CPU_SECONDS


def test_change_displaces_varying_parts_of_the_slice_but_not_its_costliest():
    costs = {"teeth 1/4": 10, "teeth 2/4": 2, "teeth 3/4": 2, "model": 2}
    one_slice = [check for check in CATALOG.checks if check.job.name in costs and check.part == "teeth"]
    omitted = {frozenset(names(rotation.plan(CATALOG, costs, one_slice, ["Tests/Models/a"], seed, 14).omitted)) for seed in range(20)}
    assert omitted == {frozenset({"teeth 2/4"}), frozenset({"teeth 3/4"})}


def test_changed_paths(tmp_path):
    def git(*words, hour=0):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false", *words],
                       cwd=tmp_path, check=True, env=dict(os.environ, GIT_COMMITTER_DATE=f"{1_700_000_000 + hour * 3600} +0000"))

    def commit(name, hour):
        (tmp_path / name).write_text(name)
        git("add", name)
        git("commit", "-qm", name, hour=hour)

    def changed(base=""):
        return set(rotation.changed_paths(tmp_path, rotation.base_commit(tmp_path, base)))

    git("init", "-q")
    commit("first", 0)
    assert changed() == {"first"}
    for name, hour in (("old", 6), ("recent", 8), ("head", 10)):
        commit(name, hour)
    assert changed() == changed("0" * 40) == {"recent", "head"}
    assert changed("HEAD~3") == {"old", "recent", "head"} and changed("HEAD") == set()
    (tmp_path / "first").write_text("edited")
    (tmp_path / "new").touch()
    assert changed("HEAD") == {"first", "new"}
