#!/usr/bin/python3
"""Draws the README's chart from the table in docs/performance.md.

    tests/bench/readme_chart.py > docs/puts.svg
"""

import pathlib
import re
import sys

_PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/performance.md"
_ROW = re.compile(r"^\| put, 8 / 64 \| ([\d,]+) \| ([\d,]+) \|", re.MULTILINE)
_TITLE = "Puts a second: one member, two cores, 64 outstanding"
# In the order of the table's columns, with the colours of kubernetes_plot.py.
_COLORS = {"etcd 3.7": "#d55e00", "etcdd": "#0072b2"}
_BARS_LEFT = 70
_LONGEST_BAR = 320


def main() -> None:
    row = _ROW.search(_PAGE.read_text("utf-8"))
    if not row:
        sys.exit(f"{_PAGE} has no row 'put, 8 / 64' that begins with two rates")
    rates = [int(cell.replace(",", "")) for cell in row.groups()]
    print('<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 460 84" width="460" '
          'font-family="sans-serif" font-size="13" fill="#222">')
    print('<rect width="460" height="84" fill="#fff"/>')
    print(f'<text x="8" y="18" font-weight="bold">{_TITLE}</text>')
    for top, (server, color), rate in zip((30, 56), _COLORS.items(), rates):
        width = round(_LONGEST_BAR * rate / max(rates))
        print(f'<text x="8" y="{top + 15}">{server}</text>')
        print(f'<rect x="{_BARS_LEFT}" y="{top}" width="{width}" height="20" fill="{color}"/>')
        print(f'<text x="{_BARS_LEFT + width + 6}" y="{top + 15}">{rate:,}</text>')
    print("</svg>")


if __name__ == "__main__":
    main()
