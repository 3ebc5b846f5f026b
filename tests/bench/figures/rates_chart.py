"""Draws the README's chart."""

from typing import Iterator, Mapping, Sequence

_TITLE = "Requests a second: etcd's Go client, three members, TLS"
# The colours are those of kubernetes_plot.py.
_COLORS = {"etcd 3.7": "#d55e00", "this server": "#0072b2"}
_BARS_LEFT = 85
_LONGEST_BAR = 305
_TITLE_HEIGHT = 26
_REQUEST_HEIGHT = 66


def _bars(request: str, rates: Sequence[float], top: int) -> Iterator[str]:
    """Each request has its own scale."""
    yield f'<text x="8" y="{top + 14}" font-style="italic">{request}</text>'
    for y, (server, color), rate in zip((top + 20, top + 40), _COLORS.items(), rates):
        width = round(_LONGEST_BAR * rate / max(rates))
        yield f'<text x="8" y="{y + 13}">{server}</text>'
        yield f'<rect x="{_BARS_LEFT}" y="{y}" width="{width}" height="17" fill="{color}"/>'
        yield f'<text x="{_BARS_LEFT + width + 6}" y="{y + 13}">{rate:,.0f}</text>'


def draw(requests: Mapping[str, Sequence[float]]) -> str:
    """Each request has the original's rate, and then this server's."""
    height = _TITLE_HEIGHT + len(requests) * _REQUEST_HEIGHT
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 460 {height}" width="460" '
             'font-family="sans-serif" font-size="13" fill="#222">',
             f'<rect width="460" height="{height}" fill="#fff"/>',
             f'<text x="8" y="18" font-weight="bold">{_TITLE}</text>']
    for number, (request, rates) in enumerate(requests.items()):
        lines += _bars(request, rates, _TITLE_HEIGHT + number * _REQUEST_HEIGHT)
    return "\n".join([*lines, "</svg>\n"])
