#!/usr/bin/env python3
"""The commands of docs/backup.md do what it says."""

import json
import os
import tempfile

from manual import machine, reader

URL = "file:///mnt/backups/etcd"


class BackupPageTest(reader.PageTest):
    page = "docs/backup.md"

    def assert_restored(self, m, endpoint="127.0.0.1:2379"):
        self.assert_value(m, "greeting", "hello", endpoint)
        self.assertRegex(m.do(f"etcdctl --endpoints {endpoint} get greeting -w json"),
                         r'"revision":1\d{9},')

    def share_mount(self, *machines):
        shared = tempfile.mkdtemp(dir=machine.scratch())
        os.chmod(shared, 0o777)
        for m in machines:
            m.do(f"mount -n --bind {shared} /mnt")

    def await_archive(self, m, revision):
        def has_it():
            code, output = m.run(f"etcddutl backup list {URL} -w json")
            return code == 0 and any(span["to"]["revision"] >= revision
                                     for one in json.loads(output)["timelines"]
                                     for span in one["restorable"])
        machine.until(f"the archive has revision {revision}", has_it)

    def test_an_archive_an_undo_and_a_drill(self):
        m = self.machine("m1")
        self.share_mount(m)
        self.follow(self.below("Keep an archive"), m)
        *before, undo = self.below("Undo a mistake")
        self.follow(before, m)
        self.await_archive(m, 3)
        self.follow(undo, m)
        self.assert_value(m, "/registry/secrets/a", "hush")
        self.await_archive(m, 4)
        self.follow(self.below("A restore drill"), m)
        self.assert_value(m, "/registry/secrets/a", "hush", "127.0.0.1:12379")
        self.assertIn("revision 4", m.do("etcddutl check moment.db"))

    def test_a_cluster_from_its_archive(self):
        machines = self.three()
        self.share_mount(*machines)
        self.start_services(machines, more=f"ETCD_BACKUP_URL={URL}\n")
        self.await_archive(machines[0], 2)
        self.follow(self.below("Restore a cluster from the archive"), *machines)
        for m in machines:
            m.do("systemctl start etcdd")
            self.assert_value(m, "greeting", "hello", f"{m.ip}:2379")
        self.await_archive(machines[0], 2_000_000_000)

    def test_one_member(self):
        m = self.machine("m1")
        m.serve("etcdd")
        m.do("etcdctl put greeting hello")
        *live, export = self.below("Back up")
        self.follow(live + self.below("Check a backup"), m)
        m.do("etcdctl put greeting later")
        m.end()
        self.follow(self.below("Restore one member"), m)
        self.assert_restored(m)
        m.end()
        self.follow([export, *self.below("Check a directory"), *self.below("Save what is left")], m)
        self.assert_value(m, "greeting", "later")

    def test_a_cluster(self):
        machines = self.three()
        self.start_services(machines)
        first = machines[0]
        first.do("etcdctl --endpoints m1:2379 snapshot save backup.db && scp backup.db m2: && "
                 "scp backup.db m3: && etcdctl --endpoints m1:2379 put greeting later")
        self.follow(self.below("Restore a cluster"), *machines)
        for m in machines:
            self.assert_restored(first, f"{m.ip}:2379")


if __name__ == "__main__":
    reader.main(BackupPageTest)
