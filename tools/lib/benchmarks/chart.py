"""An SVG bar chart of ratios. It has an opaque background, so it is legible on light and dark pages."""
import html
import math
from collections.abc import Sequence
from typing import NamedTuple

WIDTH, LEFT, RIGHT, TOP, ROW_HEIGHT = 860, 380, 720, 64, 42
INK, MUTED, GRID, FASTER, SLOWER = "#1f2328", "#59636e", "#d1d9e0", "#56a0dc", "#e8833a"


class Bar(NamedTuple):
    label: str
    detail: str
    ratio: float
    low: float
    high: float


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y}" {attributes}>{html.escape(content)}</text>'


def ratios(title: str, bars: Sequence[Bar]) -> str:
    """Bars start at 1 on a logarithmic axis, so that half and double are equally long."""
    first = math.floor(math.log2(min(0.5, *(bar.low for bar in bars))))
    last = math.ceil(math.log2(max(2, *(bar.high for bar in bars))))
    bottom = TOP + ROW_HEIGHT * len(bars)

    def x(ratio: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * (math.log2(ratio) - first) / (last - first), 1)

    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 32}" viewBox="0 0 {WIDTH} {bottom + 32}" '
             f'role="img" font-family="sans-serif" font-size="13" fill="{INK}">',
             f"<title>{html.escape(title)}</title>", '<rect width="100%" height="100%" rx="6" fill="#f6f8fa"/>',
             text(16, 28, title, 'font-size="16" font-weight="bold"'),
             text(16, 48, "Logarithmic scale. Whiskers span the lowest and highest round.", f'fill="{MUTED}"')]
    for tick in (2.0 ** power for power in range(first, last + 1)):
        lines += [f'<path d="M{x(tick)} {TOP}V{bottom}" stroke="{INK if tick == 1 else GRID}"/>',
                  text(x(tick), bottom + 18, f"{tick:g}×" if tick >= 1 else f"1/{1 / tick:g}", 'text-anchor="middle"')]
    for index, bar in enumerate(bars):
        y, is_slower = TOP + ROW_HEIGHT * index + ROW_HEIGHT // 2, bar.ratio < 1
        lines += [text(16, y - 3, bar.label), text(16, y + 13, bar.detail, f'font-size="12" fill="{MUTED}"'),
                  f'<path d="M{x(1)} {y}H{x(bar.ratio)}" stroke-width="20" stroke="{SLOWER if is_slower else FASTER}"/>',
                  f'<path d="M{x(bar.low)} {y - 5}v10m0 -5H{x(bar.high)}m0 -5v10" fill="none" stroke="{INK}"/>',
                  text(RIGHT + 16, y + 5, f"{bar.ratio:.2f}×" + " (slower)" * is_slower, 'font-weight="bold"')]
    return "\n".join([*lines, "</svg>\n"])
