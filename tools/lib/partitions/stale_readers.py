"""Clients that allow stale reads of one counter, and the verdict on what they have read."""
import bisect
import contextlib
import threading
import time
from collections.abc import Callable, Sequence

from harness import Closed, RawClient

# Shorter than the time after which a follower gives up its leader, so that a wrong proof shows.
BOUND_MILLISECONDS = 100
KEY = "stale-readers:counter"
# For --plant, with their names in DEBUG PLANT.
BUGS = {"freshness-unanswered": "freshnessUnanswered", "stale-read-misses-own-write": "staleReadMissesOwnWrite"}
Address = tuple[str, int]
Spawn = Callable[[Callable[[], None]], threading.Thread]


class StaleReaders:
    """On each address, one connection only reads, and another also increments.

    No read may be below its connection's own increment, or below a value that was acknowledged more than the bound before it was sent.
    """

    def __init__(self, addresses: Sequence[Address], spawn: Spawn, bug: str | None = None) -> None:
        self.read_count = 0
        # Reads that were below an acknowledged value, but within the bound.
        self.stale_count = 0
        self._bug = bug
        self._missed_own: list[str] = []
        self._too_old: list[str] = []
        # Whenever the highest acknowledged value rose: the time, and that value.
        self._highs: list[tuple[float, int]] = [(0.0, 0)]
        self._lock = threading.Lock()
        self._is_over = threading.Event()
        self._threads = [spawn(self._client(address, writes)) for address in addresses for writes in (False, True)]

    def finish(self) -> list[str]:
        """Ends the clients, and returns the first violations of each kind."""
        self._is_over.set()
        for thread in self._threads:
            thread.join()
        return self._too_old[:5] + self._missed_own[:5] if self.read_count else ["no reader that allows staleness got a reply"]

    def _client(self, address: Address, writes: bool) -> Callable[[], None]:
        def run() -> None:
            while not self._is_over.wait(0.1):
                with contextlib.suppress(OSError, Closed), RawClient(*address, timeout=2) as client:
                    if self._bug:
                        client.run("DEBUG", "PLANT", BUGS[self._bug])
                    if client.run("CLIENT", "MAX-STALENESS", BOUND_MILLISECONDS) == b"+OK\r\n":
                        self._use(client, address, writes)
        return run

    def _use(self, client: RawClient, address: Address, writes: bool) -> None:
        own = 0
        while not self._is_over.wait(0.1 if writes else 0.02):
            if writes and (reply := client.run("INCR", KEY)).startswith(b":"):
                own = int(reply[1:])
                with self._lock:
                    if own > self._highs[-1][1]:
                        self._highs.append((time.monotonic(), own))
            sent = time.monotonic()
            if (reply := client.run("GET", KEY)).startswith(b"$"):
                self._judge(0 if reply.startswith(b"$-") else int(reply.split()[1]), sent, own, address)

    def _judge(self, value: int, sent: float, own: int, address: Address) -> None:
        def highest_before(moment: float) -> int:
            return self._highs[max(0, bisect.bisect(self._highs, (moment, 0)) - 1)][1]

        with self._lock:
            self.read_count += 1
            self.stale_count += value < highest_before(sent)
            if value < own:
                self._missed_own.append(f"a client of {address[0]} read {value} after its own increment to {own}")
            elif value < (floor := highest_before(sent - BOUND_MILLISECONDS / 1000)):
                self._too_old.append(f"a client of {address[0]} read {value}, more than {BOUND_MILLISECONDS} ms after {floor} was acknowledged")
