"""The database keeps its garbage bounded, and rewrites little for that.

    tests/e2e/run.py garbage_test --quota-mib 2048 --minutes 20 -k disk_speed
    tests/e2e/run.py garbage_test --quota-mib 2048 -k large_values -k long_keys
"""

import argparse
import sys
import time
import unittest

from ageing import MIB, AgeingCase, Load, database_bytes, database_files
from slow_device import Speed

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--quota-mib", type=int, default=32)
parser.add_argument("--minutes", type=float, default=0, help="of writes at the disk's speed")
OPTIONS, sys.argv[1:] = parser.parse_known_args()
QUOTA = OPTIONS.quota_mib * MIB
MEMORY = 160 * MIB + 2 * QUOTA


class GarbageTest(AgeingCase):

    def assert_mostly_kept(self, old_files):
        files = {}
        while files != (files := database_files(self.oldest)):
            time.sleep(2)
        kept = sum(old_files.get(path, 0) for path in files)
        self.assertGreater(kept, sum(old_files.values()) / 2)

    def test_files_stay_bounded_with_writers_at_disk_speed(self):
        quota = max(QUOTA, 128 * MIB)
        self.begin(Load(20, 3000, share=0.65), quota, 1024 * MIB + quota, size=1,
                   speed=Speed(2, 50))
        peak_bytes = self.overwrite_at_disk_speed(quota // 12, 40, 60 * OPTIONS.minutes)
        print(f"\nthe files took up to {peak_bytes / quota:.2f} times the quota", flush=True)
        self.check()

    def test_small_compactions_of_a_nearly_full_store_rewrite_little(self):
        self.begin(Load(20, 1000, share=0.93), 32 * MIB, 256 * MIB, size=1)
        self.defragment(self.oldest)
        old = database_files(self.oldest)
        for _ in range(4):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 600))
            self.compact()
        self.assert_mostly_kept(old)

    def test_garbage_of_large_values_does_not_fill_the_quota(self):
        self.begin(Load(20, 32_000), QUOTA, MEMORY)
        self.churn(rounds=20)
        self.check()

    def test_much_history_does_not_cause_rewrites_of_old_data(self):
        self.begin(Load(20, 500, share=0.56), 32 * MIB, 256 * MIB, size=1)
        self.compact()
        self.defragment(self.oldest)
        old = database_files(self.oldest)
        for _ in range(5):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 250))
            for _ in range(130):
                self.kv.put(b"hot", self.rng.randbytes(100_000))
            self.compact()
            self.await_cleanup(self.oldest, 18 * MIB)
        self.assert_mostly_kept(old)

    def test_long_keys_leave_nothing_behind(self):
        self.begin(Load(20, 16, share=0), QUOTA, MEMORY)
        self.client_fills_quota(key_bytes=2000, value_bytes=16)
        self.compact()  # as in etcd, a compaction keeps the tombstones of its own revision
        self.check()

    def test_long_keys_and_their_tombstones_fit_the_disk(self):
        self.begin(Load(2000, 16, share=0), 48 * MIB, 1024 * MIB, size=1,
                   flags=[f"--memory-limit-bytes={384 * MIB}"])
        self.write((self.name(b"/long/", 2000), b"v") for _ in range(22_000))
        self.restart(self.oldest)  # a start checks at once whether to store the index
        self.delete(b"/long/")
        self.defragment(self.oldest)
        self.assertLess(database_bytes(self.oldest), 2 * self.quota)

    def test_small_tables_do_not_add_up(self):
        self.begin(Load(20, 16, share=0), 32 * MIB, 256 * MIB, size=1)
        for number in range(50):
            for key in b"lasting%d" % number, b"brief":
                self.kv.put(key, b"v")
            self.kv.delete(b"brief")
            self.kv.put(b"last%d" % number, b"v")
            self.compact()
            self.defragment(self.oldest)
        self.assertLess(sum(path.suffix == ".sst" for path in database_files(self.oldest)), 40)


if __name__ == "__main__":
    unittest.main()
