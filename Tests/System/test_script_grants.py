"""Scripts that store so much that they are rolled back, and run again in their turn."""
import pytest

import harness
from messages import Client

LOAD = "local value = string.rep('x', 10000) for i = 1, ARGV[1] do redis.call('SET', 'item:' .. i, value) end return 1"


@pytest.fixture
def nodes():
    with harness.cluster(1, ["cluster.shards=1", "limits.max-memory=32mb"]) as nodes:
        yield nodes


@pytest.fixture
def client(nodes):
    with Client(nodes.nodes[0]["plain_port"]) as client:
        client.socket.settimeout(120)
        yield client


def transaction(client, *commands):
    client.ok("MULTI")
    for command in commands:
        assert client.ask(*command) == "QUEUED"
    return client.ask("EXEC")


def test_a_transaction_that_fills_the_memory_runs_to_its_end(client):
    assert transaction(client, ("DECR", "from"), ("EVAL", LOAD, 0, 4000), ("EVAL", "return redis.call('INCR', 'to')", 0)) == [-1, 1, 1]


def test_a_flush_before_a_large_script_logs_its_recovery_point(nodes, client):
    commands = [("EVAL", "for i = 1, 3e6 do end", 0), ("EVAL", "return redis.call('FLUSHDB')", 0), ("EVAL", LOAD, 0, 1000)]
    assert transaction(client, *commands) == [None, "OK", 1]
    log = next((nodes.path / "node-1").glob("*log"))
    harness.wait_until(lambda: "--before-flush" in log.read_text(), 5, log.read_text)


def test_a_script_that_only_deletes_runs_once(client):
    client.ask("EVAL", "for i = 1, 100000 do redis.call('SET', i, 1) end", 0)
    client.ask("EVAL", "redis.call('TYPE', 1) for i = 1, 100000 do redis.call('DEL', i) end", 0)
    assert client.ask("DBSIZE") == 0
    assert "cmdstat_type:calls=1," in client.ask("INFO", "commandstats")
