#!/usr/bin/env python3
"""The commands of docs/console.md do what it says."""

from manual import reader


class ConsolePageTest(reader.PageTest):
    page = "docs/console.md"

    def test_the_tool_serves_it(self):
        m = self.machine("m1")
        m.serve("etcdd")
        for tool in self.below("Open the console") + self.below("Allow changes"):
            m.do(f"{tool.text} >tool.out 2>&1 &")
            m.insist("curl -sf http://127.0.0.1:8080/console/")
            self.assertIsNone(tool.fault(*m.run("cat tool.out"), may_fail=False))
            tool.used = True
            m.run("kill $! && wait $!")

    def test_a_member_serves_it(self):
        m = self.machine("m1")
        self.follow(self.below("Let a member serve the console"), m)
        m.insist("curl -sf http://127.0.0.1:2379/console/")


if __name__ == "__main__":
    reader.main(ConsolePageTest)
