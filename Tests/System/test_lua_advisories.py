"""The conditions behind Redis's Lua advisories, as docs/reference/security.md lists them. Each must end in a plain result or error."""
import pytest
import redis

import harness
from harness import RawClient, request

READ_ONLY = "Attempt to modify a readonly table"
MISSING = "nonexistent global variable"
INT_MIN, INT_MAX = -2**31, 2**31 - 1


@pytest.fixture(scope="module")
def port():
    # The limit gives scripts their least memory, 64 MiB.
    with harness.cluster(1, ("cluster.shards=1", "limits.max-memory=100mb")) as nodes:
        yield nodes.nodes[0]["plain_port"]


@pytest.fixture
def client(port):
    with redis.Redis("127.0.0.1", port, protocol=2, decode_responses=True, retry=None, socket_timeout=120) as client:
        yield client
        assert client.eval("return ('ab'):upper() .. cjson.encode({redis.call('ECHO', 'c')})", 0) == 'AB["c"]'


def assert_fails(client, script, cause):
    """As a script, and as a function."""
    with pytest.raises(redis.ResponseError, match=cause):
        client.eval(script, 0)
    client.function_load(f"#!lua name=probe\nredis.register_function('probe', function() {script} end)", replace=True)
    with pytest.raises(redis.ResponseError, match=cause):
        client.fcall("probe", 0)


@pytest.mark.parametrize("name", ["package", "require", "module", "io", "os", "debug", "dofile", "loadfile"])
def test_cve_2022_0543_nothing_reaches_the_system(client, name):
    assert_fails(client, f"return {name}", MISSING)


@pytest.mark.parametrize("change", [
    "rawset(_G, 'planted', 1)", "setmetatable(_G, nil)", "getmetatable(_G).__index = nil", "redis.call = error", "cjson.encode = error",
    "table.insert(string, 1)"])
def test_cve_2022_24735_a_script_leaves_nothing_for_the_next(client, change):
    assert_fails(client, change, READ_ONLY)


def test_cve_2022_24736_loading_a_script_runs_none_of_it(client):
    with pytest.raises(redis.ResponseError, match="Error compiling script"):
        client.script_load("return 1 end redis.call('SET', 'escaped', 1) function rest()")
    client.script_load("redis.call('SET', 'escaped', 1)")
    assert not client.exists("escaped")


@pytest.mark.parametrize("encoder", ["cjson.encode", "cmsgpack.pack"])
def test_cve_2022_24834_an_encoding_of_4_gib_meets_the_memory_limit(client, encoder):
    assert_fails(client, f"local s, t = ('x'):rep(2^20), {{}} for i = 1, 4097 do t[i] = s end return #{encoder}(t)", "memory")


@pytest.mark.parametrize("kind", [0xdb, 0xdd, 0xdf])
def test_cve_2022_24834_a_declared_length_is_not_trusted(client, kind):
    assert_fails(client, f"return cmsgpack.unpack(string.char({kind}, 255, 255, 255, 255, 1))", "Missing bytes")


def test_cve_2024_31449_tohex_takes_the_least_integer(client):
    assert client.eval(f"local n = {INT_MIN} return {{bit.tohex(255, n), bit.tohex(255, n + 2^32), bit.tohex(255, tostring(n))}}", 0) == ["000000FF"] * 3


def test_cve_2024_46981_there_are_no_finalizers(client):
    assert_fails(client, "return newproxy(true)", MISSING)
    assert client.eval("""
        local count = 0
        for i = 1, 100 do setmetatable({}, {__gc = function() count = count + 1 end}) end
        collectgarbage() collectgarbage('setpause', 0) collectgarbage('step') collectgarbage('stop')
        return count""", 0) == 0
    assert client.script_flush() and client.function_flush()


