"""No Python file imports a test, and an editor finds each module of ours that a file imports."""

import json
import posixpath
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from source import Source

if TYPE_CHECKING:
    from tidy import Tree

EDITOR_CONFIG = "pyrightconfig.json"

_IMPORT = re.compile(r"^ *(?:from(?= [\w.]+ import )|import) (\w+)", re.MULTILINE)


def _imports(source: Source) -> Iterator[tuple[int, str]]:
    """Yields the line and the module of each import."""
    if source.path.endswith(".py"):
        for match in _IMPORT.finditer(source.text):
            yield source.line_of(match.start()), match[1]


def no_import_of_a_test(source: Source) -> Iterator[tuple[str, int, str]]:
    for line, module in _imports(source):
        if module.endswith("_test"):
            yield source.path, line, f"{module}: move what tests share to tests/e2e/harness"


def editor_finds_imports(tree: "Tree") -> Iterator[tuple[str, int, str]]:
    shared = [folder for source in tree.sources if source.path == EDITOR_CONFIG
              for folder in json.loads(source.text)["extraPaths"]]
    ours = {posixpath.basename(path) for path in tree.paths}
    for source in tree.sources:
        folders = [source.folder, *(shared if source.path.startswith("tests/") else [])]
        for line, module in _imports(source):
            name = f"{module}.py"
            found = {posixpath.join(folder, name) for folder in folders} & tree.paths
            if name in ours and not found:
                yield source.path, line, f"{module}: not in this folder or one of {EDITOR_CONFIG}"
            # Python looks in the script's folder first, and an editor looks there last.
            if len(found) > 1:
                yield source.path, line, f"{module}: rename one of {', '.join(sorted(found))}"
