#!/usr/bin/env python3
"""The commands of docs/top.md do what it says."""

from manual import reader


class TopPageTest(reader.PageTest):
    page = "docs/top.md"

    def test_one_member(self):
        m = self.machine("m1")
        m.serve("etcdd")
        self.follow(self.below("Find the source of load") + self.below("JSON output and API"), m)


if __name__ == "__main__":
    reader.main(TopPageTest)
