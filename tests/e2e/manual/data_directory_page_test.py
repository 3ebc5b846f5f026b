#!/usr/bin/env python3
"""The commands of docs/reference/data-directory.md do what it says."""

from manual import reader

DATA = "/var/lib/etcd"
WAL = f"{DATA}/member/wal"


class DataDirectoryPageTest(reader.PageTest):
    page = "docs/reference/data-directory.md"

    def machine_with_etcds_data(self):
        m = self.machine("m1")
        m.serve(f"etcd --data-dir {DATA}")
        m.do("etcdctl put k old")
        m.end()
        return m

    def migrate_and_roll_back(self, m):
        m.serve(f"etcdd --data-dir {DATA} --take-over-etcd-data")
        m.do("etcdctl put k new")
        m.end()
        self.follow(self.below("Roll back an in-place migration"), m)
        m.serve(f"etcd --data-dir {DATA}")
        self.assert_value(m, "k", "old")

    def test_roll_back(self):
        self.migrate_and_roll_back(self.machine_with_etcds_data())

    def test_roll_back_with_a_volume(self):
        m = self.machine_with_etcds_data()
        m.do(f"cp -a {WAL} /var/lib/disk && mount --bind /var/lib/disk {WAL}")
        self.migrate_and_roll_back(m)
        m.do(f"mountpoint {WAL}")

    def test_a_disk_that_is_not_mounted(self):
        desk, m = self.init_cluster(count=1)
        m.do("systemctl stop etcdd && mv /var/lib/etcdd /var/lib/disk")
        m.write("/etc/fstab", "/var/lib/disk /var/lib/etcdd none bind 0 0\n")
        self.assertNotEqual(m.run("systemctl start etcdd")[0], 0)
        self.assertIn("has no data, and /var/lib/etcdd/ is in /etc/fstab but is not mounted",
                      m.do("journalctl -u etcdd -p warning"))
        m.do("mount /var/lib/etcdd && systemctl start etcdd")
        self.assert_value(desk, "greeting", "hello")


if __name__ == "__main__":
    reader.main(DataDirectoryPageTest)
