"""No command of etcddutl passes, converts or signs a damaged backup."""

import json
import os
import pathlib
import subprocess
import unittest

import backup_case
import member

PAGE = 4096


def flipped(data, at):
    at %= len(data)
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]


class DamagedBackupTest(backup_case.BackupTest):

    def setUp(self):
        origin = self.member().start()
        client = self.client(origin)
        for i in range(30):
            client.put(b"k%d" % i, b"the-stored-value" * 50)
        self.good = pathlib.Path(self.save(origin, "good")).read_bytes()
        origin.stop()

    def file(self, content):
        pathlib.Path(self.path("file")).write_bytes(content)
        return self.path("file")

    def readers(self, path):
        return [("check", path), ("snapshot", "status", path), ("hashkv", path),
                ("snapshot", "export", path, self.path("out")),
                ("snapshot", "export", path, self.path("out"), "--target-version", "3.5")]

    def test_every_command_refuses_every_damage(self):
        good = self.good
        in_value = flipped(good, good.index(b"the-stored-value"))
        damaged = {"value": in_value, "first meta": flipped(good, 20),
                   "second meta": flipped(good, PAGE + 40), "padding": flipped(good, PAGE - 1),
                   "checksum": flipped(good, -1), "zeros for a checksum": good[:-32] + bytes(32),
                   "one byte less": good[:-1], "one byte of the checksum": good[:-31],
                   "a page less": good[:-32 - PAGE], "half": good[:len(good) // 2], "empty": b"",
                   "a new line": good + b"\n", "512 more": good + bytes(512), "twice": good + good,
                   "padded to a page": good + bytes(PAGE - 32),
                   "filled to a page": good + b"x" * (PAGE - 32),
                   "changed and padded": in_value + bytes(PAGE - 32),
                   "changed and filled": in_value + b"\xff" * (PAGE - 32)}
        for name, content in damaged.items():
            path = self.file(content)
            for command in [*self.readers(path),
                            ("snapshot", "restore", path, "--data-dir", self.path("out"))]:
                with self.subTest(name, command=command[:2]):
                    self.assertIn(path, self.utl(*command, code=1))
                    self.assertEqual([n for n in os.listdir(self.path("")) if "out" in n], [])

    def test_check_says_whether_there_is_a_checksum(self):
        for content, has_checksum in ((self.good, True), (self.good[:-32], False),
                                      (self.good[:-32] + bytes(8 * PAGE), False)):
            path = self.file(content)
            for command in self.readers(path):
                self.utl(*command)
            self.assertIn("the checksum is right" if has_checksum else "no checksum",
                          self.utl("check", path))
            said = subprocess.run([backup_case.utl_binary(), *self.readers(path)[-1]], check=True,
                                  capture_output=True, timeout=member.PATIENCE_SECONDS).stderr
            self.assertEqual(b"the source has no checksum" in said, not has_checksum)
            found = json.loads(self.utl("check", path, "-w", "json"))
            self.assertEqual([found[key] for key in ("whole", "checksum", "revision", "records")],
                             [True, has_checksum, 31, 30])
        said = self.utl("check", self.file(self.good[:-1]), "-w", "json", code=1)
        self.assertFalse(json.loads(said.splitlines()[0])["whole"])

    def test_check_says_that_a_file_is_missing(self):
        self.assertIn("no such file", self.utl("check", self.path("missing.db"), code=1))

    def test_skip_hash_check_skips_it(self):
        for i, content in enumerate((flipped(self.good, -1), self.good[:-7], self.good[:-32])):
            self.utl("snapshot", "restore", self.file(content), "--skip-hash-check", "--data-dir",
                     self.path(f"restored{i}"))

    def test_a_pipe_is_refused(self):
        for command in self.readers("/dev/stdin"):
            ended = subprocess.run([backup_case.utl_binary(), *command], input=self.good,
                                   capture_output=True, check=False,
                                   timeout=member.PATIENCE_SECONDS)
            self.assertEqual(ended.returncode, 1)
            self.assertIn(b"A backup must be a file", ended.stderr)

    @unittest.skipUnless(member.installed("etcd"), "etcd is not installed")
    def test_a_backup_in_the_place_of_etcds_database(self):
        etcd = self.stock().start()
        self.client(etcd).put(b"k", b"the-stored-value")
        backup = pathlib.Path(self.save(etcd, "of-etcd")).read_bytes()
        etcd.terminate()
        database = pathlib.Path(etcd.data_dir, "member", "snap", "db")
        self.assertIn("no checksum", self.utl("check", self.file(database.read_bytes())))
        used = json.loads(self.utl("snapshot", "status", database, "-w", "json"))["totalSize"]
        self.utl("check", self.file(database.read_bytes()[:used] + b"left by a crash." * 256))

        database.write_bytes(flipped(backup, backup.index(b"the-stored-value")))
        self.assertIn("sha256", self.utl("import", "--data-dir", etcd.data_dir, "--to",
                                         self.path("imported"), code=1))
        taker = self.member("--take-over-etcd-data", data_dir=etcd.data_dir)
        self.assertEqual(taker.run_to_end(), 1)
        self.assertIn("sha256", taker.log_text())


if __name__ == "__main__":
    unittest.main()
