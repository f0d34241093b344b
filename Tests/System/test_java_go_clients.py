"""Unmodified Jedis and go-redis get the same results from a follower as from redis-server, in RESP2 and RESP3."""
import pathlib
import subprocess

import pytest

import harness
from compiled_clients import with_go_redis, with_jedis
from followers import follower_port

PROGRAMS = pathlib.Path(__file__).parent / "clients"


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, "cluster.shards=3", "node.loops=1")) as nodes:
        nodes.wait_ready()
        yield nodes


def compare(command, nodes):
    def output(port):
        return subprocess.run([*command, str(port)], stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout.splitlines()

    with harness.redis_server() as (port, _):
        expected = output(port)
    assert expected[-1] == "[done]"
    assert output(follower_port(nodes)) == expected


def test_jedis(nodes):
    compare(with_jedis(PROGRAMS / "JedisTour.java"), nodes)


def test_go_redis(nodes, tmp_path):
    compare(with_go_redis(PROGRAMS / "go-redis-tour.go", tmp_path), nodes)
