"""Search indexes on three real nodes, through a follower and a proxy. The judge of a query is a scan (search_model.py)."""
import concurrent.futures
import contextlib
import itertools
import json
import random
import subprocess
import threading

import harness
import proxies
import pytest
import redis
import released
import search_model
from harness import LONG, MARTLET, wait_until
from pipelines import leader_of
from test_point_in_time import data, point, wait_reaches

SETTINGS = (proxies.SECRET, "cluster.shards=2", "cluster.shards-per-node=0", "cluster.join-delay=1s", "raft.state-check=1s",
            "journal.segment-size=4mb", "journal.retention=1d", "journal.retention-min-free=1mb")
CREATE = "FT.CREATE idx PREFIX 1 app: SCHEMA t TAG n NUMERIC"
FILL = "for n = tonumber(ARGV[2]), tonumber(ARGV[3]) - 1 do redis.call('HSET', ARGV[1] .. n, 't', 't' .. n % 10, 'n', n) end"


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(settings=SETTINGS) as made:
        for node in made.nodes:
            wait_until(connect(node["plain_port"]).module_list, 20, "the cluster has indexes")
        made.hold_leaders()
        yield made


@pytest.fixture(scope="module")
def proxy(nodes):
    with proxies.running(nodes, "proxy.timeout=120s") as made:
        yield made


@pytest.fixture
def client(nodes):
    with connect(follower(nodes)) as made:
        made.flushall()
        yield made


@pytest.fixture(params=["follower-2", "follower-3", "proxy-2", "proxy-3"])
def route(request, nodes, proxy, client):
    """Makes clients that use one entry point and one protocol."""
    entry, protocol = request.param.split("-")
    port = proxy.port if entry == "proxy" else follower(nodes)
    return lambda **options: connect(port, protocol=int(protocol), **options)


def follower(nodes):
    return nodes.nodes[leader_of(nodes) % 3]["plain_port"]


def connect(port, protocol=2, **options):
    return redis.Redis("127.0.0.1", port, protocol=protocol, socket_timeout=300, decode_responses=True,
                       retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0), **options)


def run(client, *lines):
    return [client.execute_command(*line.split()) for line in lines][-1]


def refusal(client, *words):
    with pytest.raises(redis.ResponseError) as raised:
        client.execute_command(*(words if len(words) > 1 else words[0].split()))
    return str(raised.value)


def pairs(reply):
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))


def search(client, query, *options, index="idx"):
    """The total, and the fields of each returned key."""
    reply = client.execute_command("FT.SEARCH", index, query, *options)
    if isinstance(reply, dict):
        return reply["total_results"], {hit["id"]: hit["extra_attributes"] for hit in reply["results"]}
    return reply[0], {key: pairs(fields) for key, fields in pairs(reply[1:]).items()}


def found(client, query="*", index="idx"):
    total, hits = search(client, query, "LIMIT", 0, 100_000, index=index)
    assert total == len(hits)
    return set(hits)


def indexes(client):
    return set(run(client, "FT._LIST"))


def info(client, index="idx"):
    return pairs(client.execute_command("FT.INFO", index))


def fill(client, count, prefix="app:"):
    for start in range(0, count, 1000):
        client.eval(FILL, 0, prefix, start, min(count, start + 1000))
    return {f"{prefix}{number}" for number in range(count)}


def assert_equals_scan(client):
    """Compares the index of CREATE with its keys."""
    keys = list(client.scan_iter("app:*", count=1000))
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.hgetall(key)
    scanned = dict(zip(keys, pipeline.execute(), strict=True))
    assert scanned and search(client, "*", "LIMIT", 0, 100_000) == (len(scanned), scanned)
    assert found(client, "@t:{t3}") == {key for key, fields in scanned.items() if fields.get("t") == "t3"}
    assert found(client, "@n:[5 50]") == {key for key, fields in scanned.items() if 5 <= int(fields.get("n", -1)) <= 50}


