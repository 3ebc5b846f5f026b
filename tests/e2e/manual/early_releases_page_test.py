#!/usr/bin/env python3
"""The commands of docs/reference/early-releases.md bring back the files that a volume hides."""

from manual import reader

DATA = "/var/lib/etcdd"
WAL = f"{DATA}/member/wal"


class EarlyReleasesPageTest(reader.PageTest):
    page = "docs/reference/early-releases.md"

    def test_a_volume_that_was_left_behind(self):
        m = self.machine("m1")
        m.serve(f"etcd --data-dir {DATA}")
        m.do("etcdctl put k old")
        m.end()
        m.do(f"cp -a {WAL} /var/lib/disk")
        m.serve(f"etcdd --data-dir {DATA} --take-over-etcd-data")
        m.do("etcdctl put k new")
        m.end()
        m.do(f"mv {DATA}/member/member.etcd {DATA}")
        m.do(f"rm {DATA}/member.etcd/wal/* && mount --bind /var/lib/disk {WAL}")
        self.follow(self.below("A volume that an earlier release left behind"), m)
        m.serve(f"etcdd --data-dir {DATA}")
        self.assert_value(m, "k", "new")
        m.do(f"mountpoint {WAL}")


if __name__ == "__main__":
    reader.main(EarlyReleasesPageTest)
