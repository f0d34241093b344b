"""Selects the checks of one CI run: the fixed ones, the changed ones and a slice of the rest, within a limit of CPU time."""
import dataclasses
import math
import pathlib
import random
import subprocess
from collections.abc import Collection, Mapping, Sequence

from .catalog import Catalog, Check, Tier
from .scheduler import Mode

SLICE_COUNT = 10
# For a whole run with its builds, by the table of costs.
LIMIT_CPU_SECONDS = 3800
# Changed checks may exceed that limit up to this one. Beyond it, a machine of half the speed would need over 80 minutes.
CEILING_CPU_SECONDS = 4300
# Without a named base, the change consists of the commits of this period before HEAD's.
CHANGE_SECONDS = 3 * 3600


@dataclasses.dataclass
class Plan:
    checks: list[Check]
    # The changed checks and those of the slice that did not fit.
    omitted: list[Check]


def git(root: pathlib.Path, *arguments: str) -> str:
    """The command's output; empty if it fails."""
    done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
    return "" if done.returncode else done.stdout.strip()


def commit_count(root: pathlib.Path) -> int:
    return int(git(root, "rev-list", "--count", "HEAD") or 0)


def base_commit(root: pathlib.Path, named_base: str) -> str:
    """The commit that the change is based on; empty without one, as in a shallow clone."""
    if base := named_base and git(root, "merge-base", named_base, "HEAD"):
        return base
    start = int(git(root, "log", "-1", "--format=%ct") or 0) - CHANGE_SECONDS
    return git(root, "rev-list", "-1", "--first-parent", f"--min-age={start}", "HEAD")


def changed_paths(root: pathlib.Path, base: str) -> list[str]:
    """The files that differ from the base, committed or not. Without a base, all files do."""
    tracked = git(root, "diff", "--name-only", "--no-renames", base, "--") if base else git(root, "ls-files")
    return [*tracked.splitlines(), *git(root, "ls-files", "--others", "--exclude-standard").splitlines()]


def fixed(catalog: Catalog) -> list[Check]:
    return [check for check in catalog.checks if check.tier is Tier.DEFAULT or check.is_gate]


def slices(catalog: Catalog, costs: Mapping[str, float], count: int = SLICE_COUNT) -> list[list[Check]]:
    """Divides the other checks into slices of about equal cost.

    Exclusive checks are dealt first, so that no slice gets many: they take the most wall time."""
    always = set(catalog.jobs(fixed(catalog), costs))

    def cost(checks: Sequence[Check]) -> float:
        """With the prerequisites that only some slices have, such as the Debian image."""
        jobs = {job for check in checks for job in (check.job, *check.job.needs)} - always
        # Unlike sum, fsum doesn't depend on the order of the set.
        return math.fsum(costs.get(job.name, 0) for job in jobs)

    result: list[list[Check]] = [[] for _ in range(count)]
    rotating = [check for check in catalog.checks if check.tier is Tier.EXTENDED and not check.is_gate]
    rotating.sort(key=lambda check: (check.job.mode is not Mode.EXCLUSIVE, -cost([check]), check.job.name))
    for check in rotating:
        min(result, key=cost).append(check)
    return result


def total_cost(catalog: Catalog, checks: Sequence[Check], costs: Mapping[str, float]) -> float:
    return sum(costs.get(job.name, 0) for job in catalog.jobs(checks, costs))


def plan(catalog: Catalog, costs: Mapping[str, float], one_slice: Sequence[Check], changed: Collection[str], seed: int,
         limit: float = LIMIT_CPU_SECONDS, ceiling: float = CEILING_CPU_SECONDS) -> Plan:
    """Adds the slice's costliest check and the changed checks to the fixed ones, then the rest of the slice up to the limit.

    Changes thus displace parts of the slice, but no part every time: its costliest check would rarely fit behind them,
    and `seed` shuffles the others."""
    def cost(check: Check) -> float:
        return costs.get(check.job.name, 0)

    def has_changed(check: Check) -> bool:
        return any(f"{path}/".startswith(f"{declared}/") for declared in check.paths for path in changed)

    by_cost = sorted(one_slice, key=cost)
    rest = by_cost[:-1]
    random.Random(seed).shuffle(rest)
    result = Plan(fixed(catalog), [])
    required = [*by_cost[-1:], *sorted(filter(has_changed, catalog.checks), key=cost)]
    for check in dict.fromkeys([*required, *rest]):
        if check not in result.checks:
            fits = total_cost(catalog, [*result.checks, check], costs) <= (ceiling if check in required else limit)
            (result.checks if fits else result.omitted).append(check)
    return result
