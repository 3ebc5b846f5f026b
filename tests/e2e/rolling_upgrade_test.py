"""A cluster of a released etcdd gets the program under test, member by member and under load, and
the released one again (docs/upgrades.md). It lies beside the samples of released_test.py."""

import lzma
import os
import tempfile
import unittest

import member
from chaos_case import SLOW, ChaosCase
from released_test import PROGRAMS, SAMPLES

FLAGS = ("--snapshot-count", "300", "--snapshot-catchup-entries", "50")


@unittest.skipUnless(PROGRAMS, f"no programs for this system in {SAMPLES}")
class RollingUpgradeTest(ChaosCase):

    def test_up_and_down(self):
        for packed in PROGRAMS:
            with self.subTest(release=packed.parent.name):
                self.up_and_down(packed)

    def up_and_down(self, packed):
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        self.addCleanup(scratch.cleanup)
        released = os.path.join(scratch.name, "etcdd")
        with lzma.open(packed) as source, open(released, "wb") as target:
            target.write(source.read())
        os.chmod(released, 0o755)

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
            victim.kill()
            load.progress(600)
            victim.program = behind
            self.restart(victim)
            self.until("a snapshot", lambda victim=victim: "applied snapshot" in victim.messages())
            load.progress(20)
        self.finish(cluster, load)

    def change(self, m, program, load):
        self.assertEqual(m.terminate(), 0)
        m.program = program
        self.restart(m)
        load.progress(20)


if __name__ == "__main__":
    unittest.main()
