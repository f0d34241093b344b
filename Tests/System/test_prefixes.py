"""`martlet cluster prefixes` and `/prefixes`: database 0 by key prefix, asked of any node."""
import contextlib
import json
import random
import re
import shlex
import string
import subprocess
import urllib.error
import urllib.request
import uuid

import dramatiq
import limits
import pytest
from dramatiq.brokers.redis import RedisBroker

import harness
import proxies

RANDOM = random.Random(1)
VALUE = "private-value" * 20


def tokens(count, length, alphabet=string.ascii_letters + string.digits):
    return ["".join(RANDOM.choices(alphabet, k=length)) for _ in range(count)]


def uuids(count):
    return [str(uuid.UUID(int=RANDOM.getrandbits(128))) for _ in range(count)]


STORED = {
    ":1:views.decorators.cache.cache_page.": tokens(200, 32, "0123456789abcdef"),
    ":1:django.contrib.sessions.cache": tokens(200, 32, string.ascii_lowercase + string.digits),
    "celery-task-meta-": uuids(200),
    "rq:job:": uuids(200),
    "sess:": tokens(200, 32, string.ascii_letters + string.digits + "-_"),
    "laravel_database_laravel_cache_": tokens(200, 40),
    "Xk3+9Qz-aB:": tokens(200, 20),
    "sf_s": tokens(10, 26),
    "user": [str(number) for number in range(70_000_000, 70_000_010)],
    "reset:": ["opensesame:email"],
    "": [*tokens(10, 24), "swordfish"],
}


def connect(node):
    return harness.RawClient("127.0.0.1", node["plain_port"], 60)


def run_all(client, commands):
    client.send_raw(b"".join(harness.request(command) for command in commands))
    for command in commands:
        reply = client.reply()
        assert not reply.startswith(b"-"), (command, reply)


def get(node, path):
    status, body = harness.admin(node, path)
    return json.loads(body) if status == 200 else {}


def post(node, body, **headers):
    request = urllib.request.Request(f"http://127.0.0.1:{node['admin_port']}/prefixes", json.dumps(body).encode(),
                                     {"Content-Type": "application/json", **headers})
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code


def martlet(node, *words):
    return subprocess.run([harness.MARTLET, *words, "--connect", f"127.0.0.1:{node['admin_port']}"],
                          capture_output=True, text=True, timeout=120)


def observe(node, traffic=lambda: None):
    """The report of a window that contains all of `traffic`, and its rows. Repeats if a stall has left gaps."""
    for _ in range(10):
        assert post(node, {"seconds": 600}) == 202
        harness.wait_until(lambda: get(node, "/prefixes").get("state") == "observing", 60, "all peers sample")
        traffic()
        done = martlet(node, "cluster", "prefixes", "--seconds", "1", "--json")
        assert done.returncode == 0, done.stderr
        report = json.loads(done.stdout)
        if not report["incomplete"] and report["scannedKeys"] == report["keys"] > 0:
            return report, {row["prefix"]: row for row in report["prefixes"]}
    raise AssertionError(report)


@pytest.fixture(scope="module")
def nodes():
    settings = (*harness.CALM, proxies.SECRET, harness.ROUND_ROBIN, "node.loops=2", "cluster.shards=1", "cluster.balance=false",
                "journal.segment-size=1mb")
    with harness.cluster(4, settings) as nodes:
        with connect(nodes.nodes[0]) as client:
            run_all(client, [("SET", prefix + rest, VALUE) for prefix, rests in STORED.items() for rest in rests])
            run_all(client, [("SET", b"\x1b\xff" + bytes([number]), VALUE) for number in range(20)])
            run_all(client, [("SADD", "_kombu.binding.celery", "a"), ("ZADD", "schedule", 1, "a"), ("ZADD", "ranking", 1, "a")])
        yield nodes


@pytest.fixture(scope="module")
def outsider(nodes):
    """The node without a replica."""
    reports = [get(node, "/topology") for node in nodes.nodes]
    return next(node for node, report in zip(nodes.nodes, reports, strict=True)
                if report["node"] not in [replica["node"] for replica in report["shards"][0]["replicas"]])


