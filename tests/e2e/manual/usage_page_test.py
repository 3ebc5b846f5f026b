#!/usr/bin/env python3
"""The commands of docs/usage.md do what it says."""

from manual import reader


class UsagePageTest(reader.PageTest):
    page = "docs/usage.md"

    def test_from_top_to_bottom(self):
        m = self.machine("m1")
        m.serve("etcdd")
        for heading in "Show usage by prefix", "Limit a prefix", "Limit its history", "API":
            self.follow(self.below(heading), m)


if __name__ == "__main__":
    reader.main(UsagePageTest)
