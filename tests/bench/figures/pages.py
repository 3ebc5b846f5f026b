"""Writes the stored results into docs/performance.md, the README and the two charts."""

import json
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Mapping

import rates_chart
import tables
from results import ORIGINAL, OURS, Record, Results

PERFORMANCE, README = "docs/performance.md", "README.md"
_PLOT = Path(__file__).resolve().parents[1] / "kubernetes_plot.py"
_CHART_ROWS = "put-256", "put-10k", "get"
_NOTE = "Measured with "


def _note(records: list[Record]) -> str:
    return _NOTE + ", and ".join(
        f"{server} {' and '.join(versions)}" for server in (OURS, ORIGINAL)
        if (versions := sorted({r["version"] for r in records if r["server"] == server}))) + "."


def _replace(page: Path, table: tables.Table, results: Results, has_note: bool) -> list[str]:
    lines = list(table.lines(results))
    text = page.read_text("utf-8")
    head = re.escape(f"| {table.header} |") + r"\n\|[-|]+\n"
    old = re.search(rf"(?m)^({head})(\|.*\n)*(\n{_NOTE}.*\n)?", text)
    if not old:
        return [f"{page} has no table with the header '{table.header}'"]
    if records := [record for line in lines for record in line.records]:
        rows = "".join(f"| {' | '.join(line.cells)} |\n".replace("  ", " ")
                       for line in lines if line.records)
        note = f"\n{_note(records)}\n" if has_note else ""
        page.write_text(text[:old.end(1)] + rows + note + text[old.end():], "utf-8")
    return [f"{table.section}: no result for '{line.cells[0]}' in {page.name}"
            for line in lines if not line.records and line.cells[0]]


def _draw_rates(path: Path, costs: Results) -> None:
    requests = {tables.COSTS[row].removesuffix(", objects"): [
        rate for server in (ORIGINAL, OURS) if (rate := costs.median(row, server, "rate"))]
        for row in _CHART_ROWS}
    if all(len(rates) == 2 for rates in requests.values()):
        path.write_text(rates_chart.draw(requests), "utf-8")


def _draw_kubernetes(path: Path, results: Results) -> None:
    runs = [run for server in (ORIGINAL, OURS) for row in results.rows
            for run in results.of(row, server)]
    # The plot takes its colours from the order of the servers.
    if len({run["server"] for run in runs}) == 2:
        with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
            json.dump(runs, file)
            file.flush()
            path.write_bytes(subprocess.check_output([_PLOT, file.name]))


def write(root: Path, sections: Mapping[str, Results]) -> list[str]:
    """Returns what is missing. A section without results keeps its tables; the tables of another
    lose the rows that have no result."""
    missing = []
    for page, table in (*((PERFORMANCE, each) for each in tables.PERFORMANCE),
                        *((README, each) for each in tables.README)):
        if sections[table.section].rows:
            missing += _replace(root / page, table, sections[table.section], page == PERFORMANCE)
    _draw_rates(root / "docs/rates.svg", sections["costs"])
    _draw_kubernetes(root / "docs/kubernetes-run.svg", sections["kubernetes"])
    return missing
