"""Starts Valkey on the hosts, with two replicas per primary and `appendfsync always`."""
import harness
from partitions.network import address_of, inside
from partitions.servers import CLUSTER_PORT, talk

from .. import peers, valkey_servers
from .hosts import Hosts, connect, expect_ok

SLOT_COUNT = 16384


def installed() -> peers.Peer:
    if found := peers.newest("Valkey", valkey_servers.PROGRAM):
        return found
    raise SystemExit(f"this row needs {valkey_servers.PROGRAM} on the PATH")


def start(hosts: Hosts, *options: object) -> None:
    program = installed().path
    for node in hosts.network.nodes:
        hosts.start(node, program, "--port", CLUSTER_PORT, "--bind", address_of(node), "--protected-mode", "no", "--save", "",
                    "--repl-diskless-sync-delay", 0, *peers.ALWAYS, *options)
    for node in hosts.network.nodes:
        wait_for(node, b"+PONG", "PING")


def wait_for(node: int, expected: bytes, *words: object) -> None:
    harness.wait_until(lambda: expected in inside(node, talk, address_of(node), *words), 20, f"Valkey {node} answers {words} with {expected!r}")


def start_replicated(hosts: Hosts) -> None:
    """Host 1 has the primary."""
    start(hosts)
    for node in hosts.network.nodes[1:]:
        wait_for(node, b"+OK", "REPLICAOF", address_of(1), CLUSTER_PORT)
        wait_for(node, b"master_link_status:up", "INFO", "replication")


def start_cluster(hosts: Hosts) -> dict[int, int]:
    """The first third of the hosts have the primaries. Returns the primary of each slot."""
    start(hosts, "--cluster-enabled", "yes")
    nodes = hosts.network.nodes
    primary_count = len(nodes) // 3
    owners = {slot: slot * primary_count // SLOT_COUNT + 1 for slot in range(SLOT_COUNT)}
    for node in nodes:
        with connect(node, CLUSTER_PORT) as client:
            expect_ok(client, "CLUSTER", "SET-CONFIG-EPOCH", node)
            if slots := [slot for slot, owner in owners.items() if owner == node]:
                expect_ok(client, "CLUSTER", "ADDSLOTSRANGE", slots[0], slots[-1])
            if node > 1:
                expect_ok(client, "CLUSTER", "MEET", address_of(1), CLUSTER_PORT)
    for node in nodes[primary_count:]:
        with connect((node - 1) % primary_count + 1, CLUSTER_PORT) as primary:
            wait_for(node, b"+OK", "CLUSTER", "REPLICATE", primary.run("CLUSTER", "MYID").split()[1])
    for node in nodes:
        wait_for(node, b"cluster_state:ok", "CLUSTER", "INFO")
        if node > primary_count:
            wait_for(node, b"master_link_status:up", "INFO", "replication")
    return owners
