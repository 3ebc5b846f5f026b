#!/usr/bin/env python3
"""The commands of docs/troubleshooting.md answer where they are needed: without a majority."""

from manual import reader


class TroubleshootingPageTest(reader.PageTest):
    page = "docs/troubleshooting.md"

    def test_the_last_of_three_members(self):
        first, *others = self.three()
        self.start_services([first, *others])
        for m in others:
            m.do("systemctl stop etcdd")
        self.follow(self.below("Troubleshooting"), first)
        self.follow(self.below("The cluster is slow"), first)


if __name__ == "__main__":
    reader.main(TroubleshootingPageTest)
