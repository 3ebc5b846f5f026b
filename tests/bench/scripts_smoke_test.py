#!/usr/bin/env python3
"""The scripts that pages cite and `make figures` does not run print their figures. The sizes are
tiny, and speed is not judged."""

import os
import pathlib
import subprocess
import tempfile
import unittest

import member
import tls_cluster

_HERE = pathlib.Path(__file__).resolve().parent
_ETCDD = member.etcdd_binary()
_FIGURE = r"\d[\d,.]*"
_PAIR = f"{_FIGURE} / {_FIGURE}"


def printed_by(script, *arguments):
    return subprocess.check_output([_HERE / script, *arguments], text=True)


class ScriptCase(unittest.TestCase):
    def assert_row(self, printed, *cells):
        """A Markdown table has a row whose cells match these regular expressions."""
        self.assertRegex(printed, r"(?m)^\| " + r" \| ".join(cells) + r" \|$")


class ScriptsTest(ScriptCase):
    def test_backup_requests(self):
        # A single member has no election that could fail a put.
        printed = printed_by("backup_requests.py", "--members", "1", "--settle-seconds", "0",
                             "--seconds", "1", "--intervals", "500ms", "--", _ETCDD)
        for row in "500ms", "idle":
            self.assert_row(printed, row, *[_FIGURE] * 4)

    def test_expensive_requests(self):
        printed = printed_by("expensive_requests.py", "--keys", "200", "--rounds", "1", "--pause",
                             "0", "--kinds", "compares,watched", "--bench", tls_cluster.BENCH,
                             f"etcdd={_ETCDD}")
        for row in "Txn with 128 compares over all keys", "the same, watched with previous values":
            self.assert_row(printed, row, "etcdd", _FIGURE, _PAIR)

    def test_largest_requests(self):
        rows = "Txn: gets", "JSON: value", "Put: value"
        printed = printed_by("largest_requests.py", "--rounds", "1", "--parts", "100", "--bound-ms",
                             "inf", "--only", f"^({'|'.join(rows)})$", _ETCDD)
        for row in rows:
            # These are differences, which fall below zero if a thread ends or memory is returned.
            self.assert_row(printed, row, _FIGURE, "(OK|HTTP 200)", *[f"-?{_FIGURE}"] * 3)

    def test_two_builds(self):
        printed = printed_by("two_builds.py", "--turns", "6", "--seconds", "0.05", "--keys", "100",
                             "--rows", "get-1", _ETCDD, _ETCDD)
        ratio, verdict = rf"{_FIGURE} \({_FIGURE}-{_FIGURE}\)", "(no|unsure|YES)"
        self.assert_row(printed, "get-1", ratio, ratio, f"{verdict} / {verdict}")

    def test_usage(self):
        printed = printed_by("usage.py", "--etcdd", _ETCDD, "--bench", tls_cluster.BENCH, "--keys",
                             "1000", "--seconds", "0.05")
        self.assertRegex(printed, f"{_FIGURE} bytes of index and {_FIGURE} of the process")
        for row in "total of all keys", "100 largest keys of /flat/", "a step of a search":
            self.assert_row(printed, row, f"-?{_FIGURE}", _FIGURE)
        self.assertRegex(printed, rf"{_FIGURE} us alone, {_FIGURE} us while [1-9]\d* puts")


@unittest.skipUnless(os.access("/dev/loop-control", os.W_OK) and
                     any(os.access(f"/sys/fs/cgroup/{name}", os.W_OK)
                         for name in ("cgroup.subtree_control", "blkio")),
                     "needs root, loop devices and writable cgroups")
class WriteWindowTest(ScriptCase):
    def test_write_window(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        printed = printed_by("write_window.py", f"etcdd={_ETCDD}", "--rounds", "1", "--flush-ms",
                             "0", "--round-trip-ms", "20", "--flood-puts", "4", "--seconds", "0.1",
                             "--dir", folder)
        self.assert_row(printed, "0", "20", *[_PAIR] * 4)


if __name__ == "__main__":
    unittest.main()
