"""Bulk operations of unmodified libraries give the same results as on Redis, and cause no election.

The cases in bulk/ run against redis-server, then through a follower's standalone port on three nodes with default settings.
Only the small sizes of CI get a longer election timeout: there, an election would be due to a stalled machine.

MARTLET_TEST_BULK_SCALE=10      multiplies the sizes of test_long_call
MARTLET_TEST_BULK_ITEMS=200000  the item count of test_bulk_call; the two slow kinds of call get a twentieth
MARTLET_TEST_BULK_LOOP_ITEMS=N  overrides the item count of test_client_loop
"""
import contextlib

import pytest
from harness import CALM, OPTIONS, cluster, redis_server

pytest.register_assert_rewrite("bulk")
from bulk import catalog  # noqa: E402
from bulk.replicas import Replicas  # noqa: E402
from bulk.server import Server  # noqa: E402

SCALE = int(OPTIONS.get("MARTLET_TEST_BULK_SCALE", 1))
ITEMS = int(OPTIONS.get("MARTLET_TEST_BULK_ITEMS", 1200))
LOOP_ITEMS = int(OPTIONS.get("MARTLET_TEST_BULK_LOOP_ITEMS", ITEMS // 20))


@pytest.fixture(scope="module")
def compare():
    with redis_server() as (redis_port, _), cluster(3, CALM if (SCALE, ITEMS) == (1, 1200) else ()) as nodes:
        replicas = Replicas(nodes)

        def run(case, count):
            terms = {}

            @contextlib.contextmanager
            def record_terms():
                terms.update(replicas.terms())
                yield

            on_redis = Server(redis_port).run_case(case, count)
            _, follower, _ = replicas.nodes()
            on_martlet = Server(follower["plain_port"], record_terms).run_case(case, count)
            assert on_martlet == on_redis
            replicas.wait_applied()
            assert replicas.terms() == terms, "an election took place"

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
