"""The healthy client, which an overload must not affect."""
from messages import Client

KEY_PREFIXES = ("session:", "lock:", "limit:")


class Bystander:
    """The rest of the application: it logs users in, takes locks and counts requests."""

    def __init__(self, client: Client, is_martlet: bool) -> None:
        self.client, self.is_martlet = client, is_martlet
        self.rounds = 0
        self.errors: list[str] = []

    def step(self, session_bytes: int = 200) -> None:
        self.rounds += 1
        # New keys, because overwriting needs no memory. They expire, as they would otherwise fill the reserve in a long trial.
        session, lock, limit = (f"{prefix}{self.rounds}" for prefix in KEY_PREFIXES)
        requests: list[tuple[object, ...]] = [("SET", session, "s" * session_bytes, "EX", 30)]
        if self.is_martlet:
            requests += [("LOCK.ACQUIRE", lock, "owner", "PX", 30_000), ("RATE.LIMIT", limit, 10, 30_000)]
        else:
            requests += [("SET", lock, "owner", "NX", "EX", 30), ("INCR", limit), ("EXPIRE", limit, 30)]
        for words in requests:
            reply = self.client.ask(*words)
            if reply is None or str(reply).startswith("-"):
                self.errors.append(f"{words[0]}: {reply}")

    def failures(self) -> list[str]:
        return [f"a bystander got {error}" for error in self.errors[:1]]
