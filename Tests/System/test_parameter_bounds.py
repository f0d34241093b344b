"""Every parameter of CONFIG SET works at both ends of its range, with the planner running and after a restart."""
import json
import re

import pytest
import redis

import harness

INT64_MAX, UINT64_MAX = 2**63 - 1, 2**64 - 1
LOW, HIGH = 0, 1
# Parameters whose numbers are part of a longer text.
COMPOUND = {
    "client-output-buffer-limit": ("pubsub 1 1 0", f"pubsub {UINT64_MAX} {UINT64_MAX} {INT64_MAX}"),
    "latency-tracking-info-percentiles": ("0", "100"),
    "maxmemory-databases": ("1:allkeys-lru:1kb", f"0:allkeys-lru:{UINT64_MAX} sharded:allkeys-lfu:{INT64_MAX}"),
    "maxmemory-policy": ("noeviction", "allkeys-lru"),
    "save": ("1 0", "2147483647 2147483647"),
}


def set_bound(client, name, end):
    """Sets a numeric parameter to a bound, which the server's refusals reveal. Returns it, or None if it is read-only."""
    candidates = [UINT64_MAX, INT64_MAX] if end == HIGH else [-2**63, 0]
    while candidates:
        value = candidates.pop(0)
        try:
            client.config_set(name, value)
            return str(value)
        except redis.ResponseError as error:
            if re.search("can't set|can't be changed|set tls.mode", str(error)):
                return None
            if found := re.search(r"between (\S+) and (\S+) inclusive", str(error)):
                candidates = [found[1 + end]]
            elif found := re.search(r"try with (\d+)", str(error)):
                candidates = [found[1]]
    raise AssertionError(f"{name} accepts no bound")


def exercise(nodes, client):
    """Uses what the parameters govern. A request for the topology runs the planner."""
    for line in ("SET s v", "HSET h f v", "RPUSH l v", "SADD i 1", "SADD t v", "ZADD z 1 v", "XADD x * f v",
                 "COPY h c", "EVAL return(1) 0", "PUBLISH c m", "INFO everything", "SLOWLOG GET", "LATENCY DOCTOR",
                 "MEMORY DOCTOR", "MEMORY STATS", "ACL LOG"):
        client.execute_command(*line.split())
    limit = client.info("memory")["maxmemory"]

    def has_planned_with_limit():
        code, body = harness.admin(nodes.nodes[0], "/topology")
        assert code == 200
        memory = json.loads(body)["nodes"][0].get("memory")
        return memory and memory.get("limit", 0) == limit

    harness.wait_until(has_planned_with_limit, 10, "the planner knows the limit")
    assert harness.admin(nodes.nodes[0], "/metrics")[0] == 200


@pytest.mark.parametrize("end", [LOW, HIGH], ids=["low", "high"])
def test_every_parameter_at_its_bound(end):
    with harness.cluster(1, (*harness.CALM, "cluster.shards=1", "journal.segment-size=4mb")) as nodes:
        with harness.client_of(nodes, 1) as client:
            numeric = [name for name, value in client.config_get("*").items() if re.fullmatch(r"-?\d+", value)]
            bounds = {name: value for name in numeric if (value := set_bound(client, name, end))}
            assert len(bounds) > 50 and "maxmemory" in bounds
            if end == HIGH:
                with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
                    client.set("s", "v")
                client.config_set("min-replicas-to-write", 0)
                bounds |= {"min-replicas-to-write": "0", "min-slaves-to-write": "0"}
            for name, values in COMPOUND.items():
                client.config_set(name, values[end])
            exercise(nodes, client)
        nodes.kill(1)
        nodes.restart(1)
        nodes.wait_ready()
        with harness.client_of(nodes, 1) as client:
            exercise(nodes, client)
            assert client.llen("l") == 2
            assert client.config_get(*bounds) == bounds


def test_huge_argument_is_refused_at_the_highest_bulk_limit():
    with harness.cluster(1, ("cluster.shards=1", "journal.segment-size=4mb")) as nodes:
        harness.client_of(nodes, 1).config_set("proto-max-bulk-len", INT64_MAX)
        with nodes.connect() as client:
            client.send_raw(b"*2\r\n$4\r\nECHO\r\n$%d\r\n" % 2**32)
            assert b"invalid bulk length" in client.reply()
