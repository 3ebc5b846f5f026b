"""What released versions left behind opens whole, and goes on: data directories, an encrypted
archive and an audit log.

Each sample has an expected.json with facts that were recorded when it was made. sample.py makes
such a data directory.
"""

import json
import pathlib
import tempfile
import unittest

import grpc

import released
from sample import hash_of, make_original
from usage_case import UsageCase


class SampleCase(UsageCase):

    def unpack(self, name):
        """Returns the folder of the sample, and its facts."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcdd-e2e-")))
        return folder, released.unpack(name, folder)


class DirectoriesTest(SampleCase):

    def test_directories_of_released_versions(self):
        for commit in released.COMMITS:
            with self.subTest(release=commit):
                self.check(commit)

    def check(self, name):
        folder, expected = self.unpack(name)
        m = self.member("--auth-token", "simple", data_dir=str(folder / "member-a"))
        for _ in range(2):  # as it was left, and as this version leaves it
            m.start()
            self.assertEqual(m.errors(), [])
            self.assertEqual(m.terminate(), 0)
            self.assertEqual(hash_of(m.data_dir), (expected["hashkv"], expected["revision"]))


class FeaturesTest(SampleCase):
    """A member with a full quota, an encrypted archive and an audit log."""

    commit = None

    def setUp(self):
        self.folder, expected = self.unpack(f"{self.commit}-features")
        self.states = {int(revision): state for revision, state in expected["states"].items()}
        self.last = max(self.states)
        self.full_prefix = expected["full_prefix"]
        self.data_dir = str(self.folder / "a")
        self.url, self.key = f"file://{self.folder}/archive", str(self.folder / "sample.key")
        self.audit_log = self.folder / "audit.log"

    def check_member(self, m, last):
        """It has the recorded states up to this revision, and enforces the quota."""
        client = self.client(m)
        self.assertEqual(client.get(b"any").header.revision, last)
        for revision, state in self.states.items():
            if revision <= last:
                kvs = client.get(b"\0", range_end=b"\0", revision=revision).kvs
                self.assertEqual({kv.key.decode(): kv.value.decode() for kv in kvs}, state)
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "quota", client.put,
                         self.full_prefix.encode() + b"more", b"")
        self.assertEqual(m.errors(), [])

    def restored(self, revision):
        data_dir = self.path(f"restored-{revision}")
        self.utl("backup", "restore", self.url, "--key-file", self.key, "--revision", str(revision),
                 "--keep-revision", "--data-dir", data_dir)
        return self.member(data_dir=data_dir).start()

    def test_the_directory(self):
        m = self.member(data_dir=self.data_dir)
        for _ in range(2):  # as it was left, and as this version leaves it
            self.assertIn(f"whole: revision {self.last},", self.utl("check", self.data_dir))
            self.check_member(m.start(), self.last)
            self.assertEqual(m.terminate(), 0)

    def test_the_archive(self):
        self.assertIn("the archive is whole",
                      self.utl("backup", "verify", self.url, "--key-file", self.key))
        for revision in self.states:
            with self.subTest(revision=revision):
                self.check_member(self.restored(revision), revision)

    def test_backup_files_of_the_directory_and_of_the_archive(self):
        exported, replayed = self.path("exported.db"), self.path("replayed.db")
        self.utl("snapshot", "export", self.data_dir, exported)
        self.utl("backup", "restore", self.url, "--key-file", self.key, "--keep-revision",
                 "--to-file", replayed)
        for backup in exported, replayed:
            self.check_member(self.from_backup(backup, backup + ".dir", stock=False), self.last)

    def test_the_archive_and_the_audit_log_go_on(self):
        lines = self.audit_log.read_text("utf-8").splitlines()
        verify = "audit", "verify", str(self.audit_log), "--hash", json.loads(lines[-1])["hash"]
        self.assertIn(f"whole: seq 1 to {len(lines)} ", self.utl(*verify))

        make_original(self.data_dir)
        m = self.member("--backup-url", self.url, "--backup-key-file", self.key,
                        "--audit-log-path", str(self.audit_log), data_dir=self.data_dir).start()
        revision = self.client(m).put(b"after", b"the upgrade").header.revision

        def shipped():
            found = json.loads(self.utl("backup", "list", self.url, "-w", "json"))["timelines"]
            return any(span["to"]["revision"] == revision
                       for span in found[-1]["restorable"]) and found
        timelines = self.until("the archive has the put", shipped)
        self.assertEqual(len(timelines), 1)
        self.assertEqual([(span["from"]["revision"], span["to"]["revision"])
                          for span in timelines[0]["restorable"]], [(1, revision)])
        self.assertEqual(m.errors(), [])
        self.assertEqual(m.terminate(), 0)

        self.assertIn("whole: seq 1 to ", self.utl(*verify))
        self.assertIn('"keys":["after"]', self.audit_log.read_text("utf-8"))
        again = self.restored(revision)
        self.check_member(again, revision)
        self.assertEqual(self.client(again).value(b"after"), b"the upgrade")


def load_tests(loader, _found, _pattern):
    """FeaturesTest runs for each release that has such a sample."""
    commits = [commit for commit in released.COMMITS
               if released.sample(f"{commit}-features").exists()]
    assert commits, "testdata/ has no sample with features"
    cases = [type(f"FeaturesOf_{commit}", (FeaturesTest,), {"commit": commit})
             for commit in commits]
    return unittest.TestSuite(map(loader.loadTestsFromTestCase, [DirectoriesTest, *cases]))


if __name__ == "__main__":
    unittest.main()
