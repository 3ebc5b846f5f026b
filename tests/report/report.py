"""Runs ctest and ends with what passed, failed and was skipped; see README.md.

    python3 tests/report/report.py PRESET 'CTEST OPTIONS'...

Each argument after the preset is one run of ctest.
"""

import math
import os
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
# ctest keeps only the beginning of a test's output unless it is told otherwise.
OUTPUT_BYTES_MAX = str(64 << 20)
# A long log is often cut in the middle, so the end of each failed test is printed again.
REPEATED_LINES = 60
# How tests/e2e/run.py reports a case that got no answer in time.
OUT_OF_TIME = re.compile(r"^OUT OF TIME: ", re.MULTILINE)
# How the programs report any other failure. Each prints it at once, so the output has it even if
# the program hangs afterwards.
OTHER_FAILURE = re.compile("|".join([
    r"FAILED: ",  # run.py and the simulators
    r": Failure$",  # GoogleTest
    r"^MISMATCH|^FAILED [^(]",  # the comparisons with etcd
    r"--- FAIL",  # Go
    r"^DO NOT REPEAT: ",  # a result that the program can judge only at its end
]), re.MULTILINE)
# Under run.py, unittest may print this for a case that is only out of time.
UNITTEST_FAILURE = re.compile(r"\.\.\. (FAIL|ERROR)$", re.MULTILINE)


@dataclass
class Program:
    name: str
    failed: bool
    seconds: float = 0
    output: str = ""
    skip_reason: str = ""  # if the whole program was skipped
    was_ended_by_ctest: bool = False
    is_repetition: bool = False

    def only_ran_out_of_time(self) -> bool:
        if not self.failed or OTHER_FAILURE.search(self.output):
            return False
        if OUT_OF_TIME.search(self.output):
            return True
        return self.was_ended_by_ctest and not UNITTEST_FAILURE.search(self.output)

    def passed_cases(self) -> int:
        """As GoogleTest and tests/e2e/run.py count them. Any other program is one case."""
        counts = re.findall(r"^(?:\[  PASSED  \]|CASES) (\d+) ", self.output, re.MULTILINE)
        if self.skip_reason:
            return 0
        return sum(map(int, counts)) if counts else int(not self.failed)

    def skips(self) -> list[tuple[str, str]]:
        """What was skipped, and why."""
        if self.skip_reason:
            return [(self.name, self.skip_reason)]
        of_python = re.findall(r"^SKIPPED (.*?): (.*)$", self.output, re.MULTILINE)
        of_gtest = re.findall(r": Skipped\n(.*?)^\[  SKIPPED \] ([^\s,]+)", self.output,
                              re.MULTILINE | re.DOTALL)
        cases = of_python + [(case, " ".join(why.split())) for why, case in of_gtest]
        return [(f"{self.name} {case}", why) for case, why in cases]


def read_junit(junit: str) -> list[Program]:
    programs = []
    for test in ElementTree.fromstring(junit).iter("testcase"):
        program = Program(test.attrib["name"], failed=test.get("status") != "run",
                          seconds=float(test.attrib["time"]),
                          output=test.findtext("system-out", ""))
        skip = test.find("skipped")
        if skip is not None and skip.get("message", "").startswith("SKIP_RETURN_CODE"):
            program.failed = False
            program.skip_reason = (program.output.strip() or "no reason").splitlines()[-1]
        programs.append(program)
    return programs


def allowed_skips(table: str) -> list[tuple[str, str]]:
    """Of each row, the pattern of the tests and that of the reason."""
    rows = [line.split("\t") for line in table.splitlines()[1:]]
    return [(tests, reason) for tests, reason, _why in rows]


def summary(programs: list[Program],
            allowed: list[tuple[str, str]] | None) -> tuple[list[str], bool]:
    """The last lines of the run, and whether it is green. `allowed` is None outside of CI."""
    lines = []
    failed = [program.name for program in programs if program.failed]
    for test, reason in (skip for program in programs for skip in program.skips()):
        if allowed is None or any(re.search(tests, test) and re.search(words, reason)
                                  for tests, words in allowed):
            lines.append(f"skipped: {test}: {reason}")
        else:
            failed.append(f"{test} was skipped, and allowed_skips.tsv does not name it: {reason}")
    skipped = len(lines)
    lines += sorted(f"ran out of time, and was repeated alone: {program.name}"
                    for program in programs if program.is_repetition)
    lines += [f"FAILED: {test}" for test in failed]
    passed = sum(program.passed_cases() for program in programs)
    lines.append(f"{passed} passed, {len(failed)} failed, {skipped} skipped")
    return lines, not failed and passed > 0


def run_ctest(preset: str, options: list[str]) -> list[Program]:
    ended = []
    with tempfile.TemporaryDirectory() as scratch:
        junit = Path(scratch, "junit.xml")
        command = ["ctest", "--preset", preset, "--no-tests=error", "--output-junit", str(junit),
                   "--test-output-size-passed", OUTPUT_BYTES_MAX,
                   "--test-output-size-failed", OUTPUT_BYTES_MAX, *options]
        # What a program has printed must not be lost when ctest ends it.
        with subprocess.Popen(command, env={**os.environ, "PYTHONUNBUFFERED": "1"},
                              stdout=subprocess.PIPE, text=True, errors="replace") as ctest:
            for line in ctest.stdout or ():
                print(line, end="", flush=True)
                # The JUnit file of ctest 3.25 does not tell a timeout from another failure.
                ended += re.findall(r"^ *\d+/\d+ Test +#\d+: (\S+) \.*\*\*\*Timeout", line)
        programs = read_junit(junit.read_text("utf-8", errors="replace")) if junit.is_file() else []
    for program in programs:
        program.was_ended_by_ctest = program.name in ended
    code = ctest.returncode
    if code != 0 and not any(program.failed for program in programs):
        programs.append(Program(f"ctest {shlex.join(options)} ended with {code}", failed=True))
    return programs


def repeat_alone(preset: str, program: Program) -> Program:
    print(f"{program.name} ran out of time. It is repeated once, alone.", flush=True)
    again = run_ctest(preset, ["-R", f"^{re.escape(program.name)}$"])[-1]
    again.is_repetition = True
    return again


def save_durations(programs: list[Program], target: Path) -> None:
    """Writes the project's table, with the durations of this build's runs."""
    source = target if target.is_file() else HERE / target.name
    heading, *rows = source.read_text("utf-8").splitlines()
    seconds = dict(row.split("\t") for row in rows)
    seconds |= {program.name: str(math.ceil(program.seconds)) for program in programs
                if not program.failed and not program.skip_reason}
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text("\n".join([heading, *map("\t".join, sorted(seconds.items())), ""]), "utf-8")


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    preset, *runs = sys.argv[1:]
    programs = [program for options in runs for program in run_ctest(preset, shlex.split(options))]
    programs = [repeat_alone(preset, program) if program.only_ran_out_of_time() else program
                for program in programs]
    save_durations(programs, Path("build", preset, "durations.tsv"))
    print("\nseconds  program")
    for program in sorted(programs, key=lambda program: -program.seconds):
        print(f"{program.seconds:7.1f}  {program.name}")
    for program in programs:
        if program.failed:
            end = [line[:300] for line in program.output.splitlines()[-REPEATED_LINES:]]
            print("", f"--- the end of {program.name}", *end, sep="\n")
    allowed = allowed_skips((HERE / "allowed_skips.tsv").read_text("utf-8"))
    lines, green = summary(programs, allowed if os.environ.get("CI") == "true" else None)
    print("", *lines, sep="\n")
    return 0 if green else 1


if __name__ == "__main__":
    sys.exit(main())