def test_finds_the_prefixes_of_libraries_and_shows_no_identifier(outsider):
    report, rows = observe(outsider)
    expected = {f"{prefix}*" if prefix else "(other)": len(rests) for prefix, rests in STORED.items()}
    assert {name: row["keys"] for name, row in rows.items()} == {
        **expected, "(binary)": 20, "_kombu.binding.*": 1, "schedule": 1, "ranking": 1}
    assert sum(row["bytes"] for row in rows.values()) == pytest.approx(report["bytes"], rel=0.1)
    assert [rows[name]["advice"] for name in ("rq:job:*", "schedule", "sess:*", "user*")] == ["keep", "keep", "unknown", "leave"]
    text = martlet(outsider, "cluster", "prefixes", "--seconds", "1").stdout
    assert text.startswith("Database 0: ") and "estimates" in text
    shown = text + json.dumps(report)
    assert not [rest for rests in (*STORED.values(), [VALUE]) for rest in rests if rest[:8] in shown]


def test_counts_each_request_once_wherever_it_arrives(nodes):
    with proxies.running(nodes, "proxy.timeout=60s") as proxy, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client) for client in (*map(connect, nodes.nodes * 2), proxy.connect())]
        harness.wait_until(lambda: get(nodes.nodes[1], "/topology").get("proxies"), 60, "the proxy is linked")

        def traffic():
            for client in clients:
                run_all(client, [("GET", f"sess:{rest}") for rest in STORED["sess:"]])
                run_all(client, [("EVAL", "return redis.call('DEL', KEYS[1])", 1, f"limit:{rest}") for rest in uuids(40)])
                run_all(client, [("SELECT", 1), ("GET", "elsewhere:1"), ("EVAL", "return 1", 1, "elsewhere:1"), ("SELECT", 0)])

        report, rows = observe(nodes.nodes[1], traffic)
    assert {name: (row["requests"], row["advice"]) for name, row in rows.items() if row["requests"]} == {
        "sess:*": (9 * 200, "spread"), "limit:*": (9 * 40, "spread")}
    assert not report["groups"]


def test_says_what_is_used_together(outsider):
    # It continues on a worker thread between its two calls.
    long_script = "redis.call('DEL', 'early:1') for i = 1, 3e6 do end redis.call('DEL', 'late:1')"
    with connect(outsider) as client, connect(outsider) as waiter:
        waiter.send_raw(harness.request(("BRPOP", "emails", 0)))
        # An observation misses a request that was sent before it and is not applied yet.
        harness.wait_until(lambda: "emails" in observe(outsider)[1], 60, "the client is blocked")
        report, rows = observe(outsider, lambda: run_all(client, [
            ("MGET", "page:1", "post:1"), ("SUNION", "tags:1", "likes:1"), ("SORT", "ids:1", "BY", "weight:*"),
            ("WATCH", "stock:1"), ("MULTI",), ("DEL", "order:1"), ("EXEC",),
            ("MULTI",), ("DEL", "page:1"), ("DEL", "page:2"), ("DISCARD",),
            ("MULTI",), ("DEL", "post:1"), ("BLPOP", "post:1", 0), ("EXEC",),
            ("EVAL", "for i = 1, 99 do redis.call('DEL', 'bull:mail:' .. i) end redis.call('DEL', 'hidden:1')", 1, "bull:mail:wait"),
            ("EVAL", long_script, 0), ("BLPOP", "queue:default", "0.01")]))
    assert {(group["via"], group["atomic"], *group["prefixes"]) for group in report["groups"]} == {
        ("MGET", False, "page:*", "post:*"), ("SUNION", True, "likes:*", "tags:*"), ("SORT", False, "ids:*", "weight:*"),
        ("transactions", True, "order:*", "stock:*"), ("scripts (undeclared keys)", True, "bull:mail:*", "hidden:*"),
        ("scripts (undeclared keys)", True, "early:*", "late:*")}
    assert {name: row["blocking"] for name, row in rows.items() if row["blocking"]} == {"emails": ["BRPOP"], "queue:*": ["BLPOP"]}
    assert {name: row["refused"] for name, row in rows.items() if row["refused"]} == {"weight:*": ["SORT with a pattern"]}
    assert rows["page:*"]["advice"] == rows["stock:*"]["advice"] == "leave"


