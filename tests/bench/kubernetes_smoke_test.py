#!/usr/bin/python3
"""kubernetes.py with a few nodes, and the plot of its results. Speed is not judged.

    BENCH=PATH kubernetes_smoke_test.py ETCDD
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from xml.etree import ElementTree

import tls_cluster

_HERE = pathlib.Path(__file__).resolve().parent


class KubernetesSmokeTest(unittest.TestCase):
    def test_all_planned_work_is_done_and_right_over_a_failover(self):
        with tempfile.TemporaryDirectory() as scratch:
            results = pathlib.Path(scratch, "results.json")
            subprocess.run([_HERE / "kubernetes.py", f"etcdd={sys.argv[1]}", "--nodes", "650",
                            "--seconds", "6", "--list-seconds", "2", "--give-up-seconds", "120",
                            "--dir", scratch, "--json", results], check=True)
            plot = subprocess.check_output([_HERE / "kubernetes_plot.py", results])
            (run,) = json.loads(results.read_text())
        self.assertIsNone(run.get("ended_early"))
        self.assertEqual(run["objects"], 5005)
        writes = 6 * 65 + 6 * 5 + 3  # of Leases, pods and events
        self.assertEqual(sum(second["writes"] for second in run["series"]), writes)
        self.assertEqual(sum(second["events"] for second in run["series"]), 3 * writes)
        self.assertEqual(run["compactions"], 2)
        self.assertGreater(run["lists"], 0)
        self.assertIn("last_refusal", run, "no connection broke: nobody was killed")
        self.assertEqual(len(ElementTree.fromstring(plot).findall("{*}circle")), 2)

    def test_wrong_arguments_are_refused_before_a_run(self):
        script = [_HERE / "kubernetes.py", f"etcdd={sys.argv[1]}", "--nodes", "10"]
        generator = [tls_cluster.BENCH, "kubernetes", "--nodes", "10", "--endpoints", "127.0.0.1:1"]
        for command, wrong in ((script, "--list-seconds=-1"), (script, "--seconds=nan"),
                               (script, "--json=/no/such/folder"), (script, "--dir=/no/such"),
                               (generator, "--seconds=nan"), (generator, "--kill-at=-3"),
                               (generator, "--kill-at=86400")):
            done = subprocess.run([*command, wrong], capture_output=True, text=True, check=False)
            self.assertGreater(done.returncode, 0, wrong)
            self.assertEqual(done.stdout, "", wrong)
            self.assertRegex(done.stderr, "(^|: |argument )" + wrong.split("=")[0])

    def test_a_program_that_fails_gives_no_verdict(self):
        for server, bench in (("/bin/false", tls_cluster.BENCH), (sys.argv[1], "/bin/false")):
            done = subprocess.run([_HERE / "kubernetes.py", f"a={server}", "--nodes", "10"],
                                  env={**os.environ, "BENCH": bench}, capture_output=True,
                                  text=True, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertNotIn("held", done.stdout)
            self.assertRegex(done.stderr, "^no result: ")

    def test_the_plot_refuses_other_files(self):
        with tempfile.TemporaryDirectory() as scratch:
            file = pathlib.Path(scratch, "results.json")
            for content in (None, "", "7", '{"a": 1}', "[1]", '[{"server": "etcd"}]'):
                if content is not None:
                    file.write_text(content)
                done = subprocess.run([_HERE / "kubernetes_plot.py", file], capture_output=True,
                                      text=True, check=False)
                self.assertEqual((done.returncode, done.stdout), (2, ""), content)
                self.assertIn("has no results of kubernetes.py", done.stderr)

    def test_a_used_store_is_refused(self):
        with tempfile.TemporaryDirectory() as scratch, tls_cluster.TlsCluster(
                tls_cluster.Server("etcdd", sys.argv[1], []), scratch) as cluster:
            leader = cluster.leader()
            subprocess.run(cluster.bench_command("load", "--keys", 1, "--endpoint",
                                                 leader.endpoint), check=True)
            done = subprocess.run(
                cluster.bench_command("kubernetes", "--nodes", 10, "--seconds", 1, "--endpoints",
                                      leader.endpoint), capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn("the store has been written to", done.stdout + done.stderr)
            self.assertEqual(cluster.status(leader).header.revision, 2)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
