"""Inputs on which libraries and dashboards depend get Redis's replies on each of three nodes.

test_server_commands.py does the same for server commands in MULTI.
"""
import itertools
import re
import shlex
import subprocess

import pytest

import harness
import sentinels
from followers import follower_port
from harness import wait_until
from messages import Client

FILL = "for i = 1, ARGV[1] do redis.call('SADD', KEYS[1], 'job:' .. i) end"
ADD = '''EVAL "for i = 1, 95 do redis.call('XADD', KEYS[1], i .. '-0', 'f', 'v') end" 1 s'''
INPUTS = {
    "paged scan in a script": f'''EVAL "{FILL}" 1 s 8000; '''
    '''EVAL "return redis.call('SREM', KEYS[1], unpack(redis.call('SSCAN', KEYS[1], 0, 'COUNT', 10)[2])) < 100" 1 s''',
    "long script": '''EVAL "local n = 0 for i = 1, 5000000 do n = n + 1 end return redis.call('INCRBY', KEYS[1], n)" 1 k''',
    "MEMORY USAGE in scripts": '''SET k v; EVAL "return redis.call('MEMORY', 'USAGE', KEYS[1]) > 0" 1 k; '''
    '''EVAL_RO "return redis.call('MEMORY', 'USAGE', KEYS[1]) > 0" 1 k''',
    "stream node size": f"CONFIG SET stream-node-max-entries 10; {ADD}; XTRIM s MAXLEN ~ 81; XADD s MAXLEN ~ 70 96-0 f v; XLEN s; "
    '''MULTI; XTRIM s MINID ~ 45; EXEC; EVAL "return redis.call('XTRIM', 's', 'MAXLEN', '~', 0, 'LIMIT', 25)" 1 s; '''
    f"CONFIG SET stream-node-max-entries 100; DEL s; {ADD}; XTRIM s MAXLEN ~ 81",
    "probes": "ROLE; CONFIG GET cluster-enabled; CONFIG GET daemonize",
    "server commands in MULTI": "MULTI; CONFIG GET timeout; CLIENT SETNAME a; SCRIPT LOAD 'return 1'; FLUSHALL; SELECT 1; EXEC",
}


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, "cluster.shards=3")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def redis_port():
    with harness.redis_server() as (port, _):
        yield port


@pytest.fixture(params=range(3))
def port(nodes, request):
    return nodes.nodes[request.param]["plain_port"]


@pytest.fixture
def compare(port, redis_port):
    """Runs a function on an empty Redis and on the node. It may retry, because INFO leaves out a peer that answers late."""
    def run(observe, retries=True):
        def at(port):
            with Client(port) as client:
                client.ok("FLUSHDB")
                return observe(client)

        expected = at(redis_port)
        for _ in range(3 if retries else 1):
            if (found := at(port)) == expected:
                break
        assert found == expected
        return found

    return run


def ask_all(client, commands):
    return [client.ask(*shlex.split(command)) for command in commands.split("; ")]


def info(client, *sections):
    return dict(line.split(":", 1) for line in client.ask("INFO", *sections).splitlines() if ":" in line)


@pytest.mark.parametrize("name", INPUTS)
def test_replies(compare, name):
    replies = compare(lambda client: ask_all(client, INPUTS[name]), retries=False)
    assert not any(str(reply).startswith("-") for reply in replies)


def test_statistics(compare):
    def observe(client):
        ask_all(client, "CONFIG RESETSTAT; SET k v; GET k; GET k; GET absent; INCR k; LPOP; MULTI; GET k; SET k v; EXEC; "
                '''EVAL "redis.call('MGET', 'k', 'absent')" 0; EVAL_RO "redis.call('GET', 'k')" 0; '''
                '''EVAL "for i = 1, 2000000 do end redis.call('GET', 'k')" 0; '''
                '''EVAL "redis.pcall('LLEN', 'absent', 'extra')" 0; EVAL "redis.call('INCR', 'k')" 1 k''')
        fields = info(client, "all")
        calls = {name: re.sub(r"usec\w*=[\d.]+,", "", fields.get(f"cmdstat_{name}", "")) for name in ("set", "get", "incr", "lpop", "eval")}
        # Redis 7.0 lacks this field.
        fields["db0"] = fields["db0"].removesuffix(",subexpiry=0")
        names = "keyspace_hits keyspace_misses total_error_replies errorstat_ERR db0".split()
        return calls, {name: fields.get(name) for name in names}, [row[:2] for row in client.ask("LATENCY", "HISTOGRAM", "set")[1:]]

    compare(observe)


