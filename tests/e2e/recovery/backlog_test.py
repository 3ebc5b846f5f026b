"""The log that the archive lacks outlasts restarts of the member, up to --backup-backlog-bytes."""

import os
import time
import unittest
from unittest import mock

import s3_mock
from archive_case import ArchiveTest, backup_metric
from archived import await_archived, verified_by
from process_memory import MIB, status_bytes

SEGMENT_MEGABYTES = 64


class BacklogTest(ArchiveTest):

    def backed_up(self, *args):
        """Starts a member that purges its WAL early, and waits for its first backup."""
        self.store = s3_mock.S3Mock()
        self.addCleanup(self.store.stop)
        self.enterContext(mock.patch.dict(os.environ, self.store.environment()))
        self.url = self.store.url()
        self.one = self.member(
            "--backup-url", self.url, "--max-wals", "1", "--snapshot-count", "10",
            "--snapshot-catchup-entries", "1", "--memory-limit-bytes", str(128 * MIB),
            "--unsafe-no-fsync", *args).start()
        self.kv = self.client(self.one)
        await_archived(verified_by(self.one), self.kv.put(b"key", b"").header.revision)

    def write(self, megabytes):
        """Returns the revision. The store stays small, and the WAL grows."""
        never = [{"key": b"key", "target": "VERSION", "version": 0}]
        put = [{"request_put": {"key": b"long", "value": bytes(1_000_000)}}]
        for _ in range(megabytes):
            self.kv.txn(put, compare=never)
        return self.kv.put(b"key", os.urandom(8)).header.revision

    def fail_store(self, fails):
        self.store.choose = lambda request: s3_mock.error(403, "AccessDenied") if fails else None

    def test_stops_kills_and_purges_during_an_outage_make_no_gap(self):
        self.backed_up()
        self.fail_store(True)
        first = self.kv.hash_kv(self.write(1))
        self.write(2 * SEGMENT_MEGABYTES)
        self.one.terminate()
        self.one.start()
        self.write(SEGMENT_MEGABYTES)
        self.one.kill()
        self.one.start()
        last = self.write(30)
        self.fail_store(False)
        await_archived(verified_by(self.one), last)
        self.assertLess(status_bytes(self.one.process.pid, "VmHWM"), 160 * MIB)
        [timeline] = self.timelines()
        self.assertEqual(timeline["gaps"], [])
        self.assertEqual(self.hash_of(self.restore_file("--revision", str(first.hash_revision))),
                         (first.hash, first.hash_revision))
        self.until("the WAL is purged", lambda: self.write(1) and len(self.one.wal_segments()) <= 2)

    def test_restarts_keep_no_more_than_the_limit(self):
        self.backed_up("--backup-backlog-bytes", str(60_000_000))
        self.fail_store(True)
        for _ in range(6):
            last = self.write(50)
            self.one.kill()
            self.one.start()
        self.until("the WAL is purged", lambda: len(self.one.wal_segments()) <= 3)
        self.fail_store(False)
        await_archived(verified_by(self.one), last)
        self.assertEqual(backup_metric(self.one, "gaps_total"), 1)

    def test_writes_wait_for_the_upload_interval_or_a_stop(self):
        self.backed_up("--backup-upload-interval", "10m")
        live = self.kv.hash_kv(self.write(0))
        time.sleep(1.5)  # three times the default
        self.assertLess(backup_metric(self.one, "revision"), live.hash_revision)
        self.one.terminate()
        self.assertEqual(self.hash_of(self.restore_file()), (live.hash, live.hash_revision))


if __name__ == "__main__":
    unittest.main()
