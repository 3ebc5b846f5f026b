"""Usage and quotas beside a released etcdd, and beside etcd (docs/upgrades.md)."""

import os
import unittest

import member
import released
from usage_case import UsageCase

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
        self.assertIn("etcdd-backend-3", old.log_text())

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


if __name__ == "__main__":
    unittest.main()
