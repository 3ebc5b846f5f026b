#!/usr/bin/env python3
"""The commands of docs/volumes.md do what it says."""

from manual import reader

DATA = "/var/lib/etcdd"
WAL = f"{DATA}/member/wal"


class VolumesPageTest(reader.PageTest):
    page = "docs/volumes.md"

    def test_roll_back(self):
        m = self.machine("m1")
        m.serve(f"etcd --data-dir {DATA}")
        m.do("etcdctl put k old")
        m.end()
        m.do(f"cp -a {WAL} /var/lib/disk && mount --bind /var/lib/disk {WAL}")
        m.serve(f"etcdd --data-dir {DATA} --take-over-etcd-data")
        m.do("etcdctl put k new")
        m.end()
        self.follow(self.below("Empty a directory that has volumes"), m)
        self.follow(self.below("Roll back an in-place migration"), m)
        m.serve(f"etcd --data-dir {DATA}")
        self.assert_value(m, "k", "old")
        m.do(f"mountpoint {WAL}")

    def test_a_disk_that_is_not_mounted(self):
        m = self.machine("m1")
        m.do("systemctl start etcdd && etcdctl put k v && systemctl stop etcdd")
        m.do(f"mv {DATA} /var/lib/disk")
        m.write("/etc/fstab", f"/var/lib/disk {DATA} none bind 0 0\n")
        self.assertNotEqual(m.run("systemctl start etcdd")[0], 0)
        self.follow(self.below("A disk is not mounted"), m)
        self.assert_value(m, "k", "v")


if __name__ == "__main__":
    reader.main(VolumesPageTest)
