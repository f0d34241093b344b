"""What the applications share: the server's address, the producer's loop, and a journal file that is independent of the server.

Its lines are `accepted 7` (the producer's call for job or message 7 returned), `raised 7`, `hung 7` (it timed out) and `ran 7`
(a worker executed or received it). `refused 7` precedes `raised 7` if the error was OOM. Jobs hang while the file `hold` exists."""
import asyncio
import base64
import itertools
import logging
import os
import pathlib
import re
import time
import traceback
from collections.abc import Awaitable, Callable, Coroutine

import redis

FOLDER = pathlib.Path(os.environ["FAILOVER_FOLDER"])
DATABASE = int(os.environ["FAILOVER_DATABASE"])
# Either the proxy's URL, or the Sentinels of MASTER.
URL = os.environ["FAILOVER_URL"]
SENTINELS = [("127.0.0.1", int(port)) for port in os.environ["FAILOVER_SENTINELS"].split()]
MASTER = "jobs"
# The duration of a job with a result: long enough that most faults find its caller waiting.
CALL_SECONDS = 0.3
HANG_SECONDS = 30
# A message that is not counted.
PROBE = -1
# If set, a job is its number followed by this many random characters, which RQ can't compress much.
JOB_BYTES = int(os.environ.get("FAILOVER_JOB_BYTES", "0"))


def master(package=redis, **options):
    return package.Sentinel(SENTINELS).master_for(MASTER, db=DATABASE, **options)


def note(event, number):
    with open(FOLDER / "journal", "a") as journal:
        journal.write(f"{event} {number}\n")


def work(number):
    while (FOLDER / "hold").exists():
        time.sleep(0.05)
    note("ran", str(number).partition(" ")[0])


def payload(number):
    return f"{number} {base64.b64encode(os.urandom(JOB_BYTES * 3 // 4)).decode()}" if JOB_BYTES else number


def produce(enqueue):
    for number in itertools.count():
        if (FOLDER / "stop").exists():
            return
        try:
            enqueue(payload(number))
            note("accepted", number)
        except Exception as error:
            traceback.print_exc()
            if re.search(r"\bOOM |OutOfMemoryError", traceback.format_exc()):
                note("refused", number)
                time.sleep(0.05)
            note("hung" if isinstance(error, TimeoutError) else "raised", number)
        time.sleep(float(os.environ["FAILOVER_INTERVAL"]))


def run(main: Coroutine[None, None, None]) -> None:
    """Runs a producer or worker whose library leaves it to the application to configure logging."""
    logging.basicConfig()
    asyncio.run(main)


async def echo(number: int) -> int:
    work(number)
    await asyncio.sleep(CALL_SECONDS)
    return number


async def produce_async(send: Callable[[int], Awaitable[object]]) -> None:
    loop = asyncio.get_running_loop()
    await asyncio.to_thread(
        produce, lambda number: asyncio.run_coroutine_threadsafe(asyncio.wait_for(send(number), HANG_SECONDS), loop).result())


async def wait_for_subscriber(send: Callable[[int], Awaitable[object]]) -> None:
    while f"ran {PROBE}\n" not in (FOLDER / "journal").read_text():
        await send(PROBE)
        await asyncio.sleep(CALL_SECONDS)
