#!/usr/bin/env python3
"""The commands of docs/memory.md do what it says."""

import re

from manual import reader


class MemoryPageTest(reader.PageTest):
    page = "docs/memory.md"
    not_run = dict.fromkeys(["echo", "until", "systemctl"], "needs systemd; tests/guests runs it")

    def test_the_page(self):
        m = self.machine("m1")
        log = m.serve("etcdd --memory-limit-bytes 1073741824")
        line, = self.below("Set the memory limit")
        line.text = re.sub(r'"processors":\d+', '"processors":...', line.text)
        self.assert_logged([line], log)
        m.do("etcdctl put k v")
        self.follow(self.below("See what uses the memory"), m)
        self.follow(self.below("Free memory for keys"), m)
        self.assertIn("has been compacted", m.run("etcdctl get k --rev 1")[1])


if __name__ == "__main__":
    reader.main(MemoryPageTest)