def test_atomic_use_is_a_cost_and_job_queues_stay_home(outsider):
    pages = ":1:views.decorators.cache.cache_page."
    with connect(outsider) as client:
        report, rows = observe(outsider, lambda: run_all(client, [
            ("MULTI",), *(("PERSIST", pages + rest) for rest in STORED[pages][:9]), ("EXEC",),
            ("EVAL", "redis.call('DEL', 'Xk3+9Qz-aB:1', '{Xk3+9Qz-aB:2}')", 0), ("GET", "rq:job:1"),
            *(("SUNION", f"pair:{number}", f"pair:{number + 100}") for number in range(50)),
            *(("SUNION", f"tagged:{{{number}}}1", f"tagged:{{{number}}}2") for number in range(50)),
            *(("GET", f"shop:{number}") for number in range(50)), ("LLEN", "shop:queues:default")]))
    assert report["command"] == f"martlet spread --add '{pages}' --add 'Xk3+9Qz-aB:' --add 'tagged:'"
    assert rows[f"{pages}*"]["reason"].endswith("several commits for transactions")
    assert rows["pair:*"]["reason"] == "most of its requests would still run on the home shard: SUNION"
    assert rows["shop:*"]["reason"] == "a rule would also match the job queue shop:queues:*"


@pytest.fixture
def sharded(shared_node):
    """The advice reads cached scripts, so each test starts without any."""
    with connect(shared_node) as client:
        run_all(client, [("SCRIPT", "FLUSH"), ("FUNCTION", "FLUSH")])
    return shared_node


@pytest.fixture(scope="module")
def shared_node():
    with harness.cluster(1, ("node.loops=2", "cluster.shards=4", "journal.segment-size=1mb")) as nodes:
        with connect(nodes.nodes[0]) as client:
            run_all(client, [("SET", f"{prefix}:{number}", VALUE) for prefix in ("cache", "home") for number in range(400)])
        yield nodes.nodes[0]


def spread(node: dict, *words: str) -> None:
    subprocess.run([harness.MARTLET, "spread", *words, f"--connect=127.0.0.1:{node['cluster_port']}"], check=True, timeout=120)


def test_its_command_spreads_keys_that_it_still_counts(sharded):
    with connect(sharded) as client:
        report, _ = observe(sharded, lambda: client.run("GET", "cache:1"))
        spread(sharded, *shlex.split(report["command"])[2:])
        harness.wait_until(lambda: "Spread prefixes: cache:\n" in martlet(sharded, "cluster", "status").stdout, 30, "the status has the rule")
        report, rows = observe(sharded, lambda: client.run("MGET", "cache:1", "home:1"))
    assert {name: (row["keys"], row["advice"]) for name, row in rows.items()} == {"cache:*": (400, "done"), "home:*": (400, "spread")}
    assert (report["keys"], report["add"]) == (800, ["home:"])
    spread(sharded, "--remove=cache:")
    harness.wait_until(lambda: "spread" not in get(sharded, "/topology"), 30, "the status has no rule")


def test_flags_exactly_what_a_rule_refuses(sharded):
    requests = {
        "several:": ("BLPOP", "several:1", "several:2", "0.01"), "single:": ("BLPOP", "single:1", "0.01"),
        "tagged:": ("BLPOP", "tagged:{1}1", "tagged:{1}2", "0.01"), "moved:": ("LMOVE", "moved:1", "moved:2", "LEFT", "LEFT"),
        "weight:": ("SORT", "ids", "BY", "weight:*", "STORE", "out"), "near:": ("SORT", "near:{1}", "GET", "near:{1}*"),
        "listed:": ("EVAL", "return redis.call('KEYS', 'lis*')", 0),
        "scanned:": ("EVAL", "return redis.call('SCAN', 0, 'MATCH', 'scanned:1*')", 0), "plain:": ("KEYS", "plain:*")}
    with connect(sharded) as client:
        report, rows = observe(sharded, lambda: run_all(client, [("GET", "cache:1"), ("EVAL", "redis.call('DBSIZE')", 0),
                                                                 ("MULTI",), ("RANDOMKEY",), ("EXEC",)]))
        assert rows["cache:*"]["refused"] == ["DBSIZE in scripts", "RANDOMKEY in transactions"] and "command" not in report
        run_all(client, [("SCRIPT", "FLUSH")])
        _, rows = observe(sharded, lambda: run_all(client, [*requests.values(), *(("GET", f"{prefix}1") for prefix in requests)]))
        spread(sharded, *(f"--add={prefix}" for prefix in requests))
        refused = {prefix for prefix, request in requests.items() if client.run(*request).startswith(b"-")}
    assert refused == {prefix for prefix in requests if rows[f"{prefix}*"]["refused"]} == {"several:", "weight:", "listed:", "scanned:"}


