"""Queries for the Sentinel ports of a local cluster."""
from collections.abc import Sequence
from typing import Any

from harness import Closed, LocalCluster, RawClient, wait_until

ADDRESS = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
Node = dict[str, Any]


def connect(node: Node) -> RawClient:
    return RawClient("127.0.0.1", node["sentinel_port"], 60)


def strings(reply: bytes) -> list[str]:
    """The scalar values of a reply, without its structure."""
    return [line for line in reply.decode().splitlines() if line[:1] not in "*%>$"]


def fields(reply: bytes) -> dict[str, str]:
    words = strings(reply)
    return dict(zip(words[::2], words[1::2], strict=True))


def master_port(node: Node) -> int | None:
    """None if the sentinel knows no live master."""
    with connect(node) as client:
        try:
            return int(strings(client.run(*ADDRESS))[1])
        except Closed:
            return None


def agreed_master(nodes: LocalCluster, without: Sequence[Node] = ()) -> Node:
    """Waits until the remaining sentinels know all others, and name the same remaining node."""
    excluded = [node["number"] for node in without]
    remaining = {str(node["plain_port"]): node for node in nodes.nodes if node["number"] not in excluded}

    def named_by(node: Node) -> str | None:
        with connect(node) as client:
            master = fields(client.run("SENTINEL", "MASTERS"))
        is_settled = master["config-epoch"] != "0" and int(master["num-other-sentinels"]) == len(nodes.nodes) - 1
        return master["port"] if is_settled and master["flags"] == "master" else None

    def agreed() -> Node | None:
        ports = {named_by(node) for node in remaining.values()}
        return remaining.get(ports.pop()) if len(ports) == 1 else None

    return wait_until(agreed, 20, "the sentinels agree on a master")
