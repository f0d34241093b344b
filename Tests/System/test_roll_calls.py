"""A job that is pushed after its worker has gone stays in the queue, wherever the worker was connected."""
import contextlib

import harness
import proxies
import pytest
from test_blocked_clients import WAITS, connect, leader_and_follower, wait_blocked, words

POPS = ["BLPOP", "BLMOVE", "BLMPOP", "BZPOPMIN"]


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, [*harness.CALM, proxies.SECRET, "cluster.shards=1", "cluster.balance=false"]) as made:
        yield made


@pytest.mark.parametrize("place", ["follower", "proxy"])
@pytest.mark.parametrize("command", POPS)
def test_a_push_right_after_a_close_stays(nodes, command, place):
    _, block, produce, take, expected = WAITS[command]
    leader, follower = leader_and_follower(nodes)
    with contextlib.ExitStack() as stack:
        proxy = stack.enter_context(proxies.running(nodes)) if place == "proxy" else None
        producer = stack.enter_context(connect(nodes, leader))
        observer = stack.enter_context(proxy.connect() if proxy else connect(nodes, follower))
        for turn in range(30):
            key = f"{command}:{place}:{turn}"
            wait_blocked(observer, 0)
            with proxy.connect() if proxy else connect(nodes, follower) as worker:
                worker.send(*words(block, key))
                wait_blocked(observer, 1)
            assert producer.run(*words(produce, key)) == b":1\r\n"
            assert expected in producer.run(*words(take, key)), turn


@pytest.mark.parametrize("script", [False, True])
def test_jobs_for_the_workers_of_a_stopped_node_wait_for_them(nodes, script):
    leader, follower = leader_and_follower(nodes)
    push = ("EVAL", "return redis.call('LPUSH', 'jobs', ARGV[1])", 0) if script else ("LPUSH", "jobs")
    with contextlib.ExitStack() as stack:
        producer, observer, *workers = (stack.enter_context(connect(nodes, n)) for n in [leader] + [follower] * 21)
        for worker in workers:
            worker.send("BRPOP", "jobs", 0)
        wait_blocked(observer, 20)
        nodes.pause(follower)
        try:
            assert [producer.run(*push, job) for job in range(20)] == [b":%d\r\n" % (job + 1) for job in range(20)]
        finally:
            nodes.resume(follower)
        assert sorted(int(worker.reply().split()[-1]) for worker in workers) == list(range(20))
