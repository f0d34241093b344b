"""A rolling upgrade from a release, which does not wait for the other faults, and the check of its feature versions."""
import random
import threading
import time
from collections.abc import Sequence

import released_programs
from harness import wait_until
from partitions.faults import Upgrade
from partitions.schedule import Planned
from partitions.servers import WELL_SECONDS, Martlet

RELEASES = [released_programs.LAST_RELEASE]
# As fractions of the run, so that faults also strike the old cluster and the upgraded one.
FIRST, LAST = 0.2, 0.65


def plan(seed: int, seconds: float, nodes: Sequence[int]) -> list[Planned]:
    order = random.Random(f"{seed} upgrade").sample(nodes, len(nodes))
    step = (LAST - FIRST) * seconds / (len(nodes) - 1)
    begins = [FIRST * seconds + turn * step for turn in range(len(nodes))]
    return [Planned("upgrade", Upgrade(node), begin, begin + min(1, step / 2)) for node, begin in zip(order, begins, strict=True)]


class FeatureVersions:
    """Waits for the cluster to have the release's feature version, and then records when it gets the new one."""

    def __init__(self, target: Martlet, release: str, is_over: threading.Event) -> None:
        self._target = target
        self.old, self.new = released_programs.RELEASES[release], released_programs.LEVEL
        self.risen_at = float("inf")
        self._wait_for(self.old)
        threading.Thread(target=self._watch, args=(is_over,), daemon=True).start()

    def finish(self) -> None:
        self._wait_for(self.new)
        self.risen_at = min(self.risen_at, time.monotonic())

    def _levels(self) -> set[int | None]:
        """Those of the cluster, every node and every shard."""
        report = self._target.topology(1)
        return {part.get("level") for part in (report["cluster"], *report["nodes"], *report["shards"])} if report else set()

    def _wait_for(self, level: int) -> None:
        wait_until(lambda: self._levels() == {level}, WELL_SECONDS, lambda: f"all have feature version {level}, not {self._levels()}")

    def _watch(self, is_over: threading.Event) -> None:
        while not is_over.wait(0.5):
            if self._levels() == {self.new}:
                self.risen_at = min(self.risen_at, time.monotonic())
                return
