"""The generated pages of the reference are current, and agree with what the server prints."""

import re
import runpy
import subprocess
import unittest

import member
from backup_case import utl_binary
from case import ProcessesTest
from http_pages import fetch
from manual import page

TOOL = runpy.run_path(str(page.ROOT / "packaging/manual/reference.py"))


class ReferenceTest(ProcessesTest):
    def test_the_pages_are_current(self):
        for path, text in TOOL["pages"]():
            self.assertTrue(path.read_text("utf-8") == text, f"{path.name}: run `make reference`")

    def test_a_metric_that_the_tool_cannot_read_is_an_error(self):
        for source in ('m.AddGauge("etcdd_new", help);', 'm.AddGauge("other_new", "Help.");',
                       'm.AddGauge(a, b); m.AddCounter(a, b); add("etcdd_new", "Help.");'):
            with self.assertRaisesRegex(ValueError, "_new"):
                TOOL["metrics_in"](source)

    def test_each_kind_of_condition_is_listed(self):
        kinds = re.findall(r"(?m)^  k(\w+),", page.read("server/base/condition.h"))
        listed = re.findall(r"(?m)^\| `(\w+)`", page.read("docs/reference/conditions.md"))
        self.assertIn("no_quorum", listed)
        self.assertEqual([name.replace("_", "") for name in listed], list(map(str.lower, kinds)))

    def test_the_flags_are_those_of_the_help(self):
        done = subprocess.run([member.etcdd_binary(), "--help"], capture_output=True, text=True)
        listed = re.findall(r"(?m)^\| `(--[\w-]+)`", page.read("docs/reference/flags.md"))
        self.assertEqual(set(re.findall(r"(?m)^ +(--[\w-]+)", done.stdout)), set(listed))

    def test_each_served_metric_is_listed_with_its_type_and_labels(self):
        rows = re.findall(r"(?m)^\| `(\w+)` \| (\w+) \|(.*?)\|",
                          page.read("docs/reference/metrics.md"))
        listed = {name: (kind, re.findall(r"\w+", labels)) for name, kind, labels in rows}
        m = self.started(2, "--metrics=extensive").members[0]
        quota = [utl_binary(), "quota", "set", "--yes", "/a/", "--keys=1", "--endpoints",
                 m.endpoint]
        self.until("a quota", lambda: subprocess.run(quota).returncode == 0)
        fetch(m.port, "/readyz")
        served = re.findall(r"(?m)^# TYPE (\w+) (\w+)\n(\w.*)", fetch(m.port, "/metrics")[2])
        self.assertGreater(len(served), 100)
        for name, kind, sample in served:
            labels = sorted(set(re.findall(r'(\w+)="', sample)) - {"le"})
            self.assertEqual(listed.get(name), (kind, labels),
                             f"{name}: see packaging/manual/reference.toml")


if __name__ == "__main__":
    unittest.main()
