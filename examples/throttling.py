#!/usr/bin/env python3
"""20 workers are too many for a small database. So a lock lets only 5 in, or their queue gives out only 5 requests.
usage: throttling.py [host:port]"""
import sqlite3, sys, threading, time, uuid
from concurrent.futures import ThreadPoolExecutor
import redis

COUNT, END, broken = 100, time.monotonic() + 60, False
address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:6379"
if ":" not in address:
    sys.exit(__doc__)
server = redis.Redis.from_url(f"redis://{address}", decode_responses=True, socket_timeout=3)
database, one_at_a_time = sqlite3.connect(":memory:", check_same_thread=False), threading.Lock()
database.execute("CREATE TABLE done (queue, request, UNIQUE (queue, request))")


def ask(*command):
    """Repeats a command until it is answered, whichever machine dies: each one below may be repeated."""
    while time.monotonic() < END:
        try:
            return server.execute_command(*command)
        except redis.RedisError:
            time.sleep(0.1)
    sys.exit("not done in time")


def use_database(request):
    """The database does one request in 20 ms: the more come at once, the longer each waits."""
    begin = time.monotonic()
    inside.append(request)
    crowds.append(len(inside))
    with one_at_a_time, database:
        time.sleep(0.02)  # OR IGNORE: after a lost answer a request may come again, and is done once.
        database.execute("INSERT OR IGNORE INTO done VALUES (?, ?)", [queue, request])
    inside.remove(request)
    seconds[request] = time.monotonic() - begin


def work(me):
    while len(seconds) < COUNT:
        for _, [(entry, job)] in ask(
                "XREADGROUP", "GROUP", "workers", me, "COUNT", 1, "BLOCK", 200, "STREAMS", queue, ">"):
            if lock and not ask("LOCK.ACQUIRE", lock, owner := uuid.uuid4().hex, "PX", 30_000, "LIMIT", 5):
                put_off.append(ask("XNACK", queue, "workers", "SILENT", "IDS", 1, entry, "OWNER", me))  # It comes again, later.
                continue
            use_database(job["id"])
            ask("XACK", queue, "workers", entry)
            lock and ask("LOCK.RELEASE", lock, owner)


for way, lock, most in ("LOCK.ACQUIRE", f"db:{END}", 0), ("MAXPENDING", None, 5), ("no limit", None, 0):
    queue, inside, crowds, seconds, put_off = f"requests:{time.time_ns()}", [], [], {}, []
    ask(f"STREAM.SET {queue} GROUP workers ACKWAIT 5000 BACKOFF 50 500 MAXPENDING {most}")  # 5 s: longer than a worker takes.
    for number in range(COUNT):  # IDMP: a request with the same number is added once only.
        ask("XADD", queue, "IDMP", "web", number, "*", "id", number)
    with ThreadPoolExecutor(20) as workers:
        list(workers.map(work, range(20)))
    print(f"{way}: up to {max(crowds)} workers at once in the database, where a request takes up to "
          f"{max(seconds.values()):.2f} s; {len(put_off)} times one was put off")
    broken |= max(crowds) > 5 and way != "no limit"
sys.exit(broken or database.execute("SELECT count(*) FROM done").fetchone()[0] != 3 * COUNT)
