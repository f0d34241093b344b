"""A read-only SORT whose patterns name spread keys of several shards."""
import itertools
import json
import random

import harness
import proxies
import pytest
import redis
import walrus
from harness import wait_until
from test_spread import SETTINGS, client_of, connect, martlet, raw, rules, spread
from test_spread_combinations import leader_of
from test_spread_loans import load


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:", "--add", "user|")
        yield nodes


@pytest.fixture
def client(nodes):
    client = client_of(nodes)
    client.flushdb()
    return client


def metric(nodes, name):
    return sum(proxies.metric(node, f'martlet_spread_{name}_total{{prefix="cache:"}}') or 0 for node in nodes.nodes)


@pytest.mark.parametrize("protocol", ["2", "3"])
@pytest.mark.usefixtures("client")
def test_replies_and_errors_are_those_of_redis(nodes, protocol, monkeypatch):
    # Redis's ALPHA follows the locale.
    monkeypatch.setenv("LC_ALL", "C")
    draw = random.Random(protocol)

    def some(*options):
        return "".join(f" {option}" for option in options if draw.random() < 0.4)

    with harness.redis_server() as (port, _), harness.RawClient("127.0.0.1", port) as judge, proxies.running(nodes) as proxy, \
            raw(nodes, 2) if protocol == "2" else proxy.connect() as ours:
        def same(line):
            assert ours.run(*line.split()) == judge.run(*line.split()), line

        for connection in (ours, judge):
            connection.run("HELLO", protocol)
        same("MSET " + " ".join(f"cache:w{number} {draw.randrange(40) / 4} home{number} {number}" for number in range(0, 400, 2)))
        for number in range(0, 400, 5):
            same(f"HSET cache:h{number}x f {draw.uniform(-5, 5)} text t{number}")
        for place in ["", "cache:"] * 6:
            elements = [str(draw.randrange(400)) for _ in range(draw.choice([1, 10, 300]))]
            same(f"DEL {place}l {place}s {place}z")
            same(f"RPUSH {place}l " + " ".join(elements))
            same(f"SADD {place}s " + " ".join(elements))
            same(f"ZADD {place}z " + " ".join(f"{draw.random()} {element}" for element in elements))
            for _ in range(12):
                key, limit = draw.choice("lsz"), some(f"LIMIT {draw.randint(-2, 12)} {draw.randint(-2, 30)}")
                # Redis defines no order for an unsorted set, nor for equal weights with ALPHA unless a whole list is sorted.
                orders = ["ASC", "ALPHA", "BY cache:w*", "BY cache:h*x->f", "BY cache:h*x", "BY home*"]
                orders += ["BY nosort", "BY nosort BY cache:w*"] if key != "s" else []
                orders += ["BY cache:w* ALPHA", "BY cache:h*x->text ALPHA"] if key == "l" and not limit else []
                options = some("DESC", "GET #", "GET cache:w*", "GET cache:h*x->f", "GET cache:w*->f", "GET cache:w*->", "GET home*", "GET w2")
                same(f"{draw.choice(['SORT', 'SORT_RO'])} {place}{key} {draw.choice(orders)}{limit}{options}")
        same("RPUSH numbers 0 5")
        for line in ("numbers BY cache:h*x->text", "home0 BY cache:w*", "absent GET cache:w*", "numbers BY cache:w* LIMIT 0 x",
                     "numbers BY cache:w* typo", "numbers GET cache:w* LIMIT 1", "numbers GET cache:w* BY"):
            same(f"SORT {line}")
        same("SORT_RO numbers GET cache:w* STORE out")


def test_an_object_mapper_orders_its_models_while_others_are_created(nodes, client):
    class User(walrus.Model):
        __database__ = walrus.Database(port=nodes.nodes[1]["plain_port"])
        age = walrus.IntegerField()

    ages = itertools.count()

    def create(_):
        User.create(age=-next(ages))

    for _ in range(100):
        create(0)
    with load(create, 2):
        for _ in range(3):
            found = [user.age for user in User.query(order_by=User.age)]
            assert found == sorted(found) and found[-100:] == list(range(-99, 1))


def test_it_counts_as_one_command_and_not_as_a_refusal(nodes, client):
    client.rpush("ids", *range(200))
    client.config_resetstat()
    before = {name: metric(nodes, name) for name in ("atomic_keys", "refusals")}
    assert client.sort("ids", by="cache:*", get="cache:*") == [None] * 200
    wait_until(lambda: metric(nodes, "atomic_keys") == before["atomic_keys"] + 400, 30, "its look-ups are counted")
    assert metric(nodes, "refusals") == before["refusals"]
    statistics = client.info("commandstats")
    assert [statistics.get(f"cmdstat_{name}", {}).get("calls", 0) for name in ("sort", "sort_ro", "mget")] == [1, 0, 0]


