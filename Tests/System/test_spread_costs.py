"""What a spread rule costs: the advice before it, the warnings of `martlet spread`, and the status after it."""
import contextlib
import hashlib
import json
import shlex
import subprocess

import harness
import proxies
import pytest
from harness import wait_until
from test_prefixes import connect, get, martlet, observe, run_all

SETTINGS = (*harness.CALM, proxies.SECRET, "node.loops=2", "cluster.shards=4", "cluster.shards-per-node=0", "journal.segment-size=4mb")
VALUE = "v" * 200


@pytest.fixture(scope="module")
def cluster():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        yield nodes


@pytest.fixture
def node(cluster):
    """A node of a cluster without rules, keys and scripts."""
    node = cluster.nodes[0]
    yield node
    with connect(node) as client:
        run_all(client, [("CONFIG", "SET", "maxmemory-databases", ""), ("FLUSHALL",), ("SCRIPT", "FLUSH"), ("FUNCTION", "FLUSH")])
    wait_until(lambda: "moving" not in spread(node).stdout, 60, "the move has ended")
    if (rules := spread(node).stdout.split()[2:]) != ["(none)"]:
        spread(node, *(f"--remove={rule}" for rule in rules))


def spread(node, *words, succeeds=True):
    done = subprocess.run([harness.MARTLET, "spread", "--quiet", *words, f"--connect=127.0.0.1:{node['cluster_port']}"],
                          capture_output=True, text=True, timeout=120)
    assert (done.returncode == 0) == succeeds, done.stderr
    return done


def add_rules(cluster, *rules):
    spread(cluster.nodes[0], *(f"--add={rule}" for rule in rules))
    wait_until(lambda: all(get(node, "/topology").get("spread") == {"prefixes": sorted(rules)} for node in cluster.nodes), 30,
               "all nodes have the rules")


def fill(client, *prefixes, count=400):
    run_all(client, [("SET", f"{prefix}{number}", VALUE) for prefix in prefixes for number in range(count)])


def gets(prefix, count):
    return [("GET", f"{prefix}{number}") for number in range(count)]


def script(source, prefix, count):
    return ("EVAL", source, count, *(f"{prefix}{number}" for number in range(count)))


def costs(node):
    return {cost["prefix"]: cost for cost in get(node, "/topology").get("spread", {}).get("costs", [])}


def found(node, kind, code):
    return [entry for entry in get(node, "/topology").get(kind, []) if entry["code"] == code]


def total(cluster, name):
    return sum(proxies.metric(node, name) or 0 for node in cluster.nodes)


def test_the_advice_weighs_the_width_of_atomic_requests(node):
    with connect(node) as client:
        fill(client, "token:", "page:", "batch:")
        report, rows = observe(node, lambda: run_all(client, [
            *[("MULTI",), ("GET", "page:1"), *gets("token:", 400), ("EXEC",)] * 10,
            *[script("return 1", "batch:", 300)] * 10,
            # Each command is sampled separately, so these can't be missed among the others.
            *(("STRLEN", f"page:{number}") for number in range(400)), ("MULTI",), *gets("page:", 5), ("EXEC",)]))
    assert report["add"] == ["page:"]
    assert [(rows[name]["advice"], rows[name]["atomic"]["width"]) for name in ("token:*", "batch:*")] == [("leave", 400), ("leave", 300)]
    assert rows["token:*"]["reason"].endswith("about 3 times as much: transactions of up to 400 keys")


def test_the_advice_counts_the_values_that_would_be_borrowed(node):
    """A transaction borrows nothing, unless it has a script or a command on several slots that can't be split by key."""
    requests = {
        "plain:": [("MULTI",), ("STRLEN", "plain:large"), ("MGET", "plain:1", "plain:2"), ("EXEC",)],
        "script:": [("EVAL", "return 1", 2, "script:large", "script:1")],
        "several:": [("MULTI",), ("STRLEN", "several:large"), ("LCS", "several:1", "several:2"), ("EXEC",)],
        "small:": [("EVAL", "return 1", 2, "small:1", "small:2")]}
    with connect(node) as client:
        fill(client, *requests)
        run_all(client, [("SET", f"{prefix}large", "x" * 1_000_000) for prefix in requests])
        report, rows = observe(node, lambda: run_all(client, [
            request for prefix, atomic in requests.items() for request in (*atomic * 5, *gets(prefix, 400) * 4)]))
    assert report["add"] == ["plain:", "small:"]
    assert rows["script:*"]["atomic"]["bytes"] == pytest.approx(5_000_000, rel=0.3)
    assert "scripts that would copy 1." in rows["script:*"]["reason"] and rows["several:*"]["advice"] == "leave"


