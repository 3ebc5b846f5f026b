#!/usr/bin/env python3
"""The commands of docs/operations.md do what it says."""

from manual import machine, reader


class OperationsPageTest(reader.PageTest):
    page = "docs/operations.md"

    def test_a_full_database(self):
        m = self.machine("m1")
        m.serve("etcdd --quota-backend-bytes 16777216")
        put = "head -c 750000 /dev/urandom | base64 | etcdctl put large"
        machine.until("a full database", lambda: "space exceeded" in m.run(put)[1])
        self.follow(self.below("A full database"), m)

    def test_a_healthy_member(self):
        m = self.machine("m1")
        self.follow(self.below("Compact the history automatically"), m)
        m.do("etcdctl put k v")
        for heading in "Disk space", "A client that floods the cluster", "A slow disk":
            self.follow(self.below(heading), m)

    def test_inspect_files(self):
        m = self.machine("m1")
        m.serve("etcdd")
        m.do("etcdctl put k v && etcdctl snapshot save backup.db")
        m.end()
        self.follow(self.below("Inspect a member's files") + self.below("Tab completion"), m)
        self.assertIn("etcddutl", m.do("complete -p etcddutl"))


if __name__ == "__main__":
    reader.main(OperationsPageTest)
