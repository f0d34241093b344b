#!/usr/bin/env python3
"""Lists, sets and sorted sets on three nodes: beside redis-server, while leaders are killed, and through a backup."""
import random
import subprocess
import threading
import time

import redis

from compare_commands import Step, comparable, show
from harness import (LONG, MARTLET, RawClient, Suite, client_of, cluster, folder, kill_in_turn, redis_server,
                     wait_until)

suite = Suite("collections")

# A word in lower case is drawn by `Drawer.word`; with a star, several times.
REQUESTS = """
    LPUSH l m*; RPUSH l m*; RPUSH l m*; LPOP l; RPOP l n; LMOVE l l e e; LMPOP 2 l l e COUNT n; LINSERT l BEFORE m m;
    LSET l i m; LREM l i m; LTRIM l n -3; LINDEX l i; LRANGE l i i; LPOS l m RANK i COUNT n; COPY l l REPLACE;
    SADD s m*; SADD s m*; SREM s m*; SMOVE s s m; SMISMEMBER s m*; SMEMBERS s; SUNIONSTORE s s s; SINTER s s s;
    SDIFFSTORE s s s; SINTERCARD 2 s s LIMIT n; ZADD z p*; ZADD z p*; ZADD z GT CH p*; ZINCRBY z f m; ZREM z m*;
    ZMSCORE z m*; ZRANK z m; ZREVRANK z m; ZCOUNT z b b; ZRANGE z i i REV WITHSCORES; ZPOPMIN z n; ZPOPMAX z;
    ZRANGE z b b BYSCORE LIMIT n i WITHSCORES; ZREVRANGEBYSCORE z b b LIMIT n i; ZREMRANGEBYSCORE z b b;
    ZREMRANGEBYRANK z i i; ZUNIONSTORE z 2 z s WEIGHTS 0.5 3; ZINTER 2 z z AGGREGATE MAX WITHSCORES; ZDIFF 3 z s z;
    ZRANGESTORE z z n -2; RENAME z z""".split(";")


