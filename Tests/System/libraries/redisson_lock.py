"""A lock that works like Redisson's RLock, which is Java's: a hash of owners, and a message from the script that releases it.

The lease is an hour, and those who wait have no time limit. So one message that is lost without a disconnect stops them for good."""
import itertools
import os
import threading
import time
import traceback
import uuid

import driver
import redis

NAME, LEASE = "orders", 3_600_000
CHANNEL = f"redisson_lock__channel:{{{NAME}}}"

# Nil if the caller has the lock now, else how long the holder may keep it.
ACQUIRE = """
local lock, lease, owner = KEYS[1], ARGV[1], ARGV[2]
if redis.call('exists', lock) == 1 and redis.call('hexists', lock, owner) == 0 then return redis.call('pttl', lock) end
redis.call('hincrby', lock, owner, 1)
redis.call('pexpire', lock, lease)
"""
RENEW = """
local lock, lease, owner = KEYS[1], ARGV[1], ARGV[2]
return redis.call('hexists', lock, owner) == 1 and redis.call('pexpire', lock, lease) or 0
"""
# How many times the caller still holds the lock.
RELEASE = """
local lock, channel, owner = KEYS[1], KEYS[2], ARGV[1]
if redis.call('hexists', lock, owner) == 0 then return 0 end
local left = redis.call('hincrby', lock, owner, -1)
if left == 0 then
  redis.call('del', lock)
  redis.call('publish', channel, 0)
end
return left
"""


class Lock:
    breaks = itertools.count()

    def __init__(self):
        self.owner = f"{uuid.uuid4()}:1"
        self.commands = redis.Redis.from_url(driver.URL, retry=driver.RETRY, socket_timeout=driver.SOCKET_TIMEOUT)
        # Not repeated by the client: who has been disconnected must try the lock again.
        self.messages = redis.Redis.from_url(driver.URL, socket_timeout=None)

    def try_once(self):
        return self.commands.eval(ACQUIRE, 1, NAME, LEASE, self.owner) is None

    def acquire(self):
        while not self.try_once():
            try:
                with self.messages.pubsub() as subscription:
                    subscription.subscribe(CHANNEL)
                    # The first is the confirmation: the lock may have come free before it.
                    for _ in subscription.listen():
                        if self.try_once():
                            return
            except driver.CONNECTION_ERRORS:
                driver.note("error", next(self.breaks))
                time.sleep(0.1)

    def renew(self):
        return self.commands.eval(RENEW, 1, NAME, LEASE, self.owner)

    def release(self):
        # A script that was sent again after a lost reply has counted twice.
        while self.commands.eval(RELEASE, 2, NAME, CHANNEL, self.owner):
            assert driver.WITH_KILLS


def client():
    """In each round three rivals want the lock at once. The round is done when each has had it."""
    rivals, holders = [Lock() for _ in range(3)], []

    def take_turn(lock):
        try:
            lock.acquire()
            holders.append(lock)
            time.sleep(0.03)
            assert lock.renew() and holders == [lock], "the lock has two holders"
            holders.remove(lock)
            lock.release()
        except Exception:
            traceback.print_exc()
            os._exit(1)

    for number in itertools.count():
        driver.note("accepted", number)
        threads = [threading.Thread(target=take_turn, args=(lock,)) for lock in rivals]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        driver.note("done", number)
        time.sleep(0.05)
