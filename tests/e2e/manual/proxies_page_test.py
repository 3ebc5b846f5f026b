#!/usr/bin/env python3
"""The commands of docs/proxies.md do what it says."""

from manual import reader


class ProxiesPageTest(reader.PageTest):
    page = "docs/proxies.md"

    def test_both_before_a_cluster(self):
        self.start_services(self.three())
        desk = self.machine("desk")
        for heading in "The gateway", "The gRPC proxy":
            self.follow(self.below(heading), desk)
            desk.end()


if __name__ == "__main__":
    reader.main(ProxiesPageTest)
