"""The usual linters on the files that are new since a commit; older ones keep the style they have.

README.md says which linter reads which files, and what the cache holds.
"""

import argparse
import concurrent.futures
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import lint_sources
from lint_cache import ROOT, Cache, Check, complaint_of, output
from lint_clang import Clang

# The first commit with promises to users.
BASE = "7bcdc80"
RELEASES = ROOT / "tests/e2e/testdata/released_commits.txt"
PAGE = "server/http/console/page"
MYPY_SETTINGS = "tests/tidy/mypy.ini"
# Tests, and the suites whose other files are their harness. All other Python is a tool.
PYTHON_TEST = re.compile(r"_test\.py$|^tests/(bench|chart|conformance|e2e|ecosystem|guests)/")


def git_files(command: str, *options: str) -> list[str]:
    listed = output("git", command, "-z", *options, "--").split("\0")
    return [path for path in listed if "/testdata/" not in path and (ROOT / path).is_file()]


def new_files(base: str) -> list[str]:
    """Files that neither the commit had nor were made from one of its files."""
    return git_files("diff", "--name-only", "--diff-filter=A", "--find-renames=40%", "-l0", base)


def ending(files: list[str], *suffixes: str) -> list[str]:
    return [path for path in files if path.endswith(suffixes)]


def is_shell(path: str) -> bool:
    with open(ROOT / path, "rb") as file:
        first = file.readline()
    return path.endswith(".sh") or re.match(rb"#!.*\b(ba)?sh\b", first) is not None


def text_checks(cache: Cache, new: list[str], files: list[str]) -> Iterator[Check]:
    """The linters that need no build. Their inputs include the files that they may follow."""
    if cpp := ending(new, ".cc", ".h"):
        yield partial(cache.run, ["clang-format", "--style=file:.clang-format", "--dry-run",
                                  "--Werror", *cpp], [".clang-format", *cpp])
    if python := ending(new, ".py"):
        yield partial(cache.run, ["flake8", "--isolated", "--jobs=1", "--max-line-length=100",
                                  *python], python)
    if tools := [path for path in python if not PYTHON_TEST.search(path)]:
        yield partial(cache.run, ["mypy", "--config-file", MYPY_SETTINGS, *tools],
                      [MYPY_SETTINGS, *ending(files, ".py", ".pyi")])
    if ending(new, ".js"):
        page = [str(path.relative_to(ROOT)) for path in (ROOT / PAGE).rglob("*") if path.is_file()]
        yield partial(cache.run, ["tsc", "--project", PAGE], page)
        yield partial(cache.run, ["eslint", "--no-ignore", "-f", "unix", PAGE], page)
    if shell := list(filter(is_shell, new)):
        yield partial(cache.run, ["shellcheck", "--norc", "-x", "--severity=warning", *shell],
                      list(filter(is_shell, files)))


def checks(cache: Cache, options: argparse.Namespace, new: list[str]) -> Iterator[Check]:
    tracked = git_files("ls-files")
    flags = lint_sources.read_flags(options.build)
    sources = set(ending(tracked, ".cc"))
    for path in sorted(sources - set(flags)):
        yield partial(str, f"no CMakeLists.txt names {path}, so no linter can read it\n")
    sources &= set(flags)
    includes = lint_sources.scan(sources, flags, options.jobs)
    clang = Clang(cache, flags, includes, set(tracked), set(new))
    if options.alone:
        yield from (partial(clang.check_alone, path) for path in sorted(sources))
        return
    yield from text_checks(cache, new, git_files("ls-files", "-co", "--exclude-standard"))
    chosen = tracked if options.all else git_files(
        "diff", "--name-only", RELEASES.read_text("utf-8").split()[-1])
    yield from clang.checks(set(chosen), sources & lint_sources.with_locks(tracked))


def call(check: Check) -> str:
    return check()


def lint(options: argparse.Namespace, new: list[str]) -> int:
    # Only Debian's own node looks there by itself.
    os.environ["NODE_PATH"] = "/usr/share/nodejs"
    cache = Cache()
    to_run = list(checks(cache, options, new))
    failed = 0
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as threads:
        for complaint in threads.map(call, to_run):
            if complaint:
                failed += 1
                print(complaint, flush=True)
    cache.trim()
    print(f"{len(new)} new files, {len(to_run)} checks, {len(cache.hits)} cached, {failed} failed")
    return 1 if failed or not new else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", default=BASE, help="the commit that tells which files are new")
    parser.add_argument("--build", type=Path, default=ROOT / "build/editor",
                        help="the result of 'make compile-commands'")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    instead = parser.add_mutually_exclusive_group()
    instead.add_argument("--all", action="store_true",
                         help="clang also reads what has not changed since the last release")
    instead.add_argument("--alone", action="store_true",
                         help="in place of the linters, compile every source alone")
    instead.add_argument("--format", action="store_true",
                         help="in place of the linters, format the new C++ files")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if complaint := complaint_of(["git", "cat-file", "-e", options.base + "^{commit}"]):
        sys.exit(f"{complaint}no linter ran: this clone does not have {options.base}, which tells "
                 "what is new; run 'git fetch --unshallow'")
    new = new_files(options.base)
    if options.format:
        if cpp := ending(new, ".cc", ".h"):
            output("clang-format", "--style=file:.clang-format", "-i", *cpp)
        return 0
    if not (options.build / "compile_commands.json").is_file():
        sys.exit(f"{options.build} has no compile_commands.json; run 'make compile-commands'")
    return lint(options, new)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"lint stopped: {error.cmd[0]} ended with {error.returncode}")
