"""maxmemory bounds growth that is unknown at admission, full shards get their replicas, and scripts run under ulimit -v."""
import contextlib
import json
import resource
import subprocess

import pytest
import redis

import harness

MB = 1 << 20
LIMIT = 8 * MB
SMALL = (*harness.CALM, "cluster.shards=1", "cluster.shards-per-node=0", "cluster.join-delay=1s", "journal.segment-size=4mb")
GROW = "return redis.call('SETRANGE', KEYS[1], 2000000, 'x')"
SOURCE = ("SETRANGE", "source", 2_000_000, "x")
COPIES = [("COPY", "source", n) for n in range(20)]
PIPELINES = {
    "copy": [SOURCE, *COPIES],
    "copy after script": [("EVAL", GROW, 1, "source"), *COPIES],
    "bitop": [SOURCE, *(("BITOP", "OR", n, "source") for n in range(20))],
    "store": [("SADD", "set", "x" * MB), *(("SUNIONSTORE", n, "set") for n in range(40))],
    "script": [("EVAL", GROW, 1, n) for n in range(20)],
    "generated scripts": [("EVAL", f"return redis.call('SET', '{n}', string.rep('12345678', 250000))", 0) for n in range(20)],
    "transactions": [request for n in range(20) for request in (("MULTI",), ("EVAL", GROW, 1, n), ("EXEC",))],
}


def topology(nodes):
    return json.loads(harness.admin(nodes.nodes[0], "/topology")[1])


def wait_ready(nodes):
    nodes.wait_ready()
    harness.wait_until(lambda: all(shard.get("level", 0) > 1 for shard in topology(nodes)["shards"]), 30, "the level rises")


def used(client):
    return client.info("memory")["used_memory"]


def send(client, requests):
    """Sends requests in one write, and returns the replies that are or contain errors."""
    with harness.RawClient("127.0.0.1", client.get_connection_kwargs()["port"], 60) as raw:
        raw.send_raw(b"".join(harness.request([str(word) for word in words]) for words in requests))
        return [reply for _ in requests if b"-" in (reply := raw.reply())]


def stored(client):
    return sum(client.memory_usage(key) or 0 for key in client.keys())


@pytest.fixture(scope="module")
def node():
    with harness.cluster(1, SMALL) as nodes:
        yield nodes


@pytest.fixture
def client(node):
    with harness.client_of(node, 1) as made:
        made.flushall()
        harness.wait_until(lambda: used(made) < MB, 10, "memory is freed")
        made.config_set("maxmemory", LIMIT, "maxmemory-policy", "noeviction", "maxmemory-databases", "")
        yield made


@pytest.fixture(params=["maxmemory", "quota"])
def limited(client, request):
    if request.param == "quota":
        client.config_set("maxmemory", 0, "maxmemory-databases", f"0:noeviction:{LIMIT}")
    return client


@pytest.mark.parametrize("name", PIPELINES)
def test_pipeline_stops_near_the_limit(limited, name):
    errors = send(limited, PIPELINES[name])
    assert LIMIT / 2 < stored(limited) < LIMIT * 1.5
    assert errors and all(b"OOM" in error for error in errors)
    assert limited.eval("return redis.call('DEL', KEYS[1])", 1, 0) == 1


@pytest.mark.parametrize("name", ["script", "generated scripts", "transactions", "copy"])
def test_cache_evicts_instead_of_refusing(client, name):
    client.config_set("maxmemory-policy", "allkeys-lru")
    assert send(client, PIPELINES[name]) == []
    assert stored(client) < LIMIT * 1.5


def test_scripts_that_keep_nothing_are_not_refused(client):
    script = "redis.call('SETRANGE', KEYS[1], 500000, 'x') return redis.call('DEL', KEYS[1])"
    assert send(client, [("EVAL", script, 1, "scratch")] * 100) == []


def test_transaction_that_copies_its_own_value_is_refused_whole(client):
    [error] = send(client, [("MULTI",), SOURCE, *COPIES, ("EXEC",)])
    assert error.startswith(b"-EXECABORT") and client.dbsize() == 0


