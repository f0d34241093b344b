#!/usr/bin/env python3
"""Shards split while clients go on."""
import concurrent.futures
import subprocess
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from harness import CALM, MARTLET, LocalCluster, Suite, admin, cluster, wait_until
from test_growth import QUICK, checkers, fill, log, shares, topology, wait_for

suite = Suite("splits")

NO_RETRY = {"retry": Retry(NoBackoff(), 0)}
KEYS = [f"key:{number}" for number in range(24)]


def plain(nodes: LocalCluster, number: int = 1) -> redis.Redis:
    return redis.Redis(port=nodes.nodes[number - 1]["plain_port"], decode_responses=True, socket_timeout=120, **NO_RETRY)


def wait_for_shards(nodes: LocalCluster, count: int) -> None:
    wait_until(lambda: len(topology(nodes)["shards"]) >= count and admin(nodes.nodes[0], "/readyz")[0] == 200, 120,
               lambda: f"there are {count} shards: {topology(nodes)}")


def are_slots_even(report: dict) -> bool:
    """Whether every node holds and leads its share of the slots, to within the narrowest shard."""
    shards = [(shard, sum(last - first + 1 for first, last in shard["slots"])) for shard in report["shards"]]
    for node in report["nodes"]:
        share, margin = 16384 / len(report["nodes"]), min(width for _, width in shards)
        held = sum(width for shard, width in shards if any(replica["node"] == node["id"] for replica in shard["replicas"]))
        led = sum(width for shard, width in shards if shard.get("leader") == node["id"])
        if abs(held - 3 * share) > margin or abs(led - share) > margin:
            return False
    return bool(shards)


def finish(clients: list) -> None:
    for client in clients:
        client.finish()
        print(f"       {client.name}: {client.done} commands, the longest {client.longest * 1000:.0f} ms")
        assert not client.errors, client.errors[:5]


@suite.test
def too_few() -> None:
    """2 shards become 12 for 4 nodes: no client gets an error, and who waits, watches, holds a lock or subscribes goes on"""
    with cluster(3, (*QUICK, *CALM, "cluster.shards=2", "plain.database0=sharded")) as nodes:
        check, client = fill(nodes, 8), plain(nodes, 2)
        tokens = [client.execute_command("LOCK.ACQUIRE", f"lock:{key}", "first", "PX", 600_000) for key in KEYS]
        assert all(client.execute_command("RATE.LIMIT", f"rate:{key}", 1, 600_000)[0] for key in KEYS)
        client.execute_command("STREAM.SET", "spread", "PARTITIONS", 16, "BY", "user")
        for key in KEYS:
            client.xadd("spread", {"user": key})
        watchers = [plain(nodes, 3).pipeline() for _ in KEYS]
        for watcher, key in zip(watchers, KEYS, strict=True):
            watcher.watch(key)
        subscriber = plain(nodes, 3).pubsub()
        subscriber.subscribe(*KEYS)
        subscriber.psubscribe("key:*")
        assert all(subscriber.get_message(timeout=30) for _ in range(len(KEYS) + 1))
        clients = checkers(nodes, **NO_RETRY)
        with concurrent.futures.ThreadPoolExecutor(2 * len(KEYS)) as pool:
            pops = [pool.submit(plain(nodes).blpop, f"list:{key}", 110) for key in KEYS]
            locks = [pool.submit(plain(nodes).execute_command, "LOCK.ACQUIRE", f"lock:{key}", "second", "PX", 1000, "BLOCK", 110_000)
                     for key in KEYS]
            nodes.local("add")
            sent = []
            while len(topology(nodes)["shards"]) < 12 and len(sent) < 100_000:
                for key in KEYS:
                    client.publish(key, len(sent))
                    sent.append((key, str(len(sent))))
                assert [admin(node, "/readyz")[0] for node in nodes.nodes[:3]] == [200] * 3
            assert not any(waiting.done() for waiting in pops + locks)
            for key in KEYS:
                client.rpush(f"list:{key}", key)
                client.execute_command("LOCK.RELEASE", f"lock:{key}", "first")
            assert [pop.result()[1] for pop in pops] == KEYS
            assert all(lock.result() > token for lock, token in zip(locks, tokens, strict=True))
        heard = [subscriber.get_message(timeout=30) for _ in range(2 * len(sent))]
        for kind in ("message", "pmessage"):
            found = [(message["channel"], message["data"]) for message in heard if message["type"] == kind]
            assert sorted(found, key=lambda pair: pair[0]) == sorted(sent, key=lambda pair: pair[0]), kind
        wait_for(nodes, lambda found: len(found) == 4 and are_slots_even(topology(nodes)))
        finish(clients)
        check()
        assert not any(client.execute_command("RATE.LIMIT", f"rate:{key}", 1, 600_000)[0] for key in KEYS)
        assert sorted(fields["user"] for _, fields in client.xrange("spread")) == sorted(KEYS)
        for number, (watcher, key) in enumerate(zip(watchers, KEYS, strict=True)):
            if number % 2:
                client.set(key, 1)
            watcher.multi()
            watcher.set(key, 2)
            try:
                assert watcher.execute() == [True] and not number % 2, key
            except redis.WatchError:
                assert number % 2, key
        assert len(set(client.scan_iter(count=500))) == len(client.keys()) == client.dbsize()
        assert "there are too few shards for the nodes" in "".join(log(nodes, number) for number in (1, 2, 3, 4))


