"""Markdown building blocks of the report."""
from collections.abc import Sequence

from .rounds import Result

# A cell without a measurement.
ABSENT = "–"


def section(title: str, text: str) -> list[str]:
    return ["", f"## {title}", "", text]


def table(heads: Sequence[str], text_count: int, rows: Sequence[Sequence[str]]) -> list[str]:
    """The first `text_count` columns are text, the others numbers."""
    rule = ["---"] * text_count + ["--:"] * (len(heads) - text_count)
    return ["", *("| " + " | ".join(row) + " |" for row in (heads, rule, *rows))]


def pair(result: Result, key: str, form: str, factor: float = 1) -> str:
    """One figure as Martlet/peer."""
    return "/".join(format(result[side][key] * factor, form) for side in ("martlet_median", "peer_median"))


def ratio(result: Result) -> str:
    """Marked when the load generator may have been the bottleneck."""
    is_bound = max(result[side]["generator_cpu"] for side in ("martlet_median", "peer_median")) > 0.9
    return f"**{result['ratio']:.2f}**" + " client-bound" * is_bound
