"""A member on a small disk receives snapshots, repairs its database and tests its backup. The
values take more than the disk before compression."""

import os
import pathlib
import random
import unittest

import api
import archive_case
import small_disk
from archived import await_archived, verified_by

_SHORT_LOG = ("--snapshot-count", "5", "--snapshot-catchup-entries", "1")


class SnapshotSpaceTest(archive_case.ArchiveTest):
    def disk(self, megabytes):
        path = self.path("disk")
        if not small_disk.mount(path, megabytes):
            self.skipTest("mount is not allowed here")
        self.addCleanup(small_disk.unmount, path)
        return path

    def fill(self, client, megabytes, random_bytes):
        for number in range(megabytes):
            reply = client.put(b"%d" % number, random.randbytes(random_bytes).ljust(1 << 20))
        return reply.header.revision

    def leader_and_learner(self, disk, megabytes, random_bytes):
        """The learner has not started, and needs a snapshot. Its WAL is on another disk."""
        cluster = self.started(1, *_SHORT_LOG)
        [leader] = cluster.members
        self.fill(self.clients[leader], megabytes, random_bytes)
        learner = cluster.joiner(data_dir=disk + "/data")
        learner.args += ["--wal-dir", self.path("wal")]
        add = api.message("MemberAddRequest")(peerURLs=[learner.peer_url], isLearner=True)
        self.clients[leader].MemberAdd(add, timeout=10)
        self.truncate_log(leader)
        return leader, learner

    def assert_caught_up(self, leader, learner):
        """Returns the learner's database, which is all that the snapshots have left."""
        self.assertEqual(
            self.client(learner).get(b"7", serializable=True).kvs,
            self.clients[leader].get(b"7").kvs,
        )
        snap = pathlib.Path(learner.backend_dir()).parent
        self.until("one database", lambda: len(list(snap.glob("*.db*"))) == 1)
        return next(snap.glob("*.db*"))

    def test_a_snapshot_and_a_repair_need_only_the_compressed_size(self):
        leader, learner = self.leader_and_learner(self.disk(128), 150, random_bytes=10_000)
        learner.start().wait_for_log("applied snapshot")
        database = self.assert_caught_up(leader, learner)

        learner.kill()
        (database / "CURRENT").unlink()
        learner.start().wait_for_log("loaded database snapshot")
        self.assert_caught_up(leader, learner)

    def test_a_full_disk_fails_the_transfer_and_not_the_member(self):
        disk = self.disk(256)
        leader, learner = self.leader_and_learner(disk, 40, random_bytes=1 << 20)
        ballast = small_disk.fill(disk, free_kib=32 << 10)
        learner.launch().wait_for_log("failed to receive database snapshot")
        self.assertIn("which the running member needs", learner.log_text())

        os.remove(ballast)
        learner.wait_for_log(learner.ready)
        self.assert_caught_up(leader, learner)

    def test_a_restore_test_needs_only_the_compressed_size(self):
        disk = self.disk(256 + 24)  # a restore test leaves 256 MiB free
        m = self.member().start()
        revision = self.fill(self.client(m), 48, random_bytes=10_000)
        self.assertEqual(m.terminate(), 0)
        m.args += ["--backup-url", self.url, "--backup-scratch-dir", disk]
        await_archived(verified_by(m.start()), revision)


if __name__ == "__main__":
    unittest.main()