@suite.test
def too_large() -> None:
    """a shard splits until its parts are small enough, while all nodes are killed and a backup is taken; a whole database stays"""
    with cluster(3, (*QUICK, "cluster.shards=1")) as nodes:
        check, client = fill(nodes, 24), plain(nodes)
        client.set("whole", "x" * (12 << 20))
        clients = checkers(nodes, **NO_RETRY)[:2]
        client.config_set("cluster-split-size", "5mb")
        wait_for_shards(nodes, 2)
        for number in (1, 2, 3):
            nodes.kill(number)
        for number in (1, 2, 3):
            nodes.restart(number)
        wait_for_shards(nodes, 4)
        file = nodes.path / "backup"
        subprocess.run([MARTLET, "backup", "--out", file, "--connect", f"127.0.0.1:{nodes.nodes[0]['cluster_port']}"], check=True,
                       capture_output=True, timeout=300)
        wait_for_shards(nodes, 8)
        time.sleep(4)
        for checker in clients:
            checker.finish()
        check()
        # The shard of database 0 halves once more, and then has too little besides.
        assert len(topology(nodes)["shards"]) == 9 and plain(nodes).strlen("whole") == 12 << 20, topology(nodes)["shards"]
        with cluster(1) as other:
            subprocess.run([MARTLET, "restore", file, "--connect", f"127.0.0.1:{other.nodes[0]['cluster_port']}"], check=True,
                           capture_output=True, timeout=300)
            with redis.RedisCluster("127.0.0.1", other.nodes[0]["cluster_port"]) as restored:
                assert len(restored.keys("value:*")) == 24 * 128


@suite.test
def too_hot() -> None:
    """a shard with too many requests splits, and its halves get different leaders; one hot key splits nothing"""
    with cluster(3, (*QUICK, *CALM, "cluster.shards=1", "plain.database0=sharded", "cluster.split-requests=200")) as nodes:
        client = plain(nodes)
        end = time.monotonic() + 13
        while time.monotonic() < end:
            client.get("one")
        assert len(topology(nodes)["shards"]) == 1

        def is_spread() -> bool:
            for number in range(2000):
                client.get(f"key:{number}")
            return sum(leads > 0 for _, leads in shares(topology(nodes)).values()) > 1
        wait_until(is_spread, 120, "two nodes lead")
        assert "it gets too many requests" in "".join(log(nodes, number) for number in (1, 2, 3))


if __name__ == "__main__":
    suite.check_all()
    suite.end()
