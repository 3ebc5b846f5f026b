"""A cluster of the previous release gets the program under test, member by member and under load,
and the previous release again (docs/upgrades.md)."""

import unittest

import member
import released
from chaos_case import ChaosCase

FLAGS = ("--snapshot-count", "100", "--snapshot-catchup-entries", "50")
# More than the entries that stay behind a snapshot.
_WRITES_TO_LAG = 250


class RollingUpgradeTest(ChaosCase):

    def test_up_and_down(self):
        old, new = released.program(), member.etcdd_binary()
        cluster, load = self.chaos(3, *FLAGS, kind=lambda **options: member.Member(
            program=old, **options))
        for program in new, old:
            for m in cluster.members:
                self.change(m, program, load)
        # A member that lags gets its snapshot from the other release, both ways.
        for behind, others in (old, new), (new, old):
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
