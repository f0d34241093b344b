"""Pub/sub traffic on the clients' host, and the verdict on it."""
import functools
from collections.abc import Sequence

from deliveries import NEVER, Command, Traffic
from partitions import network
from partitions.schedule import Planned
from partitions.servers import PLAIN_PORT

# For --plant, with their names in DEBUG PLANT.
BUGS = {
    "follower-retains-nothing": "followerRetainsNothing",
    "messages-replayed-twice": "messagesReplayedTwice",
    "relay-not-deduplicated": "relayNotDeduplicated",
    "outbox-not-resumed": "outboxNotResumed",
    "feed-not-resumed": "feedNotResumed",
}
SINGLE_NODE_FAULTS = ("kill", "pause", "isolate")
# How long after its end a fault can still disconnect a subscriber.
AFTERMATH_SECONDS = 8


def start(hosts: Sequence[str], bug: str | None) -> Traffic:
    """Most bugs need a message in flight at the moment of the fault, so a planted one gets more publishers."""
    greeting: list[Command] = [["DEBUG", "PLANT", BUGS[bug]]] if bug else []
    return Traffic([(host, PLAIN_PORT) for host in hosts], publishers=8 if bug else 1, pause=0.001 if bug else 0.02,
                   spawn=functools.partial(network.on_host, network.CLIENTS), greeting=greeting)


def needless_disconnects(traffic: Traffic, faults: Sequence[tuple[float, float, Planned]],
                         departures: Sequence[tuple[float, int]]) -> list[str]:
    """Subscribers that lost their connection although at most one other node had a fault.

    The schedule only requests a removal. It lasts until the node has left, as `departures` records.
    """
    def removal_end(begin: float, end: float, entry: Planned) -> float:
        left = (moment for moment, node in departures if node == entry.fault.node and moment >= begin)
        return max(end, min(left, default=NEVER if getattr(entry.fault, "is_asked", False) else end))

    faults = [(begin, removal_end(begin, end, entry) if entry.name == "remove" else end, entry) for begin, end, entry in faults]
    found = []
    for subscription in traffic.subscriptions:
        if NEVER in (subscription.confirmed, subscription.closed) or len(traffic.addresses) < 3:
            continue
        near = [entry for begin, end, entry in faults if begin <= subscription.closed <= end + AFTERMATH_SECONDS]
        if any(entry.name not in SINGLE_NODE_FAULTS for entry in near):
            continue
        failed = {network.address_of(entry.fault.node) for entry in near}
        if len(failed) == 1 and subscription.address[0] not in failed:
            found.append(f"a subscriber at {subscription.address[0]} was disconnected by the failure of {failed.pop()}")
    return found