def test_the_advice_leaves_keys_with_one_hash_tag(node):
    with connect(node) as client:
        fill(client, "{shop}:", "page:")
        report, rows = observe(node, lambda: run_all(client, gets("{shop}:", 100) + gets("page:", 100)))
    assert report["add"] == ["page:"] and "one hash tag" in rows["{shop}:*"]["reason"]
    assert any("until you add nodes" in note for note in report["notes"])


def test_the_advice_reads_cached_scripts_that_do_not_run(node):
    literal, computed = "return redis.call('SCAN', 0, 'MATCH', 'token:*')", "return redis.call('SCAN', 0, 'MATCH', ARGV[1])"
    with connect(node) as client:
        def advice(*more):
            _, rows = observe(node, lambda: run_all(client, [*gets("token:", 50), *gets("page:", 50), *gets("sum:", 50), *more]))
            return {name.removesuffix(":*"): row["advice"] for name, row in rows.items()}, rows

        fill(client, "token:", "page:", "sum:")
        run_all(client, [("EVAL", literal, 0), ("FUNCTION", "LOAD", "#!lua name=nightly\n"
                                                "redis.register_function('sum', function() return redis.call('KEYS', 'sum:*') end)")])
        verdicts, rows = advice()
        assert verdicts == {"token": "keep", "sum": "keep", "page": "spread"}
        assert rows["token:*"]["refused"] == [f"SCAN in the cached script {hashlib.sha1(literal.encode()).hexdigest()}"]
        assert rows["sum:*"]["refused"] == ["KEYS in the function library nightly"]

        run_all(client, [("SCRIPT", "LOAD", computed)])
        verdicts, rows = advice()
        assert verdicts["page"] == "unknown" and hashlib.sha1(computed.encode()).hexdigest() in rows["page:*"]["reason"]
        # A run shows what it reaches.
        assert advice(("EVAL", computed, 0, "page:*"))[0]["page"] == "keep"
        assert advice(("SELECT", 1), ("EVAL", computed, 0, "page:*"), ("SELECT", 0))[0]["page"] == "spread"


def test_spread_warns_of_a_prefix_without_keys(node):
    assert spread(node, "--add=early:").stderr == ""
    with connect(node) as client:
        # More than one page of the scan.
        run_all(client, [("EVAL", "for i = 1, 20000 do redis.call('SET', 'home:' .. i, 1) end", 0)])
        run_all(client, [("SET", f"rare{number}:1", 1) for number in range(8)])
    warnings = spread(node, "--add=cahce:", *(f"--add=rare{number}:" for number in range(8))).stderr.splitlines()
    assert len(warnings) == 1 and "warning: no key of database 0 begins with 'cahce:'" in warnings[0]
    assert "cahce:" not in spread(node, *shlex.split(warnings[0].split("To undo it: ")[1])[2:]).stdout
    # These keys have left the home shard.
    assert spread(node, *(f"--add=rare{number}:1" for number in range(8))).stderr == ""


