#!/usr/bin/env python3
"""The commands of docs/usage.md do what it says."""

from manual import reader


class UsagePageTest(reader.PageTest):
    page = "docs/usage.md"

    def test_from_top_to_bottom(self):
        m = self.machine("m1")
        m.serve("etcdd")
        for heading in "Show usage by prefix", "Without a running cluster", "Limit a prefix":
            self.follow(self.below(heading), m)
        *fill, put = self.below("Limit its history")
        self.follow(fill, m)
        m.do("""etcdctl compact $(etcdctl get any -w fields | awk '/"Revision"/ {print $3}')""")
        self.follow([put, *self.below("Monitor quotas"), *self.below("API")], m)


if __name__ == "__main__":
    reader.main(UsagePageTest)
