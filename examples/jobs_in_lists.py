#!/usr/bin/env python3
"""A job queue in lists, and a leaderboard: each job counts once, whichever machine dies.
usage: jobs_in_lists.py [host:port]"""
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import redis

COUNT, END = 200, time.monotonic() + 90
address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:6379"
if ":" not in address:
    sys.exit(__doc__)
# A pop must wait for less than socket_timeout, or the client gives up before the server answers.
server = redis.Redis.from_url(f"redis://{address}", decode_responses=True, socket_timeout=3)
run = time.time_ns()
JOBS, BOARD = f"jobs:{run}", f"board:{run}"


def ask(call: Callable[..., Any], *arguments: object) -> Any:
    """Repeats a call until it is answered: each call below may be repeated."""
    while time.monotonic() < END:
        try:
            return call(*arguments)
        except redis.RedisError:
            time.sleep(0.1)
    sys.exit("the server doesn't answer")


def once(name: str, *commands: list[object]) -> None:
    """With ONCE a transaction is done once, however often it is sent."""
    transaction = server.pipeline()
    for words in (["ONCE", f"once:{run}:{name}", "PX", 300_000], *commands):
        transaction.execute_command(*words)
    transaction.execute()


def take(busy: str) -> str | bytes | None:
    """A job whose reply was lost is in the worker's own list."""
    return server.lindex(busy, 0) or server.blmove(JOBS, busy, 1, "RIGHT", "LEFT")


def work(name: str) -> None:
    busy = f"busy:{run}:{name}"
    while True:
        if job := ask(take, busy):
            ask(once, f"done:{job}", ["LREM", busy, 1, job], ["ZINCRBY", BOARD, 1, name])


for worker in ("ann", "bob", "cem"):
    threading.Thread(target=work, args=[worker], daemon=True).start()
for number in range(COUNT):
    ask(once, f"add:{number}", ["LPUSH", JOBS, f"job{number}"])
    time.sleep(0.02)
done = 0
while done < COUNT and time.monotonic() < END:
    time.sleep(0.1)
    board = ask(lambda: server.zrange(BOARD, 0, -1, desc=True, withscores=True))
    done = int(sum(score for _, score in board))
print(f"{done} of {COUNT} jobs are done: {board}")
sys.exit(done != COUNT)
