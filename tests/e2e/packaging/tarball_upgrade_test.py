"""The binaries of the tarball take over from earlier releases."""

import os
import tempfile
import unittest

import case
import image
import member
import released
import tarball


class TarballUpgradeTest(case.ProcessesTest):
    @classmethod
    def setUpClass(cls):
        cls.unpacked = tarball.unpack(cls.enterClassContext(tempfile.TemporaryDirectory()))

    def test_data_of_all_earlier_releases_opens(self):
        image.run(tarball.ROOT / "tests/e2e/run.py", "released_test", env={
            **os.environ, "ETCDD_BINARY": self.unpacked / "etcdd",
            "ETCDDUTL_BINARY": self.unpacked / "etcddutl"})

    def test_a_cluster_of_the_previous_release_upgrades_member_by_member(self):
        old = released.program()
        members = self.started(3, kind=lambda: member.Member(program=old)).members
        for m in members:
            self.put_somewhere(members, m.name.encode(), b"before its upgrade")
            self.assertEqual(m.terminate(), 0)
            m.program = str(self.unpacked / "etcdd")
            m.start()
        self.put_somewhere(members, b"all", b"upgraded")
        self.same_hashes(members)
        for m in members:
            self.assertEqual(self.clients[m].get(b"\0", range_end=b"\0").count, 4)


if __name__ == "__main__":
    unittest.main()
