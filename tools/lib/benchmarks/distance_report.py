"""The table of the distance rows. Results are keyed by row, and any of them may be missing."""
from collections.abc import Callable, Mapping
from statistics import median

from .formatting import ABSENT, table
from .jobs.distance import FAR_MS, LARGE_MEGABYTES, LOSS_SECONDS, NEAR_MS, STALENESS_MS
from .rounds import Result
from .testbed.links import LOSS


def markdown(results: Mapping[str, Result]) -> list[str]:
    def cell(row: str, figure: Callable[[Result], object], form: str = "") -> str:
        return format(figure(results[f"distance-{row}"]), form) if f"distance-{row}" in results else ABSENT

    def elections(round_trip: int) -> str:
        return ", ".join(cell(f"loss-{round_trip}-{load}", election_count) for load in ("writer", "idle"))

    def election_count(result: Result) -> str:
        return f"{result['elections']}" + f" ({result['errors']} failed writes)" * bool(result["errors"])

    def writes(result: Result) -> str:
        times = [median(database["ms"]) for database in result["databases"]]
        return f"{median(times):.1f} ({max(times):.1f})"

    def round_trips(result: Result) -> float:
        return max(result["ms"]) / FAR_MS

    rows = [
        ("Leaders on the near, near and far node", cell("leaders", lambda result: ", ".join(map(str, result["leaders"]))), ABSENT),
        ("Near `SET` (slowest database), ms", cell("leaders", writes), cell("valkey", lambda result: median(result["write_ms"]), ".1f")),
        ("Far `GET`, linearizable, ms", cell("reads", lambda result: median(result["linearizable_ms"]), ".1f"), ABSENT),
        (f"Far `GET`, `CLIENT MAX-STALENESS {STALENESS_MS}`, ms", *(cell(row, lambda result: median(result["stale_ms"]), ".2f") for row in ("reads", "valkey"))),
        ("Snapshot to the far node, MB/s", cell("snapshot", lambda result: result["bytes"] / result["seconds"] / 2**20, ".0f"), ABSENT),
        (f"{LARGE_MEGABYTES} MB `SET`, all links {FAR_MS} ms, round trips", *(cell(row, round_trips, ".0f") for row in ("large-value", "valkey-large-value"))),
        *((f"Elections, all links {round_trip} ms: writing, idle", elections(round_trip), ABSENT) for round_trip in (NEAR_MS, FAR_MS))]
    if not (measured := [row for row in rows if any(character.isdigit() for character in "".join(row[1:]))]):
        return []
    return [*table([f"Round trips of {NEAR_MS}, {FAR_MS} and {FAR_MS} ms", "Martlet", "Valkey"], 1, measured), "",
            f"Elections are counted during {LOSS_SECONDS} s of jitter and {LOSS * 100:g} % packet loss. "
            "Valkey's writes use `WAIT 1`, and its replica's staleness is unbounded."]
