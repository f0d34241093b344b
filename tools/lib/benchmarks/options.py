"""The settings of one run, with defaults applied."""
import dataclasses
from collections.abc import Sequence


@dataclasses.dataclass(frozen=True)
class Options:
    quick: bool
    rounds: int
    seconds: float
    failovers: int
    # Row names; empty selects every row.
    only: Sequence[str]

    @property
    def warmup(self) -> float:
        """Seconds of unmeasured load before each round."""
        return 0.1 if self.quick else 1

    def selects(self, row: str) -> bool:
        return not self.only or row in self.only
