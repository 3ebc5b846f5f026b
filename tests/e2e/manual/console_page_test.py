#!/usr/bin/env python3
"""The commands of docs/console.md do what it says."""

from manual import reader


class ConsolePageTest(reader.PageTest):
    page = "docs/console.md"

    def test_open_it(self):
        m = self.machine("m1")
        serve, tool = self.below("Open the console")
        self.follow(serve, m)
        m.insist("curl -sf http://127.0.0.1:2379/console/")
        m.do(f"{tool.text} >tool.out 2>&1 &")
        m.insist("curl -sf http://127.0.0.1:8080/console/")
        self.assertIsNone(tool.fault(*m.run("cat tool.out"), may_fail=False))
        tool.used = True


if __name__ == "__main__":
    reader.main(ConsolePageTest)
