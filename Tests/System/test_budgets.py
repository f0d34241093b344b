"""CPU budgets catch a job that has grown, and tolerate a slow machine."""
import sys

import pytest

from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from testing import budgets  # noqa: E402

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
