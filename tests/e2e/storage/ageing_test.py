"""A cluster whose data fits its quota keeps running, although nobody defragments it.

    tests/e2e/run.py ageing_test --seeds 30 -k seed
    tests/e2e/run.py ageing_test --first-seed 7 --minutes 60 -k seed
    tests/e2e/run.py ageing_test --quota-mib 2048 -k large_values -k long_keys
"""

import argparse
import contextlib
import functools
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import unittest

import grpc

import http_pages
import member
from ageing import MIB, AgeingCase, Load, database_files
from archive_case import backup_metric
from backup_case import utl_binary

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--seeds", type=int, default=1)
parser.add_argument("--first-seed", type=int, default=1)
parser.add_argument("--minutes", type=float, default=0, help="of each seed, at least")
parser.add_argument("--pause", type=float, default=0, help="seconds between two events")
parser.add_argument("--quota-mib", type=int, default=32)
OPTIONS, sys.argv[1:] = parser.parse_known_args()
QUOTA = OPTIONS.quota_mib * MIB
MEMORY = 160 * MIB + 2 * QUOTA

# The last third of a run may exceed the middle one by so much. Memory and files need a long run.
SERIES_GROWTH_MAX = 20
GROWTH_MAX = {"memory_mib": 8, "descriptors": 10, "database_files": 10, "wal_files": 1}
LONG_YEARS = 18


def draw_load(rng):
    value_bytes = int(16 * 62500 ** rng.random())  # up to 1 MB
    key_bytes = int(16 * 62500 ** rng.random() ** 3)  # likewise, but mostly short
    return Load(min(key_bytes, 1_200_000 - value_bytes), value_bytes, rng.random() < 0.4,
                share=rng.uniform(0.3, 0.7), hot=rng.choice([0.1, 0.5, 1]))


