"""The table of failures that the simulator has found, and of their guards."""
import dataclasses
import re

from .scheduler import ROOT

TABLE = "Tests/SimulationTests/Corpus/regressions.txt"
PLANTED_BUGS = "Sources/Simulation/Cluster/PlantedBug.swift"
# The guard of a failure that has only its seed.
SEED = "seed"


@dataclasses.dataclass(frozen=True)
class Regression:
    seeds: list[int]
    guards: list[str]


def read() -> list[Regression]:
    rows = []
    for number, line in enumerate((ROOT / TABLE).read_text().splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        if not (row := re.fullmatch(r"(\d[\d ]*)\|[^|]+\| *(\w[^|]*)", line)):
            raise ValueError(f"{TABLE}:{number}: expected 'seeds | failure | guards'")
        rows.append(Regression([int(seed) for seed in row[1].split()], row[2].split()))
    return rows


def seeds_to_run() -> list[int]:
    return sorted({seed for row in read() if SEED in row.guards for seed in row.seeds})


def exists(guard: str) -> bool:
    """Whether the sources declare the guard. Needs no build."""
    if guard.startswith("bug:"):
        return f'= "{guard.removeprefix("bug:")}"' in (ROOT / PLANTED_BUGS).read_text()
    if not (name := re.fullmatch(r"(\w+)\.(\w+)\.(\w+)", guard)):
        return guard == SEED
    target, suite, function = name.groups()
    return any(function in re.findall(r"@Test\b.*?\bfunc (\w+)", body, re.DOTALL)
               for path in (ROOT / "Tests" / target).glob("*.swift")
               for body in re.findall(rf"struct {suite}\b.*?\n}}", path.read_text(), re.DOTALL))
