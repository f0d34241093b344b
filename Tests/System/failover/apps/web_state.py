"""A web application's state, checked against a model: Django's cache and sessions, a rate limiter and a lock.

usage: web_state.py cache|sessions|limiter|lock [BYTES]

It writes the file `ready` once its data is stored, and the start and duration of each call to `calls`. Any error ends it."""
import hashlib
import itertools
import random
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import journal
import redis

VALUE_BYTES = 2000
DAY = 86400
RANDOM = random.Random(1)


def timed(call: Callable[..., Any], *arguments: object) -> Any:
    start = time.monotonic()
    result = call(*arguments)
    seconds = time.monotonic() - start
    with open(journal.FOLDER / "calls", "a") as calls:
        calls.write(f"{start} {seconds}\n")
    return result


def rounds() -> Iterator[int]:
    (journal.FOLDER / "ready").touch()
    for number in itertools.count(1):
        if (journal.FOLDER / "stop").exists():
            return
        yield number
        time.sleep(0.02)


def value(key: str, version: int) -> dict[str, object]:
    return {"version": version, "body": hashlib.shake_128(key.encode()).digest(VALUE_BYTES)}


class Model:
    """The last acknowledged version of each key in Django's cache. It reads and writes on different connections."""

    def __init__(self, name: Callable[[int], str]) -> None:
        from django.conf import settings
        from django.core.cache import caches
        backend = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": journal.URL, "TIMEOUT": DAY}
        settings.configure(CACHES={"default": backend, "reader": backend}, SECRET_KEY="test")
        self.writer, self.reader = caches["default"], caches["reader"]
        self.keys = [name(number) for number in range(int(sys.argv[2]) // VALUE_BYTES)]
        self.versions = dict.fromkeys(self.keys, 0)
        for keys in self.batches():
            self.set_many(keys, 0)

    def batches(self) -> Iterator[list[str]]:
        return (self.keys[start:start + 200] for start in range(0, len(self.keys), 200))

    def set_many(self, keys: list[str], version: int) -> None:
        self.writer.set_many({key: value(key, version) for key in keys})
        self.versions.update(dict.fromkeys(keys, version))

    def check(self, keys: list[str]) -> None:
        found = self.reader.get_many(keys)
        for key in keys:
            expected = value(key, self.versions[key]) if key in self.versions else None
            assert found.get(key) == expected, f"{key} has version {found.get(key, {}).get('version')}, not {self.versions.get(key)}"

    def check_all(self) -> None:
        for keys in self.batches():
            self.check(keys)
        with redis.Redis.from_url(journal.URL).pipeline(transaction=False) as pipeline:
            for key in list(self.versions)[:1000]:
                pipeline.ttl(self.reader.make_key(key))
            assert min(pipeline.execute()) > DAY / 2, "a key has lost its expiry"


def cache() -> None:
    model = Model(lambda number: f"page:{number}")
    for version in rounds():
        keys = RANDOM.sample(model.keys, 16)
        timed(model.set_many, keys[:6], version)
        assert timed(model.writer.delete, keys[6]) == (model.versions.pop(keys[6], None) is not None), keys[6]
        timed(model.check, keys)
    model.check_all()


def sessions() -> None:
    from django.contrib.sessions.backends.cache import KEY_PREFIX, SessionStore
    model = Model(lambda _: KEY_PREFIX + RANDOM.randbytes(16).hex())
    for version in rounds():
        key = RANDOM.choice(model.keys)
        session = SessionStore(key.removeprefix(KEY_PREFIX))
        assert timed(session.get, "version") == model.versions[key], key
        session["version"] = model.versions[key] = version
        timed(session.save)
        timed(model.check, [key])
    model.check_all()


def limiter() -> None:
    import limits
    strategy = limits.strategies.MovingWindowRateLimiter(limits.storage.storage_from_string(journal.URL))
    limit, hits = limits.parse("3/day"), dict[str, int]()
    for number in rounds():
        user = str(number // 5 + RANDOM.randrange(100))
        hits[user] = hits.get(user, 0) + 1
        assert timed(strategy.hit, limit, user) == (hits[user] <= 3), f"hit {hits[user]} of user {user}"


def lock() -> None:
    """Two clients compete for many locks, each of which stays held for many rounds."""
    clients = [redis.Redis.from_url(journal.URL) for _ in range(2)]
    held = {}
    for _ in rounds():
        name = f"lock:{RANDOM.randrange(100)}"
        attempt = RANDOM.choice(clients).lock(name, timeout=DAY, blocking=False)
        assert timed(attempt.acquire) == (name not in held), name
        if name in held:
            timed(held.pop(name).release)
        else:
            held[name] = attempt


{"cache": cache, "sessions": sessions, "limiter": limiter, "lock": lock}[sys.argv[1]]()
