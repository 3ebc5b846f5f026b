#!/usr/bin/env python3
"""The commands of docs/console.md do what it says."""

from manual import reader


class ConsolePageTest(reader.PageTest):
    page = "docs/console.md"

    def test_open_it(self):
        self.follow(self.below("Open it"), self.machine("m1"))


if __name__ == "__main__":
    reader.main(ConsolePageTest)
