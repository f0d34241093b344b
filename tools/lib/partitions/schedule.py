"""When which fault begins and ends: drawn from a seed alone."""
import dataclasses
import itertools
import random

from partitions.faults import FAULTS, Fault

# Before the first fault, so that one sees how it is without any.
QUIET_SECONDS = 3
# A run of all faults begins with one that everybody knows, and nothing else at that time: its report explains itself by it.
FIRST, FIRST_SECONDS = "kill", 5


@dataclasses.dataclass
class Planned:
    name: str
    fault: Fault
    begin: float
    end: float


def plan(seed, seconds, count, names=(), lengths=(2, 20), pauses=(2, 8)):
    """The faults of a run, by when they begin, in seconds from its start.

    Each lane has a fault now and then, so that faults of different lanes meet. In a lane each kind comes once before any comes
    again.
    """
    nodes = list(range(1, count + 1))
    chosen = names or [name for name, kind in FAULTS.items() if kind.least_nodes <= count
                       and not (kind.moves_copies or kind.corrupts or kind.stops_clocks or kind.is_optional)]
    planned = []
    start = QUIET_SECONDS
    if not names and seconds > QUIET_SECONDS + FIRST_SECONDS:
        first = FAULTS[FIRST](nodes, random.Random(f"{seed} first"))
        planned.append(Planned(FIRST, first, start, start + FIRST_SECONDS))
        start += FIRST_SECONDS + pauses[0]
    for lane in sorted({FAULTS[name].lane for name in chosen}):
        # Its own generator: what one lane draws doesn't change the others.
        generator = random.Random(f"{seed} {lane}")
        kinds = [name for name in chosen if FAULTS[name].lane == lane]
        now = start + (generator.uniform(0, pauses[1]) if len(chosen) > len(kinds) else 0)
        for turn in itertools.count():
            if turn % len(kinds) == 0:
                generator.shuffle(kinds)
            name = kinds[turn % len(kinds)]
            # Many short ones, and some that outlast every time-out.
            length = lengths[0] * (lengths[1] / lengths[0]) ** generator.random()
            fault = FAULTS[name](nodes, generator)
            if now + length > seconds:
                break
            planned.append(Planned(name, fault, now, now + length))
            now += length + generator.uniform(*pauses)
    return sorted(planned, key=lambda entry: (entry.begin, entry.name))


def majority_can_talk(nodes, faults):
    """Whether a node reaches a majority, and is heard by it, while these faults go on. More, no leader needs."""
    down = set().union(*(fault.down() for fault in faults))
    cuts = set().union(*(fault.cuts() for fault in faults))
    running = [node for node in nodes if node not in down]

    def reached(node):
        return [other for other in running if not {(node, other), (other, node)} & cuts]
    return any(len(reached(node)) > len(nodes) // 2 for node in running)
