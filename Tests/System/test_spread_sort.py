"""A read-only SORT whose patterns name spread keys of several shards."""
import itertools
import random

import harness
import proxies
import pytest
import redis
import walrus
from harness import wait_until
from test_spread import SETTINGS, client_of, raw, spread
from test_spread_loans import load


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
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
            raw(nodes, 2) if protocol == "2" else proxy.connect() as martlet:
        def same(line):
            assert martlet.run(*line.split()) == judge.run(*line.split()), line

        for connection in (martlet, judge):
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