def test_dashboard_fields(compare):
    names = {"used_memory_peak", "used_memory_peak_human", "used_memory_peak_perc", "rdb_last_save_time", "rdb_bgsave_in_progress", "aof_enabled"}
    assert compare(lambda client: names & info(client).keys()) == names


def test_slow_log(compare):
    def observe(client):
        ask_all(client, "CLIENT SETNAME app; CONFIG SET slowlog-log-slower-than 0; SLOWLOG RESET; SET k v; GET k; "
                "CONFIG SET slowlog-log-slower-than -1")
        entries = client.ask("SLOWLOG", "GET", -1)
        address = re.search(r" addr=(\S+)", client.ask("CLIENT", "INFO"))[1]
        return ([(words, origin == address, name) for _, _, _, words, origin, name in entries if words[1:2] == ["k"]],
                {newer[0] - older[0] for newer, older in itertools.pairwise(entries)}, client.ask("SLOWLOG", "LEN") - len(entries),
                client.ask("SLOWLOG", "GET", 1) == entries[:1], ask_all(client, "SLOWLOG RESET; SLOWLOG LEN"))

    compare(observe)


def test_slow_log_orders_commands_that_ran_on_different_nodes(compare):
    """A follower serves the reads and the leader the rest, often within one millisecond."""
    commands = [words for key in map("k{}".format, range(40)) for words in (["SET", key, "v"], ["GET", key], ["OBJECT", "ENCODING", key])]

    def observe(client):
        ask_all(client, "CONFIG SET slowlog-log-slower-than 0; SLOWLOG RESET")
        for words in commands:
            client.ask(*words)
        client.ok("CONFIG", "SET", "slowlog-log-slower-than", -1)
        return [entry[3] for entry in reversed(client.ask("SLOWLOG", "GET", -1)) if entry[3] in commands]

    assert compare(observe) == commands


def test_cluster_port_counts_one_node(nodes):
    with Client(nodes.nodes[0]["plain_port"]) as client:
        assert client.ask("HSTRLEN", "absent", "f") == 0
    found = []
    for node in nodes.nodes:
        with Client(node["cluster_port"]) as client:
            found.append("cmdstat_hstrlen" in info(client, "commandstats"))
            assert client.ask("CONFIG", "GET", "port") == ["port", str(node["cluster_port"])]
    assert sorted(found) == [False, False, True]


def test_client_list(nodes, port):
    with Client(nodes.nodes[0]["plain_port"]) as worker, Client(port) as client:
        worker.ok("CLIENT", "SETNAME", f"worker{port}")
        wait_until(lambda: f"name=worker{port}" in client.ask("CLIENT", "LIST"), 5, "the worker is listed")


def test_port(port, redis_port):
    for number in port, redis_port:
        with Client(number) as client:
            assert ask_all(client, f"CONFIG GET port; CONFIG SET port {number}") == [["port", str(number)], "OK"]


def test_exec_before_auth(compare):
    compare(lambda client: ask_all(client, "CONFIG SET requirepass secret; RESET; MULTI; EXEC; AUTH secret; CONFIG SET requirepass ''"),
            retries=False)


def test_denial_in_a_script(compare):
    def observe(client):
        ask_all(client, "ACL LOG RESET; ACL SETUSER app on nopass +@all -incr ~*; AUTH app x; "
                '''EVAL "redis.call('INCR', 'k')" 1 k''')
        return [entry[:10] for entry in client.ask("ACL", "LOG")], ask_all(client, "ACL LOG RESET; ACL LOG")

    assert len(compare(observe)[0]) == 1


def test_sentinel_reports_the_configured_version(nodes):
    with Client(nodes.nodes[0]["plain_port"]) as client, sentinels.connect(nodes.nodes[1]) as sentinel:
        client.ok("CONFIG", "SET", "redis-version", "7.2.4")
        wait_until(lambda: b"redis_version:7.2.4" in sentinel.run("INFO"), 5, "the sentinel has the version")
        assert b"7.2.4" in sentinel.run("HELLO")


