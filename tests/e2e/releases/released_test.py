"""Data directories that released versions left behind open whole, and go on; and one that etcdd
wrote on Debian 13, whose RocksDB is newer than that of Debian 12.

sample.py makes such a sample.
"""

import json
import os
import tarfile
import unittest

import released
from case import MemberTest
from sample import hash_of


class ReleasedTest(MemberTest):

    def test_directory_of_debian_13(self):
        self.check(released.sample("debian13"))

    def test_directories_of_released_versions(self):
        for commit in released.COMMITS:
            with self.subTest(release=commit):
                self.check(released.sample(commit))

    def check(self, sample):
        m = self.member("--auth-token", "simple")
        with tarfile.open(sample) as archive:
            archive.extractall(m.scratch)
        with open(os.path.join(m.scratch, "expected.json"), encoding="utf-8") as file:
            expected = json.load(file)
        m.data_dir = os.path.join(m.scratch, "member-a")
        for _ in range(2):  # as it was left, and as this version leaves it
            m.start()
            self.assertEqual(m.errors(), [])
            self.assertEqual(m.terminate(), 0)
            self.assertEqual(hash_of(m.data_dir), (expected["hashkv"], expected["revision"]))


if __name__ == "__main__":
    unittest.main()