def test_the_elements_decide_what_a_sort_by_key_names_reaches(sharded):
    sort = ("SORT", "people", "BY", "*->age")
    with connect(sharded) as client:
        run_all(client, [("SADD", "people", "person:1", "person:2"), ("HSET", "person:1", "age", 9), ("HSET", "person:2", "age", 3)])
        _, rows = observe(sharded, lambda: run_all(client, [sort, ("GET", "cache:1"), ("HGET", "person:1", "age")]))
        spread(sharded, "--add=cache:", "--add=person:")
        refusal = client.run(*sort, "STORE", "out")
        spread(sharded, "--remove=person:")
        assert client.run(*sort, "STORE", "out") == b":2\r\n"
    assert (rows["cache:*"]["refused"], rows["person:*"]["refused"]) == ([], ["SORT with a pattern"])
    assert "would slow down SORT with a pattern" in rows["person:*"]["reason"]
    assert b"--remove 'person:'" in refusal


def test_keeps_the_keys_of_dramatiq_before_a_worker_dies(sharded):
    broker = RedisBroker(host="127.0.0.1", port=sharded["plain_port"], namespace="work", maintenance_chance=0)
    with connect(sharded) as client:
        def traffic():
            for number in range(50):
                broker.enqueue(dramatiq.Message(f"tenant{number}", "send", (VALUE * 4,), {}, {}))
                client.run("GET", f"workshop:{number}")

        report, rows = observe(sharded, traffic)
        assert (report["add"], rows["work:*"]["refused"]) == (["workshop:"], ["KEYS in scripts"])
        spread(sharded, *shlex.split(report["command"])[2:])
    assert broker.do_fetch("tenant0", 1)
    broker.client.zadd("work:__heartbeats__", {broker.broker_id: 1})
    heir = RedisBroker(client=broker.client, namespace="work", maintenance_chance=1_000_000)
    assert heir.do_fetch("tenant0", 1)


def test_reads_the_branches_that_a_script_did_not_take(sharded):
    flagged = {
        "alias": "local rcall = redis.call rcall ( -- why\n 'Keys', ARGV[1])", "long": "pcall(redis.call, [=[keys]=], '{' .. ARGV[1])",
        "cursor": "redis.pcall('SCAN', math.max(0, 1), 'MATCH', ARGV[1])", "table": "redis.call(unpack({'scan', 0, 'match', ARGV[1]}))"}
    harmless = {
        "comment": "-- redis.call('dbsize')\n --[[\n redis.call('dbsize') ]]", "text": r"""error("\" redis.call('dbsize')")""",
        "field": "redis.call('HGET', ARGV['scan'], 'keys', ARGV[1] == 'dbsize')", "literal": "redis.call('KEYS', 'named:' .. ARGV[1])"}
    with connect(sharded) as client:
        def refused(branches):
            scripts = [("EVAL", f"if ARGV[1] then {branch} end", 1, f"{name}:1") for name, branch in branches.items()]
            _, rows = observe(sharded, lambda: run_all(client, [*scripts, ("GET", "named:1"), ("FCALL", "rare", 1, "library:1")]))
            return {name.removesuffix(":*"): row["refused"] for name, row in rows.items() if row["refused"]}

        run_all(client, [("FUNCTION", "LOAD", "#!lua name=rare\n"
                          "redis.register_function('rare', function(_, args) return args[1] and redis.call('KEYS', args[1]) end)")])
        assert set(refused(flagged | harmless)) == {*flagged, "named", "library"}
        run_all(client, [("SCRIPT", "FLUSH")])
        assert refused({"all": "redis.call'flushdb' redis.call('scan', 0)"})["named"] == ["FLUSHDB in scripts", "SCAN in scripts"]


