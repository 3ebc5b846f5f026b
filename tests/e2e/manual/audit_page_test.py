#!/usr/bin/env python3
"""The commands of docs/audit.md do what it says."""

from manual import reader


class AuditPageTest(reader.PageTest):
    page = "docs/audit.md"

    def test_from_top_to_bottom(self):
        self.follow(self.commands, self.machine("m1"))


if __name__ == "__main__":
    reader.main(AuditPageTest)
