"""A server as a case sees it, and fast ways to fill it."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import redis
import redis.asyncio
from harness import ROOT, request

PROGRAMS = pathlib.Path(__file__).parent / "programs"
TIMEOUT_SECONDS = 300
ELEMENTS_PER_COMMAND = 200


def item_ids(count):
    """Ids in ascending order. All have the same length, so one can replace another inside a serialized value."""
    return [f"item{number:08}" for number in range(count)]


FIRST = item_ids(1)[0]


def assert_same(found, expected):
    """Compares long lists, and reports only the first difference."""
    assert len(found) == len(expected), f"{len(found)} items instead of {len(expected)}"
    for index, (left, right) in enumerate(zip(found, expected, strict=True)):
        if left != right:
            raise AssertionError(f"item {index} is {left!r:.200} instead of {right!r:.200}")


class Server:
    """Database 0 of Redis or Martlet. Clients made from a URL never retry, so a retry can't hide a failure."""

    def __init__(self, port, observe=contextlib.nullcontext):
        self.port = port
        self.observe = observe
        self.url = f"redis://127.0.0.1:{port}/0?socket_timeout={TIMEOUT_SECONDS}"
        self.client = redis.Redis.from_url(self.url)

    def run_case(self, case, count):
        """Returns the case's result and the number of keys that it leaves."""
        with self.client:
            self.client.flushdb()
            return case(self, count), self.client.dbsize()

    def async_client(self):
        return redis.asyncio.Redis.from_url(self.url, decode_responses=True)

    def call(self, program, *arguments):
        """Runs a file of programs/, and returns the JSON that it prints."""
        path = PROGRAMS / program
        interpreter = {".php": "php", ".rb": "ruby", ".py": sys.executable}[path.suffix]
        done = subprocess.run([interpreter, path, str(self.port), *map(str, arguments)], capture_output=True, text=True,
                              env=dict(os.environ, PYTHONPATH=str(ROOT / ".build-venv/older")), timeout=3600)
        assert done.returncode == 0, f"{program} {arguments}: {done.stdout[:1000]}{done.stderr[-2000:]}"
        return json.loads(done.stdout)

    def load(self, commands):
        """Sends the commands as one pipeline."""
        with tempfile.TemporaryFile() as file:
            file.writelines(map(request, commands))
            file.seek(0)
            done = subprocess.run(["redis-cli", "-p", str(self.port), "--pipe"], stdin=file, capture_output=True, text=True)
        assert done.returncode == 0, f"loading failed: {done.stderr[:500]}{done.stdout[-500:]}"

    def clone(self, count):
        """Turns the item FIRST, which a library has written, into `count` items.

        Every key and collection element that contains the id is copied for each other id. Streams are left alone."""
        others = [item.encode() for item in item_ids(count)[1:]]
        self.load(command for key in self.client.keys() for command in self._clones(key, others))

    def _clones(self, key, others):
        first = FIRST.encode()
        command, elements = self._contents(key)
        if first in key:
            words = [key, *(word for element in elements for word in element)]
            ttl = self.client.ttl(key)
            for item in others:
                yield command, *[word.replace(first, item) for word in words]
                if ttl > 0:
                    yield "EXPIRE", key.replace(first, item), ttl
            return
        for element in elements:
            if any(first in word for word in element):
                for start in range(0, len(others), ELEMENTS_PER_COMMAND):
                    batch = others[start:start + ELEMENTS_PER_COMMAND]
                    yield command, key, *[word.replace(first, item) for item in batch for word in element]

    def _contents(self, key):
        """The command that writes the key's type, and its arguments for each element."""
        client = self.client
        match client.type(key):
            case b"string":
                return "SET", [[client.get(key)]]
            case b"list":
                return "RPUSH", [[element] for element in client.lrange(key, 0, -1)]
            case b"set":
                return "SADD", [[member] for member in client.smembers(key)]
            case b"hash":
                return "HSET", list(client.hgetall(key).items())
            case b"zset":
                return "ZADD", [[repr(score).encode(), member] for member, score in client.zrange(key, 0, -1, withscores=True)]
        return None, []
