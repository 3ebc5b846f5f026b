"""Three voters and a standby of the previous release get the program under test, member by member,
and then that release again (docs/upgrades.md). They use auto, a peer secret and an encrypted
archive. A client writes meanwhile."""

import os
import pathlib
import unittest

import api
import member
import released
from archive_case import ArchiveTest, backup_metric
from archived import await_archived, uploaded_by
from chaos_case import TICKS
from checked_writer import CheckedWriter
from http_pages import fetch


class StandbyUpgradeTest(ArchiveTest):
    def test_up_and_down(self):
        old = released.program()
        self.start_cluster(old)
        self.writer = self.enterContext(CheckedWriter([self.members], 50, rotates=True))
        self.lead_and_upload(self.voters[-1])
        for program in member.etcdd_binary(), old:
            # Each release leads voters and a standby of the other, and continues its archive.
            for m in self.voters:
                self.change(m, program)
                self.lead_and_upload(m)
            self.change(self.standby, program)
        self.writer.stop()
        self.same_hashes(self.voters)
        for m in self.members:
            self.await_revision(m, self.last_revision())
            self.assert_has_all_writes(m)
        self.assert_archive_is_whole()
        for m in self.members:
            self.assert_no_errors(m)

    def secret_file(self, name):
        pathlib.Path(self.path(name)).write_text(os.urandom(32).hex(), "ascii")
        return self.path(name)

    def start_cluster(self, program):
        self.key = self.secret_file("backup.key")
        cluster = self.cluster(4, *TICKS, "--initial-cluster-state", "auto",
                               "--peer-tls-secret-file", self.secret_file("peer.secret"),
                               "--backup-url", self.url, "--backup-key-file", self.key,
                               scheme="https", places=[{"program": program}] * 4)
        *self.voters, self.standby = self.members = cluster.members
        self.standby.args.append("--standby")
        cluster.start()
        self.clients = {m: self.client(m) for m in self.members}
        for m in self.members:
            self.await_ready(m)
        self.ids = {m: self.clients[m].status().header.member_id for m in self.members}
        # With a base backup from before the first write, a restore replays every upload.
        self.until("a base backup", lambda: any(
            backup_metric(m, "last_base_timestamp_seconds") for m in self.members))

    def await_ready(self, m):
        self.until(f"{m.name} is ready", lambda: fetch(m.port, "/readyz")[0] == 200)

    def assert_no_errors(self, m):
        """A member logs an error when await_ready asks too early."""
        self.assertEqual([line for line in m.errors() if line.get("path") != "/readyz"], [], m.name)

    def last_revision(self):
        return self.writer.acknowledged()[-1].revision

    def await_writes(self):
        """Returns the revision of the last one."""
        self.writer.wait_for(10)
        return self.last_revision()

    def change(self, m, program):
        self.assertEqual(m.terminate(), 0, m.name)
        self.assert_no_errors(m)
        self.await_writes()
        m.program = program
        self.await_ready(m.start())
        self.assert_all_follow()

    def await_revision(self, m, revision):
        self.until(f"{m.name} catches up",
                   lambda: self.clients[m].status().header.revision >= revision)

    def assert_all_follow(self):
        """Each member catches up, and has the ID and the role that it began with."""
        revision = self.await_writes()
        expected = {m: (self.ids[m], m is self.standby) for m in self.members}
        for m in self.members:
            self.await_revision(m, revision)
            status = self.clients[m].status()
            self.assertEqual((status.header.member_id, status.isLearner), expected[m], m.name)
        reply = self.clients[self.voters[0]].MemberList(
            api.message("MemberListRequest")(), timeout=member.PATIENCE_SECONDS)
        self.assertCountEqual([(one.ID, one.isLearner) for one in reply.members], expected.values())

    def lead_and_upload(self, m):
        before = backup_metric(m, "shipped_bytes_total")
        move = api.message("MoveLeaderRequest")(targetID=self.ids[m])

        def has_uploaded():
            # On a busy machine, another member may be elected at any time.
            leader = self.leader_among(self.voters)
            if leader is not m:
                self.clients[leader].MoveLeader(move, timeout=5)
            return leader is m and backup_metric(m, "shipped_bytes_total") > before
        self.until(f"{m.name} leads and uploads", has_uploaded)
        self.assert_all_follow()

    def assert_has_all_writes(self, m):
        self.writer.check(self.client(m), serializable=True)

    def assert_archive_is_whole(self):
        await_archived(uploaded_by(*self.members), self.last_revision())
        timelines = self.timelines()
        self.assertEqual([(one["gaps"], [span["from"]["revision"] for span in one["restorable"]])
                          for one in timelines], [([], [1])], timelines)
        backup = self.restore_file("--key-file", self.key)
        self.assert_has_all_writes(self.from_backup(backup, "restored", stock=False))


if __name__ == "__main__":
    unittest.main()
