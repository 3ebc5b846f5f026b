#!/usr/bin/env python3
"""Data of a newer etcd is refused before anything is converted. etcd 3.7 writes the data, and the
tests raise its version."""

import hashlib
import os
import pathlib
import shutil
import unittest

import backup_case
import directories
import image
import wal_file
from manual import reader

_ETCD = "3.7.4"
_REFUSAL = "the data is of etcd 3.8, and this etcdd takes data up to etcd 3.7"
_RECORDS = b"clusterVersion", b"storageVersion"
_ENTRY_RECORD = 2


def raised(database, *records):
    for record in records:
        assert record + b"3.7.0" in database
        database = database.replace(record + b"3.7.0", record + b"3.8.0")
    return database


class NewerEtcdTest(backup_case.BackupTest):
    def setUp(self):
        self.etcd = self.member(program=reader.built(_ETCD, "etcd")).start()
        client = self.client(self.etcd)
        self.until("a storage version", lambda: client.status().storageVersion == "3.7.0")
        client.put(b"from", b"etcd")
        self.snapshot = pathlib.Path(self.save(self.etcd, "snapshot.db"))
        self.status = client.status()
        self.etcd.terminate()

    def assert_start_refused(self, data_dir, *flags):
        before = directories.digest(data_dir), os.listdir(data_dir)
        m = self.member(*flags, data_dir=data_dir)
        self.assertEqual(m.run_to_end(), 1)
        self.assertEqual((directories.digest(data_dir), os.listdir(data_dir)), before)
        self.assertIn(_REFUSAL, m.log_text())

    def assert_directory_refused(self):
        old, new = self.etcd.data_dir, self.path("new")
        self.assert_start_refused(old, "--take-over-etcd-data")
        self.assert_start_refused(old, "--take-over-etcd-data", "--force-new-cluster")
        self.assertIn(_REFUSAL, self.utl("import", "--data-dir", old, "--to", new, code=1))
        self.assertFalse(os.path.exists(new))

    def restored_by_etcd(self):
        image.run(reader.built(_ETCD, "etcdutl"), "snapshot", "restore", self.snapshot,
                  "--data-dir", self.path("restored"))
        return self.path("restored")

    def test_each_version_in_the_database(self):
        path = pathlib.Path(self.etcd.data_dir, "member/snap/db")
        database = path.read_bytes()
        for record in _RECORDS:
            path.write_bytes(raised(database, record))
            self.assert_directory_refused()

    def test_a_version_that_is_only_in_the_wal(self):
        request = b"\xa2\x51\x07\x0a\x053.8.0"  # cluster_version_set { ver: "3.8.0" }
        entry = bytes([0x10, self.status.raftTerm, 0x18, self.status.raftIndex + 1,
                       0x22, len(request)]) + request
        wal_file.append(self.etcd.wal_segments()[-1], _ENTRY_RECORD, entry)
        self.assert_directory_refused()

    def test_a_snapshot_and_its_remedy(self):
        database = raised(self.snapshot.read_bytes()[:-32], *_RECORDS)
        self.snapshot.write_bytes(database + hashlib.sha256(database).digest())
        new, older = self.path("new"), self.path("older.db")
        said = self.utl("snapshot", "restore", self.snapshot, "--data-dir", new, code=1)
        self.assertIn(_REFUSAL, said)
        self.assertFalse(os.path.exists(new))
        self.assert_start_refused(self.restored_by_etcd())
        remedy = said.split("`")[1].split()[1:]
        self.utl(*({"FILE": self.snapshot, "NEW-FILE": older}.get(word, word) for word in remedy))
        self.assertEqual(self.client(self.from_backup(older, "new", stock=False)).value(b"from"),
                         b"etcd")

    def test_older_data_is_taken_without_the_snap_file_that_etcd_3_8_omits(self):
        restored = self.restored_by_etcd()
        shutil.move(*pathlib.Path(restored).glob("member/snap/*.snap"), self.path("away"))
        m = self.member(data_dir=restored).start()
        self.assertEqual(self.client(m).value(b"from"), b"etcd")


if __name__ == "__main__":
    unittest.main()
