#!/usr/bin/env python3
"""Sessions with "log out everywhere". Each user has an index of sessions, which a worker cleans up from a capture stream.
The worker is offline while sessions expire, and still leaves no entry behind.

usage: session_cleanup.py [HOST:PORT]   (default: 127.0.0.1:6379)"""
import secrets
import sys
import time

import redis

address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:6379"
if ":" not in address:
    sys.exit(__doc__)
host, port = address.rsplit(":", 1)
r = redis.Redis(host, int(port), decode_responses=True)
APP = f"shop-{secrets.token_hex(4)}"
SESSION, INDEX, EVENTS = f"{APP}:session:", f"{APP}:sessions-of:", f"{APP}:events"
USERS = [f"user{number}" for number in range(20)]


def log_in(user: str, milliseconds: int) -> str:
    key = SESSION + secrets.token_hex()
    with r.pipeline() as transaction:
        transaction.hset(key, "user", user)
        transaction.pexpire(key, milliseconds)
        transaction.sadd(INDEX + user, key)
        transaction.execute()
    return key


def log_out_everywhere(user: str) -> None:
    if sessions := r.smembers(INDEX + user):
        r.delete(*sessions)


def clean_up() -> None:
    """Handles events until none has come for a second. An event that is not acknowledged is delivered again."""
    while reply := r.execute_command("XREADGROUP", "GROUP", "cleanup", "me", "COUNT", 100, "BLOCK", 1_000, "STREAMS", EVENTS, ">"):
        with r.pipeline() as transaction:
            for event_id, event in reply[0][1]:
                if event["event"] in ("del", "expired"):
                    transaction.srem(INDEX + event["value:user"], event["key"])
                transaction.xack(EVENTS, "cleanup", event_id)
            transaction.execute()


def indexed() -> set[object]:
    return set(r.sunion([INDEX + user for user in USERS]))


r.execute_command("STREAM.SET", EVENTS, "CAPTURE", SESSION, "EVENTS", "gx", "VALUES", 4096, "KEEP", "UNACKED", "GROUP", "cleanup")
lasting = {log_in(user, 60_000) for user in USERS[1:]}
stolen = [log_in(USERS[0], 60_000) for _ in range(3)]
for number in range(200):
    log_in(USERS[number % len(USERS)], 500 + 10 * number)
log_out_everywhere(USERS[0])
remaining = r.exists(*stolen)
print(f"{USERS[0]} has logged out everywhere, and has {remaining} sessions")
time.sleep(3)
print(f"the worker was offline: the indexes list {len(indexed())} sessions, of which {len(lasting)} exist")
clean_up()
print(f"the worker has caught up: the indexes list {len(indexed())} sessions")
sys.exit(remaining != 0 or indexed() != lasting)
