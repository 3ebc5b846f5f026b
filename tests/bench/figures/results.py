"""The stored results: a folder for each section, with a file for each command that has run."""

import json
import statistics
from pathlib import Path
from typing import Any, Mapping

# The names of the servers.
ORIGINAL, OURS, EARLIER = "etcd", "etcdd", "earlier"

# One round of one row on one server, as a script's --records writes it.
Record = dict[str, Any]


def store(path: Path, build: str, versions: Mapping[str, str], records: list[Record]) -> None:
    """`build` identifies the measured program. The names of newer files must sort last."""
    new = path.with_suffix(".new")
    new.write_text(json.dumps({"build": build, "records": [
        {**record, "version": versions[record["server"]]} for record in records]}), "utf-8")
    new.replace(path)


class Results:
    """The records of a section. A row has all those of the build that measured it last."""

    def __init__(self, folder: Path) -> None:
        self.rows: dict[str, list[Record]] = {}
        builds: dict[str, str] = {}
        for path in sorted(folder.glob("*.json")):
            stored = json.loads(path.read_text("utf-8"))
            for record in stored["records"]:
                row = record["row"]
                if builds.get(row) != stored["build"]:
                    builds[row], self.rows[row] = stored["build"], []
                self.rows[row].append(record)

    def of(self, row: str, server: str) -> list[Record]:
        return [record for record in self.rows.get(row, []) if record["server"] == server]

    def median(self, row: str, server: str, field: str) -> float | None:
        values = [record[field] for record in self.of(row, server) if record.get(field) is not None]
        return float(statistics.median(values)) if values else None