class Drawer(random.Random):
    def __init__(self, size):
        super().__init__(size)
        self.size = size

    def word(self, kind):
        if kind.endswith("*"):
            return " ".join(self.word(kind[0]) for _ in range(self.randint(1, self.size // 4)))
        number = self.randrange(self.size)
        match kind:
            case "l" | "s" | "z":
                return f"{kind}{self.randrange(3)}"
            case "m":
                return ["", "m", "long" * (11 + number // 50)][number % 3] + str(number)
            case "i":
                return str(number - self.size // 2)
            case "n":
                return str(number % 5)
            case "e":
                return self.choice(["LEFT", "RIGHT"])
            case "f":
                return str(self.choice([number % 7 - 3, number / 10, self.uniform(-1e6, 1e6)]))
            case "b":
                return self.choice(["", "("]) + self.word("f")
            case "p":
                return f"{self.word('f')} {self.word('m')}"
        return kind


@suite.test
def as_redis(nodes):
    """drawn requests get the replies of redis-server, with values below, around and above the size of one block"""
    with (redis_server() as (port, _), RawClient("127.0.0.1", port) as theirs,
          RawClient("127.0.0.1", nodes.nodes[0]["plain_port"]) as ours):
        for size in (8, 200, 2000):
            drawer = Drawer(size)
            for number in range(20_000 if LONG else 1200):
                step = Step(number, " ".join(map(drawer.word, drawer.choice(REQUESTS).split())))
                reply, other = ours.run(*step.words), theirs.run(*step.words)
                assert comparable(step, reply, other) == other, (size, number, step.text[:200], show(reply), show(other))


@suite.test
def much_of_little(_):
    """small requests that take much work are completed"""
    with cluster(1) as one, client_of(one, 1) as client:
        client.connection_pool.connection_kwargs["socket_timeout"] = 120

        def last_of(count, *words):
            transaction = client.pipeline()
            for _ in range(count):
                transaction.execute_command(*words)
            return str(transaction.execute(raise_on_error=False)[-1])

        large = "x" * 8_000_000
        client.sadd("set", large)
        assert last_of(1, "SINTERSTORE", "out", *["set"] * 200) == "1"
        client.zadd("scores", {large: 0, **dict.fromkeys(range(20_000), 1)})
        assert last_of(70, "ZRANGESTORE", "out", "scores", 0, 0) == "1"
        assert last_of(1, "ZUNIONSTORE", "out", 9, *["scores"] * 9) == "20001"
        assert last_of(40, "ZDIFFSTORE", "out", 2, "scores", "scores") == "0"
        with RawClient("127.0.0.1", one.nodes[0]["plain_port"]) as raw:
            raw.run("MULTI")
            assert raw.run("ONCE", "once", "PX", 1000) == b"+QUEUED\r\n"
            assert raw.run("SSCAN", "set", 0).startswith(b"-ERR"), "replicas would keep different replies"


def until_stopped(nodes, number, stop, act):
    """A thread that calls `act` again and again with a client of a node, whatever fails."""
    def run():
        with client_of(nodes, number, db=1) as client:
            while not stop.is_set():
                try:
                    act(client)
                except redis.RedisError:
                    time.sleep(0.05)
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


@suite.test
def through_failovers(nodes):
    """while each node is killed in turn, BLMOVE gives each confirmed element to one worker, and loses none"""
    stop, numbers, confirmed = threading.Event(), iter(range(10**9)), []
    seen = {number: [] for number in (1, 2, 3)}

    def push(client):
        element = next(numbers)
        client.rpush("jobs", element)
        confirmed.append(element)
        time.sleep(0.005)

    def worker(number):
        return lambda client: seen[number].append(client.blmove("jobs", f"taken{number}", 1))

    threads = [until_stopped(nodes, number, stop, act) for number in seen for act in (push, worker(number))]
    kill_in_turn(nodes)
    stop.set()
    for thread in threads:
        thread.join(30)
        assert not thread.is_alive()
    with client_of(nodes, 1, db=1) as client:
        found = client.lrange("jobs", 0, -1)
        for number, replies in seen.items():
            taken = client.lrange(f"taken{number}", 0, -1)
            given = [reply for reply in replies if reply is not None]
            known = set(given)
            assert given and given == [element for element in taken if element in known]
            found += taken
    assert len(found) == len(set(found)), "an element is there twice"
    assert not set(confirmed) - set(map(int, found)), "a confirmed element is lost"


def contents(client):
    return [(client.lrange(f"list{size}", 0, -1), client.smembers(f"set{size}"), client.pexpiretime(f"set{size}"),
             client.zrange(f"zset{size}", 0, -1, withscores=True)) for size in (3, 30_000)]


@suite.test
def kept(nodes):
    """small and large ones are in a backup, and are there after all nodes were killed"""
    with client_of(nodes, 1, db=2) as client:
        for size in (3, 30_000):
            members = [f"member{number}" for number in range(size)] + ["x" * 10 * size]
            client.rpush(f"list{size}", *members)
            client.sadd(f"set{size}", *members)
            client.expire(f"set{size}", 3600)
            client.zadd(f"zset{size}", {member: number % 1000 / 7 for number, member in enumerate(members)})
        expected = contents(client)
    with folder() as path, cluster(1) as other:
        for command, target in ((["backup", "--out"], nodes), (["restore"], other)):
            done = subprocess.run([MARTLET, *command, path / "file", "--connect",
                                   f"127.0.0.1:{target.nodes[0]['cluster_port']}"], capture_output=True, text=True)
            assert done.returncode == 0, done.stderr
        with client_of(other, 1, db=2) as client:
            assert contents(client) == expected
    for act in (nodes.kill, nodes.restart):
        for number in (1, 2, 3):
            act(number)
    nodes.wait_ready()
    with client_of(nodes, 2, db=2) as client:
        def is_whole():
            try:
                return contents(client) == expected
            except redis.RedisError:
                return False
        wait_until(is_whole, 30, "all is there again")
    for number in (1, 2, 3):
        assert "state differs" not in (nodes.path / f"node-{number}" / "node.log").read_text()


suite.run_on_cluster(["raft.state-check=1s"])
