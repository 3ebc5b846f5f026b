"""A sync fails on a real file system, because a thin volume's pool is full for a moment.
The writes that the member acknowledges afterwards survive a power cut."""

import os
import re
import unittest

import syscall_filter
from case import ProcessesTest
from checked_writer import CheckedWriter
from doctor_case import utl
from loop_disk import ThinDisk


class FailedSyncTest(ProcessesTest):
    def writer(self, m):
        return CheckedWriter([[m]], 20, pair=lambda number: (b"%d" % number, os.urandom(400_000)))

    def survive(self, kind, prefix=()):
        disk = ThinDisk(self, 400 << 20, kind)
        m = self.member(data_dir=str(disk.path / "data"), prefix=prefix).start()
        with self.writer(m) as before:
            before.wait_for(20)
        with disk.full_pool(), self.writer(m):
            self.until("a failed sync", lambda: re.search(r"fdatasync \S+\.wal", m.log_text()))
            m.kill()
        with self.writer(m.start()) as after:
            after.wait_for(5)
        m.kill()
        disk.cut_power()
        disk.restore_power()
        client = self.client(m.start())
        before.check(client)
        after.check(client)

    def test_ext4(self):
        self.survive("ext4")

    def test_xfs(self):
        self.survive("xfs")

    def test_a_filter_that_kills_for_fadvise(self):
        self.survive("ext4", prefix=syscall_filter.prefix("kill", "fadvise64"))

    def test_a_filter_that_refuses_fadvise(self):
        self.survive("ext4", prefix=syscall_filter.prefix("EPERM", "fadvise64"))

    def keep_the_audit_log(self, restarts, prefix=()):
        disk = ThinDisk(self, 64 << 20, "ext4")
        path = disk.path / "audit.log"
        m = self.member("--audit-log-path", str(path), prefix=prefix).start()
        client = self.client(m)
        with disk.full_pool():
            for number in range(100):
                client.put(b"%0200d" % number, b"")
            m.wait_for_log("failed to write the audit log; trying again")
            if restarts:
                m.terminate()
        if restarts:
            m.start()
        self.assertEqual(m.terminate(), 0)
        disk.cut_power()
        disk.restore_power()
        verified = utl("audit", "verify", str(path))
        self.assertEqual(verified.returncode, 0, verified)
        self.assertIn(b"%0200d" % 0, path.read_bytes())

    def test_the_audit_log_retries(self):
        self.keep_the_audit_log(restarts=False)

    def test_the_audit_log_retries_without_fadvise(self):
        self.keep_the_audit_log(restarts=False, prefix=syscall_filter.prefix("kill", "fadvise64"))

    def test_the_audit_log_after_a_restart(self):
        self.keep_the_audit_log(restarts=True)


if __name__ == "__main__":
    unittest.main()
