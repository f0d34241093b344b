"""A backlog that reaches maxmemory stops its producers only. Workers and other clients use a reserve above the limit."""
import contextlib
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import harness
import proxies
import pytest
from harness import wait_until
from messages import Client, connect
from pipelines import leader_of
from test_spread import spread

SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards=4", "cluster.shards-per-node=0", "raft.state-check=1s")
LIMIT = 4 << 20
RESERVE = LIMIT // 2
# Limits are approximate. This is far less than the distance between two of them.
SLACK = RESERVE // 8
JOB = "j" * (16 << 10)
NUMBERS = itertools.count()

ENQUEUE = "redis.call('HSET', KEYS[2], 'job', ARGV[1]) return redis.call('LPUSH', KEYS[1], ARGV[1])"
# Like Dramatiq's, it writes before it shows that it is a worker's.
FETCH = "redis.call('SET', KEYS[2], ARGV[1]) return redis.call('RPOP', KEYS[1])"
REQUEUE = "for i = 1, ARGV[2] do redis.call('LPUSH', KEYS[1], ARGV[1]) end redis.call('RPOP', KEYS[1]) return 1"
# Like Sidekiq's and Huey's.
TAKE_DUE = "local due = redis.call('ZRANGE', KEYS[1], 0, -1) redis.call('ZREMRANGEBYRANK', KEYS[1], 0, -1) return due"
SET = "return redis.call('SET', KEYS[1], ARGV[1])"
DUE_TIME = 1_800_000_000


def is_error(reply):
    return isinstance(reply, str) and reply.startswith("-")


def accepted(client, *words):
    reply = client.ask(*words)
    assert not is_error(reply), f"{words[0]} {words[1]}: {reply}"
    return reply


def refused(client, *words):
    reply = client.ask(*words)
    assert str(reply).startswith("-OOM"), f"{words[0]} {words[1]}: {str(reply)[:100]}"


def push(key="jobs"):
    return "LPUSH", key, JOB


def session():
    return "SET", f"session:{next(NUMBERS)}", JOB


def bookkeeping():
    return "HSET", "running", next(NUMBERS), JOB


def transaction(client, *commands):
    client.ok("MULTI")
    assert [client.ask(*words) for words in commands] == ["QUEUED"] * len(commands)
    return client.ask("EXEC")


def fill(client, write, level, gauge="used_memory"):
    """Repeats a write until it is refused at `level`, and returns how often it was accepted."""
    count = 0

    def is_full():
        nonlocal count
        while not is_error(reply := client.ask(*write())):
            count += 1
            assert count * len(JOB) < level + SLACK, f"{write()[:2]} is never refused"
        assert reply.startswith("-OOM"), reply
        # Deleted values count for a moment longer, and so does another node's older report.
        return client.info(gauge) > level - SLACK

    wait_until(is_full, 2, lambda: f"{write()[:2]} is accepted up to {level} bytes, not {client.info(gauge)}")
    assert client.info(gauge) < level + SLACK, f"{write()[:2]} is accepted beyond {level} bytes"
    return count


