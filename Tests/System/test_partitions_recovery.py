"""Short runs of tools/partitions with a rolling upgrade, with corrupted files, with faults of virtual machines, and with the loss of a site. Needs root."""
import concurrent.futures
import random
import sys

import pytest
from harness import ROOT, Skip, folder

sys.path.append(str(ROOT / "tools/lib"))
from partitions import second_site, upgrade, world  # noqa: E402
from partitions.corruption import NEWEST, Outcome  # noqa: E402
from partitions.faults import FAULTS  # noqa: E402
from partitions.report import Report  # noqa: E402
from partitions.schedule import Planned  # noqa: E402

# Nothing in these has to expire before the verdict.
KINDS = "register,counter,hash,several,transactions,once"


def isolated(function, *arguments):
    """A run moves its process into a new network."""
    with folder() as path:
        reason = world.obstacle(path)
    if reason:
        pytest.skip(reason)
    try:
        with concurrent.futures.ProcessPoolExecutor(1) as pool:
            return pool.submit(function, *arguments).result()
    except Skip as skip:
        pytest.skip(str(skip))


def run(seconds, faults, **options):
    report = Report(*world.run(3, seconds, 1, "martlet", "sync", faults, KINDS, **options), "")
    assert report.is_right and not report.ends and report.outcome["done"] > 100, report.text()
    return report.world


def upgrade_from(release):
    made = run(14, ["kill", "power-cut", "isolate"], release=release, lengths=(1, 2), pauses=(0.5, 1))
    assert made.versions.old < made.versions.new
    steps = [begin for begin, _, entry in made.faults if entry.name == "upgrade"]
    assert max(steps) < made.versions.risen_at
    return {entry.name for begin, _, entry in made.faults if min(steps) < begin < max(steps)}


@pytest.mark.parametrize("release", upgrade.RELEASES)
def test_a_rolling_upgrade_during_faults_keeps_every_answer_right(release):
    assert isolated(upgrade_from, release) == {"upgrade", "kill", "power-cut", "isolate"}


def corrupt():
    def step(name, begin, end, *aim):
        fault = FAULTS[name]([1, 2, 3], random.Random(begin))
        if aim:
            fault.aim(*aim)
        return Planned(name, fault, begin, end)

    planned = [step("flip-bit", 1, 1.5, "snapshot", "stopped"), step("lost-tail", 3, 7), step("disorder", 8, 16),
               step("flip-bit", 10, 10.5, NEWEST, "running"), step("power-cut", 11, 11.5), step("truncate", 13, 13.5, "head", "killed"),
               step("flip-bit", 15, 15.5, "identity", "killed")]
    made = run(17, [entry.name for entry in planned], planned=planned)
    return {(each.kind, each.outcome) for each in made.corruptions.done}


def test_corrupt_files_of_a_minority_lose_nothing_and_are_rebuilt():
    assert isolated(corrupt) >= {("snapshot", Outcome.QUARANTINED), (NEWEST, Outcome.QUARANTINED), ("identity", Outcome.REFUSED)}


def pause_step_and_roll_back():
    steps = [("freeze", 1, 3), ("clocks", 4, 10), ("rollback", 11, 18)]
    planned = [Planned(name, FAULTS[name]([1, 2, 3], random.Random(begin)), begin, end) for name, begin, end in steps]
    return [entry.name for _, _, entry in run(19, [name for name, *_ in steps], planned=planned).faults]


def test_a_paused_vm_a_clock_step_and_a_disk_rollback_keep_every_answer_right():
    assert isolated(pause_step_and_roll_back) == ["freeze", "clocks", "rollback"]


def lose_a_site():
    with folder() as path:
        return second_site.drill(path)


def test_a_second_site_takes_over_and_loses_only_what_it_had_missed():
    outcome = isolated(lose_a_site)
    assert not outcome.violations
    assert 0 < outcome.retrieved_count == outcome.lost_count < outcome.acknowledged_count
