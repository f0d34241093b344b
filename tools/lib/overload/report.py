"""The table of tools/overload, and the interface of the modules that fill it."""
import argparse
import dataclasses
import pathlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Protocol


@dataclasses.dataclass(frozen=True)
class Row:
    # The load, such as "1,000 slow clients".
    trial: str
    # Where the clients connect: "leader", "follower", "proxy", or several of them.
    through: str
    # The main figures with their units, in a few words.
    martlet: str
    redis: str = "n/a"
    # The requirements that Martlet missed. Redis is measured, but never judged.
    failures: Sequence[str] = ()


# Runs a trial. It gets the parsed options, and an empty directory for logs, which is kept if a row fails.
Trial = Callable[[argparse.Namespace, pathlib.Path], Iterable[Row]]


class TrialModule(Protocol):
    """A module in `cli.MODULES`. Besides its own options, it can use `redis` (a path or None) and `entry` (see `entries`)."""

    @property
    def TRIALS(self) -> Mapping[str, Trial]:
        """The module's trials, by their names in `--trials`."""

    def add_options(self, parser: argparse.ArgumentParser) -> None: ...


def entries(options: argparse.Namespace, *defaults: str) -> Sequence[str]:
    """Where a trial's clients connect: as `--entry` says, or else at the trial's defaults."""
    return options.entry or defaults


def positive(text: str) -> int:
    """The argparse type of counts and sizes."""
    if int(text) <= 0:
        raise argparse.ArgumentTypeError("must be positive")
    return int(text)


def table(rows: Iterable[Row], has_redis: bool) -> str:
    def line(trial: str, through: str, martlet: str, redis: str, result: str) -> str:
        return "| " + " | ".join([trial, through, martlet, *[redis] * has_redis, result]) + " |"

    return "\n".join([line("Trial", "Through", "Martlet", "Redis", "Result"), "|---" * (4 + has_redis) + "|",
                      *(line(row.trial, row.through, row.martlet, row.redis, "; ".join(row.failures) or "ok") for row in rows)])