def test_spread_warns_of_queues(cluster, node):
    waits = [("BLPOP", "mail:1", 0), ("BRPOP", "task:high", "task:low", 0), ("XREAD", "BLOCK", 0, "STREAMS", "feed:1", "$"),
             ("LOCK.ACQUIRE", "lock:1", "second", "PX", 60_000, "BLOCK", 60_000)]
    with connect(node) as client, contextlib.ExitStack() as stack:
        run_all(client, [("LOCK.ACQUIRE", "lock:1", "first", "PX", 60_000), ("RPUSH", "rq:queue:default", "job")])
        for number, wait in enumerate(waits):
            stack.enter_context(connect(cluster.nodes[number % 3])).send(*wait)
        wait_until(lambda: {name for name, row in observe(node)[1].items() if row["blocking"]} == {"mail:*", "task:*", "feed:*", "lock:*"},
                   60, "all clients are blocked")
        refusal = spread(node, "--add=mail:", "--add=task:", succeeds=False)
        assert "blocked on several queues under 'task:' at once" in refusal.stderr
        assert "mail:" not in spread(node).stdout
        warnings = spread(node, *(f"--add={rule}" for rule in ("mail:", "feed:", "lock:", "rq:"))).stderr.splitlines()
    assert [warning.removeprefix("martlet: warning: ").split(". ")[0] for warning in warnings] == [
        "workers are blocked on a queue under 'feed:'", "workers are blocked on a queue under 'mail:'",
        "job libraries keep their queues under 'rq:'"]


def test_the_status_counts_each_refusal_once_wherever_it_arrives(cluster, node):
    scan = "redis.call('SET', 'home:1', 1) for i = 1, ARGV[1] do end return redis.pcall('KEYS', \"it's:*\")"
    add_rules(cluster, "all:", "it's:", "jobs:", "quiet:", "weight:")
    with proxies.running(cluster, "proxy.timeout=60s") as proxy, contextlib.ExitStack() as stack:
        for client in map(stack.enter_context, (*map(connect, cluster.nodes), proxy.connect())):
            # The second script continues on a worker thread.
            for request in [("BLPOP", "jobs:1", "jobs:2", 1), ("EVAL", scan, 0, 1), ("EVAL", scan, 0, 3_000_000),
                            ("SORT", "ids", "BY", "weight:*", "STORE", "out")]:
                assert client.run(*request).startswith(b"-CROSSSLOT"), request
        expected = {"it's:": 8, "jobs:": 4, "weight:": 4}
        for other in cluster.nodes:
            wait_until(lambda other=other: {rule: cost["refused"] for rule, cost in costs(other).items()} == expected, 30,
                       lambda other=other: f"all refusals are counted: {costs(other)}")
        assert total(cluster, 'martlet_spread_refusals_total{prefix="jobs:"}') == 3
        assert proxies.metric(proxy.admin, 'martlet_proxy_spread_refusals_total{prefix="jobs:"}') == 1
    assert proxies.metric(node, 'martlet_spread_refusals_total{prefix="quiet:"}') == 0
    worst = found(node, "problems", "spread-refusals")[0]
    assert "8 in the last 10 minutes, for example because a script or transaction can't scan" in worst["what"]
    assert f"WARNING: {worst['what']}\n    {worst['advice']}" in martlet(node, "cluster", "status").stdout
    wait_until(lambda: martlet(node, "health", "--cluster").returncode == 0, 60, "an upgrade may go on")
    spread(node, *shlex.split(worst["advice"].split(": ", 1)[1])[2:])
    wait_until(lambda: set(costs(node)) == {"jobs:", "weight:"}, 30, "the removed rule is forgotten")
    with connect(node) as client:
        assert [client.run(command)[:3] for command in ("MULTI", "DBSIZE", "DISCARD")] == [b"+OK", b"-CR", b"+OK"]
    wait_until(lambda: set(costs(node)) == {"all:", "jobs:", "quiet:", "weight:"}, 30, "every rule refuses a request for all keys")
    assert total(cluster, 'martlet_spread_refusals_total{prefix="quiet:"}') == 1


def test_the_status_names_the_rule_of_a_request_beyond_the_limits(cluster, node):
    add_rules(cluster, "other:", "vast:")
    with connect(node) as client:
        assert b"may use 100000 spread keys" in client.run(*script("return 1", "vast:", 150_000))
    wait_until(lambda: {rule: cost["refused"] for rule, cost in costs(node).items()} == {"vast:": 1}, 30, "the refusal is counted")


