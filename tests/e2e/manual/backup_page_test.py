#!/usr/bin/env python3
"""The commands of docs/backup.md do what it says."""

from manual import reader


class BackupPageTest(reader.PageTest):
    page = "docs/backup.md"

    def assert_restored(self, m, endpoint="127.0.0.1:2379"):
        self.assert_value(m, "greeting", "hello", endpoint)
        self.assertRegex(m.do(f"etcdctl --endpoints {endpoint} get greeting -w json"),
                         r'"revision":1\d{9},')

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