def test_wait_reaches_the_connected_replicas(port):
    with Client(port) as client:
        wait_until(lambda: client.ask("WAIT", 0, 0) == client.info("connected_slaves") == 2, 5, "two replicas are connected")
        assert ask_all(client, "WAIT 2 0; SET k v; WAIT 2 0; SELECT 15; SET k v; WAIT 2 0") == [2, "OK", 2, "OK", "OK", 2]
        assert client.ask("WAIT", 3, 20) in (1, 2)


def test_followers_have_trimmed_like_their_leader(nodes):
    with Client(follower_port(nodes)) as client:
        replies = ask_all(client, f"DEL s; {ADD}; CONFIG SET stream-node-max-entries 7; XTRIM s MAXLEN ~ 80; "
                          "CONFIG SET stream-node-max-entries 100")
        assert replies[3] == 14
    with nodes.connect() as client:
        redirect = client.run("GET", "")
    leader = next((node["number"] for node in nodes.nodes if redirect.endswith(b":%d\r\n" % node["cluster_port"])), 1)
    nodes.restart(leader)
    nodes.wait_ready()
    with Client(follower_port(nodes)) as client:
        assert client.ask("XLEN", "s") == 81


def test_wait_outlasts_a_dead_replica(nodes):
    nodes.kill(3)
    with Client(nodes.nodes[0]["plain_port"]) as first, Client(nodes.nodes[1]["plain_port"]) as second:
        for client in first, second:
            wait_until(lambda: client.ask("SET", "k", "v") == "OK", 30, "the shard has a leader")
            assert client.ask("WAIT", 2, 50) == 1
            wait_until(lambda: client.info("connected_slaves") == 1, 30, "the replica is missed")
        follower = first if follower_port(nodes) == nodes.nodes[0]["plain_port"] else second
        follower.ok("SET", "k", "w")
        follower.send("WAIT", 2, 0)
        nodes.restart(3)
        assert follower.next() == 2


def test_auth_in_transaction(compare):
    replies = compare(lambda client: ask_all(
        client, "ACL SETUSER other on >word +@all ~*; MULTI; INCR k; AUTH other typo; AUTH other word; EXEC; ACL WHOAMI"), retries=False)
    assert replies[-1] == "other"


def test_monitor_shows_each_call_of_a_long_script_once(port):
    with Client(port) as monitor, Client(port) as client:
        monitor.ok("MONITOR")
        client.ask("EVAL", "for i = 1, 3 do redis.call('SET', 'traced', i) for j = 1, 2000000 do end end", 0)
        lines = (line.split(b" ", 1)[1] for line in iter(monitor.reply, None) if b'"traced"' in line)
        assert list(itertools.islice(lines, 3)) == [b'[0 lua] "SET" "traced" "%d"\r\n' % number for number in (1, 2, 3)]


@pytest.mark.parametrize("limit", ["normal 1 0 0", "normal 0 1 0"])
def test_reply_limit(nodes, tmp_path, limit):
    # A node that an earlier test restarted gets its shard back, and a leader change would fail the transfer.
    nodes.wait_balanced()
    port = follower_port(nodes)
    with Client(port) as client, Client(port) as reader:
        client.ask("SETRANGE", "large", 30 << 20, "x")
        client.ok("CONFIG", "SET", "client-output-buffer-limit", limit)
        try:
            reader.ok("CLIENT", "SETNAME", "reader")
            reader.send("GET", "large")
            wait_until(lambda: "name=reader" not in client.ask("CLIENT", "LIST"), 30, "the reader is disconnected")
            subprocess.run(["redis-cli", "-p", str(port), "--rdb", tmp_path / "dump.rdb"], check=True, capture_output=True, timeout=120)
        finally:
            ask_all(client, "CONFIG SET client-output-buffer-limit 'normal 0 0 0'; DEL large")


def test_a_message_follows_those_of_a_script_whose_write_was_seen(nodes, port):
    with Client(port) as subscriber, Client(port) as worker, Client(follower_port(nodes)) as producer:
        subscriber.subscribe("order")
        worker.send_raw(b"BLPOP ready 0\r\nPUBLISH order second\r\n")
        producer.ask("EVAL", "redis.call('PUBLISH', 'order', 'first') redis.call('RPUSH', 'ready', 1) for i = 1, 1e7 do end", 0)
        assert [subscriber.next()[2] for _ in range(2)] == ["first", "second"]