class AgeingTest(AgeingCase):

    def test_garbage_of_large_values_does_not_fill_the_quota(self):
        self.begin(Load(20, 32_000), QUOTA, MEMORY)
        self.churn(rounds=20)
        self.check()

    def test_garbage_leaves_room_for_the_history_until_the_next_compaction(self):
        self.begin(Load(20, 100_000, share=0.65), 64 * MIB, 256 * MIB, size=1)
        for _ in range(8):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 100))
            self.compact()
            self.until("the cleanup", lambda: self.kv.status().dbSize < 0.76 * self.quota)

    def test_much_history_does_not_cause_rewrites_of_old_data(self):
        self.begin(Load(20, 500, share=0.56), 32 * MIB, 256 * MIB, size=1)
        self.compact()
        self.defragment(self.oldest)
        old = database_files(self.oldest)
        for _ in range(2):
            self.write((key, self.value()) for key in self.rng.sample(self.keys, 250))
            for _ in range(130):
                self.kv.put(b"hot", self.rng.randbytes(100_000))
            self.compact()
            self.until("the cleanup", lambda: self.kv.status().dbSize < 20 * MIB)
        files = {}
        while files != (files := database_files(self.oldest)):
            time.sleep(2)
        kept = sum(old.get(path, 0) for path in files)
        self.assertGreater(kept, sum(old.values()) / 2)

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
        self.until("the cleanup", lambda: self.clients[away].status().dbSize < 12 * MIB)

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
        self.assertLess(sum(database_files(self.oldest).values()), 2 * self.quota)

    def test_a_start_without_an_index_fits_the_memory_of_running(self):
        self.begin(Load(20, 16, share=0), 120 * MIB, 160 * MIB, size=1)
        self.write((b"/large/%d" % number, bytes(100_000)) for number in range(500))
        names = [self.name(b"/long/", 1900) for _ in range(28_000)]
        self.write((name, b"v") for name in 2 * names)
        self.restart(self.oldest)
        self.assertEqual(self.patiently(self.kv.get, names[-1]).count, 1)

    def test_a_nearly_full_disk_stops_no_member(self):
        self.begin(Load(20, 3000), 64 * MIB, 256 * MIB)
        self.disk_is_nearly_full()
        self.check()

    def test_catching_up_fits_the_memory_of_running(self):
        # A member keeps as much WAL as it has data.
        self.begin(Load(20, 100_000, compressible=True, share=0.2), 600 * MIB, 128 * MIB)
        away = self.member_is_away(rounds=14, keys=7000)
        self.assertNotIn("applied snapshot", away.messages())
        self.check()

    def test_a_restore_fits_the_memory_and_quota_of_running(self):
        url = "file://" + self.enterContext(tempfile.TemporaryDirectory())
        self.begin(Load(20, 3000, share=0.5), 32 * MIB, 128 * MIB, size=1,
                   flags=[f"--backup-url={url}"])
        self.keys_come_and_go(rounds=20, keys=7000)
        revision = self.kv.put(b"last", b"v").header.revision
        self.until("the backup", lambda: backup_metric(self.oldest, "revision") >= revision
                   and backup_metric(self.oldest, "restorable_from_timestamp_seconds"))
        self.oldest.kill()
        shutil.rmtree(self.oldest.data_dir)
        subprocess.run([*self.groups[0].prefix(), utl_binary(), "backup", "restore", url,
                        "--data-dir", self.oldest.data_dir], check=True, timeout=300)
        self.oldest.start()
        self.assertEqual(self.patiently(self.kv.get, b"last").count, 1)
        self.kv.put(b"tick", b"")
        self.check()

    def test_a_step_without_room_holds_up_no_other(self):
        for cold_bytes, hot_bytes in (3000, 200_000), (30_000, 200_000), (3000, 2000):
            self.begin(Load(20, cold_bytes, share=0.45), 64 * MIB, 4096 * MIB, size=1)
            self.move_wal_away(self.oldest)
            before = self.kv.status().dbSize
            with self.disk_with(self.oldest, 18 * MIB):
                self.delete_keys(self.keys[::20])
                del self.keys[::20]
                for number in range(40):
                    self.write((b"hot%d" % n, self.rng.randbytes(hot_bytes))
                               for n in range(800_000 // hot_bytes))
                    self.kv.put(b"lasting%d" % number, self.rng.randbytes(5000))
                    self.compact()
                    self.until("the cleanup", lambda: self.kv.status().dbSize < before + 8 * MIB)
            self.check()
            self.doCleanups()

    def test_cleanup_waits_for_room_and_says_so(self):
        for value_bytes in 3000, 30_000:
            self.begin(Load(20, value_bytes), 32 * MIB, 1024 * MIB, size=1)
            self.defragment(self.oldest)
            before = self.kv.status().dbSize
            with self.disk_with(self.oldest, 7 * MIB):
                self.delete_keys(self.keys[::3])
                self.compact()
                self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "not enough free disk space",
                                 self.defragment, self.oldest)
                self.report_where(lambda report: "waits for free space" in str(report), self.oldest)
                self.kv.put(b"tick", b"")
            self.report_where(lambda report: "waits for free space" not in str(report), self.oldest)
            self.defragment(self.oldest)
            self.assertLess(self.kv.status().dbSize, 0.75 * before)
            self.doCleanups()

    def test_cleanup_needs_less_room_than_the_data(self):
        for value_bytes in 3000, 30_000:
            self.begin(Load(20, value_bytes), 200 * MIB, 1024 * MIB, size=1)
            self.restart(self.oldest)
            before = self.kv.status().dbSize
            with self.disk_with(self.oldest, 64 * MIB):
                self.delete_keys(self.keys[::4])
                self.compact()
                self.defragment(self.oldest)
            self.assertLess(self.kv.status().dbSize, 0.8 * before)
            self.doCleanups()

    def test_a_new_index_waits_for_room(self):
        self.begin(Load(2000, 16, share=0.3), 200 * MIB, 1024 * MIB, size=1)
        self.oldest.args += ["--memory-limit-bytes", str(512 * MIB)]
        self.move_wal_away(self.oldest)
        hot = [(b"h" * 2000 + b"%d" % number, b"v") for number in range(128)]
        with self.disk_with(self.oldest, 40 * MIB):
            self.report_where(lambda report: "disk_almost_full" in str(report), self.oldest)
            for _ in range(40):
                self.write(hot * 8)
                self.compact()
            self.restart(self.oldest)
        self.check()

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

    def test_kept_wal_files_go_when_the_disk_fills(self):
        def kept_bytes():
            page = http_pages.fetch(self.oldest.port, "/metrics")[-1]
            return http_pages.metric(page, "etcdd_wal_kept_bytes")

        self.begin(Load(20, 300_000, compressible=True), 32 * MIB, 256 * MIB)
        for _ in range(200):
            self.kv.put(b"tick", b"")
        self.oldest.wait_for_log("saved snapshot")
        self.assertGreater(kept_bytes(), 20 * MIB)
        with self.disk_with(self.oldest, 20 * MIB):
            self.until("less WAL", lambda: kept_bytes() < 10 * MIB)

    def age(self, seed):
        load = draw_load(random.Random(seed))
        print(f"\nseed {seed}: {load}", flush=True)
        self.begin(load, QUOTA, MEMORY, seed)
        secrets = [self.rng.randbytes(size) for size in (200, 9000)]
        self.write((self.name(b"/secret/", 20), secret) for secret in secrets)
        rare = [self.leases_end, self.all_keys_are_replaced, self.client_fills_quota, self.restart,
                self.disk_is_nearly_full, self.member_is_away]
        years, over = [], member.deadline(60 * OPTIONS.minutes)
        while not years or not over():
            self.rng.shuffle(rare)
            for events in rare[:2], rare[2:4], rare[4:]:
                for event in *events, self.learner_comes_and_goes, self.churn:
                    event()
                    time.sleep(OPTIONS.pause)
                self.check()
                years.append(self.measure())
                print(years[-1], flush=True)
        self.same_hashes(self.members)
        self.assert_level(years)
        self.assert_erased(secrets)

    def assert_level(self, years):
        third = len(years) // 3
        bounds = {"series": SERIES_GROWTH_MAX} | (GROWTH_MAX if len(years) >= LONG_YEARS else {})
        for name, bound in bounds.items():
            middle, last = (statistics.median(year[name] for year in part)
                            for part in (years[third:-third], years[-third:]))
            self.assertLessEqual(last, middle + bound, name)

    def assert_erased(self, secrets):
        def found(of):
            seen = set()
            for path in database_files(of):
                with contextlib.suppress(FileNotFoundError):
                    content = path.read_bytes()
                    seen.update(secret for secret in secrets if secret[100:116] in content)
            return len(seen)

        self.until("the values in the files", lambda: found(self.oldest) == len(secrets))
        self.delete(b"/secret/")
        self.compact()
        for m in self.members:
            self.defragment(m)
            self.assertEqual(found(m), 0, m.name)


for number in range(OPTIONS.first_seed, OPTIONS.first_seed + OPTIONS.seeds):
    setattr(AgeingTest, f"test_seed_{number:03}", functools.partialmethod(AgeingTest.age, number))

if __name__ == "__main__":
    unittest.main()
