"""A member's directories are moved, replaced and deleted while it runs. It stops, and it changes
nothing in a directory that has taken the place of its own."""

import contextlib
import glob
import os
import shutil
import signal
import subprocess
import unittest

import grpc

import backup_case
import small_disk
from case import ProcessesTest
from directories import IS_ROOT, digest
from repair_case import damage_log

LOST = "this member has lost its directory and stops"
EXIT_LOST = 78


@contextlib.contextmanager
def paused(m):
    """So that the member sees the whole change at once."""
    m.signal(signal.SIGSTOP)
    os.waitid(os.P_PID, m.process.pid, os.WSTOPPED)
    try:
        yield
    finally:
        m.signal(signal.SIGCONT)


class OwnDirectoryTest(backup_case.BackupTest, ProcessesTest):

    def busy(self, *flags, **options):
        """A member in which every few writes make and delete files."""
        m = self.member("--snapshot-count", "2", "--max-snapshots", "1", *flags, **options).start()
        self.client(m).put(b"k", b"before")
        return m

    def write_until_it_stops(self, m):
        """Returns the last value that was acknowledged."""
        client, last = self.client(m), b"before"
        with contextlib.suppress(grpc.RpcError):
            for number in range(20_000):
                client.put(b"k", b"later %05d" % number)
                last = b"later %05d" % number
        return last

    def assert_lost(self, m, text):
        self.assertEqual(m.wait(), EXIT_LOST, m.log_text())
        error = m.wait_for_log(LOST)["error"]
        self.assertIn(text, error)
        self.assertIn("start it again", error)

    def test_a_stop_writes_no_database_into_a_deleted_directory(self):
        m = self.member().start()
        self.client(m).put(b"k", b"v")
        with paused(m):
            m.signal(signal.SIGTERM)
            shutil.rmtree(m.data_dir)
        self.assert_lost(m, "was moved or deleted")
        self.assertNotIn(".sst", m.log_text())

    def test_each_directory_is_replaced_by_a_copy(self):
        for part in ("", "/member", "/member/snap", "/member/snap/etcdd.db", "/member/wal"):
            with self.subTest(part):
                m = self.busy()
                path, aside = m.data_dir + part, os.path.join(m.scratch, "aside")
                with paused(m):
                    os.rename(path, aside)
                    shutil.copytree(aside, path)
                    copied = digest(path)
                last = self.write_until_it_stops(m)
                self.assert_lost(m, f"{path} was replaced")
                self.assertEqual(digest(path), copied)
                shutil.rmtree(path)
                os.rename(aside, path)
                self.assertGreaterEqual(self.client(m.start()).value(b"k"), last)
                self.assertEqual(m.errors(), [])
                m.stop()

    def test_a_restore_under_a_member_that_is_stopped_afterwards(self):
        m = self.member().start()
        self.client(m).put(b"k", b"backup")
        backup = self.save(m, "backup")
        self.client(m).put(b"k", b"later")
        old = m.data_dir + ".old"
        with paused(m):
            os.rename(m.data_dir, old)
            self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir)
            restored = digest(m.data_dir)
            m.signal(signal.SIGTERM)
        m.wait()
        self.assertEqual(digest(m.data_dir), restored)
        self.assertEqual(self.client(m.start()).value(b"k"), b"backup")
        self.assertEqual(self.client(self.member(data_dir=old).start()).value(b"k"), b"later")

    def test_the_files_of_the_storage_are_exchanged_in_place(self):
        m = self.member().start()
        self.client(m).put(b"k", b"not flushed")
        with paused(m):
            shutil.copytree(m.backend_dir(), self.path("copy"))
            for name in os.listdir(m.backend_dir()):
                os.replace(self.path("copy/" + name), os.path.join(m.backend_dir(), name))
            copied = digest(m.backend_dir())
            m.signal(signal.SIGTERM)
        self.assert_lost(m, "CURRENT was replaced")
        self.assertEqual(digest(m.backend_dir()), copied)

    def test_a_restore_is_copied_over_the_files(self):
        origin = self.member().start()
        self.utl("snapshot", "restore", self.save(origin, "backup"), "--data-dir", self.path("new"),
                 "--initial-cluster-token", "another")
        for part, name in (("/member/wal", ".wal"), ("/member/snap/etcdd.db", "CURRENT")):
            with self.subTest(part):
                m = self.member()
                m.start().terminate()
                m.start()  # with a manifest of another name than the restored one
                with paused(m):
                    shutil.copytree(self.path("new") + part, m.data_dir + part, dirs_exist_ok=True)
                self.assert_lost(m, name + " was overwritten")

    def test_links_are_pointed_elsewhere(self):
        for name in ("data", "wal"):
            with self.subTest(name):
                real = {one: self.path(f"{name}-real-{one}") for one in ("data", "wal")}
                link = {one: self.path(f"{name}-link-{one}") for one in real}
                self.member("--wal-dir", real["wal"], data_dir=real["data"]).start().terminate()
                for one, target in real.items():
                    os.symlink(target, link[one])
                m = self.busy("--wal-dir", link["wal"] + "/", data_dir=link["data"])
                other = self.path(f"{name}-other")
                os.mkdir(other)
                os.symlink(other, other + ".link")
                os.rename(other + ".link", link[name])
                self.write_until_it_stops(m)
                self.assert_lost(m, f"{link[name]} was replaced")
                self.assertEqual(os.listdir(other), [])

    def test_deletions_are_not_repaired(self):
        cluster = self.started(3)
        for m, pattern in zip(cluster.members, ("wal/*.wal", "snap/etcdd.db/*", "snap/etcdd.db")):
            with self.subTest(pattern):
                member_dir = os.path.join(m.data_dir, "member")
                with paused(m):
                    for path in glob.glob(os.path.join(member_dir, pattern)):
                        (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
                self.assert_lost(m, "was moved or deleted")
                self.assertEqual(glob.glob(os.path.join(member_dir, pattern)), [])
                self.assertEqual(glob.glob(os.path.join(member_dir, "*damaged*")), [])

    def test_the_member_directory_is_deleted_under_load(self):
        m = self.busy()
        with paused(m):
            shutil.rmtree(os.path.join(m.data_dir, "member"))
        self.write_until_it_stops(m)
        self.assert_lost(m, f"{m.data_dir}/member was moved or deleted")
        self.assertEqual(os.listdir(m.data_dir), [])

    def test_a_repair_that_waits_for_the_others_stops_too(self):
        cluster = self.started(3)
        for m in cluster.members:
            m.terminate()
        damage_log(m)
        m.launch()
        self.until("a repair", lambda: any(line["level"] == "warn" and "damaged" in line["msg"]
                                           for line in m.log()))
        os.rename(m.data_dir, m.data_dir + ".old")
        self.assert_lost(m, f"{m.data_dir} was moved or deleted")
        self.assertFalse(os.path.exists(m.data_dir))

    def test_what_the_member_does_not_need_may_go(self):
        m = self.member().start()
        shutil.rmtree(os.path.join(m.data_dir, "member", "snap", "db"))
        os.remove(os.path.join(m.data_dir, "member", "etcdd.lock"))
        # The message names the first path that is wrong, and this one comes last.
        segment = m.wal_segments()[0]
        os.remove(segment)
        self.assert_lost(m, segment)

    @unittest.skipUnless(IS_ROOT, "mounts a file system")
    def test_mounts_come_and_go(self):
        m = self.busy()
        if not small_disk.mount(m.data_dir, 256):
            self.skipTest("mount is not allowed here")
        try:
            self.write_until_it_stops(m)
            self.assert_lost(m, f"{m.data_dir} was replaced")
            self.assertEqual(os.listdir(m.data_dir), [])
            self.client(m.start()).put(b"k", b"on the mount")
        finally:
            subprocess.run(["umount", "--lazy", m.data_dir], check=True)
        uncovered = digest(m.data_dir)
        self.write_until_it_stops(m)
        self.assert_lost(m, f"{m.data_dir} was replaced")
        self.assertEqual(digest(m.data_dir), uncovered)


if __name__ == "__main__":
    unittest.main()
