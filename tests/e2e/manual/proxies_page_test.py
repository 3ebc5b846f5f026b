#!/usr/bin/env python3
"""The commands of docs/reference/proxies.md do what it says."""

from manual import reader


class ProxiesPageTest(reader.PageTest):
    page = "docs/reference/proxies.md"

    def test_both_before_a_cluster(self):
        desk, *_ = self.init_cluster("--san 127.0.0.1")
        self.follow(self.below("The gateway"), desk)
        desk.end()
        self.follow(self.below("The gRPC proxy") + self.below("Health and metrics"), desk)


if __name__ == "__main__":
    reader.main(ProxiesPageTest)
