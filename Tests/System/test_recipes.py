"""Common Redis recipes keep their invariants under concurrency: on redis-server, through a follower and through a proxy.

Comparing single replies misses state that Redis has per command and Martlet could share within a log entry, such as clocks and
random seeds. Windows and TTLs are an hour long unless expiry is the subject, so no result depends on the machine's speed.
"""
import collections
import contextlib
import itertools
import time

import harness
import proxies
import pytest
from crowds import MODES, SIZE, Crowd
from followers import follower_port

SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards=1", "cluster.balance=false", "journal.segment-size=4mb")
COUNT = 10
TOTAL = SIZE * COUNT
LIMIT = 100
HOUR = 3600
NOW = "local time = redis.call('TIME') local now = time[1] * 1e6 + time[2] "
RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"

in_all_modes = pytest.mark.parametrize("mode", MODES)


@pytest.fixture(scope="module")
def ports():
    with contextlib.ExitStack() as stack:
        redis_port, _ = stack.enter_context(harness.redis_server())
        nodes = stack.enter_context(harness.cluster(3, SETTINGS))
        yield {"redis": redis_port, "follower": follower_port(nodes), "proxy": stack.enter_context(proxies.running(nodes)).port}


@pytest.fixture(scope="module")
def open_crowds():
    made = {}
    yield made
    for one in made.values():
        one.close()


@pytest.fixture(params=["redis", "follower", "proxy"])
def crowd(request, ports, open_crowds):
    """Connections are reused, unless a failed test may have left replies unread."""
    target, failures = request.param, request.session.testsfailed
    if target not in open_crowds:
        open_crowds[target] = Crowd(ports[target])
    open_crowds[target]("FLUSHDB")
    yield open_crowds[target]
    if request.session.testsfailed > failures:
        open_crowds.pop(target).close()


def script(crowd, text, *keys):
    """Loads a script, and returns a function from its arguments to its command."""
    digest = crowd("SCRIPT", "LOAD", text)
    return lambda *arguments: ["EVALSHA", digest, len(keys), *keys, *arguments]


def flat(batches):
    return [item for batch in batches for item in batch]


def names():
    """What Crowd.batches passes to its command."""
    return [f"{client}:{step}" for client in range(SIZE) for step in range(COUNT)]


def assert_unique(values, count=TOTAL):
    assert len(values) == count
    assert len(set(values)) == count


def assert_increasing(values):
    assert not [pair for pair in itertools.pairwise(values) if pair[0] >= pair[1]][:3]


def assert_in_each_clients_order(jobs):
    assert sorted(jobs, key=lambda name: int(name.split(":")[0])) == names()


def drain(client, command, mode="one by one"):
    """Takes jobs until there are none."""
    taken = []
    while all(replies := client.batch([command] * 3, mode)):
        taken += replies
    return taken + [reply for reply in replies if reply]


# Rate limiters

SLIDING_LOG = NOW + """
    redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[2] * 1e6)
    if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[1]) then return 0 end
    redis.call('ZADD', KEYS[1], now, MEMBER)
    redis.call('EXPIRE', KEYS[1], ARGV[2])
    return 1"""
# ARGV: the burst, and the seconds that one request takes to be forgotten.
TOKEN_BUCKET = NOW + """
    local state = redis.call('HMGET', KEYS[1], 'tokens', 'at')
    local tokens = math.min(ARGV[1], (state[1] or ARGV[1]) + (now - (state[2] or now)) / (ARGV[2] * 1e6))
    if tokens < 1 then return 0 end
    redis.call('HSET', KEYS[1], 'tokens', tokens - 1, 'at', now)
    return 1"""
GCRA = NOW + """
    local arrival = math.max(redis.call('GET', KEYS[1]) or 0, now) + ARGV[2] * 1e6
    if arrival - now > ARGV[1] * ARGV[2] * 1e6 then return 0 end
    redis.call('SET', KEYS[1], arrival, 'PX', math.ceil((arrival - now) / 1000) + 1)
    return 1"""
LIMITERS = {
    "fixed window": """
        local count = redis.call('INCR', KEYS[1])
        if count == 1 then redis.call('EXPIRE', KEYS[1], ARGV[2]) end
        return count <= tonumber(ARGV[1]) and 1 or 0""",
    "sliding log of times": SLIDING_LOG.replace("MEMBER", "time[1] .. '.' .. time[2]"),
    "sliding log of random members": SLIDING_LOG.replace("MEMBER", "time[1] .. ':' .. math.random() .. math.random()"),
    "token bucket": TOKEN_BUCKET,
    "GCRA": GCRA,
}


