"""Libraries that are given only the proxy's URL notice no node failure. tools/failover runs the same for longer."""
import harness
import pytest
from failover import experiment, servers


@pytest.fixture(scope="module")
def outcomes(tmp_path_factory):
    schedule = experiment.faults(18 if harness.LONG else 3, seed=1)
    return experiment.run(servers.martlet, tmp_path_factory.mktemp("failover"), schedule, outage=2)


@pytest.mark.parametrize("library", experiment.LIBRARIES)
def test_failures_go_unnoticed(outcomes, library):
    assert outcomes[library].accepted and outcomes[library].is_clean, outcomes[library]


def test_every_kind_of_failure_is_counted(tmp_path):
    application = experiment.Application("Channels", tmp_path / "application", {})
    events = [*(f"accepted {number}" for number in range(5)), "raised 5", "hung 6", *(f"ran {number}" for number in (-1, -1, 0, 3, 1, 2, 0))]
    (application.path / "journal").write_text("".join(f"{event}\n" for event in events))
    (application.path / "worker.log").touch()
    (application.path / "producer.log").write_text("ERROR cannot publish\n")
    assert application.outcome() == experiment.Outcome(
        accepted=5, lost=1, duplicates=1, reordered=2, exceptions=1, hangs=1, ended_workers=0, logged_errors=["ERROR cannot publish"])