@pytest.mark.parametrize("words", [("SETBIT", 4_000_000, 1), ("BITFIELD", "SET", "u8", 4_000_000, 1), ("SETRANGE", 500_000, "x")])
def test_transaction_is_charged_once_for_a_string_that_it_extends(limited, words):
    def command(key):
        return (words[0], key, *words[1:])

    distinct = [command(number) for number in range(40)]
    renamed = [each for number in range(40) for each in (command("key"), ("RENAME", "key", number))]
    for commands in (distinct, renamed):
        [error] = send(limited, [("MULTI",), *commands, ("EXEC",)])
        assert error.startswith(b"-EXECABORT")
    assert send(limited, [("MULTI",), *[command("key")] * 1000, ("EXEC",)]) == []
    assert limited.strlen("key") == 500_001


def test_transaction_is_charged_once_for_a_string_that_it_appends_to(limited):
    limited.set("key", "x" * 500_000)
    assert send(limited, [("MULTI",), *[("APPEND", "key", "x" * 5000)] * 100, ("EXEC",)]) == []
    assert limited.strlen("key") == 1_000_000


def test_recurring_entries_pause_while_memory_is_full(limited):
    limited.execute_command("STREAM.EVERY", "ticks", "tick", 1, "*", "field", "x" * 50_000)
    harness.wait_until(lambda: used(limited) > LIMIT * 0.9, 10, "memory fills")

    def next_time():
        return int(limited.execute_command("STREAM.SCHEDULED", "ticks", "-", "+")[0][0].split("-")[0])

    start = next_time()
    harness.wait_until(lambda: next_time() > start + 500, 10, "the schedule moves on")
    assert used(limited) < LIMIT * 1.5
    limited.xtrim("ticks", 0, approximate=False)
    harness.wait_until(lambda: limited.xlen("ticks"), 10, "entries are added again")


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_full_shard_grows_to_three_replicas_and_leaves_a_node(policy):
    with harness.cluster(1, (*SMALL, "limits.max-memory=2mb", f"limits.eviction-policy={policy}")) as nodes:
        with harness.client_of(nodes, 1) as client, contextlib.suppress(redis.exceptions.OutOfMemoryError):
            for number in range(300):
                client.set(number, "x" * 10_000)

        def holders():
            report = topology(nodes)
            names = {node["id"]: node["name"][-1] for node in report["nodes"]}
            return "moving" not in report and sorted(names[replica["node"]] for replica in report["shards"][0]["replicas"])

        nodes.local("add")
        nodes.local("add")
        harness.wait_until(lambda: holders() == ["1", "2", "3"], 20, "there are three replicas")
        nodes.local("add")
        harness.wait_until(lambda: [node["state"] for node in topology(nodes)["nodes"]] == ["alive"] * 4, 20, "node 4 joins")
        subprocess.run([harness.MARTLET, "cluster", "remove", "node-3", "--detach", "--connect",
                        f"127.0.0.1:{nodes.nodes[0]['admin_port']}"], check=True, timeout=100)
        harness.wait_until(lambda: holders() == ["1", "2", "4"], 20, "the empty node has the replica")


def restart_with_address_limit(nodes, byte_count):
    nodes.kill(1)
    return subprocess.run([harness.MARTLET, "local", "restart", "1", "--dir", nodes.path], capture_output=True, text=True, timeout=300,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (byte_count, byte_count)))


def test_scripts_give_the_same_results_under_an_address_limit():
    by_address = "local t, out = {}, {} for n = 1, 50 do t[{}] = n end for k, n in pairs(t) do out[#out + 1] = tostring(k) .. n end return out"
    # With its argument it needs more than is mapped at the start.
    large = "return #ARGV[1]:sub(2) + #ARGV[1]:sub(3)"

    def results():
        wait_ready(nodes)
        with nodes.connect(timeout=60) as client:
            return [client.run("EVAL", by_address, "1", key) for key in "ab"] + [client.run("EVAL_RO", large, "1", "a", "x" * 34 * MB)]

    with harness.cluster(1, (*harness.CALM, "cluster.shards=2", "node.loops=2", "journal.segment-size=4mb")) as nodes:
        unlimited = results()
        assert unlimited[0].startswith(b"*50") and unlimited[2] == b":%d\r\n" % (68 * MB - 3)
        assert restart_with_address_limit(nodes, 4 << 30).returncode == 0
        assert results() == unlimited


def test_node_without_address_space_for_scripts_refuses_to_start(monkeypatch):
    # The allocator's heaps for each thread would compete for the last addresses.
    monkeypatch.setenv("MALLOC_ARENA_MAX", "1")
    with harness.cluster(1, (*SMALL, "node.loops=6")) as nodes:
        assert restart_with_address_limit(nodes, 1 << 30).returncode != 0
        assert "address space for the scripts" in (nodes.path / "node-1" / "node.log").read_text()
