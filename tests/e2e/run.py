#!/usr/bin/python3 -B
"""Runs one test script with the harness on its path, and says what was skipped.

    tests/e2e/run.py kill_test --rounds 500

The first argument is the name of a script in a folder below this one, or a path. ETCDD_BINARY and
ETCDDUTL_BINARY name the programs under test; by default they are those of build/release.
"""

import json
import os
import random
import runpy
import sys
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
BUILD = ROOT / "build" / "release"
# Tests find their modules in the same folders as an editor does.
EDITOR_CONFIG = json.loads((ROOT / "pyrightconfig.json").read_text("utf-8"))
sys.path[:1] = [str(ROOT / folder) for folder in EDITOR_CONFIG["extraPaths"]]

import evidence  # noqa: E402
import member  # noqa: E402
import out_of_time  # noqa: E402
import sanitizers  # noqa: E402
import seeds  # noqa: E402


def begin(name):
    evidence.begin(name)
    member.alternate_io_threads(name)
    member.surprising_ends.clear()
    random.seed(f"{seeds.choose()} {name}")


def announce(name, error):
    """tests/report repeats a program only if each of its failures is out of time."""
    for each in list(evidence.members):
        each.note_surprising_end()
    is_late = out_of_time.explains(error) and not member.surprising_ends
    print(f"\n{'OUT OF TIME' if is_late else 'FAILED'}: {name}", flush=True)


class Result(unittest.TextTestResult):
    """Prints the lines that tests/report reads, and keeps the evidence of failures."""

    passed = 0

    def startTest(self, test):
        begin(test.id().removeprefix("__main__."))
        super().startTest(test)

    def _exc_info_to_string(self, err, test):
        """unittest calls it for each kind of failure, before the cleanups remove the members."""
        announce(test.id().removeprefix("__main__."), err[1])
        return super()._exc_info_to_string(err, test) + evidence.keep(err[1])

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += 1

    def wasSuccessful(self):
        """A script that runs no test has checked nothing."""
        return super().wasSuccessful() and bool(self.testsRun or self.skipped)

    def stopTestRun(self):
        print()
        for test, reason in self.skipped:
            print(f"SKIPPED {test.id().removeprefix('__main__.')}: {' '.join(reason.split())}")
        failed = len(self.failures) + len(self.errors) + len(self.unexpectedSuccesses)
        print(f"CASES {self.passed} passed, {failed} failed", flush=True)


def main():
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    name = Path(sys.argv[1])
    script = name if name.is_file() else next(HERE.glob(f"*/{name.stem}.py"), None)
    if script is None:
        sys.exit(f"no folder below {HERE} has a script {name.stem}.py")
    os.environ.setdefault("ETCDD_BINARY", str(BUILD / "cmd/etcdd/etcdd"))
    os.environ.setdefault("ETCDDUTL_BINARY", str(BUILD / "cmd/etcddutl/etcddutl"))
    os.environ.setdefault("ETCDD_FAILPOINTS_BINARY", str(BUILD / "tests/failpoints/etcdd"))
    os.environ.setdefault("FAULTY_DISK_LIBRARY", str(BUILD / "tests/faulty_disk/libfaulty_disk.so"))
    os.environ.setdefault("SLOW_CLOCK_LIBRARY", str(BUILD / "tests/slow_clock/libslow_clock.so"))
    os.environ.setdefault("STORE_TOOL_BINARY",
                          str(BUILD / "tests/server/backup/objects/store_tool"))
    # No program under test may ask the machine's metadata service or its container's agent.
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONTAINER_CREDENTIALS_FULL_URI="",
                      AWS_CONTAINER_CREDENTIALS_RELATIVE_URI="")
    sys.path.insert(0, str(script.resolve().parent))
    sys.argv = sys.argv[1:]
    unittest.TextTestRunner.resultclass = Result
    begin(script.stem)
    with sanitizers.reports_fail():
        try:
            runpy.run_path(str(script.resolve()), run_name="__main__")
        except Exception as error:
            announce(script.stem, error)
            print(evidence.keep(error), file=sys.stderr)
            raise
        finally:
            evidence.begin(None)


if __name__ == "__main__":
    main()
