"""Runs ctest and ends with what passed, failed and was skipped; see README.md.

    python3 tests/report/report.py [--meanwhile 'BUILD COMMAND'] PRESET 'CTEST OPTIONS'...

Each argument after the preset is one run of ctest. The build command uses the CPU time that the
first run leaves. The later runs wait for it.
ETCDD_PASSED_TESTS names a file in which the run records its progress, and from which it resumes.
"""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
# ctest keeps only the beginning of a test's output unless it is told otherwise.
OUTPUT_BYTES_MAX = str(64 << 20)
# A long log is often cut in the middle, so the end of each failed test is printed again.
REPEATED_LINES = 60


@dataclass
class Tally:
    passed: int = 0
    failed: list[str] = field(default_factory=list)
    skipped: list[tuple[str, str]] = field(default_factory=list)  # test and reason
    ends_of_failed: list[str] = field(default_factory=list)

    def add_run(self, junit: str) -> None:
        for test in ElementTree.fromstring(junit).iter("testcase"):
            name = test.attrib["name"]
            output = test.findtext("system-out", "")
            skip = test.find("skipped")
            if skip is not None and skip.get("message", "").startswith("SKIP_RETURN_CODE"):
                self.skipped.append((name, (output.strip() or "no reason").splitlines()[-1]))
                continue
            self.skipped += [(f"{name} {case}", why) for case, why in skipped_cases(output)]
            passed = passed_cases(output)
            if test.get("status") == "run":
                self.passed += 1 if passed is None else passed
            else:
                self.passed += passed or 0
                self.failed.append(name)
                end = [line[:300] for line in output.splitlines()[-REPEATED_LINES:]]
                self.ends_of_failed += ["", f"--- the end of {name}", *end]


def passed_cases(output: str) -> int | None:
    """As GoogleTest and tests/e2e/run.py count them; None if the program does not."""
    counts = re.findall(r"^(?:\[  PASSED  \]|CASES) (\d+) ", output, re.MULTILINE)
    return sum(map(int, counts)) if counts else None


def skipped_cases(output: str) -> list[tuple[str, str]]:
    of_python = re.findall(r"^SKIPPED (.*?): (.*)$", output, re.MULTILINE)
    of_gtest = re.findall(r": Skipped\n(.*?)^\[  SKIPPED \] ([^\s,]+)", output,
                          re.MULTILINE | re.DOTALL)
    return of_python + [(case, " ".join(why.split())) for why, case in of_gtest]


def allowed_skips(table: str) -> list[tuple[str, str]]:
    """Of each row, the pattern of the tests and that of the reason."""
    rows = [line.split("\t") for line in table.splitlines()[1:]]
    return [(tests, reason) for tests, reason, _why in rows]


def summary(tally: Tally, allowed: list[tuple[str, str]] | None) -> tuple[list[str], bool]:
    """The last lines of the run, and whether it is green. `allowed` is None outside of CI."""
    lines = []
    failed = list(tally.failed)
    for test, reason in tally.skipped:
        if allowed is None or any(re.search(tests, test) and re.search(words, reason)
                                  for tests, words in allowed):
            lines.append(f"skipped: {test}: {reason}")
        else:
            failed.append(f"{test} was skipped, and allowed_skips.tsv does not name it: {reason}")
    skipped = len(lines)
    lines += [f"FAILED: {test}" for test in failed]
    lines.append(f"{tally.passed} passed, {len(failed)} failed, {skipped} skipped")
    return lines, not failed and tally.passed > 0


def resume_ctest(command: list[str], preset: str, record: Path, tally: Tally) -> int:
    """Runs the tests that the record lacks, and returns ctest's exit code."""
    record.touch()
    passed = record.read_text("utf-8").splitlines()
    listing = json.loads(subprocess.check_output([*command, "--show-only=json-v1"]))
    selected = [test["name"] for test in listing["tests"]]
    left = [name for name in selected if f"{preset} {name}" not in passed]
    tally.passed += len(selected) - len(left)
    print(f"{len(selected) - len(left)} of {len(selected)} tests have passed already", flush=True)
    if not left:
        return 0 if selected else 1
    outputs: defaultdict[str, str] = defaultdict(str)  # by ctest's number of the test
    # An interrupted ctest writes no JUnit file, so this reads each result when it is printed.
    with subprocess.Popen([*command, "--verbose", "-R", f"^({'|'.join(map(re.escape, left))})$"],
                          stdout=subprocess.PIPE, text=True, errors="replace") as ctest:
        for line in ctest.stdout or ():
            if of_test := re.match(r"(\d+): (.*\n)", line):
                outputs[of_test[1]] += of_test[2]
            elif end := re.match(r" *\d+/\d+ Test +#(\d+): (\S+) \.*( +Passed )?", line):
                output = outputs.pop(end[1], "")
                print(line + ("" if end[3] else output), end="", flush=True)
                # A test with a skip runs again, so that the last run reports every skip.
                if end[3] and not skipped_cases(output):
                    with record.open("a", encoding="utf-8") as file:
                        print(preset, end[2], file=file)
    return ctest.returncode


def run_ctest(preset: str, options: str, record: str, tally: Tally) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        junit = Path(scratch, "junit.xml")
        failed_before = len(tally.failed)
        command = ["ctest", "--preset", preset, "--no-tests=error", "--output-junit", str(junit),
                   "--test-output-size-passed", OUTPUT_BYTES_MAX,
                   "--test-output-size-failed", OUTPUT_BYTES_MAX, *shlex.split(options)]
        if record:
            code = resume_ctest(command, preset, Path(record), tally)
        else:
            code = subprocess.run(command, check=False).returncode
        if junit.is_file():
            tally.add_run(junit.read_text("utf-8", errors="replace"))
        if code != 0 and len(tally.failed) == failed_before:
            tally.failed.append(f"ctest {options} ended with {code}")


def lower_priority() -> None:
    """`nice` is not enough: a member serves long reads at low priority, and they would time out."""
    os.nice(19)
    with contextlib.suppress(OSError):  # some sandboxes have no scheduling policies
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def main() -> int:
    words, build_command = sys.argv[1:], "true"
    if len(words) > 1 and words[0] == "--meanwhile":
        _, build_command, *words = words
    if len(words) < 2:
        sys.exit(__doc__)
    preset, first_run, *later_runs = words
    tally = Tally()
    record = os.environ.pop("ETCDD_PASSED_TESTS", "")  # some tests start this program themselves
    # On a better terminal, ninja would overwrite ctest's lines.
    with subprocess.Popen(build_command, shell=True, env={**os.environ, "TERM": "dumb"},
                          preexec_fn=lower_priority) as build:
        run_ctest(preset, first_run, record, tally)
    if build.returncode == 0:
        for options in later_runs:
            run_ctest(preset, options, record, tally)
    else:
        tally.failed.append(f"the other tests did not compile: {build_command}")
    allowed = allowed_skips((HERE / "allowed_skips.tsv").read_text("utf-8"))
    lines, green = summary(tally, allowed if os.environ.get("CI") == "true" else None)
    print(*tally.ends_of_failed, "", *lines, sep="\n")
    return 0 if green else 1


if __name__ == "__main__":
    sys.exit(main())
