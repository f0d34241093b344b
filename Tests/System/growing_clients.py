"""Clients that write and read while a cluster grows and shrinks, and check every value that they get."""
import random
import threading
import time

import redis
from redis.crc import key_slot

from harness import SLOT_RANGE, Closed, RawClient

KEY_COUNT = 300


class GoLikeClient:
    """Does what go-redis 9.22 does: it follows three redirections, repeats a command three times within 0.2 s, and reads the map
    again only at MOVED or after a minute."""
    RELOAD_SECONDS = 60

    def __init__(self, ports):
        self.seeds, self.connections = ports, {}
        self.reload()

    def connection(self, port):
        if port not in self.connections:
            self.connections[port] = RawClient("127.0.0.1", port, timeout=30)
            self.connections[port].run("HELLO", 3)
        return self.connections[port]

    def ask(self, port, *words):
        try:
            return self.connection(port).run(*words)
        except (OSError, Closed) as error:
            self.connections.pop(port, None)
            return b"-TRYAGAIN %r" % error

    def reload(self):
        for port in [*self.connections, *self.seeds]:
            if ranges := SLOT_RANGE.findall(self.ask(port, "CLUSTER", "SLOTS")):
                self.ranges = [(int(first), int(last), int(port)) for first, last, _, port in ranges]
                self.reloaded = time.monotonic()
                return

    def execute_command(self, *words):
        if time.monotonic() - self.reloaded > self.RELOAD_SECONDS:
            self.reload()
        slot = key_slot(words[1].encode())
        port = next(port for first, last, port in self.ranges if first <= slot <= last)
        for pause in (0.016, 0.048, 0.128, 0):
            reply = self.ask(port, *words)
            if reply.startswith(b"-MOVED"):
                port = int(reply.rpartition(b":")[2])
                self.reload()
            elif reply.startswith((b"-TRYAGAIN", b"-CLUSTERDOWN", b"-LOADING")):
                time.sleep(pause)
            else:
                break
        if reply.startswith(b"-"):
            raise redis.ResponseError(reply.decode())
        return None if reply.startswith(b"_") else reply.split(b"\r\n")[-2].lstrip(b":+")


class Checker(threading.Thread):
    """Counts in its own keys, and reads them. Only after an error may a count be one of several."""

    def __init__(self, name, client):
        super().__init__(daemon=True, name=name)
        self.client, self.stop = client, threading.Event()
        self.counts = {f"{name}:{number}": {0} for number in range(KEY_COUNT)}
        self.done, self.errors, self.wrong, self.longest = 0, [], [], 0.0

    def run(self):
        draw = random.Random(self.name)
        keys = list(self.counts)
        while not self.stop.is_set():
            self.use(draw.choice(keys), draw.choice(["INCR", "GET"]))
            time.sleep(0.002)

    def use(self, key, command):
        step, begin = int(command == "INCR"), time.monotonic()
        try:
            count = int(self.client.execute_command(command, key) or 0)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            self.errors.append(f"{self.name}: {error!r}")
            self.counts[key] |= {count + step for count in self.counts[key]}
            time.sleep(0.05)
            return
        self.longest = max(self.longest, time.monotonic() - begin)
        self.done += 1
        if count - step not in self.counts[key]:
            self.wrong.append(f"{command} {key} gives {count}, after {self.counts[key]}")
        self.counts[key] = {count}

    def finish(self):
        """Ends, and reads each key once more."""
        self.stop.set()
        self.join(60)
        assert not self.is_alive(), f"{self.name} doesn't end"
        for key in self.counts:
            self.use(key, "GET")
        assert self.done > 2 * KEY_COUNT and not self.wrong, (self.name, self.done, self.wrong[:5])
