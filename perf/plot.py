#!/usr/bin/env python3
"""plot.py DIR: draws DIR/results.csv as bars, one DIR/pictures/SCENARIO.svg for each scenario.

A bar is the median time on an axis from zero, and the line on it is the middle half. A pale bar is void.
"""

import csv
import sys
from collections import defaultdict
from html import escape
from pathlib import Path
from urllib.parse import quote

LABEL, AXIS, WIDTH, LINE = 170, 480, 860, 20
# A bar is cut at this multiple of mainspring's time, so that one slow peer does not hide all others.
CUT = 12
LEGEND = [
    "Bar: the median time, shorter is faster. Line: the middle half. ×: the time divided by mainspring's.",
    "Pale: the runs lay too far apart to tell. …: the bar is cut. RESULTS.md tells how the runs were made.",
]


def bars(rows):
    """Yields the elements of one line for each contender, the fastest first. The first row is mainspring's."""
    end = min(max(float(row["high_ns"]) for row in rows), CUT * float(rows[0]["median_ns"])) or 1
    for row in sorted(rows, key=lambda row: float(row["median_ns"])):
        low, median, high = (AXIS * min(float(row[f"{at}_ns"]) / end, 1) for at in ("low", "median", "high"))
        colour = "#d9730d" if row["contender"].startswith("mainspring") else "#7891a8"
        ns, ratio = float(row["median_ns"]), row["peer_over_ours"]
        note = "… " * (ns > end) + f"{ns:,.1f} ns" + (f" ({float(ratio):.2f} ×)" if ratio else "")
        yield (
            f'<text x="-8" text-anchor="end">{escape(row["contender"])}</text>'
            f'<rect y="-12" width="{median:.1f}" height="15" fill="{colour}"'
            f' opacity="{0.4 if row["void"] == "true" else 1}"/>'
            f'<path d="M{low:.1f} -4.5H{high:.1f}" stroke="black"/><text x="{high + 6:.1f}">{note}</text>'
        )


def picture(charts):
    lines = [f'<text fill="#555">{line}</text>' for line in LEGEND] + [""]
    for title, rows in charts.items():
        lines += [f'<text font-weight="bold">{escape(title)}</text>', *bars(rows), ""]
    body = "\n".join(f'<g transform="translate({LABEL} {LINE * nth})">{it}</g>' for nth, it in enumerate(lines, 1))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{LINE * len(lines)}"'
        f' font-family="sans-serif" font-size="13"><rect width="100%" height="100%" fill="white"/>\n{body}\n</svg>\n'
    )


def main(folder):
    scenarios = defaultdict(lambda: defaultdict(list))
    with open(folder / "results.csv", encoding="utf-8", newline="") as file:
        for row in csv.DictReader(file):
            title = "{scenario}, {bytes} bytes, {batch} at once, {setting}: {per}".format(**row)
            scenarios[row["scenario"]][title].append(row)
    pictures = folder / "pictures"
    pictures.mkdir(exist_ok=True)
    for stale in pictures.glob("*.svg"):
        stale.unlink()
    for name, charts in scenarios.items():
        (pictures / f"{quote(name, safe='')}.svg").write_text(picture(charts), encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
