"""Checks that a load causes no election at the default election timeout.

A machine that stalls for 300 ms also causes one. Such stalls are rare and independent of the test, while a load that blocks an
event loop does so every time. A check therefore fails only if every attempt ends with an election. Files that use it belong in
the runner's EXCLUSIVE list, so that other tests cannot stall the nodes.
"""
import json
import warnings
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from harness import LocalCluster, admin

ATTEMPTS = 3

Watch = Callable[[], AbstractContextManager[None]]


def terms(nodes: LocalCluster) -> dict[int, int]:
    """The highest Raft term of every shard. An election raises it, and so does rebalancing."""
    highest: dict[int, int] = {}
    for node in nodes.nodes:
        status, body = admin(node, "/topology")
        assert status == 200, f"node {node['number']} does not answer"
        for shard in json.loads(body)["shards"]:
            highest[shard["id"]] = max(highest.get(shard["id"], 0), shard["term"])
    return highest


def assert_no_election(nodes: LocalCluster, load: Callable[[Watch], None], attempts: int = ATTEMPTS) -> None:
    """Runs `load` until no term changes between its `with watch():` and its end. An exception in `load` is never retried."""
    assert not any("election-timeout" in setting for setting in nodes.settings), "the claim needs the default election timeout"
    before: dict[int, int] = {}

    @contextmanager
    def watch() -> Iterator[None]:
        before.update(terms(nodes))
        yield

    for attempt in range(1, attempts + 1):
        before.clear()
        load(watch)
        assert before, "the load did not call watch"
        if terms(nodes) == before:
            return
        warnings.warn(f"an election took place in attempt {attempt}", stacklevel=2)
        nodes.wait_ready()
    raise AssertionError(f"an election took place in each of {attempts} attempts")
