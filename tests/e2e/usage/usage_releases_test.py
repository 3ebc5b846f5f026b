"""Usage and quotas on the data of earlier releases, and beside etcd (docs/upgrades.md)."""

import unittest

import grpc

import member
import released
from usage_case import UsageCase, call, update

# With so little memory a small store has a stored index already.
SMALL = ("--memory-limit-bytes", str(256 << 20))
WROTE_INDEX = "wrote the index for the next start"


class UsageReleasesTest(UsageCase):

    def test_a_stored_index_of_0_2_gets_sizes(self):
        """That member has put 600 values of 100 KB to 400 keys."""
        released.unpack("6f185a9-index", self.path("sample"))
        m = self.member(*SMALL, data_dir=self.path("sample/a")).start()
        expected = [{"prefix": "/a/", "keys": 400, "bytes": 40_000_000,
                     "history_bytes": 20_000_000}]
        self.assertEqual(self.du(m, "/a/"), expected)
        self.client(m).put(b"other", b"")
        m.wait_for_log("measured the values")
        m.wait_for_log(WROTE_INDEX)
        self.assertEqual(m.terminate(), 0)
        self.assertEqual(self.du(m.start(), "/a/"), expected)
        self.assertNotIn("measuring", m.log_text())
        self.assertIn("reading the index", m.log_text())

    def test_no_quota_beside_etcd(self):
        cluster = self.started(1, "--strict-reconfig-check=false", kind=member.StockEtcd)
        etcd = cluster.members[0]
        cluster.kind, cluster.args = member.Member, ("--experimental-join-etcd-cluster",)
        ours = cluster.joiner()
        self.etcdctl("member", "add", ours.name, f"--peer-urls={ours.peer_url}",
                     endpoint=etcd.endpoint)
        ours.start()
        self.assertIn("(m0) runs etcd 3.",
                      self.ask(ours, "quota", "set", "--yes", "/a/", "--keys", "1", code=1))
        self.put_somewhere([etcd], b"/a/1", b"")
        self.assertEqual(self.du(ours, "/a/")[0]["keys"], 1)

    def test_the_rules_of_0_3_hold_until_a_quota_is_set_after_the_upgrade(self):
        """etcdd 0.3 has quotas at feature level 2, without reserves for deletions."""
        released.unpack("d82ae20-features", self.path("sample"))
        m = self.member(data_dir=self.path("sample/a")).start()
        client = self.client(m)
        client.put(b"/a/k", b"v" * 100)
        said = self.set_quota(m, "/a/", "--bytes", "50", answer="no")
        self.assertIn("Answer no", said)
        self.assertIn("at feature level 2 Kubernetes cannot finish a deletion", said)
        self.assertIn("stays at 2", self.set_quota(m, "/a/", "--bytes", "50", agrees=False))
        call(client, "Quota/Set", prefix=b"/a/", limits={"bytes": 50})
        for _ in range(2):  # after a kill it applies its log again
            self.assertEqual(self.level(m), 2)
            self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "quota",
                             update, client, b"/a/k", b"v" * 180)
            m.kill()
            m.start()

        self.assertIn("from 2 to 3", self.set_quota(m, "/z/", "--keys", "1"))
        self.assertTrue(update(client, b"/a/k", b"v" * 180).succeeded)
        before = client.hash_kv().hash
        m.kill()
        self.assertEqual((self.level(m.start()), client.hash_kv().hash), (3, before))


if __name__ == "__main__":
    unittest.main()