def test_cve_2025_46817_unpack_counts_without_overflow(client):
    for first, last in (INT_MIN, INT_MAX), (0, INT_MAX), (INT_MIN, -1):
        assert_fails(client, f"return unpack({{1}}, {first}, {last})", "too many results to unpack")
    for edge in INT_MIN, INT_MAX:
        assert client.eval(f"return {{unpack({{1, 2, [{edge}] = 7}}, {edge}, {edge})}}", 0) == [7]


def test_cve_2025_46818_basic_types_and_environments_cannot_be_changed(client):
    for change in "getmetatable('').__index = {}", "rawset(getmetatable(''), '__call', error)", "getmetatable('').__index.upper = error":
        assert_fails(client, change, READ_ONLY)
    for name in "getfenv", "setfenv":
        assert_fails(client, f"return {name}", MISSING)
    assert client.eval("""
        local function has(value) return getmetatable(value) and 1 or 0 end
        return has(nil) + has(1) + has(true) + has(has) + has(coroutine.create(has)) + has(cjson.null)""", 0) == 0


@pytest.mark.parametrize("filler", ["=", "\\n"])
def test_cve_2025_46819_no_source_text_reaches_2_gib(client, filler):
    assert client.eval("local sep = ('='):rep(2^16) return loadstring('return [' .. sep .. '[text]' .. sep .. ']')()", 0) == "text"
    assert_fails(client, f"local piece, n = ('{filler}'):rep(2^20), 0 return load(function() n = n + 1 return n <= 2049 and piece or nil end)", "memory")


def test_cve_2025_49844_a_chunk_keeps_its_name_through_collections(client):
    message = client.eval("""
        local pieces = {'local t = {', '1, 2}', ' error("raised")'}
        collectgarbage('setpause', 0)
        local chunk = load(function()
            collectgarbage()
            for i = 1, 200 do local garbage = ('z'):rep(i) end
            return table.remove(pieces, 1)
        end)
        collectgarbage()
        return select(2, pcall(chunk))""", 0)
    assert message == "(load):1: raised"


@pytest.mark.parametrize("words", [
    *(("EVAL", script, 0, "first\r\n+second") for script in (
        "return redis.error_reply(ARGV[1])", "return redis.status_reply(ARGV[1])", "error(ARGV[1])", "error({err = ARGV[1]})",
        "return redis.pcall('CONFIG', ARGV[1])", "return redis.call('XADD', 's', 'MAXLEN', ARGV[1], ARGV[1])")),
    ("EVAL", "#!lua flags=first\r+second\nreturn 1", 0), ("FUNCTION", "LIST", "first\r\n+second"),
    ("FUNCTION", "LOAD", "first\r\n+second", "text"), ("FUNCTION", "LOAD", "#!lua name=a\nreturn redis['first\\r\\n+second']")])
def test_cve_2025_67733_a_status_or_error_is_one_line(port, words):
    with RawClient("127.0.0.1", port) as client:
        line = client.run(*words)
        assert line[0] in b"+-" and line.count(b"\r") == line.count(b"\n") == 1
        assert client.run("ECHO", "next") == b"$4\r\nnext\r\n"


def test_cve_2026_23631_a_running_function_keeps_its_library(client, port):
    """LongCommandTests delivers a snapshot at that moment, which a client cannot do."""
    with pytest.raises(redis.ResponseError):
        client.execute_command("REPLICAOF", "127.0.0.1", port)
    client.function_load("""#!lua name=slow
        local result = {'kept'}
        redis.register_function('slow', function(keys) redis.call('INCR', keys[1]) for i = 1, 3e7 do end return result[1] end)""")
    with RawClient("127.0.0.1", port, 120) as caller:
        caller.send_raw(request(("FCALL", "slow", 1, "calls")) + request(("FUNCTION", "FLUSH")) + request(("SCRIPT", "FLUSH")))
        assert [caller.reply() for _ in range(3)] == [b"$4\r\nkept\r\n", b"+OK\r\n", b"+OK\r\n"]
