"""Finds a node that forwards the writes of database 0 to another node."""
from harness import LocalCluster, RawClient, wait_until


def forwards(port: int) -> int:
    with RawClient("127.0.0.1", port) as client:
        text = client.run("INFO", "stats").decode()
    return int(text.split("martlet_forwards:")[1].split("\r\n")[0])


def follower_port(nodes: LocalCluster) -> int:
    """The standalone port of a node that redirects slot 0, which holds database 0. Its clients don't attract the leadership."""
    def find() -> int | None:
        for node in nodes.nodes:
            with nodes.connect(node["number"]) as client:
                # The empty key is in slot 0.
                if client.run("GET", "").startswith(b"-MOVED 0 "):
                    nodes.hold_leaders(node["number"])
                    return node["plain_port"]
        return None

    return wait_until(find, 20, "a node follows the leader of database 0")
