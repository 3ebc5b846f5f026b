"""A cluster of a released etcdd gets the program under test, member by member and under load, and
the released one again (docs/upgrades.md). It lies beside the samples of released_test.py."""

import unittest

import member
from chaos_case import SLOW, ChaosCase
from released import COMMITS, program as released_program

FLAGS = ("--snapshot-count", "100", "--snapshot-catchup-entries", "50")
# More than the entries that stay behind a snapshot.
_WRITES_TO_LAG = 250


class RollingUpgradeTest(ChaosCase):

    def test_up_and_down(self):
        for commit in COMMITS:
            with self.subTest(release=commit):
                self.up_and_down(released_program(commit))

    def up_and_down(self, released):
        cluster, load = self.chaos(3, *FLAGS, kind=lambda **options: member.Member(
            program=released, **options))
        for _ in range(5 if SLOW else 1):
            for program in member.etcdd_binary(), released:
                for m in cluster.members:
                    self.change(m, program, load)
        # A member that lags gets its snapshot from the other release, both ways.
        for behind, others in (released, member.etcdd_binary()), (member.etcdd_binary(), released):
            victim = self.rng.choice(cluster.members)
            for m in cluster.members:
                if m is not victim:
                    self.change(m, others, load)
            # For a second after it has sent a snapshot, the leader keeps all later entries.
            self.until("a snapshot", lambda: self.gets_a_snapshot(victim, behind, cluster, load))
            load.progress(20)
        self.finish(cluster, load)

    def gets_a_snapshot(self, m, program, cluster, load):
        m.kill()
        load.progress(_WRITES_TO_LAG)
        self.truncate_log(self.leader_of(cluster))
        m.program = program
        self.restart(m)
        return "applied snapshot" in m.messages()

    def change(self, m, program, load):
        self.assertEqual(m.terminate(), 0)
        m.program = program
        self.restart(m)
        load.progress(20)


if __name__ == "__main__":
    unittest.main()