@pytest.mark.parametrize("is_transaction", [True, False])
def test_it_sees_one_moment_while_elements_and_values_change(nodes, client, is_transaction):
    client.rpush("ids", *range(20))
    client.mset({f"cache:{number}": number for number in range(20)})
    writer = client_of(nodes, 3)
    numbers = itertools.count(20)

    def rotate(_):
        # A listed element always has its value.
        number = next(numbers)
        steps = writer.pipeline() if is_transaction else writer
        steps.set(f"cache:{number}", number)
        steps.rpush("ids", number)
        steps.lpop("ids")
        steps.delete(f"cache:{number - 20}")
        if is_transaction:
            steps.execute()

    with load(rotate, 1):
        for _ in range(60):
            found = client.sort("ids", by="cache:*", get=["#", "cache:*"], groups=True)
            assert len(found) in (20, 21) and all(element == value for element, value in found), found


def test_it_is_refused_where_it_must_be_atomic(client):
    client.rpush("ids", 2, 1)
    for attempt in (lambda: client.sort("ids", by="cache:*", store="ids"), lambda: client.pipeline().sort("ids", by="cache:*").execute(),
                    lambda: client.eval("return redis.call('SORT', KEYS[1], 'BY', 'cache:*')", 1, "ids")):
        with pytest.raises(redis.ResponseError, match="--remove 'cache:'"):
            attempt()
    assert client.lrange("ids", 0, -1) == ["2", "1"]


def test_only_the_elements_that_need_a_look_up_count_toward_the_limit(client):
    client.rpush("ids", *range(100_001))
    client.set("cache:7", "seven")
    assert client.sort("ids", get="cache:*", start=7, num=2) == ["seven", None]
    with pytest.raises(redis.ResponseError, match="may have 100000 elements"):
        client.sort("ids", by="cache:*", start=0, num=1)
    assert client.sort("ids", by="*", start=0, num=1) == ["0"]
    with pytest.raises(redis.ResponseError, match="may have 100000 elements"):
        client.sort("ids", get="cache:*", start=0, num=-1)
    with pytest.raises(redis.ResponseError, match="1000000 results"):
        client.sort("ids", get=["cache:*"] * 11, start=0, num=100_000)


def test_large_weights_are_refused(client):
    client.rpush("ids", *range(300), *["large"] * 4000)
    client.set("cache:large", "x" * 100_000)
    with pytest.raises(redis.ResponseError, match="32 MiB of elements and weights"):
        client.sort("ids", by="cache:*", alpha=True, start=0, num=1)


@pytest.mark.parametrize("tag", "abcd")
def test_patterns_on_its_own_slot_and_on_the_home_shard_borrow_nothing(client, tag):
    client.rpush(f"cache:{{{tag}}}ids", *range(100_001))
    client.mset({f"cache:{{{tag}}}name0": "near", "home0": "far"})
    assert client.sort(f"cache:{{{tag}}}ids", by="nosort", get=[f"cache:{{{tag}}}name*", "home*"], start=0, num=1) == ["near", "far"]


def test_a_sharded_stream_counts_as_missing(client):
    client.rpush("ids", 1, 2)
    client.set("cache:1", "one")
    client.execute_command("STREAM.SET", "cache:2", "PARTITIONS", 2, "BY", "user")
    assert client.sort("ids", get=["cache:*", "cache:*->field"]) == ["one", None, None, None]


def test_a_move_changes_no_result(nodes, client):
    values = {f"move:{number}": str(-number) for number in range(3000)}
    client.rpush("ids", *range(3000))
    client.mset(values)
    for change in ("--add", "--remove"):
        martlet("spread", connect(nodes), change, "move:", "--detach")
        for number in itertools.cycle((1, 2, 3)):
            is_moving = rules(nodes).split()[1] != "0"
            assert client_of(nodes, number).sort("ids", by="move:*", get="move:*") == list(reversed(values.values()))
            if not is_moving:
                break


def test_a_node_that_has_yet_to_learn_a_rule_keeps_the_order_of_its_pipeline(nodes, client):
    client.rpush("ids", 1, 2)
    client.mset({"late:1": 2, "late:2": 1})
    sort = ("SORT_RO", "ids", "BY", "late:*")
    report = json.loads(harness.admin(nodes.nodes[0], "/topology")[1])
    leaders = {report["directory"]["leader"], report["shards"][0]["leader"]}
    name = next(row["name"] for row in report["nodes"] if row["id"] not in leaders)
    late, home = int(name.removeprefix("node-")), leader_of(nodes, 0)
    with raw(nodes, late) as connection:
        assert connection.run(*sort) == harness.request(["2", "1"])
        nodes.pause(late)
        try:
            connection.send_raw(b"".join(map(harness.request, [("RPUSH", "ids", 3), sort, ("DEL", "late:1"), ("RPUSH", "ids", 4), sort])))
            martlet("spread", f"--connect=127.0.0.1:{nodes.nodes[home - 1]['cluster_port']}", "--detach", "--add", "late:")
            wait_until(lambda: "late:" in rules(nodes, home), 60, "the home shard's node has the rule")
        finally:
            nodes.resume(late)
        replies = [connection.reply() for _ in range(5)]
    wait_until(lambda: rules(nodes).split()[1] == "0", 60, "the move ends")
    assert replies == [b":3\r\n", harness.request(["3", "2", "1"]), b":1\r\n", b":4\r\n", harness.request(["1", "3", "4", "2"])]
