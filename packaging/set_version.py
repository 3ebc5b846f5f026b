#!/usr/bin/env python3
"""set_version.py X.Y.Z: writes the version into the build, the chart, the manual's commands, the
changelog and the table of versions. It changes no file if it refuses, and it does not commit."""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
FILES = ("CMakeLists.txt", "packaging/helm/etcdd/Chart.yaml", "README.md", "docker/README.md",
         "docs/*.md", "docs/reference/*.md", "docs/spec/*.md")
# After these, a version means the current one. Elsewhere it states a fact about that release.
BEFORE_VERSION = r"etcdd VERSION |[Vv]ersion: |etcdd(?:-v|[-:._])|\btag(?:=|: )"
UNRELEASED = "\n## Unreleased\n"


def read(name: str) -> str:
    return (ROOT / name).read_text("utf-8")


def find(pattern: str, name: str) -> str:
    found = re.search(pattern, read(name))
    if not found:
        sys.exit(f"{name} has no line that matches {pattern}")
    return found[1]


def numbers(version: str) -> list[int]:
    if not re.fullmatch(r"((0|[1-9][0-9]*)\.){2}(0|[1-9][0-9]*)", version):
        sys.exit(f"'{version}' is not a version. Write it like 1.2.3")
    return [int(part) for part in version.split(".")]


def with_heading(changelog: str, version: str) -> str:
    heading = f"\n## {version}\n"
    if heading in changelog and UNRELEASED in changelog:
        sys.exit(f"CHANGELOG.md has both {version} and unreleased changes. Choose a higher version")
    if heading not in changelog and UNRELEASED not in changelog:
        sys.exit("describe the changes in CHANGELOG.md, under '## Unreleased'")
    return changelog.replace(UNRELEASED, heading)


def with_row(page: str, old: str, new: str) -> str:
    """The table has a row for each minor version. The same feature level means the same formats."""
    old_start, new_start = (f"\n| {version.rpartition('.')[0]} |" for version in (old, new))
    if new_start in page:
        return page
    level = find(r"kFeatureLevelMax = (\d+)", "mvcc/backend/buckets.h")
    row = re.search(re.escape(old_start) + "(.*)", page)
    if not row or f" {level} " not in row[1].split("|"):
        sys.exit(f"add the row '{new_start.strip()}' to the table of versions in docs/upgrades.md, "
                 f"with feature level {level} and its data formats")
    return page[:row.end()] + new_start + row[1] + page[row.end():]


def set_version(new: str) -> None:
    old = find(r"project\(etcdd VERSION ([\d.]+)", "CMakeLists.txt")
    if numbers(new) < numbers(old):
        sys.exit(f"{new} is lower than the current version, {old}")
    current = re.compile(rf"({BEFORE_VERSION}){re.escape(old)}(?!\d)")
    names = [str(path.relative_to(ROOT)) for pattern in FILES for path in ROOT.glob(pattern)]
    texts = {name: current.sub(rf"\g<1>{new}", read(name)) for name in names}
    texts["CHANGELOG.md"] = with_heading(read("CHANGELOG.md"), new)
    texts["docs/upgrades.md"] = with_row(texts["docs/upgrades.md"], old, new)
    for name, text in texts.items():
        if text != read(name):
            (ROOT / name).write_text(text, "utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    set_version(sys.argv[1])
