#!/usr/bin/python3
"""kubernetes.py with a few nodes, its probes and its plot, and the other scripts that the manual's
figures come from. Speed is not judged.

    BENCH=PATH kubernetes_smoke_test.py ETCDD
"""

import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from xml.etree import ElementTree

import probes
import stalls
import tls_cluster
import two_builds

_HERE = pathlib.Path(__file__).resolve().parent


class KubernetesSmokeTest(unittest.TestCase):
    def test_all_planned_work_is_done_and_right_over_a_failover(self):
        with tempfile.TemporaryDirectory() as scratch:
            results = pathlib.Path(scratch, "results.json")
            server = (f"etcdd={sys.argv[1]} --backup-url file://{{shared}}/backup "
                      "--audit-log-path {own}/audit.log")
            # With --slow-ms 0, every write is a stall.
            report = subprocess.check_output(
                [_HERE / "kubernetes.py", server, "--nodes", "650", "--seconds", "6",
                 "--list-seconds", "2", "--give-up-seconds", "120", "--slow-ms", "0",
                 "--dir", scratch, "--json", results], text=True)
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
        self.assertEqual(sum(stall["writes"] for stall in run["stalls"]),
                         sum(second.get("slow_writes", 0) for second in run["series"]))
        self.assertEqual(max(stall["longest_ms"] for stall in run["stalls"]), run["write_max_ms"])
        self.assertRegex(report, r"- Second [\d.]+: \d+ slow writes.* longest sync")
        self.assertIn("etcdd-wal", run["cpu_s_by_thread"])
        others = {name for stall in run["stalls"] for name in stall["others_cpu_ms"]}
        self.assertTrue(others, "the probe saw no other process, not even the generator")
        self.assertIn("client_cores", run["series"][0])
        self.assertGreater(run["metrics"]["etcdd_audit_log_lines_total"], 0)

    def test_the_probes_see_what_a_thread_waits_for(self):
        with tempfile.TemporaryDirectory() as scratch, subprocess.Popen(["sleep", "600"]) as child:
            try:
                child.send_signal(signal.SIGSTOP)
                os.waitpid(child.pid, os.WUNTRACED)
                over, threads = tls_cluster.member.deadline(), []
                while not threads and not over():  # a busy machine may give a probe no turn
                    began = time.monotonic()
                    with probes.Probes(scratch) as watchers:
                        watchers.follow("m7", child.pid)
                        time.sleep(0.5)
                        findings = watchers.finish(began)
                    threads = findings.threads(0, time.monotonic() - began)
            finally:
                child.kill()
        self.assertEqual([(t["member"], t["thread"], t["cpu_ms"]) for t in threads],
                         [("m7", "main", 0)])
        self.assertEqual({state[0] for _, state in threads[0]["states"]}, {"T"})

    def test_a_stall_gets_what_was_seen_in_its_time(self):
        def probe(notes):
            return {"notes": notes, "cpu_s": 0, "real_time": True}

        def thread(name, *samples):
            return {"member": "m0", "thread": name, "id": 7, "samples": samples}

        threads = [thread("etcdd-wal", (100, 5, 0, 0, 0, "S futex"), (103, 9, 0, 7, 1, "D fsync")),
                   thread("idle", (100, 5, 0, 0, 0, "S futex"))]
        looks = [(101, {}), (102, {"9": ["early", 50]}), (103, {"7": ["etcdd", 90]}),
                 (104, {"8": ["hog", 40]}), (105, {"8": ["hog", 2]}), (106, {"9": ["late", 50]})]
        findings = probes.Findings(100, probe({"ticks": range(100, 110), "threads": threads}),
                                   probe(looks),
                                   probe([(100, 101), (102.75, 103.5), (107, 109)]),
                                   probe([(103, 103.25)]), probe([(108, 109)]))
        found = stalls.find([{"second": second, "slow_writes": 2, "slowest_write_ms": ms,
                              "slowest_write_at_s": second + 0.5}
                             for second, ms in ((1, 600), (2, 2000), (8, 700))])
        log = stalls.timed_log("m0", [{"ts": f"1970-01-01T00:00:{second}.000000Z", "msg": "slow",
                                       "level": "warn"} for second in (10, 23, 40)], 20)
        stalls.explain(found, findings, log)
        self.assertEqual([(s["second"], s["writes"], s["longest_ms"], s["probe_sync_max_ms"],
                           s["probe_late_max_ms"]) for s in found],
                         [(2.5, 4, 2000, 750, [250, 0]), (8.5, 2, 700, 2000, [0, 1000])])
        self.assertEqual(found[0]["threads"], [
            {"member": "m0", "thread": "etcdd-wal", "cpu_ms": 4, "queued_ms": 0, "minor_faults": 7,
             "major_faults": 1, "states": [[3, "D fsync"], [4, "D fsync"]]}])
        self.assertEqual(found[0]["others_cpu_ms"], {"hog": 420})
        self.assertEqual([line["second"] for line in found[0]["log"]], [3])
        self.assertEqual(stalls.count_warnings(log), {"slow": 2})

    def test_large_values_prints_a_row_for_each_server(self):
        with tempfile.TemporaryDirectory() as scratch:
            table = subprocess.check_output(
                [_HERE / "large_values.py", f"a={sys.argv[1]}", f"b={sys.argv[1]}", "--clients",
                 "ours", "--rows", "put-256,put-256-random-fresh", "--rounds", "1", "--seconds",
                 "0.1", "--warmup", "0.1", "--dir", scratch], text=True)
        self.assertEqual([line.split(" | ")[:3] for line in table.splitlines()[2:]],
                         [[f"| {row}", "ours", server]
                          for row in ("put-256", "put-256-random-fresh") for server in "ab"])

    def test_the_relay_delays_both_directions(self):
        port = tls_cluster.member.free_port()
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        relay = self.enterContext(subprocess.Popen(
            [sys.executable, _HERE / "limited_cluster.py", "0.0005",
             f"{port}:{listener.getsockname()[1]}"]))
        self.addCleanup(relay.kill)
        near = self.enterContext(socket.socket())
        tls_cluster.polling.until("the relay", lambda: near.connect_ex(("127.0.0.1", port)) == 0)
        far = self.enterContext(listener.accept()[0])
        for source, sink in [(near, far), (far, near)] * 20:
            began = time.monotonic()
            source.send(b"x")
            self.assertEqual(sink.recv(1), b"x")
            self.assertGreaterEqual(time.monotonic() - began, 0.0005)

    def test_the_interval_of_a_median_is_that_of_the_sign_test(self):
        for count, ranks in (6, (1, 6)), (17, (5, 13)), (100, (40, 61)):
            self.assertEqual(two_builds.median_interval(range(count, 0, -1)), ranks)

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
