"""Command lines that scripts give etcdutl and bbolt, on etcddutl."""

import json
import os
import unittest

import backup_case


class EtcdutlTest(backup_case.BackupTest):
    def setUp(self):
        self.source = self.member().start()
        self.client(self.source).put(b"k", b"v")
        self.backup = self.save(self.source, "backup.db")

    def test_forms_of_flags(self):
        for flags in (["-w", "json"], ["-w=json"], ["-wjson"], ["--write-out=json"],
                      ["-w", "table", "--write-out", "json"]):
            with self.subTest(flags):
                status = self.utl("snap", "stat", self.backup, *flags)
                self.assertEqual(json.loads(status)["revision"], 2)

    def test_an_empty_value_does_not_take_the_next_flag(self):
        first, wanted = self.path("first"), self.path("a=b")
        self.utl("snapshot", "restore", self.backup, f"--data-dir={first}", "--wal-dir=",
                 f"--data-dir={wanted}", "--skip-hash-check=false")
        self.assertFalse(os.path.exists(first))
        self.assertEqual(self.client(self.member(data_dir=wanted).start()).value(b"k"), b"v")

    def test_no_backup_lacks_what_only_a_log_elsewhere_holds(self):
        m = self.member("--wal-dir", self.path("wal")).start()
        self.client(m).put(b"k", b"v")
        m.kill()
        export = ("snapshot", "export", m.data_dir, self.path("exported.db"))
        self.assertIn("was not stopped in order", self.utl(*export, code=1))
        self.utl(*export, "--wal-dir", self.path("wal"))
        restored = self.from_backup(export[-1], "restored", stock=False)
        self.assertEqual(self.client(restored).value(b"k"), b"v")
        m.start().terminate()
        self.utl(*export)

    def test_commands_of_other_tools_name_ours(self):
        for words, advice in ((["bbolt", "check", self.backup], "etcddutl check"),
                              (["bbolt", "keys", self.backup, "key"], "snapshot export"),
                              (["bbolt", "version"], "snapshot status"),
                              (["backup", "--data-dir", "x"], "snapshot save")):
            with self.subTest(words):
                self.assertIn(advice, self.utl(*words, code=1))

    def test_commands_that_have_nothing_to_do(self):
        self.source.terminate()
        directory = f"--data-dir={self.source.data_dir}"
        self.assertIn("needs no defragmentation", self.utl("defrag", directory))
        self.utl("migrate", directory, "--target-version=3.7")
        self.assertIn("snapshot export",
                      self.utl("migrate", directory, "--target-version=3.6", code=1))


if __name__ == "__main__":
    unittest.main()
