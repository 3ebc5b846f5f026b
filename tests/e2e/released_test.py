"""Data directories that released versions left behind open whole, and go on; and one that etcdd
wrote on Debian 13, whose RocksDB is newer than that of Debian 12.

The samples of releases lie beside the checkout (shared/released), one folder for each, or where
ETCDD_RELEASED says; without them there is nothing to test of these. sample.py makes one.
"""

import json
import os
import pathlib
import tarfile
import unittest

import image
from case import MemberTest
from sample import hash_of

ROOT = pathlib.Path(__file__).resolve().parents[2]
SAMPLES = pathlib.Path(os.environ.get("ETCDD_RELEASED", ROOT.parent / "shared" / "released"))
# They need the libraries of Debian 12.
PROGRAMS = sorted(SAMPLES.glob("*/etcdd.xz")) if image.OWN_RELEASE == "bookworm" else []


class ReleasedTest(MemberTest):

    def test_directory_of_debian_13(self):
        self.check(ROOT / "tests" / "e2e" / "testdata" / "debian13.tar.xz")

    @unittest.skipUnless(SAMPLES.is_dir(), f"no samples in {SAMPLES}")
    def test_directories_of_released_versions(self):
        samples = sorted(SAMPLES.glob("*/data-dir.tar.xz"))
        self.assertTrue(samples, f"no sample in {SAMPLES}")
        for sample in samples:
            with self.subTest(release=sample.parent.name):
                self.check(sample)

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
