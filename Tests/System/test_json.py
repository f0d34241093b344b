"""JSON documents on three real nodes, with simdjson as an independent judge of the parser."""
import concurrent.futures
import json
import pathlib
import random
import subprocess

import harness
import proxies
import pytest
import redis
from harness import MARTLET, wait_until
from pipelines import leader_of

DOCUMENT = {"user": "é\n😀", "count": 0, "cart": [{"price": 1.5e-7}, {"price": -20, "gift": True, "note": None}]}


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(settings=(proxies.SECRET, "cluster.shards=3", "cluster.shards-per-node=0")) as made:
        yield made


@pytest.fixture
def client(nodes):
    made = client_of(nodes, leader_of(nodes) % 3 + 1)
    wait_until(made.module_list, 20, "the cluster has documents")
    assert made.module_list()[0]["name"] == made.info("modules")["modules"][0]["name"] == "ReJSON"
    made.flushall()
    return made


def client_of(nodes, number):
    return redis.Redis(**harness.options_of(nodes, number) | {"socket_timeout": 60}, decode_responses=True)


def martlet(nodes, *words, status=0):
    connect = f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"
    done = subprocess.run([MARTLET, *map(str, words), connect], check=False, capture_output=True, text=True, timeout=120)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stderr


def test_the_parser_accepts_what_simdjson_accepts(client, tmp_path):
    source = pathlib.Path(__file__).with_name("simdjson_judge.cpp")
    subprocess.run(["clang++", "-std=c++17", source, "-lsimdjson", "-o", tmp_path / "judge"], check=True)
    draw = random.Random(72)
    texts = []
    for _ in range(5000):
        text = bytearray(json.dumps(DOCUMENT, ensure_ascii=draw.random() < 0.5).encode())
        for _ in range(draw.randint(1, 2)):
            place = draw.randrange(len(text))
            text[place:place + draw.randint(0, 1)] = draw.choice([b"", bytes([draw.randrange(256)]), bytes([draw.choice(text)])])
        texts.append(bytes(text))
    verdicts = subprocess.run([tmp_path / "judge"], input="".join(f"{text.hex()}\n" for text in texts), text=True,
                              capture_output=True, check=True).stdout.split()
    pipeline = client.pipeline(transaction=False)
    for text in texts:
        pipeline.execute_command("JSON.SET", "k", "$", text).execute_command("JSON.GET", "k")
    replies = pipeline.execute(raise_on_error=False)
    assert 500 < verdicts.count("1") < 4500
    for text, verdict, reply, stored in zip(texts, verdicts, replies[::2], replies[1::2], strict=True):
        assert isinstance(reply, redis.ResponseError) == (verdict == "0"), text
        if verdict == "1":
            assert json.dumps(json.loads(stored)) == json.dumps(json.loads(text)), text


def test_concurrent_updates_survive_a_failover(nodes, client):
    client.json().set("k", "$", DOCUMENT | {"large": "x" * 100_000})
    with proxies.running(nodes) as proxy, concurrent.futures.ThreadPoolExecutor(50) as pool:
        def count(number):
            with proxy.connect() if number % 2 else harness.RawClient("127.0.0.1", nodes.nodes[number % 3]["plain_port"], 60) as one:
                return [one.run("JSON.NUMINCRBY", "k", "count", 1) for _ in range(4)]

        assert len({reply for replies in pool.map(count, range(50)) for reply in replies}) == 200
    victim = leader_of(nodes)
    survivor = client_of(nodes, victim % 3 + 1)
    nodes.kill(victim)
    try:
        assert survivor.json().get("k") == DOCUMENT | {"count": 200, "large": "x" * 100_000}
    finally:
        nodes.restart(victim)
        nodes.wait_ready()

def test_updates_far_into_a_large_document_are_exact_from_50_connections(nodes, client):
    expected = {"items": [{"id": number, "log": []} for number in range(20_000)], "names": {f"f{number}": 0 for number in range(20_000)}}
    client.json().set("k", "$", expected)

    def update(number):
        one, index = client_of(nodes, number % 3 + 1), 400 * number
        for step in range(10):
            assert one.json().arrappend("k", f"$.items[{index}].log", step) == [step + 1]
            expected["items"][index]["log"].append(step)
            assert one.json().delete("k", f"$.names.f{index + step}") == 1
            del expected["names"][f"f{index + step}"]

    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        list(pool.map(update, range(50)))
    assert client.json().get("k") == expected and client.json().objlen("k", "$.names") == [19_500]


