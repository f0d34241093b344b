"""usage: python.py SENTINEL_PORT..."""
import sys

import redis

client = redis.Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]]).master_for("mymaster")
for line in sys.stdin:
    try:
        print(client.incr(line.strip()), flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
