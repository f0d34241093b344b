"""Scripts that store what they observe of their interpreter, clock and limits.

Replicas execute scripts, so a change to any of these observations changes the data that an old log entry produces.
"""
from collections.abc import Callable

import redis

GARBAGE = "for i = 1, 20000 do local garbage = {string.rep('x', 500) .. i} end "
OBJECT_KEYS = """
    local set, order = {}, {}
    for i = 1, 40 do set[{}] = i set[function() return i end] = -i set[coroutine.create(function() end)] = 100 + i end
    for i, library in ipairs({string, table, math, cjson, redis, redis.call, pairs}) do set[library] = 200 + i end
    for _, number in pairs(set) do order[#order + 1] = number end
    return order"""
# Each returns a value that cjson can encode.
OBSERVATIONS = {
    "time": "local first = redis.call('TIME') for i = 1, 1e5 do end return {first, redis.call('TIME')}",
    "random": "return {math.random(), math.random(1e9), redis.call('SRANDMEMBER', 'members', 5), redis.call('SPOP', 'members')}",
    "stream ID": "return redis.call('XADD', 'stream', '*', 'n', 1)",
    "info": "return redis.call('INFO')",
    "heap size": "local before = collectgarbage('count') " + GARBAGE + "return {before, collectgarbage('count'), gcinfo()}",
    "heap size after a collection": GARBAGE + "return {collectgarbage('collect'), collectgarbage('step'), collectgarbage('count')}",
    "collector settings": "return {collectgarbage('setpause', 150), collectgarbage('setstepmul', 300), collectgarbage('stop')}",
    "weak table": "local weak = setmetatable({{}, {}}, {__mode = 'v'}) " + GARBAGE + "collectgarbage() return weak",
    "addresses": "local before = tostring({}) " + GARBAGE + "return {before, tostring({}), tostring(redis), tostring(pairs), tostring(KEYS)}",
    "object keys": OBJECT_KEYS,
    "object keys after garbage": GARBAGE + OBJECT_KEYS,
    "library order": "local names = {} for _, t in ipairs({_G, redis, string}) do for name in pairs(t) do names[#names + 1] = name end end return names",
}
# Each needs more of one limit as ARGV[1] grows.
CONCATENATION = "local text = '' for i = 1, ARGV[1] do text = text .. '0123456789abcdef0123456789abcdef' end"
WORK = "for i = 1, ARGV[1] do local job = cjson.decode('{\"id\":' .. i .. '}') redis.call('EXISTS', job.id) end"
# An entry cache of this size leaves a script the smallest memory limit, 64 MiB, on every machine.
SMALLEST_MEMORY_LIMIT = "limits.entry-cache=1024gb"


def stored(body: str, keys: str) -> str:
    return f"return redis.call('RPUSH', {keys}[1], cjson.encode({{pcall(function() {body} end)}}))"


def load_functions(client: redis.Redis) -> None:
    client.function_load("#!lua name=observations\n" + "\n".join(
        f"redis.register_function('observe{number}', function(KEYS) {stored(body, 'KEYS')} end)"
        for number, body in enumerate(OBSERVATIONS.values())))


def observe(client: redis.Redis) -> None:
    """Appends each observation to a list: by scripts and functions, in one transaction and in one pipeline."""
    client.sadd("members", *range(100))
    # Feature version 14 still counts the removed TTL in INFO, unless the replica has loaded a snapshot since.
    client.set("session", "a", ex=3600)
    client.set("session", "b")
    for is_transaction in (True, False):
        with client.pipeline(transaction=is_transaction) as pipeline:
            for number, (name, body) in enumerate(OBSERVATIONS.items()):
                pipeline.eval(stored(body, "KEYS"), 1, name)
                pipeline.fcall(f"observe{number}", 1, name)
            pipeline.execute()


def bisect(passes: Callable[[int], bool], high: int) -> None:
    low = 1
    assert passes(low) and not passes(high)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if passes(middle) else (low, middle)


def approach_limits(client: redis.Redis) -> None:
    """Logs the largest script that each limit admits and the smallest that it aborts. The admitted ones leave their counts in a list."""
    def approach(name: str, body: str, high: int, error: str) -> None:
        def passes(count: int) -> bool:
            try:
                client.eval(f"redis.call('RPUSH', KEYS[1], ARGV[1]) {body}", 1, name, count)
            except redis.ResponseError as abort:
                assert error in str(abort), abort
                return False
            return True

        bisect(passes, high)

    approach("concatenation", CONCATENATION, 1 << 12, "memory limit")
    usual = client.config_get("script-work-limit")["script-work-limit"]
    client.config_set("script-work-limit", 1_000_000)
    approach("work", WORK, 1 << 15, "script-work-limit")
    client.config_set("script-work-limit", usual)
