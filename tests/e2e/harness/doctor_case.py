"""What the tests of `etcddutl doctor` share."""

import concurrent.futures
import json
import os
import shutil
import subprocess
import tempfile
import unittest

import polling
from case import ProcessesTest

EXIT_CODES = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}


def utl(*arguments):
    return subprocess.run([os.environ["ETCDDUTL_BINARY"], *arguments], capture_output=True,
                          stdin=subprocess.DEVNULL, encoding="utf-8", check=False)


def names(report):
    return [condition["name"] for condition in report["conditions"]]


def without_machine_noise(report):
    """The disk of a busy test machine really stalls, and doctor would say so for an hour."""
    kept = [each for each in report["conditions"] if each["name"] != "disk_stalls_repeat"]
    return {**report, "conditions": kept, "status": report["status"] if kept else "ok"}


class SideBySide(unittest.TestSuite):
    """For tests that mostly wait."""

    def __init__(self, suites, jobs=5):
        super().__init__(suites)
        self.jobs = jobs

    def run(self, result, debug=False):
        with concurrent.futures.ThreadPoolExecutor(self.jobs) as threads:
            list(threads.map(lambda test: test(result), [test for suite in self for test in suite]))
        return result


class DoctorCase(ProcessesTest):
    # A test that asks whether a healthy cluster stays quiet must set it.
    counts_stalls = False

    def other_disk(self):
        """A folder for an archive. doctor promises no restore from the members' own disk."""
        folder = tempfile.mkdtemp(prefix="etcdd-share-", dir="/dev/shm")
        self.addCleanup(shutil.rmtree, folder, ignore_errors=True)
        return folder

    def doctor(self, at, *flags):
        """`at`: a member, or a list of members."""
        urls = [f"{m.client_scheme}://{m.endpoint}" for m in (at if isinstance(at, list) else [at])]
        done = utl("doctor", "-w", "json", "--endpoints", ",".join(urls), *flags)
        report = json.loads(done.stdout)
        self.assertEqual(done.returncode, EXIT_CODES[report["status"]], done)
        return report if self.counts_stalls else without_machine_noise(report)

    def report_where(self, holds, at, *flags):
        """Asks until `holds(report)`, and returns that report."""
        return polling.until("another report of doctor", lambda: self.doctor(at, *flags),
                             holds=holds, pause_seconds=0.3)

    def is_silent(self, at, *flags):
        return self.report_where(lambda report: report["status"] == "ok", at, *flags)
