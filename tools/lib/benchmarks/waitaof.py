"""Makes redis-py send `WAITAOF 1 1 0` behind each command or pipeline, in the same packet, and wait for its reply.

No job queue has an option for that, so this is what an application would have to add to get a write onto two disks.
"""
from collections.abc import Iterable
from typing import Any

import redis.asyncio.connection
import redis.connection

REQUEST = b"*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n"
# The replies to these don't come one for each request, or come before the connection is set up.
EXEMPT = {"SUBSCRIBE", "PSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "HELLO", "CLIENT", "PING"}


def _extend(connection: Any, packed: Iterable[bytes], commands: list[Any]) -> list[bytes]:
    is_exempt = str(commands[0][0]).split()[0].upper() in EXEMPT
    connection.replies_before_wait = 0 if is_exempt else len(commands)
    return [b"".join(packed) + (b"" if is_exempt else REQUEST)]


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
        return _extend(self, (part for words in listed for part in self.pack_command(*words)), listed)

    def send_command(self: Any, *words: Any, **options: Any) -> Any:
        return self.send_packed_command(pack_commands(self, [words]), check_health=options.get("check_health", True))

    def read_response(self: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return read(self, *arguments, **options)
        finally:
            if _is_wait_next(self):
                _check(read(self))

    async def read_response_later(self: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return await read_later(self, *arguments, **options)
        finally:
            if _is_wait_next(self):
                _check(await read_later(self))

    for kind, reader in ((blocking, read_response), (awaiting, read_response_later)):
        kind.pack_commands, kind.send_command, kind.read_response = pack_commands, send_command, reader
