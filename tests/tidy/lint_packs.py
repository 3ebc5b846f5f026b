"""Chooses the sources that clang reads together, since much of its time goes into headers.

The choice affects only the time: lint_clang.py splits a pack that fails.
"""

import functools
import os
import re
import zlib
from collections.abc import Mapping

from lint_cache import ROOT

SOURCES_MAX = 40
# The project does not indent a namespace, so its declarations start in the first column.
_DECLARATION = re.compile(
    r"^(?:(?:class|struct|enum class|enum) (\w+)(?: final)? [:{]"
    r"|(?!namespace|template)\w(?:[\w:*& ]|<[^=\n]*?>)*? (\w+)(?:[(\[{]| =))", re.MULTILINE)


def cut(paths: list[str]) -> list[list[str]]:
    """Cuts sorted paths near the middle. The names decide where, so a new source moves few cuts."""
    if len(paths) <= SOURCES_MAX:
        return [paths]

    def rank(index: int) -> tuple[int, int]:
        shared_folders = os.path.commonprefix(paths[index - 1:index + 1]).count("/")
        folder = os.path.dirname(paths[index])
        is_first = folder != os.path.dirname(paths[index - 1])
        return shared_folders, zlib.crc32((folder if is_first else paths[index]).encode())

    middle = min(range(len(paths) // 3, len(paths) * 2 // 3), key=rank)
    return cut(paths[:middle]) + cut(paths[middle:])


@functools.cache
def _names(path: str) -> set[tuple[str, str]]:
    """A guess at the names that the file declares, each with its namespace."""
    text = (ROOT / path).read_text("utf-8", "replace")
    namespace = "".join(re.findall(r"^namespace ([\w:]+) \{", text, re.MULTILINE)[-1:])
    names = map("".join, _DECLARATION.findall(text))
    return {("" if name == "main" else namespace, name) for name in names}


def packs(paths: list[str], includes: Mapping[str, set[str]]) -> list[list[str]]:
    """A source whose names may clash with those of its neighbours goes into a later pack."""
    result: list[list[str]] = []
    while paths:
        runs, paths = cut(sorted(paths)), []
        for run in runs:
            result.append([])
            all_private: set[tuple[str, str]] = set()
            all_public: set[tuple[str, str]] = set()
            for path in run:
                public = {name for header in includes[path] - {path} for name in _names(header)}
                private = _names(path) - public
                if private & all_public or all_private & (private | public):
                    paths.append(path)
                else:
                    result[-1].append(path)
                    all_private |= private
                    all_public |= public
    return result
