"""What the applications share: the server's address, the producer's loop, and a journal file that is independent of the server.

Its lines are `accepted 7` (the producer's call for job or message 7 returned), `raised 7`, `hung 7` (it timed out) and `ran 7`
(a worker executed or received it). `refused 7` precedes `raised 7` if the error was OOM. `dead 7` means that the library has given up on a
failing job, and has stored it or told the application. Jobs hang while the file `hold` exists.
If there is a FIFO `requests`, the producer enqueues one job for each byte from it."""
import asyncio
import base64
import itertools
import logging
import os
import pathlib
import re
import time
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Iterable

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
# If set, these replace the library's default key prefix and queue name.
PREFIX = os.environ.get("FAILOVER_PREFIX", "")
QUEUE = os.environ.get("FAILOVER_QUEUE", "")
# If set, jobs are due after this many seconds. Only some applications support it.
DELAY = int(os.environ.get("FAILOVER_DELAY", "0"))
# Whether every job raises. Libraries with a retry schedule then retry it once, so that it is dead within seconds.
FAILS = bool(os.environ.get("FAILOVER_FAILS"))
# Whether a spread rule may cover the library's keys.
IS_SPREAD = bool(os.environ.get("FAILOVER_SPREAD"))


def master(package=redis, **options):
    return package.Sentinel(SENTINELS).master_for(MASTER, db=DATABASE, **options)


def note(event, number):
    with open(FOLDER / "journal", "a") as journal:
        journal.write(f"{event} {number}\n")


def work(number):
    while (FOLDER / "hold").exists():
        time.sleep(0.05)
    note("ran", number_of(number))
    if FAILS:
        raise RuntimeError(f"job {number_of(number)} failed")


def number_of(job: object) -> str:
    return str(job).partition(" ")[0]


def audit(dead_jobs: Callable[[], Iterable[object]]) -> None:
    """Keeps noting the jobs that appear where the library stores its failures."""
    seen: set[str] = set()
    while True:
        for number in set(map(number_of, dead_jobs())) - seen:
            seen.add(number)
            note("dead", number)
        time.sleep(1)


def payload(number):
    return f"{number} {base64.b64encode(os.urandom(JOB_BYTES * 3 // 4)).decode()}" if JOB_BYTES else number


def produce(enqueue):
    requests = os.open(FOLDER / "requests", os.O_RDONLY) if (FOLDER / "requests").exists() else None
    for number in itertools.count(int(os.environ.get("FAILOVER_FIRST_JOB", "0"))):
        if (FOLDER / "stop").exists() or (requests is not None and not os.read(requests, 1)):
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
