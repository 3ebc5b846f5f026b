"""A bit flips in each file of a single member with users, and the operator follows the printed
advice. The member then has the right data, or the loss was named. Nobody gains access.

FLIPS_PER_FILE=N in the environment tries more places.
"""

import os
import pathlib
import random
import re
import shlex
import shutil
import subprocess
import unittest

import grpc

import api
import damaged_files
import logins
import seeds
from archive_case import ArchiveTest
from archived import await_archived, verified_by

FLAGS = ("--snapshot-count", "40", "--bcrypt-cost", "4", "--heartbeat-interval", "10",
         "--election-timeout", "100")
FLIPS_PER_FILE = int(os.environ.get("FLIPS_PER_FILE", "1"))


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def flip(path, offset):
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)


def tables(m):
    return sorted(pathlib.Path(m.backend_dir()).glob("*.sst"), key=os.path.getsize)


class FlippedBitTest(ArchiveTest):

    def pairs(self, m, password=logins.PASSWORD):
        with api.Client(m.endpoint) as client:
            login = logins.log_in(client, "root", password)
        with api.Client(m.endpoint, metadata=login) as root:
            root.hash_kv()  # reads the history too
            return {kv.key: kv.value for kv in root.get(b"\0", range_end=b"\0").kvs}

    def lived(self, *flags, restored=False, compacts=True):
        """A running member with the user anna, who has outlasted ben. If it was `restored`, its WAL
        lacks a part of its history."""
        m = self.member(*FLAGS, *(() if restored else flags)).start()
        client = self.client(m)
        keys = [b"key%02d" % i for i in range(40)]
        for key in keys:
            client.put(key, b"old")
        logins.turn_on(client, "anna", "ben")
        if restored:
            m.terminate()
            self.utl("snapshot", "export", m.data_dir, self.path("backup"))
            m = self.member(*FLAGS, *flags)
            self.utl("snapshot", "restore", self.path("backup"), "--data-dir", m.data_dir)
            client = self.client(m.start())
        root = self.client(m, metadata=logins.log_in(client, "root"))
        root.UserDelete(api.message("AuthUserDeleteRequest")(name="ben"), timeout=20)
        rng = random.Random(seeds.choose())
        for i, key in enumerate([*keys, b"new", b"newer"]):
            last = root.put(key, rng.randbytes(6000 if i == 7 else 900))
            if i % 4 == 0:
                last = root.delete(key)
            if i == 20 and compacts:
                root.compact(last.header.revision - 1)
        self.wanted = self.pairs(m)
        m.clients.clear()  # so that no start waits for them to reconnect
        if self.url in flags:
            await_archived(verified_by(m), last.header.revision)
        return m

    def salvage(self, m, words=None):
        """Starts the member as salvage says. Returns what that has printed."""
        saved = self.path("saved")
        shutil.rmtree(saved, ignore_errors=True)
        said = self.utl(*(words or ["salvage", m.data_dir, "--to"]), saved)
        m.data_dir = saved
        if "--force-new-cluster" in said:
            m.args = [*m.args, "--force-new-cluster"]
        m.start()
        return said

    def follow_advice(self, m):
        """Returns the command that has brought the member back, and its output."""
        m.launch()

        def serves():
            try:
                return m.ready in m.messages() and self.check(m, "") == []
            except grpc.RpcError:
                m.wait()  # it may meet the damage at any time, and must exit then
                return False
        if self.until("data, or an exit", lambda: serves() if m.alive() else "exit") != "exit":
            return "none", ""
        advice = m.log()[-1]["error"]
        command = re.search(r"`etcddutl ((restore|salvage) [^`]+)`", advice)
        self.assertTrue(command, advice)
        words = shlex.split(command[1])
        if command[2] == "salvage":
            return "salvage", self.salvage(m, words[:-1])
        self.utl(*words, "--yes")
        m.start()
        return "restore", ""

    def assert_refused(self, text, call, *args):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*args)
        if caught.exception.code() != grpc.StatusCode.INVALID_ARGUMENT:
            raise caught.exception
        self.assertIn(text, caught.exception.details())

    def check(self, m, said):
        """A wrong answer is an AssertionError, and a failed request an RpcError."""
        with api.Client(m.endpoint) as nobody:
            self.assert_refused("user name is empty", nobody.get, b"key01")
            self.assert_refused("authentication failed", logins.log_in, nobody, "ben")
            password = logins.PASSWORD
            if new := re.search(r"new password in (\S+)\. ", said):
                self.assertEqual(os.stat(new[1]).st_mode & 0o77, 0)
                password = pathlib.Path(new[1]).read_text().strip()
            else:
                logins.log_in(nobody, "anna")
        found = self.pairs(m, password)
        wrong = [key for key in {*found, *self.wanted} if found.get(key) != self.wanted.get(key)]
        unnamed = [key for key in wrong if f"may be wrong: {key.decode()}\n" not in said]
        # The flipped entry itself may no longer name its key.
        self.assertLessEqual(len(unnamed), int("lost: entries" in said), (unnamed, said))
        return wrong

    def flip_each_file(self, m, only_data=True):
        """Returns for each flip the kind of file, the remedy, and whether a loss was named."""
        home, args, sample = m.data_dir, m.args, pathlib.Path(self.path("sample"))
        copy(home, sample)
        self.folder.mkdir(exist_ok=True)
        copy(self.folder, self.path("first archive"))
        rng = random.Random(seeds.choose())
        outcomes = set()
        for path in sorted(filter(os.path.isfile, sample.rglob("*"))) * FLIPS_PER_FILE:
            end = damaged_files.data_end(path)
            part = damaged_files.part_of(str(path.relative_to(sample / "member")))
            if not end or (only_data and part in (None, "snap", "version", "wal-end")):
                continue
            offset = rng.randrange(end)
            m.data_dir, m.args = home, args
            copy(sample, home)
            copy(self.path("first archive"), self.folder)
            flip(home / path.relative_to(sample), offset)
            with self.subTest(file=path.name, offset=offset):
                remedy, said = self.follow_advice(m)
                if remedy != "none":
                    self.check(m, said)
                outcomes.add((path.suffix, remedy, "lost:" in said))
            m.kill()
        return outcomes

    def test_the_archive_comes_first(self):
        m = self.lived("--backup-url", self.url)
        m.terminate()
        outcomes = self.flip_each_file(m, only_data=False)
        self.assertEqual({remedy for _, remedy, _ in outcomes}, {"none", "restore"})

    def test_a_whole_wal_makes_up_for_the_database(self):
        m = self.lived()
        m.terminate()
        outcomes = self.flip_each_file(m)
        self.assertIn((".sst", "salvage", False), outcomes)
        self.assertLessEqual({kind for kind, _, lost in outcomes if lost}, {".wal"})

    def test_a_loss_is_named(self):
        m = self.lived(restored=True)
        m.wait_for_log("saved snapshot")
        m.kill()
        self.assertIn((".sst", "salvage", True), self.flip_each_file(m))

    def test_the_lost_record_had_enabled_authentication(self):
        m = self.lived(restored=True)
        m.terminate()
        for path in tables(m):
            if b"Enabled" in path.read_bytes():
                flip(path, 10)
        said = self.salvage(m)
        self.assertIn("the only user is root", said)
        self.check(m, said)

    def test_a_lost_entry_had_enabled_authentication(self):
        m = self.lived("--snapshot-count", "10000", compacts=False)
        m.kill()
        segment = pathlib.Path(m.wal_segments()[0])
        flip(segment, segment.read_bytes().index(b"key20"))
        _, said = self.follow_advice(m)
        self.check(m, said)
        self.assertIn("the only user is root", said)

    def test_a_lost_entry_had_deleted_a_user(self):
        m = self.lived("--snapshot-count", "10000", restored=True, compacts=False)
        m.kill()
        segment = pathlib.Path(m.wal_segments()[0])
        with open(segment, "r+b") as file:
            os.pwrite(file.fileno(), bytes(40), file.read().index(b"\x03ben") - 36)
        _, said = self.follow_advice(m)
        self.check(m, said)
        self.assertIn("the only user is root", said)

    def test_a_lossy_result_displaces_no_backup(self):
        m = self.lived("--backup-url", self.url, restored=True)
        m.terminate()
        good = self.hash_of(self.restore_file())
        [timeline] = [path.parent.name for path in self.folder.glob("*/origin")]
        flip(tables(m)[-1], os.path.getsize(tables(m)[-1]) // 2)
        self.assertTrue(self.check(m, self.salvage(m)))
        await_archived(verified_by(m), 1)
        self.assertIn("Choose with --timeline", self.utl(
            "backup", "restore", self.url, "--to-file", self.path("any"), code=1))
        self.assertEqual(self.hash_of(self.restore_file("--timeline", timeline)), good)


if __name__ == "__main__":
    unittest.main()
