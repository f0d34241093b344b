"""Ordering, summarizing and logging the rounds of a measurement."""
import statistics
from collections.abc import Iterable, Sequence
from typing import Any, TypeVar

# A JSON object as stored in benchmarks.json: a round, a row or the whole document.
Result = dict[str, Any]
Side = TypeVar("Side")


def alternating(sides: Iterable[Side], round_index: int) -> list[Side]:
    """Reverses the order in every other round, so that no side always runs first."""
    return list(sides)[::-1 if round_index % 2 else 1]


def medians(rounds: Sequence[Result]) -> Result:
    """The median of each metric that every round has."""
    return {key: statistics.median(one[key] for one in rounds) for key in rounds[0]
            if all(one.get(key) is not None for one in rounds)}


def progress(text: str) -> None:
    print(text, flush=True)