@in_all_modes
@pytest.mark.parametrize("limiter", LIMITERS)
def test_limiter_admits_exactly_its_limit(crowd, limiter, mode):
    attempt = script(crowd, LIMITERS[limiter], "limiter")
    assert sum(crowd.replies(COUNT, lambda _: attempt(LIMIT, HOUR), mode)) == LIMIT


@pytest.mark.parametrize("limiter", ["token bucket", "GCRA"])
def test_limiter_refills_no_faster_than_real_time(crowd, limiter):
    attempt, interval = script(crowd, LIMITERS[limiter], "limiter"), 0.01
    begin = time.time()
    admitted = sum(crowd.replies(4 * COUNT, lambda _: attempt(5, interval), "pipeline"))
    # The bound grows with the elapsed time, so a slow machine cannot exceed it.
    assert 5 <= admitted <= 5 + (time.time() - begin) / interval + 1
    harness.wait_until(lambda: crowd(*attempt(5, interval)), 5, "the limiter refills")


def test_fixed_window_in_a_transaction_counts_each_request(crowd):
    batches = crowd.each(lambda client: [client.transaction(["INCR", "window"], ["EXPIRE", "window", HOUR, "NX"]) for _ in range(COUNT)])
    assert sorted(flat(batches)) == [[count, int(count == 1)] for count in range(1, TOTAL + 1)]


# Locks and semaphores

@in_all_modes
def test_each_lock_has_one_owner_who_alone_releases_it(crowd, mode):
    def key(name):
        return "lock:" + name.split(":")[1]

    acquired = crowd.replies(COUNT, lambda name: ["SET", key(name), name, "NX", "EX", HOUR], mode)
    assert sorted(key(name) for name, reply in zip(names(), acquired, strict=True) if reply) == [f"lock:{step}" for step in range(COUNT)]
    assert crowd.replies(COUNT, lambda name: ["EVAL", RELEASE, 1, key(name), name], mode) == [int(bool(reply)) for reply in acquired]


def test_lock_protects_a_read_and_a_write_and_its_fencing_tokens_rise(crowd):
    acquire = script(crowd, "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'EX', ARGV[2]) and redis.call('INCR', KEYS[2])", "lock", "fence")

    def increment(client):
        while not (token := client(*acquire(client.number, HOUR))):
            client("BLPOP", "released", 1)
        value = int(client("GET", "value") or 0) + 1
        assert client.pipeline([["SET", "value", value], ["EVAL", RELEASE, 1, "lock", client.number], ["RPUSH", "released", 1]])[1] == 1
        return token, value

    assert sorted(crowd.each(increment)) == [(count, count) for count in range(1, SIZE + 1)]


def test_expired_lock_goes_to_one_client(crowd):
    assert crowd("SET", "lock", "crashed", "PX", 50)

    def compete(client):
        wins = 0
        while True:
            *attempts, owner = client.pipeline([["SET", "lock", client.number, "NX", "EX", HOUR]] * 3 + [["GET", "lock"]])
            wins += attempts.count("OK")
            if owner not in ("crashed", None):
                return wins, int(owner)

    results = crowd.each(compete)
    winner = int(crowd("GET", "lock"))
    assert results == [(int(number == winner), winner) for number in range(SIZE)]


@in_all_modes
def test_semaphore_ranked_by_time_has_its_number_of_holders(crowd, mode):
    acquire = script(crowd, NOW + """
        redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[3] * 1e6)
        redis.call('ZADD', KEYS[1], now, ARGV[1])
        if redis.call('ZRANK', KEYS[1], ARGV[1]) < tonumber(ARGV[2]) then return ARGV[1] end
        redis.call('ZREM', KEYS[1], ARGV[1])""", "semaphore")
    # Tokens fall, so a later client would outrank a holder that has the same time.
    holders = [token for token in crowd.replies(COUNT, lambda name: acquire(f"{COUNT - 1 - int(name.split(':')[1])}:{name}", 3, HOUR), mode) if token]
    assert len(holders) == 3 and sorted(holders) == sorted(crowd("ZRANGE", "semaphore", 0, -1))


