"""report.py on a small project of its own, under the real ctest."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
RUN = HERE.parent / "e2e" / "run.py"
SCRIPT = """
import unittest
class Some(unittest.TestCase):
    def test_passes(self):
        print("x" * 100_000)
    def test_skips(self):
        self.skipTest("no such tool")
unittest.main()
"""
GTEST = r"""
printf '[ RUN      ] %s\na.cc:1: Skipped\n%s\n[  SKIPPED ] %s (0 ms)\n' "$1" "$2" "$1"
printf '[  PASSED  ] 7 tests.\n[  SKIPPED ] 1 test, listed below:\n[  SKIPPED ] %s\n' "$1"
"""


class ReportTest(unittest.TestCase):

    def report(self, tests, ci=False, words=("p", ""), record=""):
        """(exit code, last lines) of a run of these tests; each is a name and a command."""
        with tempfile.TemporaryDirectory() as scratch:
            Path(scratch, "some_test.py").write_text(SCRIPT)
            Path(scratch, "empty_test.py").write_text("import unittest\nunittest.main()\n")
            Path(scratch, "gtest.sh").write_text(GTEST)
            Path(scratch, "CMakePresets.json").write_text(json.dumps({
                "version": 3, "configurePresets": [{"name": "p", "binaryDir": "${sourceDir}"}],
                "testPresets": [{"name": "p", "configurePreset": "p"}]}))
            Path(scratch, "CTestTestfile.cmake").write_text("".join(
                f"add_test({name} {command})\n"
                f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77)\n"
                for name, command in tests.items()))
            done = subprocess.run([sys.executable, HERE / "report.py", *words], cwd=scratch,
                                  env={**os.environ, "CI": "true" if ci else "",
                                       "ETCDD_PASSED_TESTS": str(record)},
                                  capture_output=True, text=True, check=False)
        self.output = done.stdout
        return done.returncode, done.stdout.rsplit("\n\n", 1)[-1].strip().splitlines()

    SKIPPING = {"python": f'"{RUN}" some_test.py', "gtest": 'sh gtest.sh A.B "no disk"',
                "whole": 'sh -c "echo no engine && exit 77"', "plain": "true"}

    def test_each_kind_of_skip_is_listed_with_its_reason(self):
        self.assertEqual(self.report(self.SKIPPING), (0, [
            "skipped: python Some.test_skips: no such tool", "skipped: gtest A.B: no disk",
            "skipped: whole: no engine", "9 passed, 0 failed, 3 skipped"]))

    def test_in_ci_a_skip_fails(self):
        code, lines = self.report(self.SKIPPING, ci=True)
        self.assertEqual((code, lines[-1]), (1, "9 passed, 3 failed, 0 skipped"))

    def test_in_ci_a_listed_skip_passes_for_its_reason_alone(self):
        for reason, code in ("this machine has no IPv6 loopback", 0), ("another", 1):
            tests = {"net_test": f'sh gtest.sh A.B "{reason}"'}
            self.assertEqual(self.report(tests, ci=True)[0], code)

    def test_the_end_of_a_failed_test_is_repeated(self):
        self.report({"fails": 'sh -c "seq 100 && false"', "plain": "echo fine"})
        repeated = self.output.split("--- the end of ", 1)[1].split("\n\n")[0]
        self.assertEqual(repeated.split(), ["fails", *map(str, range(41, 101))])

    def test_the_first_run_overlaps_the_build_and_the_second_waits_for_it(self):
        def wait_for(file):
            return f"timeout 30 sh -c 'until [ -e {file} ]\ndo sleep 0.05\ndone'"
        tests = {"first": f'sh -c "{wait_for("began")} && touch tested"', "second": "test -e built"}
        build = f"touch began && {wait_for('tested')} && sleep 0.5 && touch built"
        self.assertEqual(self.report(tests, words=["--meanwhile", build, "p", "-R fir", "-R sec"]),
                         (0, ["2 passed, 0 failed, 0 skipped"]))

    def test_after_a_failed_build_no_stale_program_runs(self):
        self.assertEqual(
            self.report({"plain": "true"}, words=["--meanwhile", "false", "p", "", ""]),
            (1, ["FAILED: the other tests did not compile: false",
                 "1 passed, 1 failed, 0 skipped"]))

    def test_a_killed_run_resumes_with_the_tests_that_have_not_passed(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        record = folder / "passed"
        (folder / "kill.sh").write_text(  # ends report.py and ctest
            f"until grep -q once {record}; do sleep 0.05; done\n"
            "kill -KILL $(cut -d ' ' -f 4 /proc/$PPID/stat) $PPID\n")
        tests = {"fails": 'sh -c "echo its output && false"', "gtest": self.SKIPPING["gtest"],
                 "once": f"mkdir {folder}/made", "last": f"sh {folder}/kill.sh"}
        self.assertEqual(self.report(tests, record=record)[0], -9)
        self.assertIn("its output", self.output)
        tests |= {"fails": "true", "last": "sh -c \"! printenv ETCDD_PASSED_TESTS\""}
        self.assertEqual(self.report(tests, record=record), (0, [
            "skipped: gtest A.B: no disk", "10 passed, 0 failed, 1 skipped"]))
        del tests["gtest"]
        self.assertEqual(self.report(dict.fromkeys(tests, "false"), record=record),
                         (0, ["3 passed, 0 failed, 0 skipped"]))
        self.assertEqual(self.report({}, record=record)[0], 1)

    def test_what_checked_nothing_fails(self):
        tests = {"fails": "false", "missing": "./nothing", "empty": f'"{RUN}" empty_test.py',
                 "plain": "true"}
        self.assertEqual(self.report(tests), (1, [
            "FAILED: fails", "FAILED: missing", "FAILED: empty", "1 passed, 3 failed, 0 skipped"]))
        self.assertEqual(self.report({})[0], 1)


if __name__ == "__main__":
    unittest.main()
