"""Plain commands with several spread keys are atomic."""
import contextlib

import harness
import proxies
import pytest
import redis
from test_spread import SETTINGS, client_of, configure, raw, spread
from test_spread_database import A, B, C
from test_spread_loans import invalidated_keys, next_reply, tracking

KEYS = [A, B, C, "home", *(f"cache:{number}" for number in range(4))]


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def client(nodes):
    client = client_of(nodes)
    client.flushdb()
    return client


@pytest.mark.parametrize("removal", ["DEL", "UNLINK"])
def test_rival_writes_take_effect_whole(nodes, client, removal):
    with contextlib.ExitStack() as stack:
        writers = [stack.enter_context(raw(nodes, 2)), stack.enter_context(stack.enter_context(proxies.running(nodes)).connect())]
        for turn in range(100):
            for number, writer in enumerate(writers):
                writer.send("MSET", *(word for key in KEYS for word in (key, f"{turn}.{number}")))
            assert len(set(client.mget(KEYS))) == 1
            assert [writer.reply() for writer in writers] == [b"+OK\r\n"] * 2
            assert len(set(client.mget(KEYS))) == 1
            for writer in writers:
                writer.send(removal, *KEYS)
            assert client.exists(*KEYS) in (0, len(KEYS))
            assert sorted(writer.reply() for writer in writers) == [b":0\r\n", b":%d\r\n" % len(KEYS)]


def test_a_write_that_one_owner_refuses_has_no_effect(nodes, client):
    configure(nodes, "maxmemory-databases", "0:noeviction:4mb")
    try:
        with raw(nodes) as connection:
            assert connection.run("MSET", A, "x" * 900_000, B, 1, "home", 1).startswith(b"-OOM")
        assert client.dbsize() == 0
    finally:
        configure(nodes, "maxmemory-databases", "")


@pytest.mark.parametrize("keys", [[A, B, C], [A, "home"]])
def test_each_command_counts_once(client, keys):
    def calls():
        statistics = client.info("commandstats")
        return [statistics.get(f"cmdstat_{name}", {}).get("calls", 0) for name in ("mset", "mget", "del", "exec")]

    before = calls()
    assert (client.mset(dict.fromkeys(keys, 1)), client.mget(keys), client.delete(*keys)) == (True, ["1"] * len(keys), len(keys))
    assert [new - old for old, new in zip(before, calls(), strict=True)] == [1, 1, 1, 0]


def test_a_sharded_stream_can_be_among_the_keys(client):
    client.execute_command("STREAM.SET", B, "PARTITIONS", 2, "BY", "user")
    client.mset({A: 1, "home": 1})
    assert client.exists(A, B, "home") == 3
    assert client.delete(A, B, "home") == 3
    assert client.dbsize() == 0


def test_json_documents_are_read_together(client):
    for number, key in enumerate((A, B)):
        client.execute_command("JSON.SET", key, "$", f'{{"n":{number}}}')
    assert client.json().mget([A, C, B], "$.n") == [[0], None, [1]]
    with pytest.raises(redis.ResponseError, match="wrong number"):
        client.execute_command("MSET", A, 1, B)


def test_a_tracking_client_hears_of_changes_to_the_keys_that_it_has_read(nodes, client):
    client.mset({A: 1, B: 1, C: 1})
    with tracking(nodes) as (reader, _):
        reader.send("MGET", A, B, "home")
        assert next_reply(reader) == b"*3\r\n$1\r\n1\r\n$1\r\n1\r\n_\r\n"
        client.mset({A: 2, C: 2, "home": 2})
        assert invalidated_keys(client, reader) == sorted([A, "home"])


@pytest.mark.parametrize("is_own", [False, True], ids=["shipped", "borrowed"])
def test_a_read_right_after_a_write_is_invalidated_only_by_the_next_write(nodes, client, is_own):
    with tracking(nodes) as (reader, _), raw(nodes) as other:
        for turn in range(20):
            keys = [f"{{{key}}}{turn}" for key in (A, B, C)]
            for words in (("MULTI",), ("MSET", *(word for key in keys for word in (key, 1))), ("EXEC",)):
                reply = (reader if is_own else other).run(*words)
            assert reply == b"*1\r\n+OK\r\n"
            assert [reader.run("GET", key) for key in keys] == [b"$1\r\n1\r\n"] * 3
            assert invalidated_keys(client, reader) == []
            client.mset(dict.fromkeys(keys, 2))
            assert invalidated_keys(client, reader) == sorted(keys)
