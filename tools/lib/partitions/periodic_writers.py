"""Clients of a periodic database, beside a workload in `sync` databases."""
import contextlib
import functools
import threading
from collections.abc import Sequence

import deliveries
from harness import Closed, RawClient

from .stale_readers import Address, Spawn

# The workload keeps to the databases below this number, and to the sharded keyspace, which shares its shards with the periodic ones.
SYNC_DATABASE_COUNT = 4
DATABASES = [database for database in range(SYNC_DATABASE_COUNT, 16) if database != deliveries.DATABASE]
RULES = " ".join(f"{database}:periodic" for database in DATABASES)


class PeriodicWriters:
    """One connection on each address increments a counter in each database, and notices when an acknowledged increment is gone."""

    def __init__(self, addresses: Sequence[Address], spawn: Spawn) -> None:
        self.write_count = 0
        self.loss_count = 0
        self._lock = threading.Lock()
        self._is_over = threading.Event()
        self._threads = [spawn(functools.partial(self._run, address)) for address in addresses]

    def finish(self) -> list[str]:
        """Ends the clients, and returns what is wrong. Their losses are allowed."""
        self._is_over.set()
        for thread in self._threads:
            thread.join()
        return [] if self.write_count else ["no write to a periodic database was acknowledged"]

    def _run(self, address: Address) -> None:
        values = dict.fromkeys(DATABASES, 0)
        while not self._is_over.wait(0.1):
            with contextlib.suppress(OSError, Closed), RawClient(*address, timeout=2) as client:
                is_set = client.run("CONFIG", "SET", "durability-databases", RULES) == b"+OK\r\n"
                while is_set and not self._is_over.is_set():
                    for database in DATABASES:
                        self._increment(client, f"periodic:{address[0]}", database, values)

    def _increment(self, client: RawClient, key: str, database: int, values: dict[int, int]) -> None:
        self._is_over.wait(0.005)
        if client.run("SELECT", database) == b"+OK\r\n" and (reply := client.run("INCR", key)).startswith(b":"):
            with self._lock:
                self.write_count += 1
                self.loss_count += max(0, values[database] + 1 - int(reply[1:]))
            values[database] = int(reply[1:])
