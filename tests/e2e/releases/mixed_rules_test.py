"""Members of etcdd apply the log by the rules of the members of etcd beside them: after a take-over
in a silent cluster, and during a downgrade. A refused take-over leaves etcd's directory usable. A
member that joins or lags gets the data that the previous rules made.

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import json
import os
import pathlib
import shutil
import signal
import unittest
import urllib.error
import urllib.request

import grpc

import api
import archived
import logins
import member
import mixed_case
from chaos_case import STEADY_TICKS
from doctor_case import utl
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_of

_WAITING = "waiting for another member to say which release it runs; start the others"
_ENABLE, _CANCEL = 1, 2


class MixedRulesTest(MixedCase):
    ticks = STEADY_TICKS

    def etcd(self, release, count=3):
        self.changing = self.started(count, *self.ticks, *ETCD_FLAGS, kind=kind_of(release))
        members = self.changing.members
        self.await_version(members, mixed_case.minor_of(release) + ".0")
        return list(members)

    def await_version(self, members, version):
        self.until(version, lambda: {self.version_of(m) for m in members} == {version})

    def stopped_for_etcdd(self, old):
        self.assertEqual(old.terminate(), 0)
        return self.heir(old)

    def serving(self, members):
        for m in members:
            m.wait_for_log(m.ready)
            self.renew(m)
        return members

    def release_of(self, m):
        with urllib.request.urlopen(f"{m.peer_url}/version", timeout=20) as reply:
            return json.load(reply)["etcdserver"]

    def finishes(self, m):
        try:
            urllib.request.urlopen(f"{m.peer_url}/etcdd/own-version", b"", timeout=20).close()
        except urllib.error.HTTPError:  # it does not lead
            return False
        return True

    def downgrade(self, m, action, version=""):
        return self.clients[m].Downgrade(
            api.message("DowngradeRequest")(action=action, version=version), timeout=10)

    def assert_not_converted(self, m):
        self.assertTrue(os.path.isfile(os.path.join(m.data_dir, "member", "snap", "db")))

    def test_a_downgrade_beside_etcd(self):
        first, second, third = self.etcd("3.7.4")
        ours, = self.serving([self.stopped_for_etcdd(third).launch()])
        self.leader_among([first, second, ours])
        self.assert_code(grpc.StatusCode.FAILED_PRECONDITION, "runs etcd",
                         self.downgrade, ours, _ENABLE, "3.6")
        self.downgrade(first, _ENABLE, "3.6")
        self.await_version([first, second, ours], "3.6.0")
        client = self.clients[first]
        client.put(b"k", b"1")
        client.compact(client.put(b"k", b"2").header.revision)
        txn = api.message("TxnRequest")(success=[dict(request_put=dict(key=b"x")),
                                                 dict(request_range=dict(key=b"k", revision=2))])
        self.assert_code(grpc.StatusCode.OUT_OF_RANGE, "compacted", client.Txn, txn, timeout=10)
        self.assertEqual(list(self.clients[ours].get(b"x").kvs), [])

        refused = self.stopped_for_etcdd(second)
        self.assertEqual(refused.run_to_end(), 1)
        self.assertIn("the cluster is being downgraded", refused.log_text())
        self.assert_not_converted(second)

    def test_the_advice_where_only_etcd_has_the_data(self):
        first, second, third = self.etcd("3.7.4")
        ours, = self.serving([self.stopped_for_etcdd(third).launch()])
        self.truncate_log(ours)  # otherwise its own WAL repairs it
        self.assertEqual(ours.terminate(), 0)
        for table in pathlib.Path(ours.data_dir).glob("member/snap/*/*.sst"):
            table.write_bytes(b"x" * table.stat().st_size)
        ours.launch().wait_for_log("no other member can send its state now; trying again")
        self.assertRegex(ours.log_text(), "runs etcd.*replace this member.*member add")

        self.assertEqual(second.terminate(), 0)
        self.assertIn("--force-new-cluster",
                      utl("failover", "--", "--data-dir", second.data_dir).stderr)
        first.kill()
        alone = self.member().start()
        aside = os.path.join(second.data_dir, "member.replaced.1")
        for old in second.data_dir, aside:
            refused = utl("backup", "lost-writes", "--endpoints", alone.endpoint,
                          "--old-data-dir", old)
            self.assertIn("etcddutl import", refused.stderr)
            if old != aside:
                os.rename(os.path.join(old, "member"), aside)
        imported = utl("import", "--data-dir", aside, "--to", os.path.join(second.scratch, "new"))
        self.assertEqual(imported.returncode, 0, imported.stderr)

    def failed_over_without_its_archive(self):
        """The backup has begun beside etcd. Returns the stopped survivor, another, and the URL."""
        *old, third = self.etcd("3.7.4")
        url = f"file://{third.scratch}/archive"
        for at, m in enumerate(old):
            old[at] = self.stopped_for_etcdd(m)
            old[at].args += ["--backup-url", url]
            self.serving([old[at].launch()])
        first, second = old
        self.archived_put(first, url)
        for m in third, first, second:
            m.kill()
        self.assertEqual(utl("failover", "--", *first.command()[1:]).returncode, 0)
        # The first start after the failover does not reach the archive.
        del first.args[-2:]
        first.start().terminate()
        first.args += ["--backup-url", url]
        return first, second, url

    def archived_put(self, m, url):
        revision = self.clients[m].put(b"k", b"v").header.revision
        archived.await_archived(archived.listed_by(lambda: utl("backup", "list", url).stdout),
                                revision)
        return revision

    def test_failovers_leave_a_timeline_that_began_beside_etcd(self):
        first, second, url = self.failed_over_without_its_archive()
        self.serving([first.launch()])
        revision = self.archived_put(first, url)
        first.kill()
        restored = utl("backup", "restore", url, "--to-file", f"{first.scratch}/restored.db",
                       "--keep-revision")
        self.assertIn(f"restored revision {revision}", restored.stdout + restored.stderr)
        self.assertIn("the archive shows a newer cluster",
                      utl("failover", "--", *second.command()[1:]).stderr)

    def test_a_take_over_waits_for_silent_members(self):
        *silent, third = self.etcd("3.5.36")
        ours = self.stopped_for_etcdd(third)
        for m in silent:
            m.signal(signal.SIGSTOP)
        ours.launch().wait_for_log(_WAITING)
        self.assertEqual(ours.terminate(), 0)
        self.assert_not_converted(third)
        ours.launch().wait_for_log(_WAITING)
        for m in silent:
            m.signal(signal.SIGCONT)
        self.serving([ours])
        self.assertEqual(self.release_of(ours), "3.5.36")

    def test_a_cluster_that_is_stopped_as_a_whole(self):
        heirs = [self.stopped_for_etcdd(m) for m in self.etcd("3.5.36")]
        heirs[0].launch().wait_for_log(_WAITING)
        self.serving([heirs[0], heirs[1].launch()])
        self.serving([heirs[2].launch()])
        self.await_version(heirs, "3.7.0")

    def test_a_downgrade_does_not_undo_the_finish(self):
        heirs = [self.serving([self.stopped_for_etcdd(m).launch()])[0] for m in self.etcd("3.6.17")]
        self.until("the finish", lambda: any(map(self.finishes, heirs)))
        self.await_version(heirs, "3.7.0")
        self.downgrade(heirs[0], _ENABLE, "3.6")
        self.await_version(heirs, "3.6.0")
        self.assertEqual(heirs[2].terminate(), 0)
        self.restart(heirs[2])
        self.assertEqual([self.release_of(m) for m in heirs], ["3.7.5"] * 3)
        self.leader_among(heirs)
        self.downgrade(heirs[0], _CANCEL)
        self.await_version(heirs, "3.7.0")

    def write_leniently(self, through):
        """A Txn that etcd 3.6.4 applies and later patches refuse."""
        client = self.clients[through]
        logins.turn_on(client, "alice")
        inner = dict(request_txn=dict(success=[dict(request_put=dict(key=b"bob"))]))
        client.Txn(api.TxnRequest(success=[inner]), timeout=10,
                   metadata=logins.log_in(client, "alice"))
        client.AuthDisable(b"", timeout=10, metadata=logins.log_in(client, "root"))

    def assert_written(self, *members):
        self.assertEqual([self.clients[m].get(b"bob").count for m in members], [1] * len(members))

    def finish_change(self, members):
        self.until("the finish", lambda: any(map(self.finishes, members)))
        self.await_version(members, "3.7.0")

    def assert_a_new_member_has_it(self, members):
        self.changing.members[:] = members
        self.assert_written(self.add(self.changing, member.Member, OURS))
        self.compare(self.changing.members)

    def test_a_new_member_and_a_lost_storage_after_the_finish(self):
        """The members have joined, so only the finish tells them that their log has old rules."""
        first = self.etcd("3.6.4", 1)[0]
        self.write_leniently(first)
        ours = [self.add(self.changing, member.Member, OURS) for _ in range(2)]
        self.remove(self.changing, first)
        self.finish_change(ours)
        self.assert_a_new_member_has_it(ours)

        victim = ours[0]
        victim.wait_for_log("saved snapshot")
        self.assertEqual(victim.terminate(), 0)
        self.restart(victim)  # it forgets the previous release
        self.assertEqual(victim.terminate(), 0)
        shutil.rmtree(os.path.join(victim.data_dir, "member", "snap", "etcdd.db"))
        self.restart(victim)
        self.assert_written(victim)

    def test_a_lagging_and_a_new_member_after_a_whole_take_over(self):
        lagging, *others = self.etcd("3.6.4")
        late = self.stopped_for_etcdd(lagging)
        self.write_leniently(self.leader_among(others))
        self.assert_written(*others)
        heirs = [late, *map(self.stopped_for_etcdd, others)]
        self.assert_written(*self.serving([m.launch() for m in heirs]))
        for m in heirs:
            self.assertEqual(m.terminate(), 0)
        self.assert_a_new_member_has_it(self.serving([m.launch() for m in heirs]))

    def test_a_forced_new_cluster_keeps_the_rules_until_the_finish(self):
        *others, third = self.etcd("3.6.4")
        ours, = self.serving([self.stopped_for_etcdd(third).launch()])
        ours.wait_for_log("saved snapshot")
        self.write_leniently(others[0])
        self.clients[ours].put(b"last", b"v")  # with it the log notes that the others are committed
        self.assert_written(ours)
        for m in ours, *others:
            m.kill()
        ours.args.append("--force-new-cluster")
        self.restart(ours)
        self.assert_written(ours)
        self.finish_change([ours])


if __name__ == "__main__":
    for needed in "3.5.36", "3.6.4", "3.6.17", "3.7.4":
        mixed_case.program(needed)
    unittest.main()
