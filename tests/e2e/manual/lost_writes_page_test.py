#!/usr/bin/env python3
"""The commands of docs/lost-writes.md do what it says."""

from manual import machine, reader

URL = "file:///mnt/backups/etcd"


class LostWritesPageTest(reader.PageTest):
    page = "docs/lost-writes.md"

    def test_the_page(self):
        m = self.machine("m1")

        def await_archive(revision):
            machine.until(f"the archive has revision {revision}", lambda: (
                f"to revision {revision} (2" in m.run(f"etcddutl backup list {URL}")[1]))
        m.do("mkdir backups && mount -n --bind backups /mnt")
        m.serve(f"etcdd --backup-url {URL} --data-dir m1.old")
        await_archive(1)
        m.do("etcdctl put /stock 9 && etcdctl put /orders/17 paid && etcdctl put /stock 8")
        await_archive(4)
        m.end()
        m.do(f"etcddutl backup restore {URL} --revision 2 --data-dir default.etcd")
        m.serve(f"etcdd --backup-url {URL}")
        m.do("etcdctl put /stock 5")
        await_archive(2000000001)
        for heading in ("List them", "Read an old member's disk", "Put them back",
                        "Accept the loss of the rest"):
            self.follow(self.below(heading), m)
        self.assert_value(m, "/orders/17", "paid")
        self.assert_value(m, "/stock", "5")


if __name__ == "__main__":
    reader.main(LostWritesPageTest)
