#!/usr/bin/env python3
"""The commands of docs/troubleshooting.md answer where they are needed: without a majority."""

from manual import machine, reader


class TroubleshootingPageTest(reader.PageTest):
    page = "docs/troubleshooting.md"

    def test_the_last_of_three_members(self):
        first, *others = self.three()
        self.start_services([first, *others])
        for m in others:
            m.do("systemctl stop etcdd")
        self.follow(self.below("Troubleshooting"), first)
        self.follow(self.below("The cluster is slow"), first)
        self.follow(self.below("The disk is full"), first)

    def test_the_database_is_full(self):
        m = self.machine("m1")
        m.serve("etcdd --quota-backend-bytes 16777216")
        put = "head -c 750000 /dev/urandom | base64 | etcdctl put /registry/events/large"
        machine.until("a full database", lambda: "space exceeded" in m.run(put)[1])
        self.follow(self.below("The database is full"), m)


if __name__ == "__main__":
    reader.main(TroubleshootingPageTest)