def martlet(nodes, *words, succeeds=True):
    address = [f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"] if nodes else []
    done = subprocess.run([MARTLET, *map(str, words), *address], check=False, capture_output=True, text=True, timeout=300)
    assert (done.returncode == 0) == succeeds and done.returncode >= 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextlib.contextmanager
def configured(client, parameters):
    before = client.config_get(*parameters)
    client.execute_command("CONFIG SET", *(word for pair in parameters.items() for word in pair))
    try:
        yield
    finally:
        client.execute_command("CONFIG SET", *(word for pair in before.items() for word in pair))


@contextlib.contextmanager
def repeating(*steps):
    """Calls each function again and again in a thread of its own."""
    stop = threading.Event()

    def repeat(step):
        while not stop.wait(0.005):
            step()

    with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
        threads = [pool.submit(repeat, step) for step in steps]
        try:
            yield threads
        finally:
            stop.set()
            for thread in threads:
                thread.result()


def test_queries_equal_a_scan_from_50_connections(route, request):
    """Each connection changes and queries keys of its own in two shared indexes."""
    schemas = {"HASH": [*search_model.HASH_SCHEMA, "owner", "TAG"], "JSON": [*search_model.JSON_SCHEMA, "$.owner", "AS", "owner", "TAG"]}
    for kind, schema in schemas.items():
        route().execute_command("FT.CREATE", kind, "ON", kind, "PREFIX", 1, "app:", *schema)

    def work(owner):
        draw, kind, records = random.Random(f"{request.node.name} {owner}"), list(schemas)[owner % 2], {}
        with route() as own:
            for step in range(40 if LONG else 5):
                with own.pipeline(transaction=step % 2 == 0) as pipeline:
                    for number in draw.sample(range(12), 3 if step else 10):
                        key = f"app:{owner}:{number}"
                        records[key] = search_model.draw_record(draw, draw.random()) | {"owner": f"o{owner}"}
                        for words in search_model.write(key, records[key], kind):
                            pipeline.execute_command(*words)
                    records.pop(key := f"app:{owner}:{draw.randrange(12)}", None)
                    pipeline.delete(key).execute()
                text, matches = search_model.draw_query(draw, 2)
                order, offset = draw.choice(["ASC", "DESC"]), draw.choice([0, 0, 2])
                expected = sorted((key for key in records if matches(records[key])), key=lambda key: records[key]["rank"], reverse=order == "DESC")
                total, hits = search(own, f"(@owner:{{o{owner}}}) ({text})", "RETURN", 1, "rank", "SORTBY", "rank", order,
                                     "LIMIT", offset, 6, "DIALECT", draw.choice([1, 2]), index=kind)
                assert (total, list(hits)) == (len(expected), expected[offset:offset + 6]), text
                assert all(float(fields["rank"]) == records[key]["rank"] for key, fields in hits.items())
        return records

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        owned = list(pool.map(work, range(50)))
    draw, reader = random.Random(request.node.name), route()
    for parity, kind in enumerate(schemas):
        records = {key: record for part in owned[parity::2] for key, record in part.items()}
        for _ in range(300 if LONG else 25):
            text, matches = search_model.draw_query(draw)
            assert found(reader, text, kind) == {key for key, record in records.items() if matches(record)}, text


@pytest.mark.parametrize(("words", "expected"), [
    (["@team:{a} -@state:{banned} -@role:{robot}"], {"ann"}),
    (["@team:{a} AND -@state:{banned} && -@role:{robot}"], {"ann"}),
    (["@role:{$v}", "PARAMS", 2, "v", r"gpt\-4\.1\-mini", "DIALECT", 2], {"ann"}),
], ids=["negations", "conjunctions", "escapes"])
def test_queries_that_clients_build_mean_what_they_do_in_redis(client, words, expected):
    run(client, "FT.CREATE idx SCHEMA team TAG state TAG role TAG", "HSET ann team a role gpt-4.1-mini", "HSET bob team a state banned",
        "HSET eve team a role robot")
    assert set(search(client, *words)[1]) == expected
    assert set(client.eval("return redis.call('FT.SEARCH', 'idx', unpack(ARGV))", 0, *words)[1::2]) == expected


def test_a_null_member_is_returned_as_nil(route):
    client = route()
    run(client, "FT.CREATE idx ON JSON SCHEMA $.t AS t TAG", 'JSON.SET k $ {"t":null}')
    assert search(client, "*", "RETURN", 2, "t", "$.none") == (1, {"k": {"t": None}})


def test_info_has_the_positions_that_node_redis_4_reads(client):
    run(client, CREATE, "HSET app:1 t a,b", "HSET app:2 n x", "FT.SEARCH idx *")
    reply = client.execute_command("FT.INFO", "idx")
    assert {position: reply[position - 1:position + 1] for position in (9, 15, 39, 41, 43)} == {
        9: ["num_docs", 1], 15: ["num_records", 2], 39: ["hash_indexing_failures", 1], 41: ["indexing", 0], 43: ["percent_indexed", "1"]}
    assert (reply[44], len(reply[45]), reply[46], len(reply[47])) == ("gc_stats", 14, "cursor_stats", 8)


@pytest.mark.parametrize("option, expected", [("", None), ("STOPWORDS 0", []), ("STOPWORDS 1 the", ["the"])])
def test_info_lists_stop_words_only_if_they_were_declared(client, option, expected):
    client.execute_command("FT.CREATE", "idx", *option.split(), "SCHEMA", "t", "TAG")
    reply = client.execute_command("FT.INFO", "idx")
    assert dict(zip(reply[::2], reply[1::2], strict=True)).get("stopwords_list") == expected
    assert expected is None or reply[49] == expected


def test_text_and_vector_queries_are_refused(route):
    client = route()
    run(client, "FT.CREATE idx SCHEMA t TAG body TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2", "HSET a t x body hello v abcd")
    assert found(client, "@t:{x}") == {"a"}
    for query in ("hello", "@body:hello", "@body:hel*", '"hello"', "@t:{x} hello", "@t:{x} | @body:(hello)", "-hello", "@t:{none} -@body:hello"):
        assert "needs full-text search" in refusal(client, "FT.SEARCH", "idx", query), query
    for query in ("*=>[KNN 1 @v $blob]", "(@t:{x})=>[KNN 1 @v $blob]", "@v:[VECTOR_RANGE 1 $blob]"):
        assert "needs vector search" in refusal(client, "FT.SEARCH", "idx", query, "PARAMS", 2, "blob", "abcd", "DIALECT", 2), query


def test_aliases_and_added_fields(route):
    client = route()
    run(client, CREATE, "FT.CREATE other PREFIX 1 other: SCHEMA t TAG", "HSET app:1 t x extra 5", "HSET other:1 t x", "FT.ALIASADD current idx")
    assert found(client, index="current") == {"app:1"} and indexes(client) == {"idx", "other"}
    assert "already exists" in refusal(client, "FT.ALIASADD current other") and "already exists" in refusal(client, CREATE)
    assert "extra" in refusal(client, "FT.SEARCH", "idx", "@extra:[5 5]", "DIALECT", 2)
    run(client, "FT.ALTER current SCHEMA ADD extra NUMERIC", "HSET app:2 extra 6")
    assert found(client, "@extra:[5 5] @t:{x}", "current") == {"app:1"} and found(client, "@extra:[5 6]") == {"app:1", "app:2"}
    run(client, "FT.ALIASUPDATE current other", "FT.DROPINDEX idx", "FT.ALIASADD second other", "FT.ALIASDEL second")
    assert found(client, index="current") == {"other:1"} and "No such index" in refusal(client, "FT.SEARCH second *")
    run(client, "FT.DROPINDEX other", "FT.CREATE other SCHEMA t TAG")
    assert "No such index" in refusal(client, "FT.SEARCH current *") and client.dbsize() == 3


def test_transactions_and_scripts_see_their_own_writes(route):
    client = route()
    with client.pipeline() as pipeline:
        for line in ("HSET app:1 t x", CREATE, "HSET app:2 t x", "FT.SEARCH idx @t:{x} NOCONTENT", "DEL app:1", "FT.SEARCH idx @t:{x} NOCONTENT"):
            pipeline.execute_command(*line.split())
        replies = pipeline.execute()
    assert [reply["total_results"] if isinstance(reply, dict) else reply[0] for reply in replies[3::2]] == [2, 1]
    script = "redis.call('HSET', 'app:3', 't', 'x') redis.call('RENAME', 'app:2', 'gone') return redis.call('FT.SEARCH', 'idx', '@t:{x}')"
    assert client.eval(script, 0) == [1, "app:3", ["t", "x"]]


@pytest.mark.parametrize("calls", [
    ["HSET app:3 t changed", "DEL app:13", "HSET app:new t t3", "FT.SEARCH idx *"],
    ["FT.DROPINDEX idx DD", "FT.CREATE idx PREFIX 1 other: SCHEMA x TAG", "FT.SEARCH idx *"],
    ["FT.ALTER idx SCHEMA ADD x TAG", "FT.CREATE second SCHEMA t TAG", "FT.ALIASDEL alias", "FT.SEARCH second *"],
    ["FLUSHDB", CREATE, "HSET app:new t t3", "FT.SEARCH idx *"]], ids=["writes", "drop", "definitions", "flush"])
def test_an_aborted_script_leaves_indexes_unchanged(client, calls):
    keys = fill(client, 60)
    run(client, CREATE, "FT.ALIASADD alias idx")
    script = " ".join(f"redis.call({json.dumps(line.split())[1:-1]})" for line in calls)
    with configured(client, {"script-work-limit": 2_000_000}):
        assert client.eval("return redis.call('FT.SEARCH', 'idx', '*')[1]", 0) == 60
        assert "script-work-limit" in refusal(client, "EVAL", f"{script} while true do end", 0)
    assert indexes(client) == {"idx"} and len(info(client)["attributes"]) == 2
    assert found(client, index="alias") == keys and len(found(client, "@t:{t3}")) == 6
    assert_equals_scan(client)


def test_expired_keys_and_fields_are_not_found(client):
    run(client, CREATE, *(f"HSET app:{name} t x n 1" for name in ("key", "field", "all", "kept")))
    assert len(found(client, "@t:{x}")) == 4
    with client.pipeline() as pipeline:
        for line in ("PEXPIRE app:kept 200", "PERSIST app:kept", "HPEXPIRE app:field 200 FIELDS 1 t", "HPEXPIRE app:all 200 FIELDS 2 t n",
                     "PEXPIRE app:key 200"):
            pipeline.execute_command(*line.split())
        pipeline.execute()
    wait_until(lambda: not client.exists("app:key"), 10, "the key expires")
    assert found(client, "@t:{x}") == {"app:kept"} and found(client, "-@t:{x}") == {"app:field"}
    assert search(client, "@n:[1 1]") == (2, {"app:kept": {"t": "x", "n": "1"}, "app:field": {"n": "1"}})
    wait_until(lambda: info(client)["num_docs"] == 2, 10, "the index forgets expired keys")


def test_flushes_drop_the_indexes_of_their_databases(nodes, client):
    # Database 1 shares the shard of database 0, and database 9 has another.
    clients = {number: connect(follower(nodes), db=number) for number in (0, 1, 9)}
    for number, one in clients.items():
        assert not indexes(one)
        run(one, CREATE, "FT.ALIASADD alias idx", f"HSET app:{number} t x")
    assert [found(one) for one in clients.values()] == [{"app:0"}, {"app:1"}, {"app:9"}]
    clients[1].flushdb()
    assert [indexes(one) for one in clients.values()] == [{"idx"}, set(), {"idx"}]
    client.flushall()
    for one in clients.values():
        assert not indexes(one) and "No such index" in refusal(one, "FT.SEARCH alias *")
        run(one, CREATE)
        assert not found(one)


def test_the_cluster_port_refuses_indexes(nodes, client):
    run(client, CREATE)
    with nodes.connect(leader_of(nodes)) as raw:
        for line in ("FT.CREATE other SCHEMA t TAG", "FT.SEARCH idx *", "FT.INFO idx", "FT.DROPINDEX idx"):
            assert b"connect to the standalone port" in raw.run(*line.split()), line


def test_definitions_are_hidden_and_deleted_keys_are_announced(client):
    with configured(client, {"notify-keyspace-events": "EAn"}), client.pubsub() as subscriber:
        subscriber.psubscribe("__keyevent@0__:*")
        assert subscriber.get_message(timeout=30)
        run(client, CREATE, "FT.ALIASADD alias idx")
        assert (client.dbsize(), client.keys(), list(client.scan_iter()), client.randomkey()) == (0, [], [], None)
        assert not list(client.scan_iter(_type="index"))
        client.execute_command("STREAM.SET", "events", "CAPTURE", "")
        run(client, "FT.CREATE second SCHEMA t TAG", "FT.ALTER second SCHEMA ADD n NUMERIC", "FT.DROPINDEX second",
            "HSET app:1 t x", "HSET app:2 t y", "SET app:string 1")
        assert {client.randomkey() for _ in range(40)} <= set(client.keys()) == {"app:1", "app:2", "app:string", "events"}
        wait_until(lambda: client.info("keyspace").get("db0", {}).get("keys") == 4, 10, "INFO counts four keys")
        run(client, "FT.DROPINDEX idx DD", "SET end 1")
        heard = []
        while ("set", "end") not in heard:
            message = subscriber.get_message(timeout=30)
            heard.append((message["channel"].split(":")[1], message["data"]))
    expected = [("hset", "app:1"), ("hset", "app:2"), ("set", "app:string"), ("del", "app:1"), ("del", "app:2"), ("set", "end")]
    assert {key for _, key in heard} - {"events"} == {key for _, key in expected}
    assert [(event, key) for event, key in heard if event != "new" and key != "events"] == expected
    assert [(fields["event"], fields["key"]) for _, fields in client.xrange("events")] == expected


def test_users_need_access_to_all_keys_of_an_index(route):
    root = route()
    run(root, CREATE, "FT.CREATE wide PREFIX 1 ap SCHEMA t TAG", "FT.CREATE two PREFIX 2 app: secret: SCHEMA t TAG", "FT.ALIASADD alias wide",
        "HSET app:1 t x", "ACL SETUSER writer reset on >pw ~app:* +@all", "ACL SETUSER reader reset on >pw %R~app:* +@all",
        "ACL SETUSER outsider reset on >pw ~* +@all -@search")
    writer, reader, outsider = (route(username=name, password="pw") for name in ("writer", "reader", "outsider"))

    def directly(client, words):
        return client.execute_command(*words)

    def in_transaction(client, words):
        return client.pipeline().execute_command(*words).execute()[0]

    def in_script(client, words):
        return client.eval("return redis.call(unpack(ARGV))", 0, *words)

    for send in (directly, in_transaction, in_script):
        for client in (writer, reader):
            assert "app:1" in str(send(client, ["FT.SEARCH", "idx", "*"]))
        for client, line in [(writer, "FT.SEARCH wide *"), (writer, "FT.SEARCH two *"), (writer, "FT.SEARCH alias *"), (writer, "FT.TAGVALS wide t"),
                             (writer, "FT.MGET wide app:1"), (writer, "FT.ALIASLIST wide"),
                             (writer, "FT.INFO wide"), (writer, "FT.CREATE all SCHEMA t TAG"), (writer, "FT.DROPINDEX wide DD"),
                             (reader, "FT.DROPINDEX idx DD"), (outsider, "FT.SEARCH idx *")]:
            with pytest.raises(redis.ResponseError, match="permissions|can't run"):
                send(client, line.split())
    assert found(root) == {"app:1"}
    run(writer, "FT.CREATE own PREFIX 1 app:1 SCHEMA t TAG", "FT.DROPINDEX own DD")
    assert not found(root) and "ft.search" in root.acl_cat("search")


def test_users_cannot_change_the_alias_of_an_index_that_they_may_not_read(nodes, client):
    run(client, CREATE, "FT.CREATE secret PREFIX 1 secret: SCHEMA t TAG", "FT.ALIASADD alias secret", "ACL SETUSER writer reset on >pw ~app:* +@all")
    writer = connect(follower(nodes), username="writer", password="pw")
    for line in ("FT.ALIASUPDATE alias idx", "FT.ALIASDEL alias"):
        assert "permissions" in refusal(writer, line)


def test_eviction_spares_the_definition_and_updates_the_index(client):
    run(client, CREATE)
    with configured(client, {"maxmemory": "2mb", "maxmemory-policy": "allkeys-random"}):
        for number in range(300):
            client.hset(f"app:{number}", mapping={"t": f"t{number % 10}", "n": number, "pad": "x" * 20_000})
        wait_until(lambda: client.dbsize() < 150, 20, "keys are evicted")

    def is_settled():
        before = client.dbsize()
        return before == len(found(client)) == client.dbsize()

    wait_until(is_settled, 10, "the index has the remaining keys")
    assert_equals_scan(client)


def test_full_memory_refuses_new_indexes_but_not_searches_or_drops(client):
    keys = fill(client, 20)
    run(client, CREATE)
    client.hset("app:0", "pad", "x" * 2_000_000)
    with configured(client, {"maxmemory": "1mb"}):
        wait_until(lambda: isinstance(client.pipeline(transaction=False).set("new", 1).execute(raise_on_error=False)[0], redis.OutOfMemoryError),
                   30, "writes are refused")
        for line in ("FT.CREATE second SCHEMA t TAG", "FT.ALTER idx SCHEMA ADD x TAG"):
            with pytest.raises(redis.OutOfMemoryError):
                run(client, line)
        assert found(client) == keys
        run(client, "FT.DROPINDEX idx DD")
        assert not client.keys("app:*") and not indexes(client)


def test_memory_admission_counts_an_unfinished_build(client):
    fill(client, 50_000)
    run(client, CREATE)
    found(client, "@n:[1 1]")
    size = int(float(info(client)["total_index_memory_sz_mb"]) * 2**20)
    with_one = wait_until(lambda: (used := client.info("memory")["used_memory"]) > 1.5 * size and used, 10, "the index is counted")
    run(client, "FT.DROPINDEX idx")
    wait_until(lambda: client.info("memory")["used_memory"] < with_one - size // 2, 10, "the index is freed")
    with configured(client, {"maxmemory": with_one + size}), contextlib.suppress(redis.exceptions.OutOfMemoryError):
        for number in range(8):
            run(client, CREATE.replace("idx", f"idx{number}"))
    assert 1 <= len(indexes(client)) <= 3


@pytest.mark.parametrize(("library", "reply_type", "definition_type"), [("other", dict, dict), ("GlidePy", list, list)])
def test_reply_shapes_follow_the_library(nodes, client, library, reply_type, definition_type):
    run(client, CREATE, "HSET app:1 t ΟΔΟΣ")
    named = connect(follower(nodes), protocol=3, single_connection_client=True)
    named.client_setinfo("LIB-NAME", library)
    assert isinstance(run(named, "FT.SEARCH idx @t:{οδος} LIMIT 0 1"), reply_type)
    assert found(named, "@t:{οδος}") == {"app:1"}
    assert isinstance(info(named)["index_definition"], definition_type)
    replies = run(named, "MULTI", "FT.SEARCH idx *", "FT.INFO idx", "EXEC")
    assert [type(reply) for reply in replies] == [reply_type, reply_type]


def test_the_advice_keeps_an_indexed_prefix(nodes, client):
    run(client, CREATE)
    fill(client, 2000)
    command = [MARTLET, "cluster", "prefixes", "--seconds=1", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"]
    assert "because they have an index" in subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout


def test_backups_and_recovery_keep_indexes_and_export_names_them(nodes, client, tmp_path):
    keys = fill(client, 60)
    run(client, CREATE, "FT.ALIASADD alias idx")
    martlet(nodes, "backup", "--out", tmp_path / "backup")
    said = martlet(nodes, "export", "--out", tmp_path / "dump.rdb", succeeds=False)
    assert "search indexes are omitted" in said and "'idx'" in said, said
    run(client, "HSET app:later t t3")
    moment = point(client)
    run(client, "FT.DROPINDEX idx DD")
    wait_reaches(moment, data(nodes))
    martlet(None, "recover", *(data(nodes, number) for number in (1, 2, 3)), "--to", moment, "--out", tmp_path / "recovered")
    for file, expected in (("backup", keys), ("recovered", keys | {"app:later"})):
        client.flushall()
        martlet(nodes, "restore", tmp_path / file)
        assert indexes(client) == {"idx"} and found(client, index="alias") == expected and client.dbsize() == len(expected)
        assert_equals_scan(client)


def test_the_second_of_an_index_and_an_overlapping_spread_rule_is_refused(nodes, client, tmp_path):
    run(client, CREATE)
    martlet(nodes, "backup", "--out", tmp_path / "backup")
    for rule in ("app:", "ap", "app:1", "*"):
        assert "search index 'idx'" in martlet(nodes, "spread", "--add", rule, succeeds=False)
    run(client, "FT.DROPINDEX idx")
    martlet(nodes, "spread", "--add", "app:")
    try:
        for prefixes in ("PREFIX 1 app:", "PREFIX 1 ap", "PREFIX 2 other: app:1", ""):
            assert "spread" in refusal(client, f"FT.CREATE idx {prefixes} SCHEMA t TAG")
        assert "spread" in refusal(client, "EVAL", "return redis.call(unpack(ARGV))", 0, *CREATE.split())
        with pytest.raises(redis.ResponseError, match="spread"):
            client.pipeline().execute_command(*CREATE.split()).execute()
        assert not indexes(client)
        assert "spread" in martlet(nodes, "restore", tmp_path / "backup", succeeds=False) and not indexes(client)
    finally:
        martlet(nodes, "spread", "--remove", "app:")
    run(client, CREATE)


def test_an_index_works_while_unrelated_keys_move(nodes, proxy, client):
    keys = fill(client, 60)
    fill(client, 2000, "cache:")
    run(client, CREATE)

    def check(one, name):
        def step():
            value = one.hincrby(f"app:{name}", "n")
            assert f"app:{name}" in found(one, f"@n:[{value} {value}]") and found(one) >= keys
        return step

    with repeating(check(client, "a"), check(connect(proxy.port), "b")):
        martlet(nodes, "spread", "--add", "cache:")
        try:
            assert indexes(client) == {"idx"} and client.dbsize() == 2062
            assert client.eval("redis.call('HSET', KEYS[1], 't', 'x') return redis.call('FT.SEARCH', 'idx', '@t:{t3}')[1]", 1, "cache:1") == 6
        finally:
            martlet(nodes, "spread", "--remove", "cache:")
    assert_equals_scan(client)


def test_searches_are_linearizable_while_leaders_are_killed(nodes, proxy, client):
    """A writer raises `n` in two keys atomically. A search must find both, with a value at least as new as any seen before it."""
    ports = [proxy.port, *(node["plain_port"] for node in nodes.nodes)]
    sent, known, search_counts, lock = [0] * 4, [0] * 4, [0] * 4, threading.Lock()
    run(client, CREATE, *(f"HSET app:{owner}:{half} t w{owner} n 0" for owner in range(4) for half in "ab"))

    def learn(owner, value):
        with lock:
            known[owner] = max(known[owner], value)

    def write(number):
        one = connect(ports[number])

        def step():
            sent[number] += 1
            with contextlib.suppress(redis.ConnectionError):
                learn(number, one.pipeline().hincrby(f"app:{number}:a", "n").hincrby(f"app:{number}:b", "n").execute()[0])
        return step

    def read(number):
        one = connect(ports[number], protocol=2 + number % 2)

        def step():
            owner = search_counts[number] % 4
            floor = known[owner]
            with contextlib.suppress(redis.ConnectionError):
                total, hits = search(one, f"@t:{{w{owner}}} @n:[{floor} +inf]")
                assert total == 2, f"{hits} after {floor}"
                [value] = {int(fields["n"]) for fields in hits.values()}
                assert floor <= value <= sent[owner]
                learn(owner, value)
                search_counts[number] += 1
        return step

    with repeating(*map(write, range(4)), *map(read, range(4))) as threads:
        def wait_for_progress():
            goals = [count + 10 for count in known + search_counts]
            wait_until(lambda: any(thread.done() for thread in threads)
                       or all(count >= goal for count, goal in zip(known + search_counts, goals, strict=True)), 30, "all clients advance")

        for _ in range(12 if LONG else 3):
            wait_for_progress()
            victim = leader_of(nodes)
            nodes.kill(victim)
            try:
                connect(proxy.port).set("elected", 1)
            finally:
                nodes.restart(victim)
                nodes.wait_ready()
        wait_for_progress()


def test_indexes_return_from_the_snapshot_and_the_log(nodes, client):
    fill(client, 300)
    run(client, CREATE, "FT.CREATE dropped SCHEMA t TAG")
    for number in (1, 2, 3):
        assert harness.client_of(nodes, number).save()
    run(client, "FT.DROPINDEX dropped", "FT.CREATE later ON JSON SCHEMA $.n AS n NUMERIC", 'JSON.SET doc $ {"n":1}', "FT.ALIASADD alias idx",
        "DEL app:3", "HSET app:4 t t3", "HSET app:new n 7")
    for number in (1, 2, 3):
        nodes.kill(number)
    nodes.start()
    nodes.wait_ready()
    with connect(follower(nodes)) as client:
        assert indexes(client) == {"idx", "later"} and found(client, "@n:[1 1]", "later") == {"doc"}
        assert found(client, "@n:[3 7]", "alias") == {"app:4", "app:5", "app:6", "app:7", "app:new"}
        assert_equals_scan(client)


def test_a_search_waits_for_a_build_while_other_commands_are_served(nodes, client):
    count = 1_000_000 if LONG else 30_000
    fill(client, count)
    numbers = iter(range(3, count, 10))

    def build():
        """Returns whether a write was acknowledged before the build ended. A stalled client may miss that, so it is repeated."""
        run(client, CREATE)
        waiting = pool.submit(search, waiter, "@t:{t3}", "LIMIT", 0, 0)
        served_count = 0
        # Renames keep the count of matches, and move keys to both sides of the build's cursor.
        for number in itertools.islice(numbers, count // 1000):
            client.rename(f"app:{number}", f"app:moved:{number}")
            if not info(client)["indexing"]:
                break
            served_count += 1
        assert waiting.result() == search(client, "@t:{t3}", "LIMIT", 0, 0) == (count // 10, {})
        assert info(client)["num_docs"] == count and found(client, f"@n:[{number} {number}]") == {f"app:moved:{number}"}
        run(client, "FT.DROPINDEX idx")
        return served_count

    with connect(follower(nodes)) as waiter, concurrent.futures.ThreadPoolExecutor(1) as pool:
        assert any(build() for _ in range(50))


def test_indexes_follow_their_databases_through_a_split(nodes, client):
    """It comes last on the shared cluster, which it enlarges."""
    clients = [connect(follower(nodes), db=number) for number in (0, 3, 7, 8, 15)]
    for one in clients:
        fill(one, 60)
        run(one, CREATE)

    def step():
        for one in clients:
            value = one.hincrby("app:counter", "n")
            assert "app:counter" in found(one, f"@n:[{value} {value}]")

    with repeating(step):
        client.config_set("cluster-shards-per-node", 1)
        nodes.local("add")
        wait_until(lambda: len(json.loads(harness.admin(nodes.nodes[0], "/topology")[1])["shards"]) >= 4, 60, "the shards split")
        nodes.wait_ready()
    for one in clients:
        assert one.dbsize() == 61
        assert_equals_scan(one)
    assert not any("diverged from" in path.read_text() for path in nodes.path.glob("node-*/node.log"))


def test_indexes_are_refused_until_the_feature_version_rises(monkeypatch):
    try:
        monkeypatch.setattr(harness, "MARTLET", released.program_of("8fb30331"))
    except harness.Skip as reason:
        pytest.skip(str(reason))
    with harness.cluster(1, ("cluster.shards=1", "journal.segment-size=1mb")) as upgraded:
        connect(upgraded.nodes[0]["plain_port"]).config_set("hold-level", "yes")
        monkeypatch.setattr(harness, "MARTLET", MARTLET)
        upgraded.restart(1)
        upgraded.wait_ready()
        client = connect(upgraded.nodes[0]["plain_port"])
        assert not client.module_list()
        for line in (CREATE, "FT.SEARCH idx *", "FT._LIST"):
            assert "15 is needed" in refusal(client, line)
        refusal(client, "EVAL", "return redis.call(unpack(ARGV))", 0, *CREATE.split())
        client.config_set("hold-level", "no")
        wait_until(lambda: [module["name"] for module in client.module_list()] == ["ReJSON", "search"], 30, "the feature version rises")
        wait_until(lambda: client.pipeline(transaction=False).execute_command(*CREATE.split()).execute(raise_on_error=False) == ["OK"],
                   30, "the shard accepts indexes")
