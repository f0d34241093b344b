"""SVG charts. They have an opaque background, so they are legible on light and dark pages."""
import html
import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

WIDTH, LEFT, RIGHT, TOP, ROW_HEIGHT = 860, 380, 720, 64, 42
INK, MUTED, GRID, FASTER, SLOWER = "#1f2328", "#59636e", "#d1d9e0", "#56a0dc", "#e8833a"
# Each curve's color and dashes.
STROKES = (("#0969da", "none"), (MUTED, "6 4"), (SLOWER, "none"), ("#1a7f37", "10 3 2 3"), ("#8250df", "2 3"))


class Bar(NamedTuple):
    label: str
    detail: str
    ratio: float
    low: float
    high: float


class Point(NamedTuple):
    x: int
    y: float
    low: float
    high: float


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y}" {attributes}>{html.escape(content)}</text>'


def frame(title: str, note: str, height: int) -> list[str]:
    """The opening tag, the background and the headings."""
    return [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
            f'role="img" font-family="sans-serif" font-size="13" fill="{INK}">',
            f"<title>{html.escape(title)}</title>", '<rect width="100%" height="100%" rx="6" fill="#f6f8fa"/>',
            text(16, 28, title, 'font-size="16" font-weight="bold"'),
            text(16, 48, f"{note} Whiskers span the lowest and highest round.", f'fill="{MUTED}"')]


def ratios(title: str, bars: Sequence[Bar]) -> str:
    """Bars start at 1 on a logarithmic axis, so that half and double are equally long."""
    first = math.floor(math.log2(min(0.5, *(bar.low for bar in bars))))
    last = math.ceil(math.log2(max(2, *(bar.high for bar in bars))))
    bottom = TOP + ROW_HEIGHT * len(bars)

    def x(ratio: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * (math.log2(ratio) - first) / (last - first), 1)

    lines = frame(title, "Logarithmic scale.", bottom + 32)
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


def curves(title: str, note: str, x_unit: str, series: Mapping[str, Sequence[Point]]) -> str:
    """Both axes are linear and start at 0, so that proportional growth is a straight line through the origin."""
    left, right, top, bottom = 60, 540, TOP + 12, 360
    points = [point for own in series.values() for point in own]
    highest, widest = max(point.high for point in points), max(point.x for point in points)
    magnitude = 10.0 ** math.floor(math.log10(highest / 6))
    step = next(magnitude * factor for factor in (1, 2, 5, 10) if 6 * magnitude * factor >= highest)
    step_count = math.ceil(highest / step)

    def x(value: float) -> float:
        return round(left + (right - left) * value / widest, 1)

    def y(value: float) -> int:
        return round(bottom - (bottom - top) * value / (step * step_count))

    lines = frame(title, note, bottom + 36)
    for tick in (step * index for index in range(step_count + 1)):
        lines += [f'<path d="M{left} {y(tick)}H{right}" stroke="{GRID if tick else INK}"/>', text(left - 8, y(tick) + 4, f"{tick:,g}", 'text-anchor="end"')]
    lines += [text(x(value), bottom + 20, f"{value} {x_unit}", 'text-anchor="middle"') for value in sorted({point.x for point in points})]
    for index, (label, own) in enumerate(series.items()):
        (color, dashes), legend_y = STROKES[index], top + 8 + 26 * index
        path = "L".join(f"{x(point.x)} {y(point.y)}" for point in own)
        lines += [f'<path d="M{path}M{right + 28} {legend_y}h32" fill="none" stroke="{color}" stroke-width="2.5" stroke-dasharray="{dashes}"/>',
                  text(right + 68, legend_y + 4, label)]
        for point in own:
            lines += [f'<circle cx="{x(point.x)}" cy="{y(point.y)}" r="3.5" fill="{color}"/>',
                      f'<path d="M{x(point.x)} {y(point.low)}m-5 0h10m-5 0V{y(point.high)}m-5 0h10" fill="none" stroke="{color}"/>']
    return "\n".join([*lines, "</svg>\n"])
