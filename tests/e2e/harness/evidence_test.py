"""What run.py adds to each test: I/O threads for every other member, and evidence of a failure."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import case
from http_pages import fetch

_FAILING = """
import case, evidence, unittest
class Failing(case.MemberTest):
    def test(self):
        self.seed = 4711
        m = self.member().start()
        m.kill()
        m.start()
        evidence.note("the last request")
        self.fail("on purpose")
unittest.main()
"""


class HarnessTest(case.MemberTest):
    def test_one_of_two_members_has_io_threads(self):
        [m] = [m for m in (self.member(), self.member()) if m.has_io_thread]
        self.assertIn("etcdd_io_threads_connections", fetch(m.start().port, "/metrics")[2])

    def test_a_failure_keeps_seed_notes_all_logs_and_data(self):
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "failing.py")
        script.write_text(_FAILING)
        run = subprocess.run([pathlib.Path(__file__).parents[1] / "run.py", script],
                             capture_output=True, text=True, check=False)
        kept = pathlib.Path(re.search("are kept in (.*)", run.stderr)[1])
        self.addCleanup(shutil.rmtree, kept)
        self.assertEqual(run.returncode, 1)
        self.assertIn("seed = 4711", run.stderr)
        self.assertRegex((kept / "failure.txt").read_text(), "(?s)on purpose.*the last request")
        [log], [data] = kept.glob("*.log"), kept.glob("*.tar.zst")
        self.assertEqual(log.read_text().count("ready to serve client requests"), 2)
        self.assertIn(b".wal\n", subprocess.check_output(["tar", "-tf", data]))


if __name__ == "__main__":
    unittest.main()
