"""CPU budgets catch a job that has grown, and tolerate a slow machine."""
import os
import subprocess
import sys

import pytest

from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from testing import budgets, results  # noqa: E402

COSTS = {"calibration": 10, "a": 30}


@pytest.mark.parametrize("calibration, budget", [(10, 100), (30, 300), (1, 100)], ids=["equal", "slower", "faster"])
def test_budget_only_scales_up(calibration, budget):
    assert budgets.violations(COSTS, {"calibration": calibration, "a": budget}) == {}
    [message] = budgets.violations(COSTS, {"calibration": calibration, "a": budget + 1}).values()
    assert f"used {budget + 1} CPU seconds, and its budget is {budget}" in message and "--record a" in message


def test_machine_that_is_slow_for_most_jobs_passes():
    costs = COSTS | {f"job {number}": 100 for number in range(10)}
    used = {name: 4 * cost for name, cost in costs.items()} | {"calibration": 10, "a": 401}
    assert list(budgets.violations(costs, used)) == ["a"]


def test_job_without_a_row_fails():
    assert "--record 'new job'" in budgets.violations(COSTS, {"calibration": 10, "new job": 1})["new job"]


def test_record_converts_and_keeps_other_rows(tmp_path):
    table = tmp_path / "costs.txt"
    table.write_text("# Comment.\n10 calibration\n30 a\n5 b\n7 removed\n")
    budgets.record({"calibration": 20, "a": 100, "new job": 8}, ["calibration", "a", "b", "new job"], table)
    assert budgets.read(table) == {"calibration": 10, "a": 50, "b": 5, "new job": 4}
    assert table.read_text().startswith("# Comment.\n")


SIMULATOR = """#!/usr/bin/env python3
import sys, time
if "--list-bugs" in sys.argv:
    print("vote-not-persisted\\nshifted\\nhidden")
elif sys.argv[-1] == "shifted":
    while time.process_time() < 1: pass
    print("shifted found by seed 7")
elif sys.argv[-1] == "hidden":
    sys.exit(1)
"""


def test_search_for_a_shifted_seed_is_reported_apart_from_the_budget(tmp_path):
    program = tmp_path / "martlet"
    program.write_text(SIMULATOR)
    program.chmod(0o755)

    def teeth(*bugs):
        done = subprocess.run([ROOT / "tools/teeth", *bugs], env=dict(os.environ, MARTLET=str(program)), capture_output=True, text=True)
        return done.returncode, results.from_teeth(done.stdout)

    assert teeth("vote-not-persisted") == (0, results.Result(1))
    assert teeth("vote-not-persistd") == (2, None)
    status, result = teeth()
    assert (status, result.passed, result.failures) == (1, 2, ["no seed finds hidden"]) and result.repair_seconds >= 1
