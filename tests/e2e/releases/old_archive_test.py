"""The archive across an upgrade, a rollback and a second upgrade, and archives that only older
releases could write."""

import subprocess
import unittest

import member
import released
import sample
from archive_case import ArchiveTest
from archived import await_archived, listed_by, verified_by

_NO_RESTORE = "the backup does not restore; a new base follows, and nothing is deleted"


class OldArchiveTest(ArchiveTest):
    def run_and_put(self, one, program, key):
        one.program = program
        revision = self.client(one.start()).put(key, b"").header.revision
        await_archived(listed_by(self.utl, "backup", "list", self.url), revision)
        self.assertEqual((one.terminate(), one.errors()), (0, []))

    def test_the_previous_tool_restores_what_both_releases_have_uploaded(self):
        one = self.member("--backup-url", self.url)
        old = released.program()
        self.folder.joinpath(".unfinished").mkdir(parents=True)
        for number, program in enumerate([old, one.program] * 2):
            self.run_and_put(one, program, b"%d" % number)
        self.assertEqual(len(self.timelines()), 1)
        data_dir = self.path("restored")
        subprocess.run([released.program("etcddutl"), "backup", "restore", self.url,
                        "--keep-revision", "--data-dir", data_dir],
                       check=True, timeout=member.PATIENCE_SECONDS)
        restored = self.member(program=old, data_dir=data_dir).start()
        self.assertEqual(self.facts(restored), self.facts(one.start()))

    def member_of_sample(self, name, *flags):
        """Returns the member, and the facts of the sample. Nothing expires, however old it is."""
        facts = released.unpack(name, self.folder.parent)
        return self.member("--backup-url", self.url, "--backup-retention", "876000h", *flags,
                           data_dir=self.path("a")), facts

    def test_a_copy_of_a_directory_of_1_0_0_begins_a_timeline(self):
        one, _ = self.member_of_sample("a89db85f-features",
                                       "--backup-key-file", self.path("sample.key"))
        before, = self.timelines()
        self.run_and_put(one, one.program, b"copy")
        left, _ = self.timelines()
        self.assertEqual(left["restorable"], before["restorable"])

    def test_the_newest_timeline_of_0_3_goes_on_beside_one_without_a_key(self):
        key = self.path("sample.key")
        one, facts = self.member_of_sample("d82ae20-two-timelines", "--backup-key-file", key)
        for number in range(2):
            self.run_and_put(one, one.program, b"%d" % number)
        _, encrypted = self.timelines()
        path = self.restore_file("--key-file", key, "--timeline", encrypted["name"])
        self.assertEqual(self.hash_of(path)[1], facts["revision"] + 2)

    def test_a_timeline_goes_on_that_1_4_0_has_not_left_after_a_failover(self):
        """The backup has begun beside etcd, so the timeline has no bootstrap id. Its only base
        backup is older than the failover, so a restore test can fail until there is a new one."""
        one, _ = self.member_of_sample("74b16e77-failover", "--name", "m0")
        sample.make_original(one.data_dir, "m0")
        client = self.client(one.start())
        revision = client.put(b"upgraded", b"").header.revision
        await_archived(verified_by(one), revision)
        self.assertLessEqual({line["msg"] for line in one.errors()}, {_NO_RESTORE})
        self.assertEqual(len(self.timelines()), 1)
        self.assertEqual(self.hash_of(self.restore_file()), (client.hash_kv().hash, revision))


if __name__ == "__main__":
    unittest.main()
