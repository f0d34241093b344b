"""Ordering, summarizing and logging the rounds of a measurement."""
import math
import statistics
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, TypeVar

# A JSON object as stored in benchmarks.json: a round, a row or the whole document.
Result = dict[str, Any]
Side = TypeVar("Side")


class Spread(NamedTuple):
    """The lowest and highest ratio within a round."""
    low: float
    high: float

    @property
    def is_tie(self) -> bool:
        return self.low < 1 < self.high

    @property
    def tie_mark(self) -> str:
        return " tie" * self.is_tie

    def __str__(self) -> str:
        return f"{self.low:.2f}–{self.high:.2f}"


def spread_of(dividends: Iterable[float], divisors: Iterable[float]) -> Spread:
    """A divisor is 0 if a CPU clock did not tick, which happens in quick rounds."""
    ratios = [dividend / divisor if divisor else math.nan for dividend, divisor in zip(dividends, divisors, strict=True)]
    return Spread(min(ratios), max(ratios))


def metric_spread(key: str, dividends: Iterable[Result], divisors: Iterable[Result]) -> Spread:
    return spread_of((one[key] for one in dividends), (one[key] for one in divisors))


def alternating(sides: Iterable[Side], round_index: int) -> list[Side]:
    """Reverses the order in every other round, so that no side always runs first."""
    return list(sides)[::-1 if round_index % 2 else 1]


def medians(rounds: Sequence[Result]) -> Result:
    """The median of each metric that every round has."""
    return {key: statistics.median(one[key] for one in rounds) for key in rounds[0]
            if all(one.get(key) is not None for one in rounds)}


def progress(text: str) -> None:
    print(text, flush=True)
