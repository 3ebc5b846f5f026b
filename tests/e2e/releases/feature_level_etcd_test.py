"""The feature level beside etcd: a member of etcd keeps it down, and is refused once it has risen.
Backups still restore in etcd."""

import unittest

from feature_level_case import ANY_CHANGE, SHORT_LOG, FeatureLevelCase
from mixed_case import kind_of


class EtcdTest(FeatureLevelCase):

    def setUp(self):
        self.etcd = kind_of(self.release, verifies=False)

    def lagging_member(self, *flags):
        """A leader at level 3, and a member of etcd that has missed the rise."""
        cluster = self.started(1, ANY_CHANGE, *flags)
        leader = cluster.members[0]
        behind = self.stopped_learner(cluster, self.etcd)
        behind.start()
        self.assert_hindered(leader, "(m1) runs etcd 3.7")
        behind.kill()
        self.rise_without(leader, behind)
        return leader, behind

    def test_a_lagging_member_stops_at_the_entry(self):
        _, behind = self.lagging_member()
        self.assert_refused(behind, "server version is lower than determined cluster version")
        self.assertIn("1000.3", behind.log_text())

    def test_a_lagging_member_gets_no_database(self):
        leader, behind = self.lagging_member(*SHORT_LOG)
        self.truncate_log(leader)
        behind.launch()
        self.until_logged(leader, "the cluster uses feature level 3, and the member runs etcd")
        self.assertNotIn("applied snapshot", behind.messages())

    def test_it_cannot_join(self):
        cluster = self.started(1, ANY_CHANGE)
        self.rise(cluster.members[0])
        self.assert_refused(self.announce(cluster, self.etcd, ()),
                            "incompatible with current running cluster")

    def test_a_backup_restores_in_etcd_and_comes_back_at_level_0(self):
        # With the ids of a restore, since etcdctl 3.4 leaves the former members in the database.
        origin = self.member().start()
        self.client(origin).put(b"k", b"v")
        self.rise(origin)
        data_dir = self.path("restored")
        self.etcdctl("snapshot", "restore", self.save(origin, "backup"), "--data-dir", data_dir)
        etcd = self.etcd(data_dir=data_dir)
        self.addCleanup(etcd.stop)
        self.assertEqual(self.client(etcd.start()).value(b"k"), b"v")
        self.assertEqual(etcd.terminate(), 0)
        heir = self.member("--take-over-etcd-data", data_dir=data_dir).start()
        self.assertEqual(self.client(heir).value(b"k"), b"v")
        self.assertFalse(self.has_risen(heir))


if __name__ == "__main__":
    unittest.main()
