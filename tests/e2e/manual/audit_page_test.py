#!/usr/bin/env python3
"""The commands of docs/audit.md do what it says."""

from manual import reader


class AuditPageTest(reader.PageTest):
    page = "docs/audit.md"

    def test_a_put_and_the_check(self):
        self.follow(self.below("The audit log") + self.below("Verify the log"), self.machine("m1"))


if __name__ == "__main__":
    reader.main(AuditPageTest)
