"""Runs lint.py with the real tools on a tiny repository. Each test gets a fresh clone at another
path, and a copy of the cache that the first run has filled."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import lint_cache
import lint_packs

ROOT = Path(__file__).resolve().parents[2]
FINDING = "#define TWICE(x) x * 2\n"
UNLOCKED = "int Peek() { return guarded; }\n"
OLD = {
    "old.h": "#pragma once\n#define  HALF(x) x / 2\n",
    "old.cc": '#include "for_old.h"\n#define  THIRD(x) x / 3\n',
    "old_locks.cc": '#include "lock.h"\n',
    "old.py": "def untyped(x): return x\n",
}
NEW = {
    "lock.h": '#pragma once\n#define GUARDED_BY(x) __attribute__((guarded_by(x)))\n'
              'struct __attribute__((capability("mutex"))) Mutex {};\n'
              "extern Mutex mutex;\nextern int guarded GUARDED_BY(mutex);\n",
    "for_old.h": "#pragma once\nint ForOld();\n",
    "shared.h": "#pragma once\nint Shared();\n",
    "a.cc": '#include "lock.h"\n#include "old.h"\n#include "shared.h"\n',
    "b.cc": "#include <library.h>\nint Second() { return Library(); }\n",
}


class Clone:
    def __init__(self, folder):
        self.root = folder / "the clone"
        self.cache = folder / "cache"

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=Test", "-c", "user.email=test@example.invalid",
                        "-c", "commit.gpgsign=false", *words], cwd=self.root, check=True,
                       capture_output=True)

    def append(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        with open(self.root / path, "a", encoding="utf-8") as file:
            file.write(text)

    def commit(self, files, tag):
        for path, text in files.items():
            self.append(path, text)
        self.git("add", *files)
        self.git("commit", "--message", tag)
        self.git("update-ref", f"refs/tags/{tag}", "HEAD")

    def configure(self, flags=""):
        build = self.root / "build/editor"
        build.mkdir(parents=True, exist_ok=True)
        (build / "library.h").write_text("int Library();\n")
        (build / "compile_commands.json").write_text(json.dumps([
            {"file": str(path), "command": f"c++ '-I{self.root}' -isystem '{build}' {flags}"}
            for path in self.root.glob("*.cc")]))


class LintTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.first = Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        # These wrappers note each parse. They can also act before and after it.
        for tool in "clang++", "clang-tidy":
            (cls.first / tool).write_text(
                f'#!/bin/sh\n[ "$1" != --version ] || exec echo "$TOOL_VERSION"\n'
                f'echo {tool} >>../parses\neval "$BEFORE"\n'
                f'{shutil.which(tool)} "$@" || exit\neval "$AFTER"\n')
            (cls.first / tool).chmod(0o755)
        cls.origin = Clone(cls.first)
        cls.origin.root.mkdir()
        cls.origin.git("init")
        copied = [*ROOT.glob("tests/tidy/lint*.py"), *ROOT.glob(".clang-*"),
                  ROOT / "tests/tidy/mypy.ini"]
        cls.origin.commit({**OLD, "tests/e2e/testdata/released_commits.txt": "base\nrelease\n",
                           **{path.relative_to(ROOT): path.read_text() for path in copied}}, "base")
        cls.origin.commit(NEW, "release")
        cls.origin.configure()
        done, cls.cold_parses = cls.lint(cls.origin, "--all")
        assert done.returncode == 0, done.stdout

    @classmethod
    def lint(cls, clone, *options, **variables):
        parses = clone.root.with_name("parses")
        parses.write_text("")
        done = subprocess.run(
            [sys.executable, "-B", "tests/tidy/lint.py", "--base=base", "--jobs=1", *options],
            cwd=clone.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "PATH": f"{cls.first}:{os.environ['PATH']}",
                 "TMPDIR": str(cls.first), "XDG_CACHE_HOME": str(clone.cache), **variables})
        return done, sorted(parses.read_text().split())

    def setUp(self):
        self.clone = Clone(Path(tempfile.mkdtemp(dir=self.first)))
        self.origin.git("clone", ".", self.clone.root)
        shutil.copytree(self.origin.cache, self.clone.cache)
        self.clone.configure()

    def passes(self, options=("--all",), **variables):
        done, parses = self.lint(self.clone, *options, **variables)
        self.assertEqual(done.returncode, 0, done.stdout)
        return parses

    def fails(self, *patterns, options=("--all",)):
        done, _ = self.lint(self.clone, *options)
        self.assertEqual(done.returncode, 1, done.stdout)
        for pattern in patterns:
            self.assertRegex(done.stdout, pattern)

    def test_a_cold_run_parses_each_pack_once_and_a_warm_run_nothing(self):
        self.assertEqual(self.cold_parses, ["clang++", "clang-tidy"])
        self.assertEqual(self.passes(), [])

    def test_by_default_clang_reads_what_has_changed_since_the_release(self):
        shutil.rmtree(self.clone.cache)
        self.assertEqual(self.passes([]), [])
        for path, text, finding in (("b.cc", FINDING, "bugprone-macro-parentheses"),
                                    ("shared.h", FINDING, "bugprone-macro-parentheses"),
                                    ("old_locks.cc", UNLOCKED, "requires holding")):
            self.clone.append(path, text)
            self.fails(f"{path}:.*{finding}", options=[])

    def test_a_finding_in_a_header_fails_each_time(self):
        self.clone.append("shared.h", FINDING)
        for _ in range(2):
            self.fails("shared.h:.*bugprone-macro-parentheses")

    def test_a_finding_in_a_header_of_older_sources(self):
        self.clone.append("for_old.h", FINDING)
        self.fails("for_old.h:.*bugprone-macro-parentheses")

    def test_files_that_nothing_compiles(self):
        self.clone.commit({"unused.h": FINDING, "unlisted.cc": FINDING}, "next")
        self.fails("no source includes unused.h", "no CMakeLists.txt names unlisted.cc")

    def test_lock_errors_in_changed_and_in_released_sources(self):
        for tag in "next", "release":
            self.clone.commit({path: UNLOCKED.replace("Peek", tag)
                               for path in ("a.cc", "old_locks.cc")}, tag)
            self.fails("a.cc:.*requires holding", "old_locks.cc:.*requires holding")

    def test_an_include_that_only_the_pack_has(self):
        self.clone.append("b.cc", "int Third() { return Shared(); }\n")
        self.fails("b.cc does not compile alone", options=["--alone"])

    def test_a_deleted_header(self):
        (self.clone.root / "old.h").unlink()
        self.fails("'old.h' file not found")

    def test_a_changed_library(self):
        (self.clone.root / "build/editor/library.h").write_text("void Library();\n")
        self.fails("b.cc:.*error")

    def test_a_changed_flag(self):
        self.clone.configure("-DSecond=2")
        self.fails("b.cc:.*error")

    def test_changed_settings(self):
        (self.clone.root / ".clang-tidy").write_text("Checks: modernize-*\nWarningsAsErrors: '*'\n")
        self.clone.append(".clang-format", "SpaceBeforeParens: Always\n")
        self.fails("modernize-use-trailing-return-type", "clang-format-violations")

    def test_another_version_of_a_tool_or_of_lint_checks_again(self):
        self.assertEqual(self.passes(TOOL_VERSION="2"), self.cold_parses)
        self.clone.append("tests/tidy/lint_clang.py", "\n")
        self.assertEqual(self.passes(), self.cold_parses)

    def test_a_type_error_in_a_new_tool(self):
        self.clone.commit({"tools/new.py": "SIZE: int = 1\n",
                           "tools/new_test.py": "NAME: str = 1\n"}, "next")
        self.passes()
        self.clone.append("tools/new.py", 'SIZE = "one"\n')
        self.fails("new.py:2: error: Incompatible types")

    def test_a_clash_of_names_neither_fails_nor_hides_a_finding(self):
        self.clone.commit(dict.fromkeys(["a.cc", "b.cc"], "enum { kSame };\n"), "release")
        self.passes()
        self.assertEqual(self.passes(), [])
        self.clone.append("a.cc", FINDING)
        self.fails("a.cc:.*bugprone-macro-parentheses")

    def test_a_pass_does_not_count_for_a_file_that_changed_meanwhile(self):
        self.clone.append("shared.h", FINDING)
        self.passes(BEFORE="cp -p shared.h saved; : >shared.h", AFTER="cp -p saved shared.h")
        self.fails("shared.h:.*bugprone-macro-parentheses")

    def test_a_killed_run_keeps_only_what_has_passed(self):
        shutil.rmtree(self.clone.cache)
        done, _ = self.lint(self.clone, "--all",
                            BEFORE="case $0 in *++) kill -9 $PPID; exit; esac")
        self.assertEqual(done.returncode, -signal.SIGKILL)
        self.assertEqual(self.passes(), ["clang++"])

    def test_a_home_that_cannot_be_written(self):
        self.assertEqual(self.passes(XDG_CACHE_HOME="", HOME=os.devnull), self.cold_parses)

    def test_a_full_cache_keeps_the_entries_in_use(self):
        folder = self.clone.cache / "etcdd/lint"
        for number in range(lint_cache.ENTRIES_MAX):
            (folder / str(number)).touch()
        self.passes()
        self.assertEqual(len(os.listdir(folder)), lint_cache.ENTRIES_MAX)
        self.assertEqual(self.passes(), [])

    def test_format_leaves_older_files_alone_and_needs_no_build(self):
        shutil.rmtree(self.clone.root / "build")
        (self.clone.root / "shared.h").write_text(NEW["shared.h"].replace("int", "int  "))
        self.passes(["--format"])
        self.clone.git("diff", "--exit-code")


class PacksTest(unittest.TestCase):
    def test_a_new_source_changes_few_packs(self):
        paths = sorted(f"part{number % 40}/{number}.cc" for number in range(600))
        before = lint_packs.cut(paths)
        self.assertEqual(sum(before, []), paths)
        for part in range(40):
            after = lint_packs.cut(sorted([*paths, f"part{part}/new.cc"]))
            self.assertLess(sum(pack not in before for pack in after), len(before) / 3)


if __name__ == "__main__":
    unittest.main()
