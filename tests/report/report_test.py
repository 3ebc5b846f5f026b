"""report.py on a small project of its own, under the real ctest."""

import json
import os
import re
import shutil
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
ONCE = """
import os, time, unittest
from out_of_time import NoAnswer
is_first = not os.path.exists(__file__ + ".ran")
open(__file__ + ".ran", "w").close()
class Once(unittest.TestCase):
    def test(self):
        for statement in {} if is_first else ():
            with self.subTest():
                exec(statement)
unittest.main()
"""
GTEST = r"""
printf '[ RUN      ] %s\na.cc:1: Skipped\n%s\n[  SKIPPED ] %s (0 ms)\n' "$1" "$2" "$1"
printf '[  PASSED  ] 7 tests.\n[  SKIPPED ] 1 test, listed below:\n[  SKIPPED ] %s\n' "$1"
"""


class ReportTest(unittest.TestCase):

    def report(self, tests, ci=False, words=("p", ""), limited="", seconds=2, more=""):
        """(exit code, last lines) of a run of these tests; each is a name and a command. ctest ends
        the `limited` ones after `seconds`."""
        if limited:
            more += f"set_tests_properties({limited} PROPERTIES TIMEOUT {seconds})\n"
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
                for name, command in tests.items()) + more)
            done = subprocess.run([sys.executable, HERE / "report.py", *words], cwd=scratch,
                                  env={**os.environ, "CI": "true" if ci else ""},
                                  capture_output=True, text=True, check=False)
            rows = Path(scratch, "build", "p", "durations.tsv").read_text().splitlines()[1:]
        self.saved = {name: float(seconds) for name, seconds in map(str.split, rows)}
        for kept in re.findall(r"are kept in (.*)", done.stdout):
            shutil.rmtree(kept, ignore_errors=True)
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

    def test_the_longest_program_is_listed_first_and_its_duration_is_saved(self):
        self.report({"short": "true", "long": "sleep 1"})
        self.assertRegex(self.output, r"seconds +program\n +\d+\.\d +long\n +\d+\.\d +short\n")
        self.assertGreaterEqual(self.saved["long"], 1)
        self.assertIn("e2e_api_test", self.saved)

    def test_the_programs_start_in_the_order_of_their_durations(self):
        durations = dict(line.split("\t") for line in
                         (HERE / "durations.tsv").read_text().splitlines()[1:])
        longest, *_, shortest = sorted(durations, key=lambda name: -float(durations[name]))
        self.report(dict.fromkeys([shortest, longest], "true"), words=("p", "-j2"),
                    more=f'include("{HERE}/order.cmake")')
        self.assertEqual(re.findall(r"Start +\d+: (\S+)", self.output), [longest, shortest])

    def failing_once(self, first_run):
        """A Python test whose cases run these statements in its first run, and pass afterwards."""
        script = Path(self.enterContext(tempfile.TemporaryDirectory()), "once_test.py")
        script.write_text(ONCE.format(first_run))
        return f'"{RUN}" {script}'

    def test_a_program_that_ran_out_of_time_is_repeated_alone_and_named(self):
        tests = {"case": self.failing_once(["raise NoAnswer"]), "plain": "true",
                 "whole": 'sh -c "! mkdir began || sleep 60"'}
        self.assertEqual(self.report(tests, words=("p", "-j3"), limited="whole"), (0, [
            "ran out of time, and was repeated alone: case",
            "ran out of time, and was repeated alone: whole", "3 passed, 0 failed, 0 skipped"]))

    def test_it_is_repeated_only_once(self):
        tests = {"hangs": 'sh -c "echo began && sleep 60"', "plain": "true"}
        self.assertEqual(self.report(tests, limited="hangs"), (1, [
            "ran out of time, and was repeated alone: hangs", "FAILED: hangs",
            "1 passed, 1 failed, 0 skipped"]))
        self.assertEqual(len(re.findall(r"Start +\d+: hangs", self.output)), 2)

    def test_a_wrong_answer_is_never_repeated(self):
        def once(text):
            return f"sh -c \"! mkdir '{text}' || (echo '{text}' && sleep 60)\""
        tests = {"wrong": self.failing_once(["assert False"]),
                 "also_late": self.failing_once(["raise NoAnswer", "assert False"]),
                 "then_hangs": self.failing_once(["assert False", "time.sleep(60)"]),
                 "gtest": once("a.cc:1: Failure"), "simulator": once("seed 7 FAILED: lost"),
                 "differential": once("MISMATCH: seed 7"), "go": once("  --- FAIL: TestA"),
                 "unittest": once("test_a ... FAIL"), "pending": once("DO NOT REPEAT: wrong data")}
        code, lines = self.report(tests, words=("p", "-j9"), limited=" ".join(tests), seconds=10)
        self.assertEqual((code, sorted(lines[:-1])), (1, sorted(f"FAILED: {n}" for n in tests)))

    def test_what_checked_nothing_fails(self):
        tests = {"fails": "false", "missing": "./nothing", "empty": f'"{RUN}" empty_test.py',
                 "plain": "true"}
        self.assertEqual(self.report(tests), (1, [
            "FAILED: fails", "FAILED: missing", "FAILED: empty", "1 passed, 3 failed, 0 skipped"]))
        self.assertEqual(self.report({})[0], 1)


if __name__ == "__main__":
    unittest.main()
