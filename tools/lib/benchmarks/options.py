"""The settings of one run, with defaults applied."""
import dataclasses
import pathlib
from collections.abc import Sequence


@dataclasses.dataclass(frozen=True)
class Options:
    quick: bool
    rounds: int
    seconds: float
    failovers: int
    # Row names; empty selects every row.
    only: Sequence[str]
    # Another build of Martlet.
    against: pathlib.Path | None = None
    # Whether redis-benchmark repeats the peer's throughput rounds.
    checks_generator: bool = True

    @property
    def warmup(self) -> float:
        """Seconds of unmeasured load before each round."""
        return 0.1 if self.quick else min(1, self.seconds / 4)

    @property
    def node_settings(self) -> list[str]:
        """In quick runs, spares nodes the time to preallocate their WAL."""
        return ["journal.segment-size=1mb"] if self.quick else []

    def selects(self, row: str) -> bool:
        return not self.only or row in self.only