def test_the_status_shows_costly_requests(cluster, node):
    with connect(node) as client:
        fill(client, "wide:", "small:", "large:", "queued:", "written:")
        run_all(client, [("SET", f"large:{number}", "x" * 100_000) for number in range(12)])
    add_rules(cluster, "large:", "queued:", "small:", "wide:", "written:")
    with proxies.running(cluster, "proxy.timeout=60s") as proxy, connect(cluster.nodes[1]) as direct, proxy.connect() as proxied:
        for client in (direct, proxied) * 6:
            for prefix, count in ("wide:", 400), ("small:", 12), ("large:", 12):
                run_all(client, [script("return 1", prefix, count)])
                # A request would otherwise share the last loan.
                run_all(client, [("DBSIZE",)])
            run_all(client, [("MULTI",), *gets("queued:", 400), ("EXEC",), ("DBSIZE",), *gets("small:", 10)])
            run_all(client, [("MULTI",), *(("APPEND", f"written:{number}", "x") for number in range(400)), ("EXEC",), ("DBSIZE",)])
        expected = {"wide:": (12, 12), "large:": (12, 12), "small:": (12, 0), "queued:": (12, 12), "written:": (12, 12)}
        wait_until(lambda: {rule: (cost["requests"], cost["costly"]) for rule, cost in costs(node).items()} == expected, 30,
                   lambda: f"all requests are counted: {costs(node)}")
        large = costs(node)["large:"]
        assert costs(node)["queued:"]["bytes"] == costs(node)["written:"]["bytes"] == 0
        assert large["bytes"] == pytest.approx(large["keys"] * 100_000, rel=0.01)
        assert total(cluster, 'martlet_spread_borrowed_bytes_total{prefix="large:"}') == large["bytes"]
        assert sorted(hint["advice"].split(": ")[1] for hint in found(node, "hints", "spread-costly")) == [
            f"martlet spread --remove '{rule}'" for rule in ("large:", "queued:", "wide:", "written:")]
        text = martlet(node, "cluster", "status").stdout
        assert "HINT: The spread rule 'wide:' makes requests slow" in text and "ACROSS SHARDS" in text
    assert not found(node, "problems", "spread-refusals")


def test_a_read_that_falls_back_to_the_home_shard_is_counted_once(cluster, node):
    add_rules(cluster, "fallback:")
    with connect(node) as client:
        # Reads go to the home shard just after a flush.
        for _ in range(5):
            run_all(client, [("FLUSHDB",)])
            run_all(client, [("MULTI",), *gets("fallback:", 400), ("EXEC",)])
    wait_until(lambda: "fallback:" in costs(node), 30, "the requests are counted")
    cluster.wait_reported()
    wait_until(lambda: costs(node)["fallback:"]["requests"] == 5, 30, lambda: f"each request is counted once: {costs(node)}")


def test_the_status_shows_a_stalled_move(cluster, node):
    add_rules(cluster, "other:")
    with connect(node) as client:
        run_all(client, [("SET", f"cache:{number}", "x" * 1000) for number in range(2000)])
        # The move stalls once a destination has used up its part of the quota.
        run_all(client, [("CONFIG", "SET", "maxmemory-databases", "0:noeviction:2mb")])
    spread(node, "--add=cache:", "--detach")
    for other in cluster.nodes:
        wait_until(lambda other=other: found(other, "problems", "spread-stalled"), 60, "every node reports the stall")
    problem = found(node, "problems", "spread-stalled")[0]
    assert "has no room" in problem["what"] and problem["advice"].endswith("martlet spread --cancel")
    assert json.loads(martlet(node, "cluster", "status", "--json").stdout)["spread"]["stalled"]["seconds"] >= 5
    assert total(cluster, "martlet_spread_stalled_seconds") >= 5
    with connect(node) as client:
        run_all(client, [("CONFIG", "SET", "maxmemory-databases", "")])
    wait_until(lambda: not found(node, "problems", "spread-stalled") and total(cluster, "martlet_spread_stalled_seconds") == 0, 60,
               "the move continues")


def test_a_probe_refuses_bad_arguments(cluster):
    with cluster.connect() as client:
        for words in [(0,), ("x", "a:"), (0, ""), (0, "a*"), (0, "a:", "b:")]:
            reply = client.run("SPREAD.CHECK", 0, *words)
            if reply.startswith(b"-MOVED"):
                with harness.RawClient("127.0.0.1", int(reply.rsplit(b":", 1)[1])) as leader:
                    reply = leader.run("SPREAD.CHECK", 0, *words)
            assert reply == b"-ERR syntax error\r\n", words
