#!/usr/bin/env python3
"""One tenant enqueues 2,000 jobs. The jobs of two other tenants don't wait for them, and no job is lost.

usage: fair_queue.py [HOST:PORT]   (default: 127.0.0.1:6379)"""
import secrets
import sys
import time

import redis

address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:6379"
if ":" not in address:
    sys.exit(__doc__)
host, port = address.rsplit(":", 1)
r = redis.Redis(host, int(port), decode_responses=True)
JOBS = f"jobs-{secrets.token_hex(4)}"
COUNTS = {"bulk": 2_000, "ann": 5, "bob": 5}

r.execute_command("STREAM.SET", JOBS, "KEEP", "UNACKED", "GROUP", "workers", "FAIR", "tenant")
for tenant, count in COUNTS.items():
    for first in range(0, count, 100):
        with r.pipeline(transaction=False) as pipeline:
            for number in range(first, min(first + 100, count)):
                pipeline.xadd(JOBS, {"tenant": tenant, "number": number})
            pipeline.execute()

done: list[tuple[str, int]] = []
while reply := r.execute_command("XREADGROUP", "GROUP", "workers", "me", "COUNT", 50, "STREAMS", JOBS, ">"):
    jobs = reply[0][1]
    done += [(job["tenant"], int(job["number"])) for _, job in jobs]
    time.sleep(0.07)  # the work
    r.xack(JOBS, "workers", *(job_id for job_id, _ in jobs))

last_small = max(position for position, (tenant, _) in enumerate(done, 1) if tenant != "bulk")
is_ordered = all([number for owner, number in done if owner == tenant] == list(range(count)) for tenant, count in COUNTS.items())
print(f"ann and bob enqueued last, and were finished after {last_small} of {len(done)} jobs")
print("each tenant's jobs ran once and in order" if is_ordered else "jobs were lost, repeated or reordered")
sys.exit(last_small > 15 or not is_ordered)