@pytest.mark.parametrize(("condition", "expected"), [('@.state!="sold"', [2, 3]), ('@.name =~ "^a"', [1, 3])], ids=["missing", "regex"])
def test_filters_select_what_they_do_in_redis(client, condition, expected):
    client.json().set("k", "$", [{"id": 1, "name": "ann", "state": "sold"}, {"id": 2, "name": "max", "state": "new"}, {"id": 3, "name": "al"}])
    assert client.json().get("k", f"$[?({condition})].id") == expected
    assert client.json().delete("k", f"$[?({condition})]") == 2


def test_resp_separates_a_name_with_an_escape_from_its_value(client):
    client.json().set("doc", "$", {'q"': None, "c": 1})
    assert client.json().resp("doc") == ["{", 'q"', None, "c", 1]


def test_restore_reads_a_dump_of_valkey_json(client):
    text = '{"a":"é\\n😀\\u0000/","n":[1.5e-07,-20,9223372036854775807,1e+300,true,null]}'
    # From valkey-json on Valkey 9.1: type and module ID, the string's header, and after the text its end, version and checksum.
    client.restore("copy", 0, bytes.fromhex("078145e25238df912c0305404e") + text.encode() + bytes.fromhex("0050001afe8d3dc10317aa"))
    assert client.json().get("copy") == json.loads(text)


def test_backup_export_and_import_keep_documents(nodes, client, tmp_path):
    documents = {"small": DOCUMENT, "number": 7, "large": [DOCUMENT] * 3000}
    for key, document in documents.items():
        client.json().set(key, "$", document)
    client.expire("small", 1000)
    martlet(nodes, "backup", "--out", tmp_path / "backup")
    assert "JSON documents are omitted" in martlet(nodes, "export", "--out", tmp_path / "plain.rdb", status=65)
    martlet(nodes, "export", "--with-json", "--out", tmp_path / "dump.rdb")
    for words in (("restore", tmp_path / "backup"), ("import", tmp_path / "dump.rdb")):
        client.flushall()
        martlet(nodes, *words)
        assert {key: client.json().get(key) for key in client.scan_iter(_type="ReJSON-RL")} == documents
        assert client.ttl("small") > 0


def test_writes_are_captured_and_refused_at_full_memory(client):
    client.execute_command("STREAM.SET", "events", "CAPTURE", "k:", "VALUES", 100)
    client.json().mset([("k:a", "$", [1]), ("k:b", "$", [2, 3])])
    client.json().arrappend("k:a", "$", 2)
    client.json().delete("k:a")
    assert [(fields["event"], fields["key"], fields.get("value")) for _, fields in client.xrange("events")] == [
        ("json.mset", "k:a", "[1]"), ("json.mset", "k:b", "[2,3]"), ("json.arrappend", "k:a", "[1,2]"),
        ("json.del", "k:a", None), ("del", "k:a", "[1,2]")]
    client.json().set("other", "$", ["x" * 2_000_000, 1])
    client.config_set("maxmemory", "1mb")
    try:
        wait_until(lambda: isinstance(client.pipeline(transaction=False).execute_command("JSON.SET", "new", "$", 1)
                                      .execute(raise_on_error=False)[0], redis.OutOfMemoryError), 30, "JSON.SET is refused")
        with pytest.raises(redis.OutOfMemoryError):
            client.json().arrpop("k:b")
        assert client.json().arrpop("other") == 1
    finally:
        client.config_set("maxmemory", 0)


def test_mget_reads_spread_keys(nodes, client):
    keys = [f"s:{number}" for number in range(20)]
    for number, key in enumerate(keys):
        client.json().set(key, "$", {"n": number})
    martlet(nodes, "spread", "--add", "s:")
    assert client.json().mget([*keys, "s:none"], "$.n") == [[number] for number in range(20)] + [None]
