"""The checker finds the faults that a relay plants between real members and their clients."""

import shutil
import subprocess
import unittest

import member
import plans
import recorded_case


class PlantedFaultsTest(recorded_case.RecordedCase):

    def record_with(self, fault, traffic):
        """The relay stands in front of one member of three."""
        plan = plans.Plan(0, traffic, compacts=False, through_proxy=False, io_threads=False)
        first, *others = self.begin(plan, recorded_case.OUTPUT / "planted")
        address, output = f"127.0.0.1:{member.free_port()}", self.folder / "relay.log"
        with output.open("w") as log:
            relay = self.enterContext(subprocess.Popen(
                [recorded_case.checker(), "relay", fault, address, first], stdout=log))
        self.addCleanup(relay.kill)
        self.record([address, *others])
        if fault != "nothing":
            self.until("the planted faults", lambda: "planted" in output.read_text())
        self.await_recovery()
        self.end()

    def expect_violation(self, fault, traffic, reason):
        self.record_with(fault, traffic)
        found = self.judge()
        self.assertEqual(found["verdict"], "violation", found)
        self.assertRegex(found["reason"], reason)
        shutil.rmtree(self.folder)

    def test_a_stale_read(self):
        self.expect_violation("stale-read", "kubernetes", "^linearization: illegal")

    def test_a_lost_write(self):
        self.expect_violation("lost-write", "etcd-put", "^linearization: illegal")

    def test_a_skipped_event(self):
        self.expect_violation("skipped-event", "kubernetes", "^watch: broke (Reliable|Resumable)")

    def test_a_history_without_faults_passes_only_if_all_checks_end(self):
        self.record_with("nothing", "kubernetes")
        self.assertEqual(self.judge()["verdict"], "passed")
        self.assertEqual(self.judge(timeout="1ns")["verdict"], "unproven")
        for wal in self.folder.glob("server-m0/member/wal/*.wal"):
            wal.write_bytes(b"not a WAL" * 100)
        self.assertRaisesRegex(AssertionError, "server-m0", self.judge)
        shutil.rmtree(self.folder)


if __name__ == "__main__":
    unittest.main()
