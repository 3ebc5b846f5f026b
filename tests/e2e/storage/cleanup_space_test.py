"""The database removes its garbage on a disk with little free space."""

import unittest

import grpc

import http_pages
from ageing import MIB, AgeingCase, Load, database_bytes


class CleanupSpaceTest(AgeingCase):

    def test_a_nearly_full_disk_stops_no_member(self):
        self.begin(Load(20, 3000), 64 * MIB, 256 * MIB)
        self.disk_is_nearly_full()
        self.check()

    def test_a_step_without_room_holds_up_no_other(self):
        for cold_bytes, hot_bytes in (3000, 200_000), (30_000, 200_000), (3000, 2000):
            self.begin(Load(20, cold_bytes, share=0.45), 64 * MIB, 4096 * MIB, size=1)
            self.move_wal_away(self.oldest)
            before = database_bytes(self.oldest)
            with self.disk_with(self.oldest, 18 * MIB):
                self.delete_keys(self.keys[::20])
                del self.keys[::20]
                for number in range(40):
                    self.write((b"hot%d" % n, self.rng.randbytes(hot_bytes))
                               for n in range(800_000 // hot_bytes))
                    self.kv.put(b"lasting%d" % number, self.rng.randbytes(5000))
                    self.compact()
                    self.until("the cleanup",
                               lambda: database_bytes(self.oldest) < before + 8 * MIB)
            self.check()
            self.doCleanups()

    def test_cleanup_waits_for_room_and_says_so(self):
        for value_bytes in 3000, 30_000:
            self.begin(Load(20, value_bytes), 32 * MIB, 1024 * MIB, size=1)
            self.defragment(self.oldest)
            before = database_bytes(self.oldest)
            with self.disk_with(self.oldest, 7 * MIB):
                self.delete_keys(self.keys[::3])
                self.compact()
                self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "not enough free disk space",
                                 self.defragment, self.oldest)
                self.report_where(lambda report: "waits for free space" in str(report), self.oldest)
                self.kv.put(b"tick", b"")
            self.report_where(lambda report: "waits for free space" not in str(report), self.oldest)
            self.defragment(self.oldest)
            self.until("smaller files", lambda: database_bytes(self.oldest) < 0.75 * before)
            self.doCleanups()

    def test_cleanup_needs_less_room_than_the_data(self):
        for value_bytes in 3000, 30_000:
            self.begin(Load(20, value_bytes), 200 * MIB, 1024 * MIB, size=1)
            self.restart(self.oldest)
            before = database_bytes(self.oldest)
            with self.disk_with(self.oldest, 64 * MIB):
                self.delete_keys(self.keys[::4])
                self.compact()
                self.defragment(self.oldest)
                # A read that is under way keeps an old file for a moment.
                self.until("smaller files", lambda: database_bytes(self.oldest) < 0.8 * before)
            self.doCleanups()

    def test_a_new_index_waits_for_room(self):
        self.begin(Load(2000, 16, share=0.3), 200 * MIB, 1024 * MIB, size=1)
        self.oldest.args += ["--memory-limit-bytes", str(512 * MIB)]
        self.move_wal_away(self.oldest)
        # The lower limit makes a first index due. The ballast must not take the space that this
        # one has counted on.
        self.oldest.wait_for_log("wrote the index for the next start")
        self.defragment(self.oldest)
        hot = [(b"h" * 2000 + b"%d" % number, b"v") for number in range(128)]
        with self.disk_with(self.oldest, 40 * MIB):
            self.report_where(lambda report: "disk_almost_full" in str(report), self.oldest)
            for _ in range(40):
                self.write(hot * 8)
                self.compact()
            self.restart(self.oldest)
        self.check()

    def test_kept_wal_files_go_when_the_disk_fills(self):
        def kept_bytes():
            page = http_pages.fetch(self.oldest.port, "/metrics")[-1]
            return http_pages.metric(page, "etcdd_wal_kept_bytes")

        self.begin(Load(20, 300_000, compression=8), 32 * MIB, 256 * MIB)
        for _ in range(200):
            self.kv.put(b"tick", b"")
        self.oldest.wait_for_log("saved snapshot")
        self.assertGreater(kept_bytes(), 20 * MIB)
        with self.disk_with(self.oldest, 20 * MIB):
            self.until("less WAL", lambda: kept_bytes() < 10 * MIB)


if __name__ == "__main__":
    unittest.main()
