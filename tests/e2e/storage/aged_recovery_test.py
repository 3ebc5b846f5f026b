"""A member recovers within the memory and the disk that it needed to run."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import small_disk
from ageing import MIB, AgeingCase, Load
from archived import await_archived, restorable_by
from backup_case import utl_binary


class AgedRecoveryTest(AgeingCase):

    def test_a_start_without_an_index_fits_the_memory_of_running(self):
        self.begin(Load(20, 16, share=0), 120 * MIB, 160 * MIB, size=1)
        self.write((b"/large/%d" % number, bytes(100_000)) for number in range(500))
        names = [self.name(b"/long/", 1900) for _ in range(28_000)]
        self.write((name, b"v") for name in 2 * names)
        self.restart(self.oldest)
        self.assertEqual(self.patiently(self.kv.get, names[-1]).count, 1)

    def test_catching_up_fits_the_memory_of_running(self):
        # A member keeps as much WAL as it has data.
        self.begin(Load(20, 100_000, compression=8, share=0.2), 600 * MIB, 128 * MIB)
        away = self.member_is_away(rounds=14, keys=7000)
        self.assertNotIn("applied snapshot", away.messages())
        self.check()

    def test_a_restore_fits_the_memory_and_quota_of_running(self):
        url = "file://" + self.enterContext(tempfile.TemporaryDirectory())
        self.begin(Load(20, 3000, share=0.5), 32 * MIB, 128 * MIB, size=1,
                   flags=[f"--backup-url={url}"])
        self.keys_come_and_go(rounds=20, keys=7000)
        revision = self.kv.put(b"last", b"v").header.revision
        await_archived(restorable_by(self.oldest), revision)
        self.oldest.kill()
        shutil.rmtree(self.oldest.data_dir)
        subprocess.run([*self.groups[0].prefix(), utl_binary(), "backup", "restore", url,
                        "--data-dir", self.oldest.data_dir], check=True, timeout=300)
        self.oldest.start()
        self.assertEqual(self.patiently(self.kv.get, b"last").count, 1)
        self.kv.put(b"tick", b"")
        self.check()

    def test_a_member_that_lost_its_disk_returns_to_a_well_compressed_store(self):
        self.begin(Load(20, 240_000, compression=100, share=0), 64 * MIB, 256 * MIB,
                   flags=["--initial-cluster-state=auto"])
        self.is_silent(self.members)
        lost = self.others[0]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        # The WAL gets space for two files instead of 1 GiB, so that the test needs less data.
        free_bytes = 3 * self.quota + 128 * MIB
        small_disk.fill(Path(lost.data_dir).parent, free_bytes >> 10)
        self.write((b"/report/%d" % n, self.value()) for n in range(free_bytes // 230_000))
        lost.start().wait_for_log("applied snapshot")
        self.same_hashes(self.members)


if __name__ == "__main__":
    unittest.main()
