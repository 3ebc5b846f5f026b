"""The same log gives the same data: with other flags, when etcd wrote it, and when etcdd 0.2
did.

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import os
import tempfile

import grpc

import api
import deep_txn
import logins
import member
import mixed_case
import released
from chaos_case import STEADY_TICKS
from mixed_case import ETCD_FLAGS, OURS, MixedCase, kind_of

_DEEP = deep_txn.nested(60, deep_txn.put(b"deep", b"v"))


class MixedLogTest(MixedCase):
    ticks = STEADY_TICKS

    def setUp(self):
        super().setUp()
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        self.addCleanup(scratch.cleanup)
        self.scratch = scratch.name
        secret = os.path.join(self.scratch, "secret")
        with open(secret, "w", encoding="ascii") as file:
            file.write("only for this test")
        # A signed token keeps the auth revision of its login.
        self.flags = ("--bcrypt-cost", "4", "--auth-token",
                      f"jwt,sign-method=HS256,priv-key={secret}")

    def root(self, m):
        login = self.until("a login", lambda: logins.log_in(self.client(m), "root"))
        return self.client(m, metadata=login)

    def revoke_with_old_token(self, m, lease):
        root = self.root(m)
        root.grant(600, lease)
        root.put(b"leased", b"v", lease)
        root.RoleAdd(logins.RoleAddRequest(name=f"role{lease}"), timeout=20)
        root.LeaseRevoke(api.LeaseRevokeRequest(ID=lease), timeout=20)

    def keys(self, m):
        reply = self.root(m).get(b"\0", range_end=b"\0")
        return reply.header.revision, [kv.key for kv in reply.kvs]

    def add_learner(self, client, host):
        client.MemberAdd(api.message("MemberAddRequest")(
            peerURLs=[f"http://127.0.0.{host}:{member.free_port()}"], isLearner=True), timeout=20)

    def listed(self, client):
        return list(client.MemberList(api.message("MemberListRequest")(), timeout=20).members)

    def test_learners_stay_when_the_limit_is_lowered(self):
        m = self.member("--max-learners", "3", "--strict-reconfig-check=false").start()
        client = self.client(m)
        for host in 2, 3, 4:
            self.add_learner(client, host)
        self.assert_code(grpc.StatusCode.FAILED_PRECONDITION, "too many learner",
                         self.add_learner, client, 5)
        before = self.listed(client)
        m.kill()
        m.args = []
        m.start()
        self.assertEqual(self.listed(client), before)

    def test_it_joins_etcd_and_gets_its_log(self):
        cluster = self.started(1, *self.ticks, *ETCD_FLAGS, *self.flags, kind=kind_of(self.release))
        etcd, = cluster.members
        client = self.clients[etcd]
        deep_txn.send(client, _DEEP)
        logins.turn_on(client)
        self.revoke_with_old_token(etcd, 1)
        self.root(etcd).AuthDisable(api.message("AuthDisableRequest")(), timeout=20)
        ours = self.add(cluster, member.Member, (*OURS, *self.flags))
        client.AuthEnable(api.message("AuthEnableRequest")(), timeout=20)
        self.revoke_with_old_token(etcd, 2)
        self.revoke_with_old_token(ours, 3)
        self.assertEqual(self.keys(ours), (8, [b"deep"]))
        self.assertEqual(self.keys(etcd), (8, [b"deep"]))

    def test_etcd_joins_it(self):
        cluster = self.started(1, *self.ticks, *OURS, *self.flags)
        ours, = cluster.members
        etcd = self.add(cluster, kind_of(self.release), (*ETCD_FLAGS, *self.flags))
        ours.wait_for_log("the cluster shares its log with etcd")
        logins.turn_on(self.clients[ours])
        self.revoke_with_old_token(etcd, 1)
        self.assertEqual(self.keys(ours), (3, []))
        self.assertEqual(self.keys(etcd), (3, []))

    def test_etcd_gets_the_auth_revision_of_a_store_without_users(self):
        cluster = self.started(1, *self.ticks, *OURS, *self.flags)
        ours, = cluster.members
        for _ in range(400):  # so that the new member needs an image
            self.clients[ours].put(b"k", b"v")
        self.truncate_log(ours)
        etcd = self.add(cluster, kind_of(self.release), (*ETCD_FLAGS, *self.flags))
        self.assertIn("applied snapshot", etcd.messages())
        logins.turn_on(self.clients[ours])
        status = api.message("AuthStatusRequest")()
        self.assertEqual([self.root(m).AuthStatus(status, timeout=20).authRevision
                          for m in (ours, etcd)], [3, 3])

    def with_two_of_etcd(self):
        """A new cluster in which only the members of etcd have started."""
        cluster = self.cluster(3, *self.ticks, *self.flags)
        ours, *others = cluster.members
        for etcd in others:
            etcd.program = mixed_case.program(self.release)
            etcd.launch()
        for etcd in others:
            etcd.wait_for_log(etcd.ready)
        return ours, others[0]

    def test_it_starts_after_etcd_has_written(self):
        ours, etcd = self.with_two_of_etcd()
        logins.turn_on(self.client(etcd))
        self.revoke_with_old_token(etcd, 1)
        ours.start()
        self.assertEqual(self.keys(ours), (3, []))

    def test_what_0_2_refused_stays_refused(self):
        """That member was killed. Its WAL has a second learner, and the revocation of a lease with
        an old token. It refused both."""
        facts = released.unpack("6f185a9-refusals", self.scratch)
        m = self.member(*self.flags, "--strict-reconfig-check=false",
                        data_dir=os.path.join(self.scratch, "a")).start()
        self.assertEqual(self.keys(m), (2, [b"leased"]))
        self.assertEqual([[one.ID, one.isLearner] for one in self.listed(self.root(m))],
                         facts["members"])


if __name__ == "__main__":
    mixed_case.main(MixedLogTest)
