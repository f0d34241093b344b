"""Job queues that are given only the proxy's URL notice no node failure. tools/failover runs the same for longer."""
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
