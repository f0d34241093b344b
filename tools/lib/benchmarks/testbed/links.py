"""Three hosts with delayed, and optionally lossy, links between them."""
import contextlib
import itertools
import os
from collections.abc import Iterator, Sequence

import containers
from partitions import network
from partitions.slow_links import Link

from . import hosts

NODES = (1, 2, 3)
LOSS, JITTER = 0.01, 0.2


@contextlib.contextmanager
def delayed(round_trips_ms: Sequence[float]) -> Iterator[hosts.Hosts]:
    """The round trips are those between hosts 1 and 2, 1 and 3, and 2 and 3."""
    with hosts.created(len(NODES)) as made:
        # Above the servers, which would otherwise lengthen the delays when they are busy.
        os.sched_setscheduler(made.network.slow_links.thread.native_id or 0, os.SCHED_FIFO, os.sched_param(2))
        for pair, round_trip in zip(itertools.combinations(NODES, 2), round_trips_ms, strict=True):
            for direction in itertools.permutations(pair):
                made.network.delay("distance", [direction], Link(round_trip / 2000, seed=len(made.network.slow_links.links)))
        for node in NODES:
            # Linux's default, whatever this machine uses: large transfers depend on it.
            containers.run("ip", "-n", network.name_of(node), "route", "replace", "default", "via", network.ROUTER,
                           "src", network.address_of(node), "congctl", "cubic")
        yield made


def impair(made: hosts.Hosts) -> None:
    """From now on, each direction of each link drops packets and varies its delay."""
    for link in made.network.slow_links.links.values():
        link.jitter = JITTER * link.delay
    made.network.set("loss", [network.rule(*direction, "DROP", share=LOSS) for direction in itertools.permutations(NODES, 2)])
