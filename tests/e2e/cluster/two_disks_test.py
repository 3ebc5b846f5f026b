#!/usr/bin/env python3
"""A member with `auto` and --wal-dir loses one of its two disks. tests/sim/auto has more."""

import glob
import os
import shutil
import unittest

from auto_case import AutoCase, side_by_side


class TwoDisksTest(AutoCase):
    def setUp(self):
        super().setUp()
        self.members = self.planned(3)
        self.m = self.members[2]
        self.wal = f"{self.m.scratch}/wal"
        self.m.args += ["--wal-dir", self.wal]
        self.ids = self.assert_whole(self.found(self.members))
        self.stop_member()

    def stop_member(self):
        self.eventually("the owner file",
                        lambda: os.path.exists(f"{self.m.data_dir}/member/snap/etcdd.owner"))
        self.m.terminate()

    def assert_heals_twice(self, disk, kept):
        os.rename(disk, disk + ".away")
        self.m.launch()
        self.assertNotIn(self.assert_whole(self.members)[2], self.ids)
        self.assertTrue(glob.glob(f"{self.m.data_dir}/member.removed/{kept}"))
        self.stop_member()
        shutil.rmtree(disk)
        os.rename(disk + ".away", disk)
        self.m.launch()
        self.assertEqual(self.assert_whole(self.members)[:2], self.ids[:2])

    def test_the_wal_disk_is_lost_and_returns(self):
        self.assert_heals_twice(self.wal, "snap/etcdd.db/CURRENT")

    def test_the_data_disk_is_lost_and_returns(self):
        self.assert_heals_twice(self.m.data_dir, "wal/*.wal")

    def test_a_wrong_wal_directory_is_no_lost_disk(self):
        self.m.args[-1] += "-mistyped"
        self.assertEqual(self.m.launch().wait(), 1)
        self.assertIn("--wal-dir is wrong", self.m.log_text())
        self.m.args[-1] = self.wal
        self.m.launch()
        self.assertEqual(self.assert_whole(self.members), self.ids)


def load_tests(loader, _tests, _pattern):
    return side_by_side(loader, TwoDisksTest)


if __name__ == "__main__":
    unittest.main()
