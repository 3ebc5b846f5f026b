"""The size that a member reports and counts against its quota includes no garbage."""

import unittest

import http_pages
from ageing import MIB, AgeingCase, Load
from slow_device import Speed


class DatabaseSizeTest(AgeingCase):

    def test_garbage_leaves_room_for_the_history_until_the_next_compaction(self):
        self.begin(Load(20, 100_000, share=0.65), 64 * MIB, 256 * MIB, size=1)
        for _ in range(8):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 100))
            self.compact()
            self.until("a smaller size", lambda: self.kv.status().dbSize < 0.7 * self.quota)

    def test_garbage_in_a_received_snapshot_does_not_fill_the_quota(self):
        self.begin(Load(20, 16, share=0), 32 * MIB, 256 * MIB,
                   flags=["--snapshot-count=10", "--snapshot-catchup-entries=5"])
        away = self.others[0]
        away.kill()
        for number in range(24):
            self.kv.put(b"/large/%d" % number, self.rng.randbytes(1_000_000))
            self.write((self.name(b"/small/", 20), bytes(3000)) for _ in range(300))
            self.defragment(self.oldest)  # the data fits the quota only in compressed files
            self.defragment(self.others[1])
        self.compact()
        away.start().wait_for_log("applied snapshot")
        self.delete(b"/large/")
        self.kv.put(b"tick", b"")
        self.compact()
        self.until("a smaller size", lambda: self.clients[away].status().dbSize < 12 * MIB)
        self.await_cleanup(away, 2 * MIB)

    def test_neither_a_snapshot_nor_a_defrag_changes_the_size_of_similar_values(self):
        def has_written_size():
            return abs(self.clients[away].status().dbSize / self.quota - 0.7) < 0.02

        self.begin(Load(20, 16, share=0), 16 * MIB, 256 * MIB,
                   flags=["--snapshot-count=10", "--snapshot-catchup-entries=5"])
        away, common = self.others[0], self.rng.randbytes(4200)
        away.kill()
        self.write((b"/%d" % n, common + self.rng.randbytes(100)) for n in range(2700))
        self.defragment(self.oldest)
        away.start().wait_for_log("applied snapshot")
        self.until("the size of the written data", has_written_size)
        self.delete_keys([b"/0", b"/1000"])
        self.compact()
        self.same_hashes(self.members)
        self.defragment(away)
        self.assertTrue(has_written_size())

    def test_the_counted_growth_of_a_snapshot_lets_the_alarm_end(self):
        self.begin(Load(20, 16, share=0), 16 * MIB, 256 * MIB,
                   flags=["--snapshot-count=10", "--snapshot-catchup-entries=5",
                          f"--max-request-bytes={3 * MIB}"])
        away, common = self.others[0], self.rng.randbytes(4200)
        away.kill()
        self.write((b"/%d" % n, common + self.rng.randbytes(100)) for n in range(3200))
        away.start().wait_for_log("applied snapshot")
        # The margin is one largest request, and the member may have refused another.
        self.until("the counted size",
                   lambda: 9 * MIB < self.clients[away].status().dbSize < 10 * MIB)

    def test_garbage_of_compressed_values_does_not_fill_the_quota(self):
        # After compression, the keys take two thirds of the quota.
        self.begin(Load(20, 2000, compression=2, share=1.28), 96 * MIB, 256 * MIB, size=1,
                   speed=Speed(1, 125))
        self.defragment(self.oldest)
        for _ in range(9):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 1700))
            self.compact()
        self.write((self.name(b"/more/", 20), self.value()) for _ in range(17_000))
        self.defragment(self.oldest)
        self.assertAlmostEqual(self.size() / self.quota, 0.84, delta=0.03)

    def test_garbage_sets_off_no_size_alert(self):
        def shows_half():
            page, status = http_pages.fetch(self.oldest.port, "/metrics")[-1], self.kv.status()
            sizes = {status.dbSize, status.dbSizeInUse,
                     http_pages.metric(page, "etcd_mvcc_db_total_size_in_bytes"),
                     http_pages.metric(page, "etcd_mvcc_db_total_size_in_use_in_bytes")}
            return len(sizes) == 1 and 0.45 < sizes.pop() / self.quota < 0.55

        self.begin(Load(20, 10_000, share=0.5), 64 * MIB, 256 * MIB, size=1)
        for _ in range(8):
            self.churn(rounds=2)
            self.until("one size, of half the quota", shows_half)

    def assert_defrag_changes_no_size(self, kept, deleted):
        """Each is (bytes of a value, compression). Only one of two members is defragmented."""
        def sizes_agree():
            return abs(self.clients[other].status().dbSize - size) < 0.05 * size + MIB / 4

        self.begin(Load(20, 16, share=0), 128 * MIB, 256 * MIB, size=2)
        other, = self.others
        pairs = []
        # The garbage is so little that no cleanup removes it.
        for prefix, (length, compression), mib in ((b"/a/", kept, 12), (b"/b/", deleted, 1.5),
                                                   (b"/c/", deleted, 1.5)):
            random_bytes = length // compression
            pairs += [(self.name(prefix, 20), self.rng.randbytes(random_bytes).ljust(length))
                      for _ in range(int(mib * MIB / random_bytes))]
        self.rng.shuffle(pairs)
        self.write(pairs)
        self.same_hashes(self.members)
        self.defragment(other)  # values count uncompressed until they are in files
        for prefix, crashes in (b"/b/", False), (b"/c/", True):
            self.delete(prefix)
            self.patiently(self.kv.put, b"tick", b"")
            self.compact()
            if crashes:
                other.kill()
                other.start()
            self.defragment(self.oldest)
            size = self.kv.status().dbSize
            self.until(f"a size of about {size}", sizes_agree)
            self.restart(other)
            self.until(f"a size of about {size} after a restart", sizes_agree)

    def test_size_after_deleting_values_like_the_others(self):
        self.assert_defrag_changes_no_size(kept=(2000, 2), deleted=(2000, 2))

    def test_size_after_deleting_the_random_values(self):
        self.assert_defrag_changes_no_size(kept=(3000, 4), deleted=(3000, 1))

    def test_size_after_deleting_the_compressible_values(self):
        self.assert_defrag_changes_no_size(kept=(3000, 2), deleted=(3000, 10))

    def test_size_after_deleting_the_large_values(self):
        self.assert_defrag_changes_no_size(kept=(1000, 2), deleted=(100_000, 1))

    def test_size_after_deleting_the_small_values(self):
        self.assert_defrag_changes_no_size(kept=(50_000, 3), deleted=(500, 1))

    def test_size_after_deleting_the_compressible_ones_of_large_values(self):
        self.assert_defrag_changes_no_size(kept=(20_000, 2), deleted=(200_000, 10))


if __name__ == "__main__":
    unittest.main()
