#!/usr/bin/env python3
"""The commands of docs/memory.md do what it says."""

from manual import reader


class MemoryPageTest(reader.PageTest):
    page = "docs/memory.md"
    not_run = dict.fromkeys(["ssh root@m1 systemctl", "echo", "until", "systemctl"],
                            "needs systemd; tests/guests/service_test.py sets the limits")

    def test_the_page(self):
        desk, m1, *_ = self.init_cluster("--set ETCD_MEMORY_LIMIT_BYTES=1073741824")
        self.assertIn('"memory that this member may use","limit-bytes":1073741824,'
                      '"source":"--memory-limit-bytes"', m1.do("journalctl -u etcdd -n 1000"))
        self.follow(self.below("See what uses the memory"), desk)

        lease = desk.do("etcdctl lease grant 3600").split()[1]
        desk.do(f"etcdctl put leased v --lease {lease}")
        for command in self.below("Free memory for keys"):
            command.text = command.text.replace("ID", lease)
            self.follow(command, desk)
        self.assertEqual(desk.do("etcdctl get leased"), "")


if __name__ == "__main__":
    reader.main(MemoryPageTest)
