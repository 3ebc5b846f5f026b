#!/usr/bin/python3
"""Draws the results of kubernetes.py: the p99 of writes and of events against the nodes, and each
server's largest held run second by second.

    kubernetes_plot.py RESULTS.json... > PLOT.svg
"""

import argparse
import html
import json
import math
import pathlib

_WIDTH, _HEIGHT = 900, 640
_PANEL_WIDTH, _PANEL_HEIGHT = 360, 200
# People with each common kind of colour blindness tell these apart (Okabe and Ito).
_COLORS = ["#d55e00", "#0072b2", "#009e73", "#cc79a7"]
_LIMITS_MS = {"write": 100, "event": 250}
# Names that differ by one letter are misread.
_LABELS = {"etcd": "original etcd", "etcdd": "this server"}


def _text(x, y, words, anchor="middle", color="#222", more=""):
    print(f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{color}"{more}>'
          f"{html.escape(words)}</text>")


def _line(points, color, more=""):
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    print(f'<polyline points="{path}" fill="none" stroke="{color}"{more}/>')


def _round_ticks(top):
    """From 0 to `top` or a little more, in round steps."""
    power = 10 ** math.floor(math.log10(top / 5))
    step = next(power * n for n in (1, 2, 5, 10) if top / (power * n) <= 6)
    return [step * i for i in range(math.ceil(top / step) + 1)]


class Panel:
    """Draws its frame when it is made. Values beyond an axis are drawn at its end."""

    def __init__(self, column, row, title, x_label, x_top, y_top=None):
        """Without `y_top`, the y axis is logarithmic, for milliseconds."""
        self._left, self._bottom = 65 + 445 * column, 275 + 300 * row
        self._log = y_top is None
        xs = _round_ticks(x_top)
        ys = [1, 10, 100, 1000, 10000] if self._log else _round_ticks(y_top)
        self.x_end, self.y_end = xs[-1], ys[-1]
        _text(self._left, self._bottom - _PANEL_HEIGHT - 14, title, "start",
              more=' font-weight="bold"')
        _text(self._left + _PANEL_WIDTH / 2, self._bottom + 36, x_label)
        for x in xs:
            _text(self.place(x, 0)[0], self._bottom + 18, f"{x:,.10g}")
        for y in ys:
            self.line([(0, y), (self.x_end, y)], "#ddd")
            _text(self._left - 6, self.place(0, y)[1] + 4, f"{y:,.10g}", "end")

    def place(self, x, y):
        share = math.log(max(y, 1), self.y_end) if self._log else y / self.y_end
        return (self._left + _PANEL_WIDTH * min(x / self.x_end, 1),
                self._bottom - _PANEL_HEIGHT * min(share, 1))

    def line(self, points, color, more=""):
        _line([self.place(*point) for point in points], color, more)

    def dot(self, x, y, color, filled):
        cx, cy = self.place(x, y)
        print(f'<circle cx="{cx:.1f}" cy="{cy:.1f}" r="4" stroke="{color}" stroke-width="1.5" '
              f'fill="{color if filled else "#fff"}"/>')

    def limit(self, ms):
        self.line([(0, ms), (self.x_end, ms)], "#222", ' stroke-dasharray="5 4"')
        x, y = self.place(0, ms)
        _text(x + 2, y - 5, f"limit {ms} ms", "start")

    def band(self, begin, end, label):
        (left, top), (right, _) = self.place(begin, self.y_end), self.place(end, 0)
        print(f'<rect x="{left:.1f}" y="{top:.1f}" width="{right - left:.1f}" '
              f'height="{_PANEL_HEIGHT}" fill="#000" opacity="0.08"/>')
        _text(left - 4, top + 14, label, "end", "#666")


def _draw_limits(runs, colors):
    for column, (work, limit) in enumerate(_LIMITS_MS.items()):
        panel = Panel(column, 0, f"{work.capitalize()} p99 outside of the failover, ms", "nodes",
                      max(r["nodes"] for r in runs))
        panel.limit(limit)
        for server, color in colors.items():
            # The p99 of a run that ended early lacks the slowest requests.
            points = sorted((r["nodes"], math.inf if "ended_early" in r else r[f"{work}_p99_ms"],
                             r["held"]) for r in runs if r["server"] == server)
            panel.line([point[:2] for point in points], color, ' stroke-width="1.5"')
            for nodes, p99, held in points:
                panel.dot(nodes, p99, color, held)


def _draw_series(largest, colors):
    seconds = max(r["seconds"] for r in largest)
    rates = Panel(0, 1, "Largest held run: writes a second", "seconds", seconds,
                  1.5 * max(r["writes_offered_per_s"] for r in largest))
    latencies = Panel(1, 1, "Largest held run: write p99 of each second, ms", "seconds", seconds)
    latencies.limit(_LIMITS_MS["write"])
    for panel, field in (rates, "writes"), (latencies, "write_p99_ms"):
        for kill_at, length in {(r["kill_at_s"], r["failover_s"]) for r in largest}:
            panel.band(kill_at, kill_at + length, "leader killed")
        for r in largest:
            panel.line([(s["second"] + 0.5, s[field]) for s in r["series"]
                        if field in s and s["second"] + 1 <= r["seconds"]], colors[r["server"]])


def _read_runs(parser, file):
    try:
        runs = json.loads(file.read_text())
        if not all({"server", "nodes", "held"} <= run.keys() for run in runs):
            raise ValueError("a run lacks its server, nodes or verdict")
        return runs
    except (OSError, ValueError, TypeError, AttributeError) as error:
        return parser.error(f"{file} has no results of kubernetes.py --json: {error}")


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="+", type=pathlib.Path, metavar="RESULTS.json")
    runs = [run for file in parser.parse_args().files for run in _read_runs(parser, file)]
    servers = list(dict.fromkeys(r["server"] for r in runs))
    if not 0 < len(servers) <= len(_COLORS):
        parser.error(f"the results must be of 1 to {len(_COLORS)} servers")
    colors = dict(zip(servers, _COLORS))
    held = sorted((r for r in runs if r["held"]), key=lambda r: (r["nodes"], r["seconds"]))
    largest = {r["server"]: r for r in held}
    print(f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {_HEIGHT}" '
          f'width="{_WIDTH}" font-family="sans-serif" font-size="12">')
    print(f'<rect width="{_WIDTH}" height="{_HEIGHT}" fill="#fff"/>')
    for i, (server, color) in enumerate(colors.items()):
        if server in largest:
            verdict = f"held {largest[server]['nodes']:,}"
        else:
            verdict = f"failed at {min(r['nodes'] for r in runs if r['server'] == server):,}"
        label = _LABELS.get(server, server)
        _text(65 + 600 * i / len(colors), 26, f"{label} {verdict} nodes", "start", color,
              ' font-size="15" font-weight="bold"')
    _text(_WIDTH - 30, 26, "● held   ○ not held", "end")
    _draw_limits(runs, colors)
    if largest:
        _draw_series(list(largest.values()), colors)
    print("</svg>")


if __name__ == "__main__":
    main()
