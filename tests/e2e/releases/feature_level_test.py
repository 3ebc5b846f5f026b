"""The feature level rises beside the previous release, and outlasts a forced new cluster and a
restore (docs/upgrades.md)."""

import unittest

import released
from feature_level_case import FeatureLevelCase


class FeatureLevelTest(FeatureLevelCase):

    def test_it_rises_beside_the_previous_release_once_all_members_answer(self):
        cluster = self.started(3)
        first, _, last = cluster.members
        self.put_somewhere(cluster.members, b"k", b"v")
        self.assertEqual(last.terminate(), 0)
        self.assert_hindered(first, "(m2) does not answer")
        last.program = released.program()
        last.start()
        leader = self.leader_of(cluster)
        self.rise(next(m for m in cluster.members if m not in (leader, last)))
        self.until("all have risen", lambda: all(self.has_risen(m) for m in cluster.members))
        self.assertEqual(self.version_of(first), "3.7.0")

        # After a kill only its log has the level; after a stop its storage does.
        for end in first.kill, first.terminate:
            end()
            self.assertTrue(self.has_risen(first.start()))
        self.put_somewhere([last], b"k", b"x")
        self.same_hashes(cluster.members)

    def test_a_forced_new_cluster_keeps_the_level(self):
        cluster = self.started(2)
        first, second = cluster.members
        self.rise(first)
        second.kill()
        self.assertEqual(first.terminate(), 0)
        first.args.append("--force-new-cluster")
        self.assertTrue(self.has_risen(first.start()))

    def test_a_restore_keeps_the_level(self):
        origin = self.started(1).members[0]
        self.clients[origin].put(b"k", b"v")
        before = self.save(origin, "before.backup")
        self.rise(origin)
        after = self.save(origin, "after.backup")
        restored = {}
        for backup in before, after:
            m = restored[backup] = self.from_backup(backup, backup + ".dir", stock=False)
            self.assertEqual(self.has_risen(m), backup == after)
            self.assertEqual(self.client(m).value(b"k"), b"v")
        # A member that an older tool restores has the usual ids, and none of etcdd's own state.
        self.assertNotEqual(self.cluster_id(restored[before]), self.cluster_id(restored[after]))
        for backup, m in restored.items():
            self.assertEqual(m.terminate(), 0)
            m.program = released.program()
            self.assertEqual(self.client(m.start()).value(b"k"), b"v")
            self.assertEqual(self.has_risen(m), backup == after)


if __name__ == "__main__":
    unittest.main()
