"""The restore test of a member whose keys or leases fill its memory."""

import contextlib
import unittest

import fill
from archive_case import ArchiveTest, backup_metric
from archived import await_archived, verified_by
from process_memory import MIB, status_bytes

LIMIT = 192 * MIB
WEAKER = "too little memory for a full restore test"


class FullMemberBackupTest(ArchiveTest):

    def check(self, kind, **how):
        one = self.member("--backup-url", self.url, "--memory-limit-bytes", str(LIMIT),
                          "--unsafe-no-fsync", "--backup-proof-interval", "1s",
                          "--backup-base-interval", "2s").start()
        client = self.client(one)
        await_archived(verified_by(one), client.put(b"key", b"").header.revision)
        self.assertNotIn(WEAKER, one.log_text())
        self.assertEqual(backup_metric(one, "proof_partial"), 0)
        self.assertTrue(self.timelines()[0]["lastProof"]["replayed"])
        with contextlib.closing(fill.Filler(one.port)) as filler:
            filler.fill(kind, **how)
        full = client.put(b"key", b"").header.revision

        def base_is_tested():
            client.put(b"key", b"")
            bases = [path.name.split("-") for path in self.folder.rglob("[!.]*.db.zst")]
            tested = {int(path.name.split("-")[4]) for path in self.folder.rglob("[!.]*.proof")}
            return any(int(base[2]) >= full and int(base[0]) in tested for base in bases)
        self.until("a restore test of the full store", base_is_tested, seconds=60)
        self.assertIn(WEAKER, one.log_text())
        self.until("the metric tells", lambda: backup_metric(one, "proof_partial") == 1)
        self.assertIn("read but not replayed", self.utl("backup", "list", self.url))
        self.assertEqual(backup_metric(one, "failures_total"), 0)
        # It counts the pages of the program as well, which the kernel can take away.
        pid = one.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), LIMIT)

    def test_keys(self):
        self.check("keys", key_bytes=900)

    def test_leases(self):
        self.check("leases")


if __name__ == "__main__":
    unittest.main()
