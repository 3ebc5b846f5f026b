"""The archive of a cluster with etcd 3.4 replays to the state of the member that wrote it."""

import subprocess
import unittest

import api
import logins
import member
from archive_case import ArchiveTest, backup_metric
from archived import await_archived, verified_by
from backup_case import live_through


def has_etcd34():
    path = member.installed("etcd")
    return path and b"Version: 3.4.23" in subprocess.check_output([path, "--version"])


@unittest.skipUnless(has_etcd34(), "etcd 3.4.23 is not installed")
class ReplayMixedTest(ArchiveTest):

    def test_passwords_and_writes_through_etcd(self):
        cluster = self.started(1, kind=member.StockEtcd)
        etcd = self.clients[cluster.members[0]]
        cluster.kind = member.Member
        cluster.args = ("--experimental-join-etcd-cluster", "--backup-url", self.url,
                        "--backup-proof-interval", "1s")
        ours = cluster.joiner()
        etcd.MemberAdd(api.message("MemberAddRequest")(peerURLs=[ours.peer_url]), timeout=20)
        await_archived(verified_by(ours.start()), 1)

        live_through(etcd, seed=1, steps=150)
        for user in ("added", "changed"):
            logins.add_user(etcd, user)
        etcd.UserChangePassword(api.message("AuthUserChangePasswordRequest")(
            name="changed", password="another"), timeout=20)
        revision = etcd.put(b"last", b"").header.revision
        self.until("a restore test", lambda: backup_metric(ours, "failures_total") or any(
            int(path.name.split("-")[2]) >= revision for path in self.folder.rglob("[!.]*.proof")))
        self.assertEqual(backup_metric(ours, "failures_total"), 0, ours.errors())
        ours.kill()
        self.utl("backup", "verify", self.url, "--all-chains")


if __name__ == "__main__":
    unittest.main()