def test_semaphore_of_list_tokens_lends_each_to_one_client(crowd):
    crowd("RPUSH", "tokens", "a", "b", "c")

    def borrow(client):
        _, token = client("BLPOP", "tokens", 0)
        holders = client("INCR", f"holders:{token}")
        client.pipeline([["DECR", f"holders:{token}"], ["RPUSH", "tokens", token]])
        return holders

    assert crowd.each(borrow) == [1] * SIZE
    assert sorted(crowd("LRANGE", "tokens", 0, -1)) == ["a", "b", "c"]


def test_optimistic_lock_sells_no_more_than_the_stock(crowd):
    crowd("SET", "stock", 5)

    def buy(client):
        while stock := int(client.pipeline([["WATCH", "stock"], ["GET", "stock"]])[1]):
            if client.transaction(["SET", "stock", stock - 1]):
                return stock
        client("UNWATCH")
        return 0

    assert sorted(filter(None, crowd.each(buy))) == [1, 2, 3, 4, 5]


# Queues

@in_all_modes
def test_delayed_queue_delivers_each_due_job_once_and_no_other(crowd, mode):
    # The time keeps equal payloads apart.
    schedule = script(crowd, NOW + "return redis.call('ZADD', KEYS[1], now + ARGV[1] * 1e6, ARGV[2] .. '@' .. time[1] .. '.' .. time[2])", "delayed")
    take = script(crowd, NOW + """
        local job = redis.call('ZRANGEBYSCORE', KEYS[1], 0, now, 'LIMIT', 0, 1)[1]
        if job then redis.call('ZREM', KEYS[1], job) end
        return job""", "delayed")
    crowd.batches(COUNT, lambda name: schedule(0, "due") if name[-1] in "02468" else schedule(HOUR, "later"), mode)
    jobs = flat(crowd.each(lambda client: drain(client, take(), mode)))
    assert_unique(jobs, TOTAL // 2)
    assert {job.split("@")[0] for job in jobs} == {"due"} and crowd("ZCARD", "delayed") == TOTAL // 2


@in_all_modes
def test_priority_queue_is_first_in_first_out_within_a_priority(crowd, mode):
    push = script(crowd, NOW + """
        redis.call('ZADD', KEYS[1], now + ARGV[1] * 1e12, ARGV[2])
        return redis.call('RPUSH', KEYS[2] .. ARGV[1], ARGV[2])""", "queue", "arrivals:")
    crowd.batches(COUNT, lambda name: push(int(name[-1]) % 2, name[::-1]), mode)
    arrivals = crowd("LRANGE", "arrivals:0", 0, -1) + crowd("LRANGE", "arrivals:1", 0, -1)
    assert_unique(arrivals)
    batches = crowd.batches(COUNT, lambda _: ["ZPOPMIN", "queue"], mode)
    assert [job for job, _ in sorted(flat(batches), key=lambda popped: float(popped[1]))] == arrivals
    for batch in batches:
        assert_increasing([float(score) for _, score in batch])


@in_all_modes
def test_reliable_queue_moves_each_job_to_one_worker(crowd, mode):
    def work(client):
        client.batch([["LPUSH", "jobs", f"{client.number}:{step}"] for step in range(COUNT)], mode)
        # Blocking commands return at once inside a transaction, but this client's own jobs cover its share.
        return client.batch([["BLMOVE", "jobs", "processing", "RIGHT", "RIGHT", 0]] * COUNT, mode)

    batches = crowd.each(work)
    assert_unique(flat(batches))
    assert_in_each_clients_order(crowd("LRANGE", "processing", 0, -1))
    assert flat(crowd.each(lambda client: client.batch([["LREM", "processing", 1, job] for job in batches[client.number]], mode))) == [1] * TOTAL
    assert crowd("EXISTS", "jobs", "processing") == 0


def test_blocked_worker_is_served_before_the_next_command_of_a_pipeline(crowd):
    def work(client):
        if client.number:
            return client("BLPOP", "jobs", 0)[1]
        # A job that no worker takes is taken back, until all workers have one.
        delivered = []
        while len(delivered) < SIZE - 1:
            jobs = [str(job) for job in itertools.islice(numbers, COUNT)]
            replies = client.pipeline([command for job in jobs for command in (["RPUSH", "jobs", job], ["LPOP", "jobs"])])
            delivered += [job for job, taken_back in zip(jobs, replies[1::2], strict=True) if taken_back is None]
            assert time.monotonic() < deadline, "the workers get no jobs"
        return delivered

    numbers, deadline = itertools.count(), time.monotonic() + 30
    delivered, *received = crowd.each(work)
    assert sorted(delivered) == sorted(received)


@in_all_modes
def test_consumer_group_delivers_each_entry_once_and_one_worker_claims_it(crowd, mode):
    crowd("XGROUP", "CREATE", "jobs", "workers", 0, "MKSTREAM")
    added = crowd.replies(COUNT, lambda name: ["XADD", "jobs", "*", "job", name], mode)
    read = crowd.replies(COUNT, lambda name: ["XREADGROUP", "GROUP", "workers", name.split(":")[0], "COUNT", 1, "STREAMS", "jobs", ">"], mode)
    assert sorted(entry for [[_, [[entry, _]]]] in read) == sorted(added)
    abandoned = added[:COUNT]
    crowd("XCLAIM", "jobs", "workers", "crashed", 0, *abandoned, "IDLE", 2000 * HOUR)
    claimed = crowd.replies(COUNT, lambda name: ["XCLAIM", "jobs", "workers", name, 1000 * HOUR, abandoned[int(name[-1])], "JUSTID"], mode)
    assert sorted(flat(claimed)) == sorted(abandoned)
    assert crowd("XACK", "jobs", "workers", *added) == TOTAL


# Unique IDs and random draws

ORDERED_IDS = {
    "counter": ["INCR", "id"],
    "time": ["EVAL", NOW + "redis.call('SET', KEYS[1], now) return now", 1, "id"],
    "time without a write": ["EVAL", NOW + "redis.call('EXISTS', KEYS[1]) return now", 1, "id"],
    "milliseconds and a sequence": ["EVAL", NOW + """
        local millisecond = math.floor(now / 1000) - 1.7e12
        return millisecond * 4096 + redis.call('HINCRBY', KEYS[1], millisecond, 1)""", 1, "id"],
    "stream": ["XADD", "id", "MAXLEN", 0, "*", "n", 1],
    "stream in a script": ["EVAL", "return redis.call('XADD', KEYS[1], '*', 'n', 1)", 1, "id"],
}
RANDOM_ID = "return math.random(1e9) .. ':' .. math.random(1e9)"
DRAW_SIX = "return {" + "redis.call('SRANDMEMBER', KEYS[1]), " * 6 + "}"
# Each has at least 10^14 outcomes, so equal replies mean equal seeds.
RANDOM_DRAWS = {
    "math.random": ["EVAL", RANDOM_ID, 1, "set"],
    "math.random in a read-only script": ["EVAL_RO", RANDOM_ID, 1, "set"],
    "SRANDMEMBER": ["SRANDMEMBER", "set", -6],
    "SRANDMEMBER in a script": ["EVAL", DRAW_SIX, 1, "set"],
    "HRANDFIELD": ["HRANDFIELD", "hash", -6],
    "ZRANDMEMBER": ["ZRANDMEMBER", "zset", -6],
}


@in_all_modes
@pytest.mark.parametrize("source", ORDERED_IDS)
def test_ids_are_unique_and_rise_on_each_connection(crowd, source, mode):
    batches = crowd.batches(COUNT, lambda _: ORDERED_IDS[source], mode)
    assert_unique(flat(batches))
    for batch in batches:
        assert_increasing([tuple(map(int, str(one).split("-"))) for one in batch])


@pytest.mark.parametrize("mode", MODES[1:])
@pytest.mark.parametrize("source", RANDOM_DRAWS)
def test_random_draws_are_independent(crowd, source, mode):
    pairs = [word for number in range(500) for word in (number, number)]
    for command in (["SADD", "set", *pairs], ["HSET", "hash", *pairs], ["ZADD", "zset", *pairs]):
        crowd(*command)
    # The writes put the transactions into the log, and the pipelined reads right behind an entry.
    commands = [RANDOM_DRAWS[source]] * 4 + [["INCR", "draws"]]
    replies = flat(crowd.each(lambda client: client.batch(commands * 4, mode)))
    assert_unique([str(reply) for reply in replies if not isinstance(reply, int)], SIZE * 16)


def test_time_outside_scripts_has_microseconds(crowd):
    batches = crowd.each(lambda client: [tuple(map(int, client("TIME"))) for _ in range(COUNT)])
    for batch in batches:
        assert_increasing(batch)
    assert any(microseconds % 1000 for _, microseconds in flat(batches))


# Sessions

@in_all_modes
def test_session_keeps_concurrent_fields_and_its_ttl(crowd, mode):
    crowd("HSET", "session", "user", "ann")
    crowd("EXPIRE", "session", HOUR)

    def visit(client):
        commands = [command for step in range(COUNT // 2) for command in (["HSET", "session", client.number, step], ["HGET", "session", client.number])]
        return client.batch(commands, mode)[1::2]

    assert crowd.each(visit) == [[str(step) for step in range(COUNT // 2)]] * SIZE
    assert crowd("HLEN", "session") == SIZE + 1 and 0 < crowd("TTL", "session") <= HOUR


@in_all_modes
def test_refresh_does_not_revive_a_session_after_logout(crowd, mode):
    crowd("SET", "session", "ann", "EX", HOUR)
    refresh = [["SET", "session", "ann", "XX", "EX", HOUR], ["GETEX", "session", "EX", HOUR]] * (COUNT // 2)
    batches = crowd.each(lambda client: client.batch(refresh if client.number else [*refresh[:2], ["GETDEL", "session"]], mode))
    assert batches[0] == ["OK", "ann", "ann"] and crowd("EXISTS", "session") == 0
    for batch in batches:
        assert batch == sorted(batch, key=lambda reply: reply is None)


@in_all_modes
def test_one_time_token_is_redeemed_once(crowd, mode):
    crowd("MSET", *[word for step in range(COUNT) for word in (f"token:{step}", step)])
    redeemed = crowd.replies(COUNT, lambda name: ["GETDEL", f"token:{name[-1]}"], mode)
    assert sorted(filter(None, redeemed)) == [str(step) for step in range(COUNT)]


@in_all_modes
def test_user_keeps_only_the_newest_sessions(crowd, mode):
    login = script(crowd, NOW + """
        redis.call('ZADD', KEYS[1], now, ARGV[1])
        redis.call('ZREMRANGEBYRANK', KEYS[1], 0, -4)
        redis.call('RPUSH', KEYS[2], ARGV[1])
        return redis.call('ZSCORE', KEYS[1], ARGV[1]) and 1 or 0""", "sessions", "logins")
    # Names fall, so a new session would be the one to go among equal times.
    assert crowd.replies(COUNT, lambda name: login(f"{COUNT - 1 - int(name[-1])}:{name}"), mode) == [1] * TOTAL
    assert crowd("ZRANGE", "sessions", 0, -1) == crowd("LRANGE", "logins", -3, -1)


# Cache stampede guards

def test_one_client_computes_a_missing_value_while_the_others_wait(crowd):
    def fetch(client):
        while (value := client("GET", "value")) is None:
            if client("SET", "lease", client.number, "NX", "EX", HOUR):
                if client("GET", "value") is None:
                    client("SET", "value", client("INCR", "computations"), "EX", HOUR)
                assert client("EVAL", RELEASE, 1, "lease", client.number) == 1
            time.sleep(0.005)
        return value

    assert crowd.each(fetch) == ["1"] * SIZE and crowd("GET", "computations") == "1"


@in_all_modes
def test_one_client_refreshes_a_stale_value_while_all_are_served(crowd, mode):
    crowd("HSET", "entry", "value", "old", "fresh until", 1)
    fetch = script(crowd, NOW + """
        local entry = redis.call('HMGET', KEYS[1], 'value', 'fresh until')
        if tonumber(entry[2]) > now then return entry[1] end
        redis.call('HSET', KEYS[1], 'fresh until', now + ARGV[1] * 1e6)
        return entry[1] .. ', refresh it'""", "entry")
    assert collections.Counter(crowd.replies(COUNT, lambda _: fetch(HOUR), mode)) == {"old": TOTAL - 1, "old, refresh it": 1}


@in_all_modes
def test_jitter_spreads_the_expiry_of_entries_filled_together(crowd, mode):
    fill = script(crowd, "local ttl = ARGV[2] + math.random(10) redis.call('SET', ARGV[1], 1, 'EX', ttl) return ttl")
    counts = collections.Counter(crowd.replies(COUNT, lambda name: fill(name, HOUR), mode))
    # Independent draws violate this less than once in 10^10 runs.
    assert len(counts) == 10 and max(counts.values()) < TOTAL // 5 + 5
