"""A tour is a program that takes a port, prints the results of a client library's common calls, and ends with `[done]`."""
import difflib
import pathlib
import subprocess

import harness
from followers import follower_port

PROGRAMS = pathlib.Path(__file__).parent / "clients"


def assert_follower_matches_redis(*command: str | pathlib.Path) -> None:
    def output(port: int) -> list[str]:
        return subprocess.run([*command, str(port)], stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout.splitlines()

    with harness.redis_server() as (port, _):
        expected = output(port)
    assert expected[-1] == "[done]", expected
    with harness.cluster(3, (*harness.CALM, "cluster.shards=3", "node.loops=1")) as nodes:
        actual = output(follower_port(nodes))
    assert actual == expected, "\n".join(difflib.unified_diff(expected, actual, "redis-server", "martlet", lineterm=""))
