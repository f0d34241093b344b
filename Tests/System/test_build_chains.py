"""The critical path that tools/build prioritizes and measures its progress by."""
import sys

import pytest
from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from swift_targets import Chains, Estimate  # noqa: E402

DEPENDENCIES = {"base": [], "slow": ["base"], "quick": ["base"], "program": ["quick", "slow"], "other": ["base"]}
COSTS = {"base": 10, "slow": 60, "quick": 20, "program": 30, "other": 500}


def test_the_longest_chain_ignores_targets_that_the_goal_does_not_need():
    chains = Chains(DEPENDENCIES, COSTS, ["program"])
    assert chains.longest == ["base", "slow", "program"]
    assert "quick" in chains and "other" not in chains


def test_the_remaining_work_is_a_fraction_of_the_longest_chain():
    chains = Chains(DEPENDENCIES, COSTS, ["program"])
    assert [chains.remaining(target) for target in chains.longest] == pytest.approx([1, 0.9, 0.3])
    assert chains.remaining("quick") == pytest.approx(0.5)


@pytest.mark.parametrize("steps, fractions", [
    ([[], ["base"], ["slow", "quick"], ["quick"], [], ["program"]], [0, 0, 0.1, 0.5, 0.5, 0.7]),
    ([["quick"], ["program"]], [0, 0.4])], ids=["first", "incremental"])
def test_progress_follows_the_slowest_running_target(steps, fractions):
    estimate = Estimate(Chains(DEPENDENCIES, COSTS, ["program"]))
    assert list(map(estimate.fraction_done, steps)) == pytest.approx(fractions)


def test_no_library_target_imports_the_data_commands():
    """Otherwise an edit of one command would rebuild that target and all above it."""
    sources = list(ROOT.glob("Sources/**/*.swift"))
    assert any(path.parent.name == "DataCommands" for path in sources)
    assert [path for path in sources if "import DataCommands" in path.read_text()] == []
