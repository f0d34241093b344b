"""Queries for the Sentinel ports of a local cluster."""
import re
from collections.abc import Sequence
from typing import Any

from harness import LocalCluster, RawClient, wait_until

ADDRESS = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
Node = dict[str, Any]


def connect(node: Node) -> RawClient:
    return RawClient("127.0.0.1", node["sentinel_port"], 60)


def standalone(node: Node) -> RawClient:
    return RawClient("127.0.0.1", node["plain_port"], 60)


def replica(node: Node) -> RawClient:
    return RawClient("127.0.0.1", node["replica_port"], 60)


def strings(reply: bytes) -> list[str]:
    """The scalar values of a reply, without its structure."""
    return [line for line in reply.decode().splitlines() if not re.fullmatch(r"[*%>$]-?\d+", line)]


def fields(reply: bytes) -> dict[str, str]:
    words = strings(reply)
    return dict(zip(words[::2], words[1::2], strict=True))


def live_replicas(client: RawClient) -> list[int]:
    """The ports of the replicas that a sentinel reports as up."""
    words = strings(client.run("SENTINEL", "REPLICAS", "mymaster"))
    pairs = list(zip(words[::2], words[1::2], strict=True))
    ports, flags = ([value for name, value in pairs if name == wanted] for wanted in ("port", "flags"))
    return sorted(int(port) for port, flag in zip(ports, flags, strict=True) if flag == "slave")


def agreed_master(nodes: LocalCluster, without: Sequence[Node] = ()) -> Node:
    """Waits until the remaining sentinels know all others, and name the same remaining node."""
    excluded = [node["number"] for node in without]
    remaining = {str(node["plain_port"]): node for node in nodes.nodes if node["number"] not in excluded}

    def named_by(node: Node) -> str | None:
        with connect(node) as client:
            master = fields(client.run("SENTINEL", "MASTER", "mymaster"))
        is_settled = master["config-epoch"] != "0" and int(master["num-other-sentinels"]) == len(nodes.nodes) - 1
        return master["port"] if is_settled and master["flags"] == "master" else None

    def agreed() -> Node | None:
        ports = {named_by(node) for node in remaining.values()}
        return remaining.get(ports.pop()) if len(ports) == 1 else None

    return wait_until(agreed, 20, "the sentinels agree on a master")