def exceed(client, write=session):
    """Goes so far beyond a limit that no later request can find room below it."""
    for _ in range(SLACK // len(JOB)):
        wait_until(lambda: not is_error(client.ask(*write())), 2, lambda: f"the reserve admits {write()[:2]}: {client.ask(*write())}")


def fill_queue(client, key="jobs", gauge="used_memory"):
    count = fill(client, lambda: push(key), LIMIT, gauge)
    exceed(client)
    return count


def check_others_go_on(client):
    number = next(NUMBERS)
    accepted(client, *session())
    assert accepted(client, "LOCK.ACQUIRE", f"lock:{number}", "owner", "PX", 60_000)
    assert accepted(client, "RATE.LIMIT", f"limit:{number}", 10, 60_000)[0] == 1


def check_drains(client, count, key="jobs"):
    """Takes every job as a reliable worker does. Then producers are admitted again."""
    for _ in range(count):
        assert accepted(client, "LMOVE", key, f"{{{key}}}:active", "RIGHT", "LEFT") == JOB
        assert accepted(client, "LPOP", f"{{{key}}}:active") == JOB
    assert client.ask("LLEN", key) == 0
    wait_until(lambda: client.ask(*push(key)) == 1, 5, "a producer is admitted again")


def check_replicas_are_equal(nodes):
    def sizes():
        reports = [json.loads(harness.admin(node, "/topology")[1]) for node in nodes.nodes]
        return {tuple((shard["id"], shard["keys"]) for shard in report["shards"]) for report in reports}

    wait_until(lambda: len(sizes()) == 1, 10, lambda: f"all nodes have the same keys: {sizes()}")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(nodes, node["number"])) for node in nodes.nodes]
        # A check may be under way, so each shard gets two.
        goals = [client.info("martlet_state_checks") + 2 * client.info("martlet_groups_hosted") for client in clients]

        def are_checked():
            # Only shards that change are compared.
            for database in range(0, 16, 4):
                clients[0].ok("SELECT", database)
                clients[0].ask("DEL", "absent")
            return all(client.info("martlet_state_checks") >= goal for client, goal in zip(clients, goals, strict=True))

        wait_until(are_checked, 10, "replicas compare their checksums")
        assert [client.info("martlet_state_differences") for client in clients] == [0] * len(clients)


def configure(nodes, *words):
    with connect(nodes, 1) as client:
        client.ok("CONFIG", "SET", *words)
    nodes.wait_reported()


@contextlib.contextmanager
def limited_cluster(count=3):
    with harness.cluster(count, SETTINGS) as nodes:
        nodes.hold_leaders()
        configure(nodes, "maxmemory", LIMIT)
        yield nodes


def follower_of(nodes):
    return leader_of(nodes) % 3 + 1


@pytest.fixture(scope="module")
def shared():
    with limited_cluster() as nodes:
        yield nodes


@pytest.fixture
def nodes(shared):
    with connect(shared, 1) as client:
        client.ok("FLUSHALL")
        wait_until(lambda: client.info("used_memory") < SLACK, 10, "the memory is free")
    configure(shared, "maxmemory", LIMIT, "maxmemory-databases", "")
    return shared


@pytest.fixture
def client(nodes):
    with connect(nodes, follower_of(nodes)) as client:
        yield client


def test_without_a_long_queue_only_jobs_that_move_use_the_reserve():
    # A new node, because a reserve outlasts its queue.
    with limited_cluster(1) as nodes, connect(nodes, 1) as client:
        accepted(client, "LPUSH", "short", *range(127))
        accepted(client, "ZADD", "scores", *(word for number in range(200) for word in (number, number)))
        for _ in range(200):
            accepted(client, "XADD", "no-group", "*", "field", "value")
        fill(client, session, LIMIT)
        configure(nodes, "maxmemory", LIMIT - SLACK)
        for words in (session(), push("short"), bookkeeping(), ("LOCK.ACQUIRE", "lock", "owner", "PX", 1000),
                      ("EVAL", FETCH, 2, "short", "heartbeat", JOB)):
            refused(client, *words)
        accepted(client, "XGROUP", "CREATE", "new", "workers", 0, "MKSTREAM")
        accepted(client, "LMOVE", "short", "active", "RIGHT", "LEFT")


def test_without_a_long_queue_a_popped_job_may_be_pushed(nodes, client):
    accepted(client, "RPUSH", "later", "first", "second")
    fill(client, session, LIMIT)
    configure(nodes, "maxmemory", LIMIT - SLACK)
    refused(client, "RPUSH", "ready", "new")
    accepted(client, "RPUSH", "ready", accepted(client, "LPOP", "later"))
    job = accepted(client, "LPOP", "later")
    assert transaction(client, ("SADD", "known", "ready"), ("RPUSH", "ready", job)) == [1, 2]
    with connect(nodes, follower_of(nodes)) as other:
        refused(other, "RPUSH", "ready", "new")


