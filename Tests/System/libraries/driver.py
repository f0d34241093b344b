"""What the programs of test_libraries.py share: where the cluster is, the journal, and the loop of a client.

A job is a number, and its result is the square. The journal is a file, so it doesn't depend on what is tested. Its lines:

    accepted 7   the library has confirmed job 7
    ran 7        a worker has come to the end of it
    done 7       the client has read the right result
    kept 7       the same, read after the last kill
    error 7      the client got an error of the connection
"""
import asyncio
import functools
import itertools
import os
import pathlib
import threading
import time

import redis.asyncio.retry
import redis.backoff
import redis.retry

HOST, PORT, DATABASE = "127.0.0.1", int(os.environ["LIBRARY_PORT"]), int(os.environ["LIBRARY_DATABASE"])
URL = f"redis://{HOST}:{PORT}/{DATABASE}"
FOLDER = pathlib.Path(os.environ["LIBRARY_FOLDER"])
WITH_KILLS = os.environ["LIBRARY_KILLS"] == "yes"
# Puts all keys of a queue into one slot of the sharded database.
TAG = os.environ["LIBRARY_TAG"]
CONNECTION_ERRORS = (redis.ConnectionError, redis.TimeoutError)

# In calm nothing is repeated, so that every error shows.
RETRIES = 60 if WITH_KILLS else 0
RETRY = redis.retry.Retry(redis.backoff.ConstantBackoff(0.25), RETRIES)
ASYNC_RETRY = redis.asyncio.retry.Retry(redis.backoff.ConstantBackoff(0.25), RETRIES)
SOCKET_TIMEOUT = 30


def note(event, number):
    with open(FOLDER / "journal", "a") as journal:
        journal.write(f"{event} {number}\n")


def work(number):
    note("ran", number)
    return number * number


def is_first_try(number):
    """True once for each job, whichever process asks."""
    try:
        (FOLDER / f"tried-{number}").touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def are_kills_over():
    return (FOLDER / "kills-are-over").exists()


@functools.cache
def _loop():
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def start(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, _loop())


def call(coroutine):
    return start(coroutine).result()


def drive(send, result, errors=CONNECTION_ERRORS):
    """Sends jobs and reads their results, until the process is ended.

    `send(number)` returns a handle, and `result(handle)` the job's result, or None. They may raise `errors`: any other ends the client."""
    handles, waiting, event = {}, set(), "done"

    def read_results():
        for job in sorted(waiting):
            if (value := result(handles[job])) is not None:
                assert value == job * job, f"job {job} has the result {value!r}"
                note(event, job)
                waiting.remove(job)

    for number in itertools.count():
        if event == "done" and are_kills_over():
            waiting, event = set(handles), "kept"
        try:
            handles[number] = send(number)
            note("accepted", number)
            waiting.add(number)
            time.sleep(0.1)
            if number % 4 == 0:
                read_results()
            # Workers that are behind may catch up. Not for ever: these jobs may be lost.
            for _ in range(10):
                if waiting.issuperset(range(number - 7, number + 1)):
                    time.sleep(0.3)
                    read_results()
        except errors as error:
            print(f"job {number}: {error!r}", flush=True)
            note("error", number)
            time.sleep(0.1)


def wait_until_heard(send, received):
    """Sends until something is received: these libraries don't wait for the confirmation of their SUBSCRIBE."""
    while not received:
        send()
        time.sleep(0.1)
