"""A cluster keeps serving the requests without a login that its etcd served and that clients need,
whatever happens to its members. doctor names their clients, and the clients that it refuses."""

import json
import time
import unittest
import urllib.error
import urllib.request

import logins
import member
import released
from archive_case import ArchiveTest
from chaos_case import STEADY_TICKS
from doctor_case import DoctorCase, names
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_of

_AS_ROOT = ("--user", f"root:{logins.PASSWORD}")
_AGENT = "Patroni/4.0.7"


def post(to, path, body=None, agent=_AGENT):
    """Whether the JSON gateway serves the request without a token."""
    request = urllib.request.Request(f"http://{to.endpoint}/v3/{path}",
                                     json.dumps(body or {}).encode(), {"User-Agent": agent})
    try:
        with urllib.request.urlopen(request, timeout=20):
            return True
    except urllib.error.HTTPError as error:
        assert b"user name is empty" in error.read(), error
        return False


def lists_members(*members):
    return {post(m, "cluster/member/list") for m in members}


class ClientsWithoutLoginTest(MixedCase, DoctorCase, ArchiveTest):
    ticks = STEADY_TICKS

    def setUp(self):
        ArchiveTest.setUp(self)

    def migrated(self, release, *flags):
        cluster = self.started(3, *self.ticks, *ETCD_FLAGS, kind=kind_of(release))
        logins.turn_on(self.clients[cluster.members[0]], "app")
        before = lists_members(*cluster.members)
        for index, old in enumerate(cluster.members):
            self.assertEqual(old.terminate(), 0)
            new = cluster.members[index] = self.heir(old)
            self.addCleanup(old.stop)
            new.args += flags
            self.renew(new.start())
            self.assertEqual(lists_members(new), before)
        return cluster

    def restart(self, m, *flags, program=None):
        self.assertEqual(m.terminate(), 0)
        m.program = program or member.etcdd_binary()
        m.args += flags
        self.renew(m.start())

    def finish(self, cluster):
        self.utl("migrate-cluster", "--peer-urls", cluster.members[0].peer_url, "--finish",
                 "--yes")
        for m in cluster.members:
            self.restart(m)

    def from_file(self, path):
        data_dir = self.path(f"restored-{time.monotonic_ns()}")
        self.utl("snapshot", "restore", path, "--data-dir", data_dir)
        return self.member(data_dir=data_dir).start()

    def test_it_outlives_the_finish_a_replacement_a_rollback_and_restores(self):
        cluster = self.migrated("3.5.16", "--backup-url", self.url)
        first = cluster.members[0]
        unfinished = self.save(first, "early", *_AS_ROOT)
        self.assertEqual(lists_members(self.from_file(unfinished)), {True})
        self.finish(cluster)
        self.assertEqual(lists_members(*cluster.members), {True})

        for program in (released.program(), None):
            for m in cluster.members:
                self.restart(m, program=program)
            self.assertEqual(lists_members(*cluster.members), {program is None})

        lost = cluster.members[2]
        lost_id = self.clients[lost].status().header.member_id
        lost.kill()
        login = self.until("a login", lambda: logins.log_in(self.clients[first], "root"))
        self.unlist(cluster.members[:2], lost_id, login)
        cluster.forget(lost)
        self.assertEqual(lists_members(self.add(cluster, member.Member, OURS, login)), {True})

        self.assertEqual(lists_members(self.from_file(self.save(first, "late", *_AS_ROOT))), {True})
        self.assertEqual(lists_members(self.from_file(self.restore_file())), {True})

    def test_a_cluster_from_a_strict_etcd_stays_strict(self):
        cluster = self.migrated("3.5.33", "--replaced-etcd-release=3.5.16")  # an outdated setting
        restored = self.from_file(self.save(cluster.members[0], "early", *_AS_ROOT))
        self.finish(cluster)
        self.assertEqual(lists_members(restored, *cluster.members), {False})

    def stopped_etcd(self, release, has_auth=True):
        old = self.started(1, kind=kind_of(release)).members[0]
        if has_auth:
            logins.turn_on(self.clients[old], "app")
        snapshot = self.save(old, f"of-{time.monotonic_ns()}", *(_AS_ROOT if has_auth else ()))
        self.assertEqual(old.terminate(), 0)
        return old, snapshot

    def test_an_unknown_patch_counts_as_an_old_one_until_it_is_stated(self):
        old, snapshot = self.stopped_etcd("3.5.33")
        for m in self.heir(old).start(), self.from_file(snapshot):
            self.assertIn("--replaced-etcd-release", m.log_text())
            self.restart(m)
            self.assertEqual(lists_members(m), {True})
            self.assertIn("--replaced-etcd-release", str(self.doctor(m, *_AS_ROOT)["member_notes"]))
            self.restart(m, "--replaced-etcd-release=3.5.33")
            self.assertEqual(lists_members(m), {False})

    def test_nothing_is_assumed_of_an_etcd_without_authentication(self):
        old, snapshot = self.stopped_etcd("3.5.16", has_auth=False)
        for m in self.heir(old).start(), self.from_file(snapshot):
            self.renew(m)
            logins.turn_on(self.clients[m])
            self.restart(m)
            restored = self.from_file(self.save(m, f"of-{time.monotonic_ns()}", *_AS_ROOT))
            self.assertEqual(lists_members(m, restored), {False})

    def test_members_of_the_previous_release_learn_it_later(self):
        cluster = self.started(3, *self.ticks,
                               kind=lambda: member.Member(program=released.program()))
        told, other, last = cluster.members
        logins.turn_on(self.clients[told])
        self.restart(told, "--replaced-etcd-release=3.6.4")
        told.args.pop()
        for m in (other, last, told):
            self.restart(m)
        self.until("all know it", lambda: lists_members(*cluster.members) == {True})

    def test_doctor_names_who_relies_on_it_and_who_is_locked_out_by_its_end(self):
        m = self.heir(self.stopped_etcd("3.5.16")[0]).start()
        self.assertEqual(lists_members(m), {True})
        notes = " ".join(self.is_silent(m, *_AS_ROOT)["member_notes"])
        self.assertIn(f"127.0.0.1 ({_AGENT}) sent MemberList", notes)

        self.restart(m, "--allow-replaced-etcd-clients=false")

        def after_a_try():
            self.assertEqual(lists_members(m), {False})
            return self.doctor(m, *_AS_ROOT)
        self.until("a note", lambda: "has sent MemberList" in str(after_a_try()["member_notes"]))
        self.assertEqual(names(after_a_try()), [])
        self.assertIn("Some clients are refused", after_a_try()["summary"])
        self.assertTrue(post(m, "auth/authenticate", {"name": "app", "password": logins.PASSWORD}))
        condition, = self.until("a condition", lambda: after_a_try()["conditions"])
        self.assertEqual(condition["name"], "client_refused")
        self.assertRegex(condition["detail"], f"{_AGENT}.*MemberList.*remove --allow-replaced-etcd")


if __name__ == "__main__":
    unittest.main()
