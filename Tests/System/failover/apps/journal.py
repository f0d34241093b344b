"""What the applications share: the server's address, the producer's loop, and a journal file that is independent of the server.

Its lines are `accepted 7` (enqueueing job 7 returned), `raised 7` (it raised) and `ran 7` (a worker executed it)."""
import itertools
import os
import pathlib
import time
import traceback

import redis

FOLDER = pathlib.Path(os.environ["FAILOVER_FOLDER"])
DATABASE = int(os.environ["FAILOVER_DATABASE"])
# Either the proxy's URL, or the Sentinels of MASTER.
URL = os.environ["FAILOVER_URL"]
SENTINELS = [("127.0.0.1", int(port)) for port in os.environ["FAILOVER_SENTINELS"].split()]
MASTER = "jobs"


def master(package=redis, **options):
    return package.Sentinel(SENTINELS).master_for(MASTER, db=DATABASE, **options)


def note(event, number):
    with open(FOLDER / "journal", "a") as journal:
        journal.write(f"{event} {number}\n")


def work(number):
    note("ran", number)


def produce(enqueue):
    for number in itertools.count():
        if (FOLDER / "stop").exists():
            return
        try:
            enqueue(number)
            note("accepted", number)
        except Exception:
            traceback.print_exc()
            note("raised", number)
        time.sleep(float(os.environ["FAILOVER_INTERVAL"]))
