"""Runs linters, and remembers their passes by the hash of all inputs and settings.

An entry is an empty file whose name is that hash, so a killed run leaves no partial entry.
"""

import contextlib
import functools
import hashlib
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CODE = [str(path.relative_to(ROOT)) for path in ROOT.glob("tests/tidy/lint*.py")
        if not path.name.endswith("_test.py")]
ENTRIES_MAX = 5000

# A check returns its complaint, which is empty after a pass.
Check = Callable[[], str]


def output(*command: str) -> str:
    return subprocess.check_output(command, cwd=ROOT, text=True)


def complaint_of(command: list[str]) -> str:
    done = subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, errors="replace", check=False)
    if done.returncode == 0:
        return ""
    return f"{done.stdout}{done.stderr}{command[0]} ended with {done.returncode}\n"


@functools.cache
def _digest(path: str) -> str:
    try:
        return hashlib.sha256((ROOT / path).read_bytes()).hexdigest()
    except FileNotFoundError:
        return "deleted"


@functools.cache
def _version(tool: str) -> str:
    program = shutil.which(tool)
    if program is None:
        sys.exit(f"{tool} is missing; run 'make deps-test'")
    # Debian can patch a program and keep its version. LLVM also prints facts about the host.
    return _digest(program) + re.sub(r"(Host CPU|InstalledDir):.*", "", output(tool, "--version"))


class Cache:
    """Create it before you read any input. A file that changes later prevents an entry."""

    def __init__(self) -> None:
        home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
        self._folder = Path(home, "etcdd/lint")
        self._start = time.time_ns()
        self.hits: set[str] = set()
        with contextlib.suppress(OSError):
            self._folder.mkdir(parents=True, exist_ok=True)
        if not os.access(self._folder, os.W_OK):
            print(f"warning: lint cannot write its cache {self._folder}; set XDG_CACHE_HOME",
                  file=sys.stderr)

    def run(self, command: list[str], inputs: Iterable[str], check: Check | None = None) -> str:
        """Runs the command, or `check` in its place, unless it has passed with these files."""
        files = sorted({*inputs, *CODE})
        words = [re.sub(re.escape(str(ROOT)) + r"(?![\w.-])", "<root>", word) for word in command]
        facts = [_version(command[0]), words, [(path, _digest(path)) for path in files]]
        entry = self._folder / hashlib.sha256(repr(facts).encode()).hexdigest()
        if os.path.exists(entry):
            self.hits.add(entry.name)
        elif complaint := check() if check else complaint_of(command):
            return complaint
        with contextlib.suppress(OSError):
            # The time also shows an edit that was undone while the tool ran.
            if all(os.stat(os.path.join(ROOT, path)).st_ctime_ns < self._start for path in files):
                entry.touch()
        return ""

    def trim(self) -> None:
        """Keeps the entries that were used last."""
        with contextlib.suppress(OSError):
            for entry in sorted(self._folder.iterdir(), key=os.path.getmtime)[:-ENTRIES_MAX]:
                entry.unlink()
