"""Bulk operations of unmodified libraries give the same results as on Redis, and cause no election.

The cases in bulk/ run against redis-server, then through a follower's standalone port on three nodes with default settings.
At the small sizes of CI, a case that meets an election is repeated, as elections.py explains.

MARTLET_TEST_BULK_SCALE=10      multiplies the sizes of test_long_call
MARTLET_TEST_BULK_ITEMS=200000  the item count of test_bulk_call; the two slow kinds of call get a twentieth
MARTLET_TEST_BULK_LOOP_ITEMS=N  overrides the item count of test_client_loop
"""
import pytest
from elections import ATTEMPTS, assert_no_election
from harness import OPTIONS, cluster, redis_server

pytest.register_assert_rewrite("bulk")
from bulk import catalog  # noqa: E402
from bulk.replicas import Replicas  # noqa: E402
from bulk.server import Server  # noqa: E402

SCALE = int(OPTIONS.get("MARTLET_TEST_BULK_SCALE", 1))
ITEMS = int(OPTIONS.get("MARTLET_TEST_BULK_ITEMS", 1200))
LOOP_ITEMS = int(OPTIONS.get("MARTLET_TEST_BULK_LOOP_ITEMS", ITEMS // 20))


@pytest.fixture(scope="module")
def compare():
    with redis_server() as (redis_port, _), cluster(3) as nodes:
        replicas = Replicas(nodes)

        def run(case, count):
            on_redis = Server(redis_port).run_case(case, count)

            def load(watch):
                _, follower, _ = replicas.nodes()
                assert Server(follower["plain_port"], watch).run_case(case, count) == on_redis
                replicas.wait_applied()

            assert_no_election(nodes, load, ATTEMPTS if (SCALE, ITEMS) == (1, 1200) else 1)

        yield run


@pytest.mark.parametrize(("case", "count"), [(case, count * SCALE) for case, count in catalog.LONG_CALLS])
def test_long_call(compare, case, count):
    compare(case, count)


@pytest.mark.parametrize("case", catalog.BULK_CALLS)
def test_bulk_call(compare, case):
    compare(case, ITEMS)


@pytest.mark.parametrize("case", catalog.CLIENT_LOOPS)
def test_client_loop(compare, case):
    compare(case, LOOP_ITEMS)


@pytest.mark.parametrize("case", catalog.QUADRATIC_CALLS)
def test_quadratic_call(compare, case):
    compare(case, ITEMS // 20)