@pytest.mark.parametrize("entry", ["leader", "follower", "proxy"])
def test_each_class_of_writes_has_its_limit(nodes, entry):
    with contextlib.ExitStack() as stack:
        if entry == "proxy":
            port = stack.enter_context(proxies.running(nodes)).port
        else:
            port = nodes.nodes[(leader_of(nodes) if entry == "leader" else follower_of(nodes)) - 1]["plain_port"]
        client, other = stack.enter_context(Client(port)), stack.enter_context(Client(port))
        count = fill_queue(client)
        refused(client, *push())
        accepted(client, *push(f"short:{entry}"))
        for database in (0, 1, 15):
            other.ok("SELECT", database)
            check_others_go_on(other)

        fill(client, session, LIMIT + RESERVE // 2)
        exceed(client, bookkeeping)
        refused(client, *session())
        refused(client, "EVAL", SET, 1, *session()[1:])
        check_others_go_on(other)
        accepted(client, "ZADD", "started", DUE_TIME, "id")
        assert accepted(client, "EVAL", FETCH, 2, "jobs", "session:heartbeat", "now") == JOB
        assert accepted(client, "BRPOPLPUSH", "jobs", "taken", 1) == JOB

        # No prefix takes more than it leaves.
        fill(client, bookkeeping, LIMIT + 3 * RESERVE // 4)
        accepted(client, "SET", "result", JOB)
        client.ask("DEL", "running")
        wait_until(lambda: not is_error(client.ask(*bookkeeping())), 5, "workers have room again")
        check_drains(client, count - 2)


def test_records_that_are_removed_again_use_up_no_share(client):
    fill_queue(client)
    fill(client, session, LIMIT + RESERVE // 2)
    exceed(client, lambda: ("SET", f"other:{next(NUMBERS)}", JOB))
    for number in range(2 * RESERVE // len(JOB)):
        wait_until(lambda number=number: not is_error(client.ask("HSET", "running", number, JOB)), 2, "a worker records its job")
        assert client.ask("HDEL", "running", number) == 1


def test_a_sorted_set_of_jobs_is_a_backlog(nodes, client):
    def schedule():
        # Until its next count, a node judges a write by its size, and such a member takes 1.4 times its own. Naming it twice
        # keeps a burst from passing the limit by an amount that depends on the machine's speed.
        number = next(NUMBERS)
        return "ZADD", "postponed", *(DUE_TIME + number, f"{number}{JOB}") * 2

    fill(client, schedule, LIMIT + RESERVE // 2)
    exceed(client)
    refused(client, *schedule())
    refused(client, "EVAL", "return redis.call('ZADD', KEYS[1], 1, 'id')", 1, "postponed")
    check_others_go_on(client)
    accepted(client, "XGROUP", "CREATE", "ready", "workers", 0, "MKSTREAM")
    # What the scheduler frees in one key and takes in another is no room for producers.
    with connect(nodes, follower_of(nodes)) as scheduler:
        while job := accepted(scheduler, "ZPOPMIN", "postponed"):
            accepted(scheduler, "XADD", "ready", "*", "job", job[0])
            client.ask(*schedule())
            assert client.info("used_memory") < LIMIT + 3 * RESERVE // 4


def test_jobs_that_move_all_at_once_stop_no_other_client(nodes, client):
    """As Laravel's due jobs do. Until the sorted set has been freed, the jobs count twice."""
    move = """local due = redis.call('ZRANGE', KEYS[1], 0, -1)
              redis.call('ZREMRANGEBYRANK', KEYS[1], 0, -1)
              for _, job in ipairs(due) do redis.call('RPUSH', KEYS[2], job) end"""
    while not is_error(client.ask("ZADD", "postponed", DUE_TIME, f"{next(NUMBERS)}{JOB[:9000]}")):
        pass
    with connect(nodes, follower_of(nodes)) as worker, ThreadPoolExecutor() as pool:
        moved = pool.submit(accepted, worker, "EVAL", move, 2, "postponed", "jobs")
        rounds_after = 20
        while rounds_after:
            rounds_after -= moved.done()
            accepted(client, "SET", f"session:{next(NUMBERS)}", "user")
        moved.result()


def check_results_take_the_place_of_their_jobs(client):
    def enqueue(number):
        return transaction(client, ("SET", f"job:{number}", JOB), ("ZADD", "app:orders", DUE_TIME + number, number))

    def is_full():
        while not is_error(enqueue(next(NUMBERS))):
            assert client.info("used_memory") < LIMIT + RESERVE // 2 + SLACK
        return client.info("used_memory") > LIMIT + RESERVE // 2 - SLACK

    wait_until(is_full, 10, "producers have used the first half")
    for number in client.ask("ZRANGE", "app:orders", 0, -1):
        assert transaction(client, ("SET", f"result:{number}", JOB), ("ZREM", "app:orders", number), ("DEL", f"job:{number}")) == ["OK", 1, 1]


def test_results_may_take_the_place_of_their_jobs(client):
    check_results_take_the_place_of_their_jobs(client)


def test_a_few_large_jobs_are_a_long_queue(client):
    accepted(client, "LPUSH", "videos", *[JOB * 16] * 5)
    fill(client, session, LIMIT + RESERVE // 2)
    client.ask("DEL", *client.ask("KEYS", "session:*")[:2 * SLACK // len(JOB)])
    wait_until(lambda: not is_error(client.ask(*session())), 5, "other writes have room again")
    refused(client, *push("videos"))


def test_a_stream_with_a_group_drains(client):
    add = ("XADD", "events", "*", "job", JOB)
    client.ok("XGROUP", "CREATE", "events", "workers", 0, "MKSTREAM")
    count = fill(client, lambda: add, LIMIT)
    exceed(client)
    refused(client, *add)
    fill(client, session, LIMIT + RESERVE // 2)
    exceed(client, bookkeeping)
    accepted(client, "XGROUP", "CREATE", "events", "late", 0)
    entries = accepted(client, "XREADGROUP", "GROUP", "late", "me", "STREAMS", "events", ">")[0][1]
    assert accepted(client, "XACK", "events", "late", *(entry[0] for entry in entries)) == count


def test_a_queue_counts_while_it_is_short_and_after_it_is_empty():
    with limited_cluster(1) as nodes, connect(nodes, 1) as client:
        accepted(client, "LPUSH", "jobs", *range(128))
        fill(client, session, LIMIT + RESERVE // 2)
        for count in (127, 1):
            with connect(nodes, 1) as worker:
                assert len(worker.ask("RPOP", "jobs", count)) == count
            nodes.wait_reported()
            exceed(client, bookkeeping)
            client.ask("DEL", "running")


def test_a_transaction_is_judged_at_exec(client):
    count = fill_queue(client)
    reply = transaction(client, ("HSET", "rq:job:1", "data", JOB), push())
    assert str(reply).startswith("-OOM"), reply
    assert (client.ask("EXISTS", "rq:job:1"), client.ask("LLEN", "jobs")) == (0, count)
    # Rolling back only the script would leave the marker without its job.
    reply = transaction(client, ("SET", "enqueued", 1), ("EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB))
    assert str(reply).startswith("-OOM") and client.ask("EXISTS", "enqueued") == 0, reply
    reply = transaction(client, ("ONCE", "job:1", "PX", 60_000), ("EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB))
    assert str(reply).startswith("-OOM") and client.ask("EXISTS", "job:1") == 0, reply
    assert transaction(client, session(), ("INCR", "visits")) == ["OK", 1]
    # As taskiq's worker does after each batch.
    locked = ("SET", "session:lock", "token", "NX"), ("EVAL", "redis.call('INCR', 'runs') return redis.call('DEL', KEYS[1])", 1, "session:lock")
    assert transaction(client, *locked) == ["OK", 1]
    fill(client, session, LIMIT + RESERVE // 2)
    exceed(client, bookkeeping)
    assert str(transaction(client, *locked)).startswith("-OOM")
    assert transaction(client, ("ZADD", "started", 1, "tag"), bookkeeping()) == [1, 1]


@pytest.mark.parametrize("has_backlog", [False, True])
@pytest.mark.parametrize("call", [("FCALL", "push"), ("EVAL", "#!lua\nreturn redis.call('LPUSH', KEYS[1], ARGV[1])")], ids=["function", "shebang"])
def test_a_transaction_with_a_declared_script_is_whole(client, has_backlog, call):
    accepted(client, "FUNCTION", "LOAD", "REPLACE",
             "#!lua name=jobs\nredis.register_function('push', function(keys, args) return redis.call('LPUSH', keys[1], args[1]) end)")
    accepted(client, "RPUSH", "processing", "job")
    if has_backlog:
        fill_queue(client)
    else:
        fill(client, session, LIMIT)
        client.ok("CONFIG", "SET", "maxmemory", LIMIT // 2)
        wait_until(lambda: is_error(client.ask("SET", "small", 1)), 10, "the memory is full")
    client.ok("MULTI")
    queued = [client.ask("LREM", "processing", 1, "job"), client.ask(*call, 1, "jobs", "job")]
    reply = client.ask("EXEC")
    places = [key for key in ("processing", "jobs") if client.ask("LPOS", key, "job") is not None]
    assert places == ["processing" if is_error(reply) else "jobs"], (queued, reply)
    assert has_backlog or "OOM" in str((queued, reply))


def test_a_worker_may_acknowledge_and_call_a_function_in_one_transaction(client):
    accepted(client, "FUNCTION", "LOAD", "REPLACE",
             "#!lua name=worker\nredis.register_function('take', function(keys) return redis.call('RPOP', keys[1]) end)")
    accepted(client, "XGROUP", "CREATE", "events", "workers", 0, "MKSTREAM")
    accepted(client, "XADD", "events", 1, "n", 1)
    accepted(client, "XREADGROUP", "GROUP", "workers", "me", "STREAMS", "events", ">")
    fill_queue(client)
    client.ok("MULTI")
    assert [client.ask("XACK", "events", "workers", 1), client.ask("FCALL", "take", 1, "jobs")] == ["QUEUED"] * 2
    assert client.ask("EXEC") == [1, JOB]


def test_a_script_may_add_only_what_it_removes(nodes, client):
    count = fill_queue(client)
    refused(client, "EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB)
    refused(client, "EVAL", "redis.pcall('LPUSH', KEYS[1], ARGV[1]) return redis.call('SET', KEYS[2], 1)", 2, "jobs", "after", JOB)
    refused(client, "EVAL", REQUEUE, 1, "jobs", "twice", 2)
    assert client.ask("EXISTS", "bull:jobs:1", "after") == 0
    assert client.ask("LRANGE", "jobs", 0, -1) == [JOB] * count
    accepted(client, "EVAL", REQUEUE, 1, "jobs", "once", 1)
    assert (client.ask("LLEN", "jobs"), client.ask("LINDEX", "jobs", 0)) == (count, "once")
    accepted(client, "EVAL", SET, 1, "cache", JOB)
    check_replicas_are_equal(nodes)


def check_schedulers(nodes, client, schedule, queue, spare=0):
    """Each way to take three due jobs earns three pushes to a full queue. `spare` of them are left if another shard admits some."""
    due = ["a", "b", "c"]
    for take in (lambda scheduler: scheduler.ask("ZREM", schedule, *due), lambda scheduler: scheduler.ask("EVAL", TAKE_DUE, 1, schedule),
                 lambda scheduler: transaction(scheduler, ("ZRANGE", schedule, 0, -1), ("ZREMRANGEBYRANK", schedule, 0, -1))):
        for number in (1, 2, 3):
            accepted(client, "ZADD", schedule, *(word for job in due for word in (DUE_TIME, job)))
            with connect(nodes, number) as scheduler:
                assert not is_error(take(scheduler))
                accepted(scheduler, "LPUSH", queue, "a")
                assert not is_error(transaction(scheduler, ("SADD", "known", queue), ("LPUSH", queue, "b")))
                accepted(scheduler, "LPUSH", queue, "c")
                for _ in range(spare):
                    scheduler.ask("LPUSH", queue, "spare")
                refused(scheduler, "LPUSH", queue, "new")


def test_a_scheduler_may_push_what_it_has_just_taken(nodes, client):
    fill_queue(client)
    check_schedulers(nodes, client, "postponed", "jobs")


def test_scripts_that_hand_out_no_job_earn_no_push(client):
    fill_queue(client)
    accepted(client, "SET", "visitor", "name")
    accepted(client, "EVAL", "redis.call('EXPIRE', KEYS[1], 60) return redis.call('GET', KEYS[1])", 1, "visitor")
    window = "redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, ARGV[1]) redis.call('ZADD', KEYS[1], ARGV[1], ARGV[1]) return 'allowed'"
    for time in (1, 2):
        accepted(client, "EVAL", window, 1, "requests", time)
    refused(client, *push())


@pytest.mark.parametrize("queue", ["jobs", "short"])
@pytest.mark.parametrize("add, pop", [(("RPUSH", "later"), "LPOP"), (("ZADD", "later", 1), "ZPOPMIN")], ids=["list", "sorted set"])
def test_a_popped_job_may_be_pushed_once(nodes, client, add, pop, queue):
    accepted(client, *add, "due")
    fill_queue(client)
    fill(client, session, LIMIT + RESERVE // 2)
    exceed(client, bookkeeping)
    assert "due" in accepted(client, pop, "later")
    assert not accepted(client, pop, "later")
    refused(client, *session())
    accepted(client, "RPUSH", {"jobs": "short", "short": "jobs"}[queue], "record")
    accepted(client, "RPUSH", queue, "due")
    refused(client, "RPUSH", queue, "another")


def test_dead_letters_are_a_backlog():
    add = ("XADD", "mails", "*", "job", JOB)

    def fail_all():
        entries = accepted(client, "XREADGROUP", "GROUP", "workers", "me", "STREAMS", "mails", ">")[0][1]
        accepted(client, "XNACK", "mails", "workers", "FAIL", "IDS", len(entries), *(entry[0] for entry in entries))
        assert client.ask("XLEN", "mails") == 0

    with limited_cluster(1) as nodes:
        with connect(nodes, 1) as client:
            client.ok("STREAM.SET", "mails", "KEEP", "UNACKED", "GROUP", "workers", "MAXDELIVER", 1)
            fill(client, lambda: add, LIMIT)
            fail_all()
        # The reserve would otherwise outlast the queue by a minute.
        nodes.kill(1)
        nodes.start()
        nodes.wait_ready()
        with connect(nodes, 1) as client:
            exceed(client)
            refused(client, *add)
            refused(client, "EVAL", "return redis.call('XADD', KEYS[1], '*', 'job', ARGV[1])", 1, "mails", JOB)
            check_others_go_on(client)
            accepted(client, "XADD", "{mails}:dead", "*", "job", JOB)
            assert accepted(client, "EVAL", "return redis.call('STREAM.REDRIVE', KEYS[1], 'COUNT', 1)", 1, "mails") == 1
            fill(client, session, LIMIT + RESERVE // 2)
            exceed(client, bookkeeping)
            assert accepted(client, "STREAM.REDRIVE", "mails", "COUNT", 2) == 2
            accepted(client, "XREADGROUP", "GROUP", "workers", "me", "STREAMS", "mails", ">")
            accepted(client, *add)
            refused(client, *add)


def test_a_quota_has_a_reserve(nodes, client):
    gauge = "martlet_database_memory"
    configure(nodes, "maxmemory", 16 * LIMIT, "maxmemory-databases", f"0:noeviction:{LIMIT}")
    count = fill_queue(client, gauge=gauge)
    refused(client, *push())
    refused(client, "EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB)
    check_others_go_on(client)
    fill(client, session, LIMIT + RESERVE // 2, gauge)
    exceed(client, bookkeeping)
    check_drains(client, count)


def test_the_reserve_survives_a_failover_and_a_restart():
    with limited_cluster() as nodes:
        leader, follower = leader_of(nodes), follower_of(nodes)

        def check(client):
            # A restarted node may have to report its reserve first.
            wait_until(lambda: not is_error(client.ask(*session())), 10, "other writes are admitted")
            check_others_go_on(client)
            refused(client, *push())
            refused(client, "EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB)
            assert accepted(client, "EVAL", FETCH, 2, "jobs", "heartbeat", JOB) == JOB
            assert client.ask("EXISTS", "bull:jobs:1") == 0

        with connect(nodes, follower) as client:
            count = fill_queue(client)
            check(client)
            nodes.kill(leader)
            check(client)
        for number in {1, 2, 3} - {leader}:
            nodes.kill(number)
        nodes.start()
        nodes.wait_ready()
        nodes.wait_reported()
        with connect(nodes, follower) as client:
            check(client)
            check_drains(client, count - 3)
        check_replicas_are_equal(nodes)


def test_spread_keys_share_the_reserve():
    with limited_cluster() as nodes, connect(nodes, follower_of(nodes)) as client:
        spread(nodes, *(word for prefix in ("jobs", "session:", "lock:", "limit:") for word in ("--add", prefix)))
        count = fill_queue(client)
        refused(client, *push())
        check_others_go_on(client)
        # These keys are in different shards, so the home shard borrows the queue.
        refused(client, "EVAL", ENQUEUE, 2, "jobs", "bull:jobs:1", JOB)
        assert client.ask("EXISTS", "bull:jobs:1") == 0
        assert accepted(client, "EVAL", FETCH, 2, "jobs", "heartbeat", "now") == JOB
        check_drains(client, count - 1)
        check_replicas_are_equal(nodes)


def test_transactions_across_shards_follow_the_same_rules():
    with limited_cluster() as nodes, connect(nodes, follower_of(nodes)) as client:
        spread(nodes, "--add", "*")

        def enqueue():
            number = next(NUMBERS)
            return transaction(client, ("HSET", f"job:{number}", "data", JOB), ("RPUSH", "jobs", number))

        wait_until(lambda: any(is_error(enqueue()) for _ in range(400)) and client.info("used_memory") > LIMIT - SLACK, 10, "it is full")
        assert client.info("used_memory") < LIMIT + SLACK
        exceed(client)
        count = client.ask("LLEN", "jobs")
        assert "OOM" in enqueue() and client.ask("LLEN", "jobs") == count
        for schedule in ("postponed", "delayed", "waiting"):
            check_schedulers(nodes, client, schedule, "jobs", spare=1)

        while not is_error(client.ask(*session())):
            assert client.info("used_memory") < LIMIT + 3 * RESERVE // 4
        with connect(nodes, leader_of(nodes)) as worker:
            assert transaction(worker, ("HSET", "worker", "birth", 1), ("SADD", "workers", "me"), ("ZADD", "started", 1, "a")) == [1, 1, 1]
            assert transaction(worker, ("ZREM", "started", "a"), ("RPUSH", "jobs", "a"))[0] == 1
            accepted(worker, "LMOVE", "jobs", "taken", "LEFT", "RIGHT")
        check_replicas_are_equal(nodes)


def test_results_may_take_the_place_of_jobs_in_other_shards():
    """Some results belong to the home shard, whose part of their transaction removes nothing."""
    with limited_cluster() as nodes, connect(nodes, follower_of(nodes)) as client:
        spread(nodes, "--add", "*")
        check_results_take_the_place_of_their_jobs(client)
