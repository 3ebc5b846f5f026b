"""The feature level beside the last release without one: that program goes on until the level
rises, and is refused wherever it comes after that (docs/upgrades.md)."""

import unittest

import member
import released
from feature_level_case import ANY_CHANGE, SHORT_LOG, FeatureLevelCase

AT_THE_ENTRY = "cluster 1000.3.0+etcdd-feature-level); run a newer etcdd"
AT_THE_STORAGE = 'has the format \\"etcdd-backend-4\\", which this version does not know'
AT_THE_IMAGE = "the backend image has format version 4, this version of etcdd knows 1"


class OlderEtcddTest(FeatureLevelCase):

    def setUp(self):
        self.old = released.program("6f185a9")

    def old_kind(self, *args, **options):
        return member.Member(*args, program=self.old, **options)

    def test_the_way_back_is_open_until_the_rise(self):
        cluster = self.started(3)
        first, _, last = cluster.members
        self.put_somewhere(cluster.members, b"k", b"v")
        self.assertEqual(last.terminate(), 0)
        self.assert_hindered(first, "(m2) does not answer")
        last.program = self.old
        last.start()
        self.assert_hindered(first, "(m2) runs an older etcdd")
        self.put_somewhere([last], b"k", b"w")
        self.same_hashes(cluster.members)

        self.assertEqual(last.terminate(), 0)
        last.program = member.etcdd_binary()
        last.start()
        leader = self.leader_of(cluster)
        self.rise(next(m for m in cluster.members if m is not leader))
        self.until("all have risen", lambda: all(self.has_risen(m) for m in cluster.members))
        self.assertEqual(self.version_of(first), "3.7.0")

        # After a kill only its log has the level; after a stop its storage does.
        for end, sentence in (last.kill, AT_THE_ENTRY), (last.terminate, AT_THE_STORAGE):
            end()
            last.program = self.old
            for _ in range(2):
                self.assert_refused(last, sentence)
            last.program = member.etcdd_binary()
            last.start()
            self.assertTrue(self.has_risen(last))
        self.put_somewhere([last], b"k", b"x")
        self.same_hashes(cluster.members)

    def test_it_cannot_join(self):
        cluster = self.started(1, ANY_CHANGE)
        self.rise(cluster.members[0])
        joiner = self.announce(cluster, self.old_kind, ())
        self.assert_refused(joiner, "incompatible with current running cluster")
        joiner.program = member.etcdd_binary()
        self.assertTrue(self.has_risen(joiner.start()))

    def lagging_member(self, *flags):
        """A leader at level 3, and a member that has missed the rise and has the old program."""
        cluster = self.started(1, ANY_CHANGE, *flags)
        leader = cluster.members[0]
        behind = self.stopped_learner(cluster, self.old_kind)
        self.rise_without(leader, behind)
        self.clients[leader].put(b"after", b"the rise")
        return leader, behind

    def catch_up(self, behind):
        behind.program = member.etcdd_binary()
        behind.start()
        self.assertTrue(self.has_risen(behind))
        self.assertEqual(self.clients[behind].get(b"after", serializable=True).count, 1)

    def test_a_lagging_member_stops_at_the_entry(self):
        _, behind = self.lagging_member()
        self.assert_refused(behind, AT_THE_ENTRY)
        self.catch_up(behind)

    def test_a_lagging_member_takes_no_image(self):
        leader, behind = self.lagging_member(*SHORT_LOG)
        self.truncate_log(leader)
        behind.launch()
        self.until_logged(behind, AT_THE_IMAGE)
        self.until_logged(leader, "a member is too old for the cluster's feature level")
        self.assertNotIn("applied snapshot", behind.messages())
        behind.kill()
        self.catch_up(behind)
        self.assertIn("applied snapshot", behind.messages())
        behind.kill()
        behind.program = self.old
        self.assert_refused(behind, AT_THE_STORAGE)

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
        for m in restored.values():
            self.assertEqual(m.terminate(), 0)
            m.program = self.old
        self.assertEqual(self.client(restored[before].start()).value(b"k"), b"v")
        self.assert_refused(restored[after], AT_THE_STORAGE)


if __name__ == "__main__":
    unittest.main()
