"""docker/monitoring: the alerts do what they say, and every metric that alerts and dashboard name
is one that members export."""

import json
import os
import re
import subprocess
import tempfile
import unittest

from case import ProcessesTest
from http_pages import fetch
from usage_case import call

_FOLDER = os.path.join(os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", "..")),
                       "docker", "monitoring")
_METRIC = re.compile(r"\b(?:etcdd?|grpc|process)_[a-z_]+\b(?=\s*(?:\{|\[|\)|,| |$))")
# Labels, which look like metrics.
_LABELS = {"grpc_code", "grpc_method", "grpc_service", "grpc_type"}


def path_of(name):
    return os.path.join(_FOLDER, name)


def names_in(expression):
    without_selectors = re.sub(r"\{[^}]*\}", "{}", expression)
    return set(_METRIC.findall(without_selectors)) - _LABELS


class MonitoringTest(ProcessesTest):

    def promtool(self, *args):
        said = subprocess.run(["promtool", *args], capture_output=True, text=True, check=False)
        self.assertEqual(said.returncode, 0, said.stdout + said.stderr)
        return said.stdout

    def test_alerts(self):
        self.assertIn("30 rules found", self.promtool("check", "rules", path_of("alerts.yaml")))
        self.promtool("check", "config", path_of("prometheus.yaml"))
        self.promtool("test", "rules", path_of("alerts_test.yaml"))

    def test_every_metric_that_is_named_exists(self):
        backups = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.started(2, "--metrics=extensive", f"--backup-url=file://{backups}")
        client = self.clients[cluster.members[0]]
        client.alarm(1, 5, 1)  # shown once there is one
        self.until("a condition", lambda: "etcdd_condition_since_timestamp_seconds{" in fetch(
            cluster.members[0].port, "/metrics")[2])
        self.until("a quota", lambda: call(client, "Quota/Set", limits={"keys": 1}))
        pages = [fetch(m.port, "/metrics")[2] for m in cluster.members]
        exported = {line.split("{")[0].split(" ")[0] for page in pages
                    for line in page.splitlines() if not line.startswith("#")}
        with open(path_of("grafana-dashboard.json"), encoding="utf-8") as file:
            dashboard = json.load(file)
        expressions = [target["expr"] for panel in dashboard["panels"]
                       for target in panel.get("targets", ())]
        self.assertEqual(len(expressions), 38)
        with open(path_of("alerts.yaml"), encoding="utf-8") as file:
            alerts = re.findall(r"expr: (?:\|\n((?: {10}.*\n)+)|(.*)\n)", file.read())
        self.assertEqual(len(alerts), 30)
        expressions += [block or line for block, line in alerts]
        for expression in expressions:
            names = names_in(expression)
            self.assertTrue(names or "up{" in expression, expression)
            self.assertEqual(names - exported, set(), expression)


if __name__ == "__main__":
    unittest.main()
