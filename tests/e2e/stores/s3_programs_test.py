"""A member and etcddutl with a bucket that is locked or overloaded."""

import os
import subprocess
import unittest
from unittest import mock

import member
import s3_mock
from archive_case import ArchiveTest
from archived import await_archived, verified_by
from backup_case import utl_binary

WAITS = "the store is unavailable; waiting and trying again"
SLOW_DOWN = s3_mock.error(503, "SlowDown")


class ProgramsTest(ArchiveTest):
    def setUp(self):
        self.store = s3_mock.S3Mock()
        self.addCleanup(self.store.stop)
        self.enterContext(mock.patch.dict(os.environ, self.store.environment()))
        self.url = self.store.url()

    def back_up(self, one):
        revision = self.client(one.start()).put(b"key", b"").header.revision
        await_archived(verified_by(one), revision)
        self.assertEqual(one.terminate(), 0)
        return revision

    def test_a_member_backs_up_to_a_locked_bucket_after_each_start(self):
        self.store.choose = lambda request: (
            s3_mock.error(403, "AccessDenied") if request.kind == "delete"
            or request.kind == "put" and request.key in self.store.objects else None)
        one = self.member("--backup-url", self.url)
        self.back_up(one)
        self.assertIn("s3:DeleteObject", one.log_text())
        revision = self.back_up(one)
        self.assertEqual(self.hash_of(self.restore_file())[1], revision)

    def test_a_restore_waits_for_the_store_and_says_so(self):
        revision = self.back_up(self.member("--backup-url", self.url))
        self.store.counts.clear()
        self.store.choose = lambda request: SLOW_DOWN if request.kind == "get" else None
        path = self.path("restored.db")
        with subprocess.Popen([utl_binary(), "backup", "restore", self.url, "--to-file", path,
                               "--keep-revision"], stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, encoding="utf-8") as restore:
            try:
                notice = next(line for line in restore.stderr if WAITS in line)
                self.until("more than five attempts", lambda: self.store.counts["get"] > 5)
                self.store.heal()
                restore.communicate(timeout=member.PATIENCE_SECONDS)
            finally:
                restore.kill()
        self.assertEqual(restore.returncode, 0)
        self.assertRegex(notice, r"giving-up-in.*4m.*SlowDown")
        self.assertEqual(self.hash_of(path)[1], revision)

    def test_a_member_reports_an_overloaded_store_without_that_wait(self):
        self.store.choose = lambda request: SLOW_DOWN
        one = self.member("--backup-url", self.url).start()
        self.until("the error", lambda: "SlowDown" in one.log_text())
        self.assertNotIn(WAITS, one.messages())

    def test_a_mistyped_endpoint_is_not_waited_for(self):
        url = f"{self.url}?endpoint=http://127.0.0.1:{member.free_port()}"
        self.assertNotIn(WAITS, self.utl("backup", "list", url, code=1))


if __name__ == "__main__":
    unittest.main()
