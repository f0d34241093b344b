"""Shards move between event loops and workers while everything else that uses their state goes on. tools/tsan runs this too."""
import concurrent.futures
import threading

import harness

SETTINGS = ("raft.election-timeout=5s", "cluster.shards=2", "node.loops=2", harness.ROUND_ROBIN, "journal.snapshot-after=1mb")
ROUNDS = 6
# The loop in the middle moves it to a worker.
SCRIPT = """
    redis.call('INCR', 'n') redis.call('SET', 'brief', 1, 'PX', 50)
    for i = 1, 3e6 do end
    for i = 1, 200 do redis.call('HSET', 'h', i, string.rep('x', 2000)) end
    redis.call('RPUSH', 'q', 'job') redis.call('PUBLISH', 'c', 'hello')
"""


def connect(node, database=0):
    client = harness.RawClient("127.0.0.1", node["plain_port"], 300)
    assert client.run("SELECT", database) == b"+OK\r\n"
    return client


def work(node, database):
    with connect(node, database) as client, connect(node, database) as blocked, connect(node, database) as tracking:
        tracking.run("HELLO", 3)
        tracking.run("CLIENT", "TRACKING", "ON", "BCAST")
        for number in range(1, ROUNDS + 1):
            blocked.send("BLPOP", "q", 0)
            assert client.run("EVAL", SCRIPT + "while true do end", 0).endswith(b"Nothing was written\r\n")
            client.run("MULTI")
            client.run("EVAL", SCRIPT, 0)
            client.run("INCR", "n")
            assert client.run("EXEC") == b"*2\r\n$-1\r\n:%d\r\n" % (2 * number)
            assert blocked.reply().endswith(b"job\r\n")
            assert client.run("EVAL_RO", "while true do end", 0).startswith(b"-ERR")


def observe(node, stop):
    with connect(node) as client, connect(node) as subscriber:
        subscriber.send("PSUBSCRIBE", "*")
        while not stop.wait(0.02):
            for command in "INFO everything", "MEMORY STATS", "SCRIPT KILL", "SLOWLOG GET", "CLIENT LIST":
                client.run(*command.split())
            harness.admin(node, "/metrics")


def test_workers_beside_snapshots_expiry_notifications_and_statistics():
    stop = threading.Event()
    with harness.cluster(3, SETTINGS) as nodes, concurrent.futures.ThreadPoolExecutor(6) as pool:
        with connect(nodes.nodes[0]) as client:
            assert client.run("CONFIG", "SET", "script-work-limit", 10_000_000, "busy-reply-threshold", 0, "maxmemory", "200mb",
                              "maxmemory-policy", "allkeys-lru", "notify-keyspace-events", "KEA") == b"+OK\r\n"
        observers = [pool.submit(observe, node, stop) for node in nodes.nodes]
        try:
            list(pool.map(work, nodes.nodes, range(3)))
        finally:
            stop.set()
        for observer in observers:
            observer.result()
        with harness.client_of(nodes, 1) as client:
            assert client.info("persistence")["martlet_snapshots_taken"] > 0
