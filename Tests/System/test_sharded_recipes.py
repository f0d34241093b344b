"""The manual's recipes for a sharded database 0: job queues in another database, or in database 0 with a hash tag."""
import contextlib

import harness
import pytest
from library_loads import Load
from test_libraries import LIBRARIES, check_logs, settle, wait_for_all

RECIPES = [("Flask-Session", 0, ""), ("Celery", 1, ""), ("RQ", 1, ""), ("BullMQ", 1, ""), ("Dramatiq", 1, ""), ("arq", 1, ""),
           ("Celery", 0, "{a}"), ("BullMQ", 0, "{b}"), ("Dramatiq", 0, "{c}")]


@pytest.fixture(scope="module")
def loads():
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(harness.cluster(3, [*harness.CALM, "plain.database0=sharded"]))
        nodes.hold_leaders()
        path = stack.enter_context(harness.folder())
        found = [stack.enter_context(Load(LIBRARIES[name], path / str(index), nodes.nodes[index % 3]["plain_port"], database, False, tag))
                 for index, (name, database, tag) in enumerate(RECIPES)]
        wait_for_all(found, Load.finished, 90, "a first job is done")
        settle(found, kills=0)
        for load in found:
            check_logs(load)
    return dict(zip(RECIPES, found, strict=True))


@pytest.mark.parametrize("recipe", RECIPES, ids=str)
def test_every_job_is_done_without_an_error(loads, recipe):
    assert not loads[recipe].failure, loads[recipe].failure
