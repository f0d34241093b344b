"""Corrupts nodes' files, records what each node made of it, and replaces a node that refuses its data directory."""
import collections
import contextlib
import dataclasses
import enum
import os
import pathlib
import random
import re
import shutil
import time

import data_files
from harness import Closed, RawClient, wait_until
from partitions import network
from partitions.servers import PLAIN_PORT, WELL_SECONDS, Host, Martlet, talk

NEWEST = "newest segment"
# Patterns in the data directory.
FILES = {
    NEWEST: "journal-*/segment-*.log", "any segment": "journal-*/segment-*.log", "snapshot": "journal-*/snapshot-*.bin",
    "head": "journal-*.head", "identity": "identity", "layout": "layout", "copy-marker": "copy-marker",
    "election-timeout": "election-timeout"}
# Text without a checksum. A node need not notice a change that does no harm.
UNCHECKED = ("layout", "election-timeout")
# A node may refuse to start only because of these.
ESSENTIAL = ("identity", "layout")
EXIT_CORRUPT = 65
LOG_SECONDS = 10


class Outcome(enum.Enum):
    QUARANTINED = "quarantined replicas"
    REFUSED = "refused the data directory"
    DISTRUSTED = "treated the data directory as a copy"
    UNNEEDED = "did not need those bytes"
    UNNOTICED = "did not notice"


@dataclasses.dataclass
class Corruption:
    host: Host
    kind: str
    file: pathlib.Path
    offset: int
    # None for a truncation.
    bit: int | None
    original: bytes
    outcome: Outcome | None = None

    def __str__(self) -> str:
        change = "truncated at" if self.bit is None else f"bit {self.bit} flipped in"
        outcome = self.outcome.value if self.outcome else "was not restarted"
        return f"{self.file.name}, {change} byte {self.offset}: node {self.host.number} {outcome}"

    def is_on_disk(self) -> bool:
        """A running node may have removed or rewritten the file since."""
        if not self.file.exists():
            return False
        found, expected = self.file.read_bytes(), bytearray(self.original)
        if self.file.suffix == ".log":
            return not found.startswith(self.original)
        if self.bit is None:
            return found == expected[:self.offset]
        expected[self.offset] ^= 1 << self.bit
        return found == expected

    def judge(self, log: str, was_on_disk: bool) -> Outcome:
        """Reads the outcome from the log of the next start."""
        name = "head" if self.kind == "head" else self.file.name
        if self.host.was_removed():
            return Outcome.UNNEEDED
        if self.kind in ESSENTIAL and self.host.ended() == [EXIT_CORRUPT]:
            return Outcome.REFUSED
        if was_on_disk and re.search(f"is quarantined: .*{name}", log):
            return Outcome.QUARANTINED
        if self.kind == "copy-marker" and "is a copy" in log:
            return Outcome.DISTRUSTED
        # Recovery names the files that it discards, and corruption that affects no replica. It skips a quarantined replica's snapshot.
        is_skipped = self.kind == "snapshot" and f"of group {int(self.file.name.split('-')[1], 16)} is quarantined" in log
        is_named = re.search(f"WAL: (corruption in|reusing or removing) .*{name}", log)
        return Outcome.UNNEEDED if is_named or is_skipped or not was_on_disk or self.kind in UNCHECKED else Outcome.UNNOTICED


class Corruptions:
    """All corruptions of a run. Node 1 is never corrupted, so it takes the admin requests."""

    def __init__(self, target: Martlet) -> None:
        self._target = target
        self.done: list[Corruption] = []
        # Nodes that were emptied, and whose former ID is still a member.
        self._emptied: set[int] = set()

    def prepare(self) -> None:
        """Makes three shards take a snapshot, for which the workload alone needs minutes."""
        def write() -> bool:
            with contextlib.suppress(OSError, Closed), RawClient(network.address_of(1), PLAIN_PORT) as client:
                return all(client.run("SELECT", database) == client.run("SET", "ballast", "x" * 100_000) == b"+OK\r\n"
                           for database in (0, 5, 10) * 12)
            return False

        wait_until(lambda: network.inside(network.CLIENTS, write), WELL_SECONDS, "the ballast is written")
        wait_until(lambda: self._files(self._target.hosts[-1], "snapshot"), WELL_SECONDS, "a snapshot is written")

    def inflict(self, host: Host, kind: str, truncates: bool, seed: int, tail_batches: int = 0) -> Corruption | None:
        """Flips a bit or truncates a file, at a random byte or `tail_batches` before the end. None if no file qualifies."""
        if kind in ESSENTIAL and host.number in self._emptied:
            return None
        draw = random.Random(seed)
        # A running node renames and removes files.
        with contextlib.suppress(FileNotFoundError):
            files = self._files(host, kind)
            for file in draw.sample(files, len(files)):
                size = data_files.protected_size(file)
                if not (original := file.read_bytes()[:size]):
                    continue
                offset, bit = draw.randrange(len(original)), None if truncates else draw.randrange(8)
                if tail_batches:
                    offset = data_files.batches(file)[:-1][-tail_batches:][0][0]
                if bit is None:
                    os.truncate(file, offset)
                else:
                    data_files.flip_bit(file, offset, bit)
                self.done.append(Corruption(host, kind, file, offset, bit, original))
                return self.done[-1]
        return None

    def restart(self, host: Host, corruption: Corruption | None) -> None:
        """Kills and starts the node, which makes it read its files."""
        host.kill()
        was_on_disk = corruption is not None and corruption.is_on_disk()
        host.start()
        if corruption is None:
            return
        wait_until(lambda: host.ended() or network.inside(host.number, talk, network.address_of(host.number), "PING"),
                   WELL_SECONDS, f"node {host.number} has read its files")
        # A node can answer before it has logged what recovery found.
        deadline = time.monotonic() + LOG_SECONDS
        while True:
            corruption.outcome = corruption.judge(host.log().decode(errors="replace"), was_on_disk)
            if corruption.outcome is not Outcome.UNNOTICED or time.monotonic() >= deadline:
                break
            time.sleep(0.05)
        if corruption.outcome is Outcome.REFUSED:
            host.kill()
            shutil.rmtree(host.disk.point / "data")
            host.start()
            self._emptied.add(host.number)

    def replace_emptied(self) -> bool:
        """Advances the replacement of emptied nodes. Returns whether none is left."""
        self._emptied = {number for number in self._emptied if not self._target.replace(number)}
        return not self._emptied

    def violations(self) -> list[str]:
        return [str(each) for each in self.done if each.outcome is Outcome.UNNOTICED]

    def hit_live_data(self) -> bool:
        return any(each.outcome not in (None, Outcome.UNNEEDED) for each in self.done)

    def summary(self) -> str:
        counts = collections.Counter(each.outcome.value for each in self.done if each.outcome)
        return f"{len(self.done)} files; the node " + ", ".join(f"{text} ({count})" for text, count in counts.most_common())

    @staticmethod
    def _files(host: Host, kind: str) -> list[pathlib.Path]:
        files = sorted((host.disk.point / "data").glob(FILES[kind]))
        return [file for file in files if kind != NEWEST or file == data_files.newest_segment(file.parent)]
