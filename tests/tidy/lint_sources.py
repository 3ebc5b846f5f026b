"""Finds the flags of each C++ source, and the files that it includes."""

import functools
import json
import os
import re
import shlex
import tempfile
from collections.abc import Iterable
from pathlib import Path

from lint_cache import ROOT, output


def read_flags(build: Path) -> dict[str, list[str]]:
    """The build's compiler is GCC, so this keeps only the flags that give the code its meaning."""
    flags = {}
    for entry in json.loads((build / "compile_commands.json").read_text("utf-8")):
        words = shlex.split(entry["command"].replace(" -isystem ", " -isystem"))
        kept = [word for word in words if word.startswith(("-D", "-I", "-isystem", "-std", "-m"))]
        flags[os.path.relpath(os.path.realpath(entry["file"]), ROOT)] = [f"-I{ROOT}", *kept]
    return flags


@functools.cache
def _path_of(word: str) -> str:
    unescaped = word.replace("\0", " ").replace("\\#", "#").replace("$$", "$")
    return unescaped.removeprefix(f"{ROOT}/")


def scan(sources: Iterable[str], flags: dict[str, list[str]], jobs: int) -> dict[str, set[str]]:
    """Returns each source with itself and all its headers. Paths in the checkout are relative.

    The scanner reads only directives. It runs each time, because a new file can hide a header.
    """
    scanner = Path(output("clang", "-print-prog-name=clang-scan-deps").strip())
    entries = [{"directory": str(ROOT), "file": path,
                "arguments": [str(scanner.with_name("clang++")), *flags[path], "-w", "-c", path]}
               for path in sorted(sources)]
    with tempfile.NamedTemporaryFile("w", suffix=".json") as database:
        print(json.dumps(entries), file=database, flush=True)
        rules = output(str(scanner), "-j", str(jobs), "-compilation-database", database.name)
    includes = {}
    for rule in rules.replace("\\\n", "").replace("\\ ", "\0").splitlines():
        _target, source, *headers = map(_path_of, rule.split())
        includes[source] = {source, *headers}
    return includes


def with_locks(files: list[str]) -> set[str]:
    """The product's sources that have an annotation about a lock, or include a header with one."""
    texts = {path: (ROOT / path).read_text("utf-8", "replace") for path in files
             if path.endswith((".cc", ".h")) and not path.startswith("tests/")}
    annotated = {path for path, text in texts.items()
                 if re.search("GUARDED_BY|LOCKS_REQUIRED|MutexLock", text)}
    return {path for path, text in texts.items() if path.endswith(".cc")
            and annotated & {path, *re.findall(r'#include "(.*?)"', text)}}
