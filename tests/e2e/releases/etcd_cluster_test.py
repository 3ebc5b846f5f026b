"""A member of etcdd joins a running cluster of the installed etcd, under load: as a learner, from a
snapshot, then as a voter (docs/reference/migration-rules.md, "Join a cluster of etcd 3.4")."""

import json
import os
import re
import shutil
import tempfile
import unittest
import urllib.error
import urllib.request

import grpc

import api
import backup_case
import case
import certificates
import logins
import member
from chaos_case import STEADY_TICKS
from checked_writer import CheckedWriter
from etcdctl import Etcdctl, etcd_version

_FLAG = "--experimental-join-etcd-cluster"
# The release that etcdd was tested with; another one is refused.
_TESTED = "3.4.23"
# An etcd of this time keeps so many entries behind its last snapshot.
_ENTRIES_KEPT = 5000
# The leader compares the members' data all the time, and would stop all writes at a difference.
# Members may come at once, and not only when the others have been connected for five seconds.
_ETCD_FLAGS = (*STEADY_TICKS, "--snapshot-count", "100",
               "--experimental-corrupt-check-time", "300ms", "--strict-reconfig-check=false")


@unittest.skipUnless(etcd_version() == _TESTED, f"etcd {_TESTED} is not installed")
class EtcdClusterTest(case.ProcessesTest):

    def etcd(self, size, *args):
        """A cluster of etcd with a history longer than its log, and its first member's client."""
        cluster = self.started(size, *_ETCD_FLAGS, *args, kind=member.StockEtcd)
        client = self.clients[cluster.members[0]]
        for lease in (7, 8):
            client.grant(5000, lease_id=lease)
        for begin in range(0, _ENTRIES_KEPT + 500, 500):
            for put in [client.Put.future(api.PutRequest(
                    key=b"k%03d" % (i % 700), value=b"%d" % i, lease=7 if i % 9 == 0 else 0))
                        for i in range(begin, begin + 500)]:
                put.result(20)
        client.delete(b"k1", range_end=b"k2")
        client.compact(client.delete(b"k300").header.revision - 100)
        client.LeaseRevoke(api.LeaseRevokeRequest(ID=8), timeout=10)
        return cluster, client

    def load(self, members, token=None):
        """Overwrites one key through whichever member takes it, as the user of `token`."""
        return self.enterContext(CheckedWriter(
            [list(members)], 300, connect=lambda m: api.Client(m.endpoint, 2, token),
            pair=lambda number: (b"load", b"%d" % number)))

    def ctl(self, of, *arguments):
        """What etcdctl prints once its request is granted: a learner may not be ready yet."""
        def run():
            ended = Etcdctl(of.endpoint).run(*arguments)
            return ended.out if ended.code == 0 else None
        return self.until(" ".join(arguments), run)

    def joiner(self, cluster, *login, args=()):
        """A member of etcdd, added as a learner and not started."""
        cluster.kind = member.Member
        cluster.args = (*STEADY_TICKS, *args)
        joiner = cluster.joiner()
        added = self.ctl(cluster.members[0], *login, "member", "add", joiner.name, "--learner",
                         f"--peer-urls={joiner.peer_url}")
        joiner.id = re.search(r"Member +([0-9a-f]+) added", added).group(1)
        return joiner

    def connect(self, m):
        """A fresh connection to a member that was started again."""
        self.clients[m] = self.client(m, timeout_seconds=10)
        return self.clients[m]

    def hash_at(self, of, revision):
        """What members compare, also of a learner: asked as they ask each other."""
        request = urllib.request.Request(f"{of.peer_url}/members/hashkv", method="GET",
                                         data=json.dumps({"revision": revision}).encode())
        with urllib.request.urlopen(request, timeout=20) as reply:
            return json.load(reply)["hash"]

    def compare(self, members, go_on=True):
        """All members have the same hash at each of the last revisions, and at one to come."""
        last = self.clients[members[0]].status().header.revision
        for revision in range(last - 3, last + 1 + go_on):
            def hashes(revision=revision):
                try:
                    return [self.hash_at(m, revision) for m in members]
                except urllib.error.HTTPError:  # one has not got there yet
                    return None
            found = self.until(f"revision {revision} everywhere", hashes)
            self.assertEqual(len(set(found)), 1, f"{found} at {revision}")

    def kill_at(self, joiner, message):
        """Starts the member and kills it when it says this, or is through with everything."""
        joiner.launch()
        self.until(message, lambda: {message, joiner.ready} & set(joiner.messages()))
        joiner.kill()

    def test_one_member_until_etcdd_goes_on_alone(self):
        cluster, client = self.etcd(1)
        etcd = cluster.members[0]
        for i in range(80):  # so that the snapshot takes its time
            client.put(b"big%d" % i, os.urandom(300_000))
        load = self.load([etcd])
        joiner = self.joiner(cluster)
        self.assertEqual(joiner.run_to_end(), 1)
        self.assertIn(_FLAG, joiner.log_text())
        joiner.args.append(_FLAG)
        for message in ("receiving database snapshot", "received and saved database snapshot",
                        "applying snapshot"):
            self.kill_at(joiner, message)
        joiner.start()
        ours = self.connect(joiner)
        self.assertTrue(ours.status().isLearner)
        self.compare(cluster.members)
        self.ctl(etcd, "member", "promote", joiner.id)
        self.until("a put", lambda: ours.put(b"through etcdd", b"1", lease=7))
        self.assertEqual(client.value(b"through etcdd"), b"1")
        self.assertEqual(ours.leases(), {7})
        self.compare(cluster.members)
        # Both are needed now, and only one of them leads.
        joiner.kill()
        joiner.start()
        ours = self.connect(joiner)
        self.until("a put", lambda: ours.put(b"through etcdd", b"2"))
        self.compare(cluster.members)

        load.stop()
        last = client.put(b"last", b"of etcd").header.revision
        self.until("the last write", lambda: ours.get(b"last", serializable=True).kvs)
        etcd.kill()
        self.assertEqual(joiner.terminate(), 0)
        joiner.args.append("--force-new-cluster")
        joiner.start()
        ours = self.connect(joiner)
        load.check(ours)
        self.assertEqual(ours.put(b"first", b"of etcdd").header.revision, last + 1)
        self.until("a version of its own", lambda: self.version_of(joiner) == "3.7.0")

    def version_of(self, m):
        with urllib.request.urlopen(f"http://{m.endpoint}/version", timeout=20) as reply:
            return json.load(reply)["etcdcluster"]

    def test_whole_log_and_certificates(self):
        """Its log goes back to its beginning, so no snapshot is needed."""
        scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, scratch)
        authority = certificates.Authority(scratch)
        certificate, key = authority.issue("member")
        tls = ("--peer-cert-file", certificate, "--peer-key-file", key, "--peer-trusted-ca-file",
               authority.ca, "--peer-client-cert-auth")
        cluster = self.started(1, *_ETCD_FLAGS, "--snapshot-count", "100000", *tls,
                               kind=member.StockEtcd, scheme="https")
        etcd = cluster.members[0]
        backup_case.live_through(self.clients[etcd], 11, 150)
        joiner = self.joiner(cluster, args=tls)
        joiner.args.append(_FLAG)
        joiner.start()
        self.assertNotIn("applied snapshot", joiner.messages())
        self.connect(joiner)
        self.ctl(etcd, "member", "promote", joiner.id)
        self.until("a voter", lambda: not self.clients[joiner].status().isLearner)
        for seed, m in ((12, joiner), (13, etcd), (14, joiner)):
            backup_case.live_through(self.clients[m], seed, 100)
        facts = []
        for m in (etcd, joiner):
            client = self.clients[m]
            last = client.put(b"last", b"v").header.revision
            members = client.MemberList(api.message("MemberListRequest")(), timeout=10).members
            facts.append({"leases": client.leases(), "members": [
                (of.ID, of.name, list(of.peerURLs), list(of.clientURLs)) for of in members]})
        self.assertEqual(*facts)
        self.assertEqual(self.clients[etcd].value(b"last"), b"v")  # it has applied all
        for revision in (last - 1, last):
            self.assertEqual(len({self.clients[m].hash_kv(revision).hash for m in (etcd, joiner)}),
                             1, revision)
        self.assertEqual(list(self.clients[etcd].alarm().alarms), [])

    def test_three_members_with_users(self):
        cluster, client = self.etcd(3, "--bcrypt-cost", "4")
        etcds = list(cluster.members)
        logins.turn_on(client, "alice")
        root = ("--user", f"root:{logins.PASSWORD}")
        token = logins.log_in(client, "root")
        load = self.load(etcds, token)
        joiner = self.joiner(cluster, *root)
        joiner.args.append(_FLAG)
        joiner.start()
        self.assertIn("applied snapshot", joiner.messages())
        self.connect(joiner)
        self.compare(cluster.members)
        # Members of etcd 3.4 pass the request on to the leader without its sender's name.
        self.ctl(self.leader_among(etcds), *root, "member", "promote", joiner.id)
        self.use_as(joiner, etcds[1])
        self.compare(cluster.members)

        # Two of etcd are no majority of four. All have the same log: one that is behind etcdd's
        # would not get its vote, and etcdd does not lead.
        load.stop()
        self.compare(cluster.members, go_on=False)
        leader = self.leader_among(etcds)
        leader.kill()
        load = self.load(etcds, token)
        self.until("writes with etcdd's vote", lambda: load.count() > 20)
        joiner.kill()
        leader.start()
        joiner.start()
        for m in cluster.members:
            self.connect(m)
        self.compare(cluster.members)
        # Whatever etcdd said in the log, they live with it.
        load.stop()
        for m in etcds:
            m.kill()
            m.start()
            self.connect(m)
        self.compare(cluster.members, go_on=False)
        self.assertEqual(joiner.errors(), [])

        # One that took over etcd's data beside them would say what they do not know.
        etcds[0].kill()
        heir = self.member("--take-over-etcd-data", data_dir=etcds[0].data_dir)
        self.assertEqual(heir.run_to_end(), 1)
        self.assertIn("Start etcd on this member again", heir.log_text())
        etcds[0].start()  # its directory was not converted

    def use_as(self, ours, etcd):
        """Users are who they are on both, and may what they may."""
        ours, etcd = self.clients[ours], self.clients[etcd]
        tokens = self.until("a login", lambda: logins.log_in(ours, "alice"))
        for client in (ours, etcd):
            client.Put(api.PutRequest(key=b"alice1", value=b"v"), timeout=10, metadata=tokens)
            self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied", client.Put,
                             api.PutRequest(key=b"other", value=b"v"), timeout=10, metadata=tokens)
        # Of a transaction inside another one etcd 3.4 does not ask.
        inner = api.TxnRequest(success=[api.RequestOp(request_put=api.PutRequest(key=b"other"))])
        etcd.Txn(api.TxnRequest(success=[api.RequestOp(request_txn=inner)]), timeout=10,
                 metadata=tokens)
        root = logins.log_in(ours, "root")
        request = api.message("AuthUserAddRequest")(name="bob", password="bob")
        self.assert_code(grpc.StatusCode.FAILED_PRECONDITION, "through a member of etcd",
                         ours.UserAdd, request, timeout=10, metadata=root)
        etcd.UserAdd(request, timeout=10, metadata=root)
        self.until("a login", lambda: logins.log_in(ours, "bob", "bob"))


if __name__ == "__main__":
    unittest.main()
