#!/usr/bin/env python3
"""The commands of docs/volumes.md do what it says."""

from manual import reader

DATA = "/var/lib/etcdd"
WAL = f"{DATA}/member/wal"
MOUNT = f"mount --bind /var/lib/disk {WAL}"


class VolumesPageTest(reader.PageTest):
    page = "docs/volumes.md"

    def migrated(self, on_volume):
        m = self.machine("m1")
        m.serve(f"etcd --data-dir {DATA}")
        m.do("etcdctl put k old")
        m.end()
        m.do(f"cp -a {WAL} /var/lib/disk")
        if on_volume:
            m.do(MOUNT)
        m.serve(f"etcdd --data-dir {DATA} --take-over-etcd-data")
        m.do("etcdctl put k new")
        m.end()
        return m

    def test_roll_back(self):
        m = self.migrated(on_volume=True)
        self.follow(self.below("Empty a directory that has volumes"), m)
        self.follow(self.below("Roll back an in-place migration"), m)
        m.serve(f"etcd --data-dir {DATA}")
        self.assert_value(m, "k", "old")
        m.do(f"mountpoint {WAL}")

    def test_a_volume_that_was_left_behind(self):
        m = self.migrated(on_volume=False)
        m.do(f"rm {DATA}/member.etcd/wal/* && {MOUNT}")
        self.follow(self.below("A volume that an earlier release left behind"), m)
        m.serve(f"etcdd --data-dir {DATA}")
        self.assert_value(m, "k", "new")
        m.do(f"mountpoint {WAL}")


if __name__ == "__main__":
    reader.main(VolumesPageTest)
