#!/usr/bin/env python3
"""Rewrites the tables of conditions, flags and metrics in docs/reference (`make reference`).

It reads the sources, because a running member shows a metric only once its feature is in use.
reference_test compares the result with what the server prints."""

import dataclasses
import fnmatch
import json
import pathlib
import re
import tomllib
from collections.abc import Iterable, Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
NOTES = pathlib.Path(__file__).with_name("reference.toml")
MARKER = "<!-- `make reference` writes the rest of this page. -->\n"
STRING = r'"(?:[^"\\\n]|\\.)*"'
METRIC_NAME = r'"((?:etcdd?|grpc_server|os|process)_\w+)"'
# A metric goes below the first heading whose pattern fits.
METRIC_GROUPS = {"The gRPC proxy": "*_grpc_proxy_*", "Only in etcdd": "etcdd_*", "As in etcd": "*"}

Notes = dict[str, str]


@dataclasses.dataclass
class Metric:
    name: str
    type: str
    labels: list[str]
    help: str


def simplified(source: str) -> str:
    """Drops comment lines, joins adjacent C++ strings, and inserts the string constants."""
    source = re.sub(r"(?m)^\s*//.*", "", source)
    source = re.sub(r'"\n\s*"', "", source)
    constants = dict(re.findall(rf"\b(k\w+)(?:\[\])? =\s*({STRING});", source))
    return re.sub(r"\bk\w+", lambda word: constants.get(word[0], word[0]), source)


def read(path: str) -> str:
    return simplified((ROOT / path).read_text(encoding="utf-8"))


def rows_of(source: str, start: str) -> Iterator[list[str]]:
    """Yields the fields of each row of the C++ array that follows the text `start`."""
    row: list[str] = []
    for token in re.findall(rf"{STRING}|[\w:]+|[}};]", source[source.index(start) + len(start):]):
        if token == ";":
            return
        if token != "}":
            row.append(json.loads(token) if token.startswith('"') else token)
        elif row:
            yield row
            row = []


def rest_of_call(source: str) -> str:
    depth = 1
    for token in re.finditer(rf"{STRING}|[()]", source):
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if depth == 0:
            return source[:token.start()]
    raise ValueError("a call has no closing parenthesis")


def metrics_in(source: str) -> list[Metric]:
    """Finds the calls with a name and a help text, also those of a local wrapper."""
    types = set(re.findall(r"\bAdd(Counter|Gauge|Histogram)(?:Function|Family)?\(", source))
    if not types:
        return []
    metrics = []
    for call in re.finditer(rf"(\w+)\(\s*{METRIC_NAME},\s*({STRING})", source):
        # A wrapper need not have the type in its name if the file has only one type.
        fitting = {each for each in types if each.lower() in call[1].lower()} or types
        if len(fitting) == 1:
            labels = re.findall(r'\{"(\w+)",', rest_of_call(source[call.end():]))
            metrics.append(Metric(call[2], min(fitting).lower(), labels, json.loads(call[3])))
    named = re.findall(METRIC_NAME, source)
    named += re.findall(r'\bAdd(?:Counter|Gauge|Histogram)\w*\(\s*"(\w+)"', source)
    if missed := set(named) - {metric.name for metric in metrics}:
        raise ValueError(f"cannot read the prefix, type or help text of {sorted(missed)}")
    return metrics


def check_all_used(notes: Notes, names: list[str]) -> None:
    if unused := [pattern for pattern in notes if not fnmatch.filter(names, pattern)]:
        raise ValueError(f"{NOTES.name} names what the sources do not have: {unused}")


def note_on(name: str, notes: Notes) -> str:
    return " ".join(note for pattern, note in notes.items() if fnmatch.fnmatchcase(name, pattern))


def meaning(text: str, note: str) -> str:
    text = re.sub(r"`[^`]*`|(--[\w=-]+(?:\.\d)?|[\w-]*\*|\b_[\w-]+)",
                  lambda word: f"`{word[1]}`" if word[1] else word[0], text)
    return f"{text.removesuffix('.')}. {note}".strip()


def table(columns: list[str], rows: Iterable[list[str]]) -> str:
    head, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |\n"
                   for row in (columns, *rows))
    return "\n" + head + "|---" * len(columns) + "|\n" + "".join(body)


def condition_table(notes: Notes) -> str:
    rows = list(rows_of(read("server/health/condition_texts.cc"), "to_array<ConditionText>"))
    check_all_used(notes, [row[0] for row in rows])
    return table(["name", "severity", "meaning"], (
        [f"`{name}`", severity.removeprefix("k").lower(), meaning(cause, note_on(name, notes))]
        for name, severity, cause, _remedy in rows))


def flag_tables(notes: Notes) -> str:
    source = read("cmd/etcdd/flag_table.cc")
    rows = list(rows_of(source, "kFlags[]"))
    check_all_used(notes, [row[0] for row in rows])
    titles = dict(re.findall(r'case (G::\w+):\s+return "(.*)";', source))
    groups: dict[str, list[list[str]]] = {}
    for name, _type, default, _choices, group, _support, text in rows:
        groups.setdefault(titles[group], []).append(
            [f"`--{name}`", default and f"`{default}`", meaning(text, note_on(name, notes))])
    return "".join(f"\n## {title}\n" + table(["flag", "default", "meaning"], flags)
                   for title, flags in groups.items() if title)


def metric_tables(notes: Notes, more_labels: Notes) -> str:
    paths = sorted(path for folder in ("server", "cmd/etcdd") for suffix in ("cc", "h", "inc")
                   for path in (ROOT / folder).rglob(f"*.{suffix}"))
    metrics = {metric.name: metric for path in paths for metric in metrics_in(read(str(path)))}
    check_all_used(notes | more_labels, list(metrics))
    groups: dict[str, list[list[str]]] = {}
    for name, metric in sorted(metrics.items()):
        title = next(title for title, pattern in METRIC_GROUPS.items()
                     if fnmatch.fnmatchcase(name, pattern))
        labels = sorted({*metric.labels, *note_on(name, more_labels).split()})
        groups.setdefault(title, []).append(
            [f"`{name}`", metric.type, ", ".join(f"`{label}`" for label in labels),
             meaning(metric.help, note_on(name, notes))])
    return "".join(f"\n## {title}\n" + table(["metric", "type", "labels", "meaning"], rows)
                   for title, rows in sorted(groups.items()))


def pages() -> Iterator[tuple[pathlib.Path, str]]:
    """Yields each page with the text that it should have."""
    notes = tomllib.loads(NOTES.read_text(encoding="utf-8"))
    for name, tables in (("conditions.md", condition_table(notes["conditions"])),
                         ("flags.md", flag_tables(notes["flags"])),
                         ("metrics.md", metric_tables(notes["metrics"], notes["labels"]))):
        path = ROOT / "docs/reference" / name
        text = path.read_text(encoding="utf-8")
        yield path, text[:text.index(MARKER)] + MARKER + tables


def main() -> None:
    for path, text in pages():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
