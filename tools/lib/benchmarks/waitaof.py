"""Makes redis-py send `WAITAOF 1 1 0` after each command or pipeline that may write, and wait for its reply.

No job queue has an option for that, so this is what an application would have to add to get a write onto two disks. It is sent after the
write's reply: in one packet with the write, it takes up to a second for a lone client of Valkey 9.1.
"""
from collections.abc import Iterable
from typing import Any

import redis.asyncio.connection
import redis.connection

REQUEST = b"*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n"
# What the benchmark's libraries send besides writes.
HARMLESS = set("""CLIENT EXISTS GET HELLO HEXISTS HGET HGETALL HMGET INFO LLEN LRANGE MULTI EXEC PING SCARD SMEMBERS SUBSCRIBE TYPE
                  UNSUBSCRIBE UNWATCH WATCH ZCARD ZRANGE ZRANGEBYSCORE ZSCORE""".split())


def _is_wait_next(connection: Any) -> bool:
    connection.replies_before_wait = getattr(connection, "replies_before_wait", 0) - 1
    return bool(connection.replies_before_wait == 0)


def _check(reply: list[int]) -> None:
    if min(reply) < 1:
        raise SystemExit(f"WAITAOF answered {reply}")


def install() -> None:
    blocking: Any = redis.connection.AbstractConnection
    awaiting: Any = redis.asyncio.connection.AbstractConnection
    read, read_later = blocking.read_response, awaiting.read_response

    def pack_commands(self: Any, commands: Iterable[Any]) -> list[bytes]:
        listed = list(commands)
        may_write = any(str(words[0]).split()[0].upper() not in HARMLESS for words in listed)
        self.replies_before_wait = len(listed) if may_write else 0
        return [b"".join(part for words in listed for part in self.pack_command(*words))]

    def send_command(self: Any, *words: Any, **options: Any) -> Any:
        return self.send_packed_command(pack_commands(self, [words]), check_health=options.get("check_health", True))

    def read_response(self: Any, *arguments: Any, **options: Any) -> Any:
        reply = read(self, *arguments, **options)
        if _is_wait_next(self):
            self.send_packed_command([REQUEST], check_health=False)
            _check(read(self))
        return reply

    async def read_response_later(self: Any, *arguments: Any, **options: Any) -> Any:
        reply = await read_later(self, *arguments, **options)
        if _is_wait_next(self):
            await self.send_packed_command([REQUEST], check_health=False)
            _check(await read_later(self))
        return reply

    for kind, reader in ((blocking, read_response), (awaiting, read_response_later)):
        kind.pack_commands, kind.send_command, kind.read_response = pack_commands, send_command, reader
