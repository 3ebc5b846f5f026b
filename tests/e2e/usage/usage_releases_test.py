"""Usage and quotas beside a released etcdd, and beside etcd (docs/upgrades.md)."""

import os
import unittest

import grpc

import api
import member
import released
from usage_case import UsageCase, call, update

# With so little memory a small store has a stored index already.
SMALL = ("--memory-limit-bytes", str(256 << 20))
WROTE_INDEX = "wrote the index for the next start"


class UsageReleasesTest(UsageCase):

    def setUp(self):
        self.old = released.program("6f185a9")

    def test_its_stored_index_gets_sizes_and_the_way_back_is_open(self):
        m = self.member(*SMALL, program=self.old).start()
        client = self.client(m)
        for i in range(600):
            client.put(b"/a/%03d" % (i % 400), os.urandom(99_994))
        m.wait_for_log(WROTE_INDEX)
        expected = [{"prefix": "/a/", "keys": 400, "bytes": 40_000_000,
                     "history_bytes": 20_000_000}]

        def restart_with(program):
            self.assertEqual(m.terminate(), 0)
            os.remove(m.log_path)
            m.program = program
            m.start()
        restart_with(member.etcdd_binary())
        self.assertEqual(self.du(m, "/a/"), expected)
        client.put(b"other", b"")
        m.wait_for_log("measured the values")
        m.wait_for_log(WROTE_INDEX)
        restart_with(member.etcdd_binary())
        self.assertEqual(self.du(m, "/a/"), expected)
        self.assertNotIn("measuring", m.log_text())
        self.assertIn("reading the index", m.log_text())
        hashed = client.hash_kv().hash
        restart_with(self.old)
        self.assertIn("the stored index cannot be used", m.log_text())
        self.assertEqual(client.hash_kv().hash, hashed)
        self.assertEqual(len(client.value(b"/a/000")), 99_994)
        client.put(b"other", b"again")
        restart_with(member.etcdd_binary())
        self.assertEqual(self.du(m, "/a/"), expected)

    def test_no_quota_until_all_members_are_upgraded(self):
        cluster = self.started(2, places=[{}, {"program": self.old}])
        new, old = cluster.members
        self.assertIn("(m1) runs an older etcdd; upgrade it",
                      self.ask(new, "quota", "set", "/a/", "--keys", "1", code=1))
        self.assertIn("an older etcdd", self.ask(old, "quota", "set", "/a/", "--keys=1", code=1))
        self.assertIn("has no quota", self.ask(new, "quota", "remove", "/a/", code=1))
        self.put_somewhere([old], b"/a/1", b"")
        self.assertEqual(self.du(new, "/a/")[0]["keys"], 1)
        self.assertEqual(old.terminate(), 0)
        old.program = member.etcdd_binary()
        old.start()
        self.put_somewhere([new], b"/a/1", b"")
        self.ask(new, "quota", "set", "/a/", "--keys", "1")
        self.assertEqual(len(self.quotas(old)), 1)
        self.assertEqual(old.terminate(), 0)
        old.program = self.old
        self.assertNotEqual(old.run_to_end(), 0)
        self.assertIn("etcdd-backend-4", old.log_text())

    def test_no_quota_beside_etcd(self):
        cluster = self.started(1, "--strict-reconfig-check=false", kind=member.StockEtcd)
        etcd = cluster.members[0]
        cluster.kind, cluster.args = member.Member, ("--experimental-join-etcd-cluster",)
        ours = cluster.joiner()
        self.etcdctl("member", "add", ours.name, f"--peer-urls={ours.peer_url}",
                     endpoint=etcd.endpoint)
        ours.start()
        self.assertIn("(m0) runs etcd 3.",
                      self.ask(ours, "quota", "set", "/a/", "--keys", "1", code=1))
        self.put_somewhere([etcd], b"/a/1", b"")
        self.assertEqual(self.du(ours, "/a/")[0]["keys"], 1)


class ReserveUpgradeTest(UsageCase):
    """etcdd 0.3 has quotas, but no reserves for deletions."""

    def restart(self, cluster, m, program):
        """After a kill it applies its log again."""
        m.kill()
        m.program = program
        m.start()
        self.clients[m].reconnect()
        self.put_somewhere([m], b"other", b"")
        self.leader_of(cluster)

    def assert_alike(self, cluster):
        self.same_hashes(cluster.members)
        # This hash covers the records of quotas.
        self.until("the same state", lambda: len({
            self.clients[m].Hash(api.message("HashRequest")(), timeout=20).hash
            for m in cluster.members}) == 1)

    def assert_old_rules(self, cluster):
        for m in cluster.members:
            client = self.clients[m]
            self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "quota",
                             update, client, b"/a/k", b"v" * 180)
            for size in range(40):
                revision = update(client, b"/h/k", b"v" * 10 * size).header.revision
            client.compact(revision - 15)
        self.assertEqual(len({self.quotas(m)[1]["history_bytes"] for m in cluster.members}), 1)
        self.assert_alike(cluster)

    def test_the_old_rules_hold_until_a_quota_is_set_after_the_upgrade(self):
        old, new = released.program("d82ae20"), member.etcdd_binary()
        cluster = self.started(3, places=[{}, {"program": old}, {"program": old}])
        first, second, third = cluster.members
        self.put_somewhere([first], b"/a/k", b"v" * 100)
        full = "/a/", "--bytes", "50"
        self.assertIn("at feature level 2", self.set_quota(first, *full))
        self.assertNotIn("raises", self.set_quota(second, "/h/", "--history-bytes", "50kB"))
        self.assertIn("at feature level 2", self.set_quota(first, *full))
        self.assert_old_rules(cluster)

        for m in second, third:
            self.restart(cluster, m, new)
        self.assertIn("Answer no", self.set_quota(first, *full, answer="no"))
        call(self.clients[first], "Quota/Set", prefix=b"/a/", limits={"bytes": 50})
        self.assert_old_rules(cluster)
        self.restart(cluster, third, old)
        self.assert_old_rules(cluster)

        self.restart(cluster, third, new)
        self.until("the rise", lambda: "from 2 to 3" in self.set_quota(
            second, "/z/", "--keys", "1") and self.level(second) == 3)
        for size, m in enumerate(cluster.members, 180):
            self.assertTrue(update(self.clients[m], b"/a/k", b"v" * size).succeeded)
        self.restart(cluster, first, new)
        self.assert_alike(cluster)
        third.kill()
        third.program = old
        self.assertNotEqual(third.run_to_end(), 0)
        self.assertRegex(third.log_text(), r"etcdd-backend-4|the cluster uses feature level 3")


if __name__ == "__main__":
    unittest.main()
