#!/usr/bin/env python3
"""Draw the chart of docs/reference/performance.md from the rows of its tables that have a peer."""

import re
from html import escape
from pathlib import Path

DOCS = Path(__file__).resolve().parents[1] / "docs"
PAGE = DOCS / "reference/performance.md"
CHART = DOCS / "pictures/performance.svg"
ROW = re.compile(r"^\| ([^|]+) \| (\d[^|]+) \| (\d[^|]+) \| ([^|]+) \|", re.MULTILINE)
"""Matches a measurement, Podling's figure, the peer's figure and the peer's name."""
WIDTH = 760
ROW_HEIGHT = 46
BAR_LEFT = 330
BAR_LENGTH = 220


def chart() -> str:
    rows = ROW.findall(PAGE.read_text())
    height = len(rows) * ROW_HEIGHT + 12
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {height}"'
        ' font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
    ]
    for index, row in enumerate(rows):
        lines += comparison(12 + index * ROW_HEIGHT, *row)
    return "\n".join([*lines, "</svg>\n"])


def comparison(top: int, title: str, ours: str, theirs: str, peer: str) -> list[str]:
    """Draw two bars. Units differ between rows, so each row has its own scale."""
    our_value, unit = parse(ours)
    their_value, their_unit = parse(theirs)
    if unit != their_unit:
        raise ValueError(f"{title}: give both figures in one unit")
    longest = max(our_value, their_value)
    better = "more" if unit == "per second" else "less"
    return [
        f'<text x="10" y="{top + 12}">{escape(title)}</text>',
        f'<text x="10" y="{top + 29}" fill="#666">{better} is better</text>',
        bar(top, our_value / longest, "#3f51b5", f"Podling: {ours}"),
        bar(top + 17, their_value / longest, "#aaa", f"{peer}: {theirs}"),
    ]


def bar(top: int, share: float, color: str, label: str) -> str:
    length = round(share * BAR_LENGTH)
    return (
        f'<rect x="{BAR_LEFT}" y="{top}" width="{length}" height="15" fill="{color}"/>'
        f'<text x="{BAR_LEFT + length + 6}" y="{top + 12}">{escape(label)}</text>'
    )


def parse(figure: str) -> tuple[float, str]:
    number, unit = figure.split(maxsplit=1)
    return float(number.replace(",", "")), unit


if __name__ == "__main__":
    CHART.write_text(chart())
