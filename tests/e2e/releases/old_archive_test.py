"""The archive across an upgrade, a rollback and a second upgrade."""

import os
import pathlib
import subprocess
import unittest

import member
import released
from archive_case import ArchiveTest
from archived import await_archived, listed_by


class OldArchiveTest(ArchiveTest):
    def run_and_put(self, one, program, key):
        one.program = program
        revision = self.client(one.start()).put(key, b"").header.revision
        await_archived(listed_by(self.utl, "backup", "list", self.url), revision)
        self.assertEqual((one.terminate(), one.errors()), (0, []))

    def test_the_timeline_of_release_1_0_0_goes_on(self):
        one = self.member("--backup-url", self.url)
        self.folder.joinpath(".unfinished").mkdir(parents=True)
        for number, program in enumerate([released.program("a89db85f"), one.program] * 2):
            self.run_and_put(one, program, b"%d" % number)
        self.assertEqual(len(self.timelines()), 1)
        self.assertEqual(self.hash_of(self.restore_file())[1], 5)

    def test_the_tool_of_release_1_2_0_restores_what_both_versions_have_uploaded(self):
        self.check_restore_by("dd0a5ec8")

    def test_the_tool_of_release_1_3_0_restores_what_both_versions_have_uploaded(self):
        self.check_restore_by("1bfefc37")

    def test_the_tool_of_release_1_4_0_restores_what_both_versions_have_uploaded(self):
        self.check_restore_by("74b16e77")

    def check_restore_by(self, commit):
        one = self.member("--backup-url", self.url)
        old = released.program(commit)
        self.folder.joinpath(".unfinished").mkdir(parents=True)
        for number, program in enumerate([old, one.program] * 2):
            self.run_and_put(one, program, b"%d" % number)
        self.assertEqual(len(self.timelines()), 1)
        data_dir = self.path("restored")
        subprocess.run([released.program(commit, "etcddutl"), "backup", "restore", self.url,
                        "--keep-revision", "--data-dir", data_dir],
                       check=True, timeout=member.PATIENCE_SECONDS)
        restored = self.member(program=old, data_dir=data_dir).start()
        self.assertEqual(self.facts(restored), self.facts(one.start()))

    def test_the_newest_timeline_goes_on_beside_one_without_a_key(self):
        one = self.member("--backup-url", self.url)
        new, old = one.program, released.program("d82ae20")
        key = pathlib.Path(self.path("key"))
        key.write_text(os.urandom(32).hex(), "ascii")
        self.folder.joinpath(".unfinished").mkdir(parents=True)
        self.run_and_put(one, old, b"plain")
        one.args += ["--backup-key-file", str(key)]
        for number, program in enumerate([old, new, old, new]):
            self.run_and_put(one, program, b"%d" % number)
        _, encrypted = self.timelines()
        path = self.restore_file("--key-file", str(key), "--timeline", encrypted["name"])
        self.assertEqual(self.hash_of(path)[1], 6)


if __name__ == "__main__":
    unittest.main()
