"""A copy of a member's directory, or a disk that is late, costs no member its place."""

import json
import os
import shutil
import unittest

import damaged_files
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

    def test_at_the_address_of_the_member(self):
        damage_log(self.copy)
        self.copy.peer_port = self.live.peer_port
        self.assert_stops(self.copy, "may be a copy")
        self.live.start()
        self.assert_nobody_lost()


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

    def test_a_note_is_not_obeyed(self):
        """The first is as etcdd 6f185a9 leaves it after a start without the log."""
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
