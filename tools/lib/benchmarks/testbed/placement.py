"""Measures of how well shards are placed."""
import itertools
from collections.abc import Sequence

from partitions.network import zone_of

from .martlet_nodes import Shard


def led_slot_ratio(shards: Sequence[Shard], nodes: Sequence[int]) -> float:
    """The slots that the busiest node leads, relative to the mean."""
    led = [sum(len(slots) for shard in shards if shard.leader == node for slots in shard.slots) for node in nodes]
    return max(led) * len(nodes) / sum(led)


def fatal_pair_share(shards: Sequence[Shard], nodes: Sequence[int]) -> float:
    """Among the pairs of nodes in different zones, the share whose failure leaves some shard without a majority."""
    pairs = [{one, other} for one, other in itertools.combinations(nodes, 2) if zone_of(one) != zone_of(other)]
    return sum(any(2 * len(shard.replicas - pair) <= len(shard.replicas) for shard in shards) for pair in pairs) / len(pairs)
