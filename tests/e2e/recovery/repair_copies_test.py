"""A copy of a member's directory, or a disk that is late, costs no member its place."""

import json
import os
import pathlib
import shutil
import tempfile
import unittest

import api
import damaged_files
import member
from repair_case import WAITS, RepairCase, damage_log, note_of, owner_file_of


class CopyTest(RepairCase):

    def setUp(self):
        self.live, self.other, _ = self.serving(3, "--snapshot-count", "10").members
        for _ in range(25):
            self.put_somewhere([self.live], b"k", b"v")
        self.before = self.listed(self.other)
        self.live.terminate()
        self.copy = self.copy_of(self.live)

    def assert_nobody_lost(self):
        self.put_somewhere([self.live], b"k", b"w")
        self.assertEqual(self.listed(self.live), self.before)

    def test_beside_the_member(self):
        self.live.start()
        self.assert_stops(self.copy, "is a copy of its directory")
        directory = os.path.join(self.copy.data_dir, "member")
        for path in damaged_files.files_of(directory)["CURRENT"]:
            os.truncate(os.path.join(directory, path), 3)
        self.assert_stops(self.copy, "is a copy of its directory")
        damage_log(self.copy)
        self.assert_stops(self.copy, "may be a copy")
        self.assert_nobody_lost()

    def test_while_the_member_is_away(self):
        damage_log(self.copy)
        os.remove(owner_file_of(self.copy))  # as on another machine, under the same path
        self.assertIn("is not reached at", self.copy.launch().wait_for_log(WAITS)["error"])
        self.live.start()
        self.assert_stops(self.copy, "is a copy")
        self.assert_nobody_lost()

    def test_a_copy_that_was_forced_without_a_new_owner_file_starts(self):
        """etcdd 0.2 has left such directories."""
        self.copy.args.append("--force-new-cluster")
        self.copy.start().terminate()
        self.copy.args.pop()
        shutil.copy(owner_file_of(self.live), owner_file_of(self.copy))
        for name in "etcdd.no-force", "etcdd.failover":
            pathlib.Path(self.copy.data_dir, "member/snap", name).unlink(missing_ok=True)
        self.live.start()
        self.assertEqual(self.client(self.copy.start()).value(b"k"), b"v")
        self.assert_nobody_lost()

    def test_at_the_address_of_the_member(self):
        damage_log(self.copy)
        self.copy.peer_port = self.live.peer_port
        self.assert_stops(self.copy, "may be a copy")
        self.live.start()
        self.assert_nobody_lost()


class AddressTest(RepairCase):

    def test_two_members_swap_their_addresses(self):
        m, other, _ = self.serving(3).members
        self.assert_starts_after_swap(m, other)

    def test_a_copy_after_member_update(self):
        m, other, _ = self.serving(3).members
        member_id = self.id_of(m)
        m.terminate()
        m.peer_port = member.free_port()
        m.start()
        update = api.message("MemberUpdateRequest")(
            ID=member_id, peerURLs=[f"http://127.0.0.1:{m.peer_port}"])
        self.until("member update", lambda: self.clients[other].MemberUpdate(update, timeout=10))
        self.put_somewhere([m], b"k", b"v")
        m.terminate()
        copy = self.copy_of(m)
        m.start()
        self.assert_stops(copy, "is a copy of its directory")


class LateDiskTest(RepairCase):

    def setUp(self):
        self.m, self.other, self.third = self.serving(3).members
        self.id = self.id_of(self.m)
        self.m.terminate()

    def assert_it_is_as_before(self):
        """Its vote is needed."""
        self.third.kill()
        self.m.start()
        self.put_somewhere([self.m], b"k", b"w")
        self.assertEqual(self.id_of(self.m), self.id)
        self.assertFalse(os.path.exists(note_of(self.m)))

    def test_missing_empty_and_of_another_member(self):
        wal = self.m.wal_dir()
        os.rename(wal, wal + ".unmounted")
        self.assert_stops(self.m, "is not mounted")
        os.makedirs(os.path.join(wal, "lost+found"))
        self.assert_stops(self.m, "is not mounted")
        shutil.copy(self.other.wal_segments()[0], wal)
        self.assert_stops(self.m, "belongs to member")
        shutil.rmtree(wal)
        os.rename(wal + ".unmounted", wal)
        self.assert_it_is_as_before()

    def write_and_stop(self):
        self.put_somewhere([self.m.start()], b"k", b"v")
        self.m.terminate()

    def test_an_old_log_without_the_flag(self):
        flag = ["--wal-dir", shutil.copytree(self.m.wal_dir(), self.m.scratch + "/wal")]
        self.m.args += flag
        self.write_and_stop()
        del self.m.args[-2:]
        self.assert_stops(self.m, "may be an old log")
        self.m.args += flag
        self.assert_it_is_as_before()

    def test_an_old_log_under_the_mount_point(self):
        disk = tempfile.mkdtemp(dir="/dev/shm")
        self.addCleanup(shutil.rmtree, disk)
        shutil.copytree(self.m.wal_dir(), disk, dirs_exist_ok=True)
        mounted = ["unshare", "--map-root-user", "--mount", "sh", "-c",
                   'mount --bind "$0" "$1" && shift && exec "$@"', disk, self.m.wal_dir()]
        self.m.prefix = mounted
        self.write_and_stop()
        self.m.prefix = []
        self.assert_stops(self.m, "on another disk")
        self.m.prefix = mounted
        self.assert_it_is_as_before()

    def test_a_link_to_the_directory_is_no_copy(self):
        damage_log(self.m)
        os.symlink(self.m.data_dir, self.m.data_dir + ".link")
        self.m.data_dir += ".link"
        self.assert_repaired(self.m.launch(), self.id)

    def test_a_note_is_not_obeyed(self):
        """The first is as etcdd 0.2 leaves it after a start without the log."""
        for text in (json.dumps({"part": "log", "found": "there is no WAL", "asked-to-join": True,
                                 "others": [[self.other.peer_url]],
                                 "own-peer-urls": [self.m.peer_url]}),
                     json.dumps({"part": "storage", "found": "a block", "others": []}),
                     json.dumps({"part": "log", "new-member-id": "abc", "cleared": True}), "{"):
            with open(note_of(self.m), "w", encoding="utf-8") as note:
                note.write(text)
            self.m.start().terminate()
            self.assertNotIn(" is damaged; ", self.m.log_text())
        self.assert_it_is_as_before()

    def test_the_whole_log_comes_back_while_the_repair_waits(self):
        self.third.kill()
        self.other.kill()
        segment = self.m.wal_segments()[-1]
        whole = shutil.copy(segment, self.m.scratch)
        damage_log(self.m)
        self.m.launch().wait_for_log(WAITS)
        os.rename(whole, segment)
        self.assertEqual(self.m.wait(), 1)
        self.assertIn("The log is whole", self.m.log()[-1]["error"])
        self.other.launch()
        self.assert_it_is_as_before()


if __name__ == "__main__":
    unittest.main()