def test_frequent_refusable_requests_do_not_hide_rare_ones(sharded):
    storage = limits.storage.RedisStorage(f"redis://127.0.0.1:{sharded['plain_port']}")
    # Its source doesn't name the command.
    script = "for i = 1, 300 do redis.call(ARGV[1], 0, 'MATCH', 'often:' .. i .. ':*') end redis.call(ARGV[1], 0, 'MATCH', 'last:*')"
    with connect(sharded) as client:
        def traffic():
            storage.incr("ann", 60)
            storage.reset()
            run_all(client, [("RPUSH", "often:list", *range(1000)), ("EVAL", script, 0, "SCAN"),
                             ("BLMPOP", 0, 2, "often:list", "popped:1", "LEFT"), ("SORT", "ids", "BY", "sorted:*"),
                             *(request for number in range(999) for request in (
                                 ("BLMPOP", 0, 2, "often:list", f"often:{number}", "LEFT"), ("SORT", "ids", "BY", f"often:{number}:*"))),
                             *(("GET", f"{name}:1") for name in ("last", "popped", "sorted", "offer"))])

        _, rows = observe(sharded, traffic)
    assert {name for name, row in rows.items() if row["refused"]} == {"LIMITS:*", "often:*", "last:*", "popped:*", "sorted:*"}


def test_the_status_shows_a_move(sharded):
    with connect(sharded) as client:
        # The move waits for memory.
        run_all(client, [("CONFIG", "SET", "maxmemory", 1)])
        harness.wait_until(lambda: client.run("SET", "home:1", VALUE * 2).startswith(b"-OOM"), 30, "memory is full")
        spread(sharded, "--add=home:", "--detach")
        harness.wait_until(lambda: re.search(r"home:.*\(moving keys: \d+ % done", martlet(sharded, "cluster", "status").stdout), 10, "the move")
        run_all(client, [("CONFIG", "SET", "maxmemory", 0)])
    harness.wait_until(lambda: "percent" not in get(sharded, "/topology")["spread"], 30, "its end")


def test_bad_requests_start_nothing(outsider):
    assert [post(outsider, body) for body in ({}, {"seconds": 0}, {"seconds": 601}, {"seconds": "1"})] == [400] * 4
    assert post(outsider, {"seconds": 600}, Origin="http://example.org") == 403
    assert post(outsider, {"seconds": 600}, **{"Content-Type": "text/plain"}) == 415
    done = martlet(outsider, "cluster", "prefixes", "--seconds", "601")
    assert done.returncode != 0 and "expected 1 to 600" in done.stderr
    assert get(outsider, "/prefixes")["state"] == "idle"


def test_a_large_database_gets_a_hint_and_stays_healthy(outsider):
    def has_hint():
        return "database-memory" in [hint["code"] for hint in get(outsider, "/topology").get("hints", [])]

    assert not has_hint()
    with connect(outsider) as client:
        run_all(client, [("SETRANGE", "large", 7_200_000, "x"), ("CONFIG", "SET", "maxmemory", "10mb")])
        harness.wait_until(has_hint, 60, "the hint")
        harness.wait_until(lambda: "martlet cluster prefixes" in martlet(outsider, "cluster", "status").stdout, 60, "its text")
        harness.wait_until(lambda: martlet(outsider, "health", "--cluster").returncode == 0 and has_hint(), 60, "health")
        run_all(client, [("DEL", "large")])
    harness.wait_until(lambda: not has_hint(), 60, "the hint is gone")


def test_names_a_node_that_did_not_answer(nodes, outsider):
    lost = get(outsider, "/topology")["node"]
    other = next(node for node in nodes.nodes if node["number"] != outsider["number"])
    nodes.kill(outsider["number"])
    report = json.loads(martlet(other, "cluster", "prefixes", "--seconds", "1", "--json").stdout)
    assert lost in report["incomplete"] and lost in report["notes"][0]
