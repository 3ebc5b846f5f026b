"""A sanitizer's report fails the script that started the program, whatever its tests say."""

import pathlib
import subprocess
import tempfile
import unittest

RUN = pathlib.Path(__file__).resolve().parents[1] / "run.py"
# With an argument it has a fault for each sanitizer. It ends as most members of tests do.
PROGRAM = """
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
int shared = 2147483647;
_Atomic int changed;
void* Change(void* unused) {
  ++shared;
  __c11_atomic_store(&changed, 1, __ATOMIC_RELAXED);
  return unused;
}
int main(int count, char** words) {
  if (count > 1) {
    pthread_t thread;
    pthread_create(&thread, 0, Change, 0);
    while (!__c11_atomic_load(&changed, __ATOMIC_RELAXED)) {}
    char* freed = malloc(1);
    free(freed);
    shared = *freed;
  }
  raise(SIGKILL);
}
"""
SCRIPT = """
import subprocess, sys, unittest
class Careless(unittest.TestCase):
    def test_passes(self):
        subprocess.run(sys.argv[1:], stderr=subprocess.DEVNULL)
unittest.main(argv=["careless"])
"""


class SanitizersTest(unittest.TestCase):
    def test_a_report_is_printed_and_fails_the_script(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (scratch / "faulty.c").write_text(PROGRAM)
        (scratch / "careless_test.py").write_text(SCRIPT)
        for sanitizer, report in (("thread", "data race"), ("address", "heap-use-after-free"),
                                  ("address,undefined", "signed integer overflow")):
            with self.subTest(sanitizer):
                subprocess.run(["clang", f"-fsanitize={sanitizer}", "faulty.c"], cwd=scratch,
                               check=True)
                sound, faulty = (
                    subprocess.run([RUN, "careless_test.py", "./a.out", *words], cwd=scratch,
                                   capture_output=True, text=True, check=False)
                    for words in ([], ["fault"]))
                self.assertEqual((sound.returncode, faulty.returncode), (0, 1), faulty.stderr)
                self.assertIn(report, faulty.stderr)


if __name__ == "__main__":
    unittest.main()
