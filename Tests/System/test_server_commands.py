"""Server commands in MULTI, on each node of three, beside redis-server."""
import hashlib
import shlex

import harness
import pytest
import redis
from harness import RawClient, request

SHA = hashlib.sha1(b"return 7").hexdigest()
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 8 end)"
PIPELINES = [
    "MULTI; CONFIG GET timeout; CLIENT SETNAME a; CLIENT GETNAME; PUBSUB NUMSUB c; ACL WHOAMI; SLOWLOG RESET; EXEC",
    "MULTI; CLIENT GETNAME; CLIENT SETNAME a; HSET h f v; CLIENT GETNAME; HGETALL h; PING; CONFIG GET timeout; GET none; EXEC",
    "SET k 1; MULTI; CONFIG SET timeout x; INCR k; CLIENT SETNAME 'a b'; LPOP k; EXEC; INCR k",
    f"MULTI; SCRIPT FLUSH; SCRIPT EXISTS {SHA}; INCR k; SCRIPT LOAD 'return 7'; EVALSHA {SHA} 0; SCRIPT EXISTS {SHA}; EXEC",
    f'MULTI; FUNCTION LOAD "{LIBRARY}"; FCALL f 0; FUNCTION DELETE lib; EXEC; FCALL f 0',
    f"MULTI; GET k; FUNCTION LIST; SCRIPT LOAD 'return 7'; EVALSHA {SHA} 0; EXEC",
    "MULTI; SELECT 1; SET k 1; SELECT 16; INCR k; SELECT 0; EXEC; GET k; MULTI; SELECT 1; EXEC; GET k",
    "SET k 0; SELECT 1; SET k 1; MULTI; GET k; FLUSHALL; SET new 1; CLIENT SETNAME a; EXEC; KEYS *; SELECT 0; DBSIZE",
    "SELECT 1; SET k 1; SELECT 0; WATCH k; SET k 0; MULTI; CLIENT SETNAME a; FLUSHALL; SELECT 1; EXEC; CLIENT GETNAME; GET k; "
    "SELECT 1; GET k",
    "MULTI; CLIENT SETNAME a; SELECT 1; DISCARD; MULTI; CLIENT SETNAME b; GET; EXEC; CLIENT GETNAME",
    "MULTI; CLIENT PAUSE 600000 WRITE; SET k 1; EXEC; CLIENT UNPAUSE; GET k",
    "MULTI; SETRANGE k 2000000 x; CLIENT SETNAME a; GET k; CLIENT GETNAME; EXEC; PING",
    "ACL SETUSER u on nopass +@all ~*; AUTH u x; MULTI; INCR k; ACL SETUSER u -@all; EXEC",
]


@pytest.fixture(scope="module")
def ports():
    with harness.cluster(3, ["cluster.shards=3"]) as nodes:
        yield [node["plain_port"] for node in nodes.nodes]


@pytest.fixture(scope="module")
def redis_port():
    with harness.redis_server() as (port, _):
        yield port


def replies(port, pipeline, protocol=2):
    commands = [shlex.split(command) for command in pipeline.split("; ")]
    with RawClient("127.0.0.1", port, 30) as client:
        client.run("HELLO", protocol)
        assert client.run("FLUSHALL") == b"+OK\r\n"
        client.send_raw(b"".join(map(request, commands)))
        return [client.reply() for _ in commands]


@pytest.mark.parametrize("pipeline", PIPELINES)
def test_replies_are_those_of_redis(ports, redis_port, pipeline):
    for protocol in (2, 3):
        expected = replies(redis_port, pipeline, protocol)
        for port in ports:
            assert replies(port, pipeline, protocol) == expected


def test_default_pipeline_of_redis_py(ports):
    for port in ports:
        with redis.Redis(port=port, client_name="dashboard") as client:
            info, _, clients, value = client.pipeline().info("server").set("k", port).client_list().get("k").execute()
        assert "redis_version" in info and "dashboard" in [entry["name"] for entry in clients] and int(value) == port


@pytest.mark.parametrize(("commands", "reason"), [
    ("SET k 1; SELECT 1; SET k 1", b"another database"),
    ("EVAL \"redis.call('set','k',1)\" 0; SELECT 1; SET k 1", b"another database"),
    ("SET k 1; FUNCTION FLUSH; FCALL f 0", b"starts a transaction"),
    ("SET k 1; FLUSHALL NOW", b"syntax"),
    ("SET k 1; ACL DELUSER default", b"own user"),
    ("CLIENT SETNAME a; SET k 1; LOCK.GUARD lock 1", b"must precede"),
    ("ONCE id PX 1000; SET k 1; CLIENT SETNAME a", b"after ONCE"),
])
def test_what_cannot_keep_its_meaning_aborts(ports, commands, reason):
    *_, refusal, outcome, count = replies(ports[0], f"MULTI; {commands}; EXEC; DBSIZE")
    assert reason in refusal and outcome.startswith(b"-EXECABORT") and count == b":0\r\n"
