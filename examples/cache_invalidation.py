#!/usr/bin/env python3
"""An application caches prices in its own memory, and drops them as a capture stream reports changes.
It is offline for most of the writes, resumes where it stopped, and ends without a stale price.

usage: cache_invalidation.py [HOST:PORT]   (default: 127.0.0.1:6379)"""
import random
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
PRICE, EVENTS = f"{APP}:price:", f"{APP}:events"
KEYS = [f"{PRICE}{number}" for number in range(500)]


class LocalCache:
    def __init__(self) -> None:
        self.values: dict[str, object] = {}
        self.last_id, self.last_number = "0", 0
        self.resets = 0

    def get(self, key: str) -> object:
        if key not in self.values:
            self.values[key] = r.get(key)
        return self.values[key]

    def catch_up(self) -> None:
        while reply := r.execute_command("XREAD", "COUNT", 1_000, "STREAMS", EVENTS, self.last_id):
            for event_id, event in reply[0][1]:
                if int(event["seq"]) != self.last_number + 1:  # MAXLEN has removed unread events
                    self.values.clear()
                    self.resets += 1
                self.values.pop(event["key"], None)
                self.last_id, self.last_number = event_id, int(event["seq"])

    def count_stale(self) -> int:
        return sum(self.get(key) != price for key, price in zip(KEYS, r.mget(KEYS), strict=True))


r.mset(dict.fromkeys(KEYS, 100))
r.execute_command("STREAM.SET", EVENTS, "CAPTURE", PRICE, "MAXLEN", 400)
cache = LocalCache()
for key in KEYS:
    cache.get(key)

for key in random.sample(KEYS, 300):
    r.set(key, random.randrange(100))
    time.sleep(0.01)
before = cache.count_stale()
cache.catch_up()
after_outage = cache.count_stale()
print(f"300 prices changed during an outage: {before} were stale, and {after_outage} after catching up")

r.mset(dict.fromkeys(KEYS, 200))
cache.catch_up()
after_overflow = cache.count_stale()
print(f"500 changes overflowed the stream: the cache was reset {cache.resets} time, and {after_overflow} prices are stale")
sys.exit((after_outage, after_overflow, cache.resets) != (0, 0, 1))
