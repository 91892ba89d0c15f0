"""Prints tables in Markdown."""

from collections.abc import Mapping, Sequence

Values = Mapping[tuple[str, str], Sequence[float]]
"""What was measured, by name and unit."""


def table(head: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    if rows:
        print()
        for cells in [head, ["---"] * len(head), *rows]:
            print("|", " | ".join(map(str, cells)), "|")
