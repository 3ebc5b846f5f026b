#!/usr/bin/python3
"""Draws the README's chart from the table in docs/performance.md.

    tests/bench/readme_chart.py > docs/rates.svg
"""

import pathlib
import re
import sys

_PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/performance.md"
_REQUESTS = "put of 256 bytes", "put of 10 KB", "linearizable get of 256 bytes"
_TITLE = "Requests a second: three members with TLS, on two cores"
# In the order of the table's columns, with the colours of kubernetes_plot.py.
_COLORS = {"etcd 3.7": "#d55e00", "this server": "#0072b2"}
_BARS_LEFT = 85
_LONGEST_BAR = 305
_TITLE_HEIGHT = 26
_REQUEST_HEIGHT = 66


def rates_of(request: str) -> list[int]:
    row = re.search(rf"(?m)^\| {request}[^|]*\| ([\d,]+) \| ([\d,]+) \|", _PAGE.read_text("utf-8"))
    if not row:
        sys.exit(f"{_PAGE} has no row '{request}' that begins with two rates")
    return [int(cell.replace(",", "")) for cell in row.groups()]


def draw_request(request: str, top: int) -> None:
    """Each request has its own scale."""
    rates = rates_of(request)
    print(f'<text x="8" y="{top + 14}" font-style="italic">{request}</text>')
    for y, (server, color), rate in zip((top + 20, top + 40), _COLORS.items(), rates):
        width = round(_LONGEST_BAR * rate / max(rates))
        print(f'<text x="8" y="{y + 13}">{server}</text>')
        print(f'<rect x="{_BARS_LEFT}" y="{y}" width="{width}" height="17" fill="{color}"/>')
        print(f'<text x="{_BARS_LEFT + width + 6}" y="{y + 13}">{rate:,}</text>')


def main() -> None:
    height = _TITLE_HEIGHT + len(_REQUESTS) * _REQUEST_HEIGHT
    print(f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 460 {height}" width="460" '
          'font-family="sans-serif" font-size="13" fill="#222">')
    print(f'<rect width="460" height="{height}" fill="#fff"/>')
    print(f'<text x="8" y="18" font-weight="bold">{_TITLE}</text>')
    for number, request in enumerate(_REQUESTS):
        draw_request(request, _TITLE_HEIGHT + number * _REQUEST_HEIGHT)
    print("</svg>")


if __name__ == "__main__":
    main()
