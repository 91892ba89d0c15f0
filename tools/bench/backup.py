"""Writes the table and draws the chart of a steady load beside a backup."""

import math
from collections.abc import Iterator, Mapping, Sequence
from statistics import median
from typing import Any, NamedTuple

from .chart import STYLE
from .tables import table

LINES = {
    "backup/Tailcar without keys/plain": ("Tailcar", "#2f6fb5"),
    "backup/River without keys/plain": ("River", "#d1782c"),
    "backup-groups/Tailcar without keys/in groups": ("Tailcar, half in 200 groups", "#1a9c7c"),
    "backup-groups/Tailcar without keys/plain": ("the other half", "#8a63b8"),
}
SHARES = ("median", "99th percentile")
WIDTH, HEIGHT, LEFT, TOP, PLOT_WIDTH, PLOT_HEIGHT = 960, 330, 70, 64, 390, 220


class Run(NamedTuple):
    title: str
    colour: str
    snapshot: Sequence[int]
    """The seconds at which it began and ended."""
    steps: Sequence[Sequence[float]]
    """Each has the second at which it ended, and then its waits in ms, in the order of SHARES."""


def runs(values: Mapping[tuple[str, str], Sequence[Any]]) -> list[Run]:
    measured = [name for name in LINES if (name, "waits") in values]
    return [Run(*LINES[name], values[name, "snapshot"][0], values[name, "waits"][0]) for name in measured]


def write(measured: Sequence[Run]) -> None:
    head = ["ms until the start, median / 99th percentile", "before the snapshot", "in its last minute", "after it"]
    table(head, [[run.title, *(_typical(run, *span) for span in _spans(run))] for run in measured])


def _spans(run: Run) -> list[tuple[float, float]]:
    began, ended = run.snapshot
    return [(0, began), (ended - 60, ended), (ended, math.inf)]


def _typical(run: Run, after: float, until: float) -> str:
    waits = [waits for second, *waits in run.steps if after < second <= until]
    return " / ".join(f"{median(share):,.0f}" for share in zip(*waits, strict=True)) or "no job started"


def draw(measured: Sequence[Run]) -> str:
    shapes = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}">', f"<style>{STYLE}</style>"]
    shapes.append(f'<rect width="{WIDTH}" height="{HEIGHT}" rx="8"/>')
    for number, run in enumerate(measured):
        shapes.append(f'<text x="{LEFT + 200 * number}" y="24" style="fill: {run.colour}" class="title">{run.title}</text>')
    for share in range(len(SHARES)):
        shapes += _panel(measured, share)
    return "\n".join([*shapes, "</svg>\n"])


def _panel(measured: Sequence[Run], share: int) -> Iterator[str]:
    left, bottom = LEFT + WIDTH // 2 * share, TOP + PLOT_HEIGHT
    seconds = max(run.steps[-1][0] for run in measured)
    decades = max(1, math.ceil(math.log10(max(step[-1] for run in measured for step in run.steps))))

    def x(second: float) -> int:
        return round(left + PLOT_WIDTH * second / seconds)

    def y(wait: float) -> int:
        return round(bottom - PLOT_HEIGHT * math.log10(max(wait, 1)) / decades)

    began, ended = map(x, measured[0].snapshot)
    yield f'<text x="{left}" y="{TOP - 12}" class="title">{SHARES[share]} of the wait, in ms</text>'
    yield f'<rect x="{began}" y="{TOP}" width="{ended - began}" height="{PLOT_HEIGHT}" class="bar" opacity="0.3"/>'
    yield f'<text x="{began + 6}" y="{TOP + 18}">snapshot</text>'
    for wait in (10**power for power in range(decades + 1)):
        yield f'<rect x="{left}" y="{y(wait)}" width="{PLOT_WIDTH}" height="1" class="bar"/>'
        yield f'<text x="{left - 6}" y="{y(wait) + 5}" text-anchor="end">{wait:,}</text>'
    for minute in range(0, int(seconds) // 60 + 1, math.ceil(seconds / 480)):
        yield f'<text x="{x(60 * minute)}" y="{bottom + 22}" text-anchor="middle">{minute} min</text>'
    for run in measured:
        points = " ".join(f"{x(second)},{y(waits[share])}" for second, *waits in run.steps)
        yield f'<polyline points="{points}" fill="none" stroke="{run.colour}" stroke-width="2"/>'
