"""The committed table of CPU costs, and the budgets that follow from it."""
import pathlib
import shlex
import statistics
from collections.abc import Collection, Mapping

TABLE = pathlib.Path(__file__).with_name("costs.txt")
CALIBRATION = "calibration"
# A budget only has to catch growth. CPU time varies with contention and cold caches, and that must never fail a run.
FACTOR, ALLOWANCE_SECONDS = 2, 40
# The most that a job may spend beyond its budget on rebuilding an outdated input, such as the seeds of planted bugs.
REPAIR_SECONDS = 900
# Fewer jobs say more about themselves than about the machine.
MEDIAN_MINIMUM_JOBS = 10


def read(table: pathlib.Path = TABLE) -> dict[str, float]:
    rows = (line.split(maxsplit=1) for line in table.read_text().splitlines() if line and not line.startswith("#"))
    return {name: float(seconds) for seconds, name in rows}


def slowdown(costs: Mapping[str, float], used: Mapping[str, float]) -> float:
    """How many times slower than the table's machine this one is; never below 1.

    The median job counts too: a machine can be slow at system calls only, and the calibration's seeds change with the simulator."""
    ratios = [seconds / costs[name] for name, seconds in used.items() if name in costs]
    median = statistics.median(ratios) if len(ratios) >= MEDIAN_MINIMUM_JOBS else 1
    return max(1, used[CALIBRATION] / costs[CALIBRATION], median)


def violations(costs: Mapping[str, float], used: Mapping[str, float]) -> dict[str, str]:
    """A message for each job that exceeded its budget or has none. `used` includes the calibration."""
    scale = slowdown(costs, used)
    messages = {}
    for name, seconds in used.items():
        record = f"`tools/test --record {shlex.quote(name)}`"
        if name not in costs:
            messages[name] = f"has no CPU budget. Run {record}, and commit {TABLE.name}."
        elif seconds > (budget := (FACTOR * costs[name] + ALLOWANCE_SECONDS) * scale):
            messages[name] = (
                f"used {seconds:.0f} CPU seconds, and its budget is {budget:.0f}: ({FACTOR} × {costs[name]:g} in {TABLE.name} + "
                f"{ALLOWANCE_SECONDS}) × {scale:.1f} for this machine. Make it cheaper, for example by sharing a cluster or "
                f"leaving rounds to --long. If the cost is justified, run {record} and explain it in the commit.")
    return messages


def record(used: Mapping[str, float], names: Collection[str], table: pathlib.Path = TABLE) -> None:
    """Updates the rows of `used`, converted to the table's machine, and removes rows that are not in `names`."""
    costs = read(table)
    scale = used[CALIBRATION] / costs[CALIBRATION]
    costs |= {name: max(seconds / scale, 0.1) for name, seconds in used.items()}
    comments = [line for line in table.read_text().splitlines() if line.startswith("#")]
    rows = [f"{costs[name]:7.1f} {name}" for name in sorted(costs) if name in names]
    table.write_text("\n".join(comments + rows) + "\n")
