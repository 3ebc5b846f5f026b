#!/usr/bin/env python3
"""The commands of docs/reference/proxies.md do what it says."""

from manual import reader


class ProxiesPageTest(reader.PageTest):
    page = "docs/reference/proxies.md"

    def test_both_before_a_cluster(self):
        self.start_services(self.three())
        desk = self.machine("desk")
        for heading in "The gateway", "The gRPC proxy":
            self.follow(self.below(heading), desk)
            desk.end()

    def test_before_a_cluster_with_tls(self):
        desk = self.machine("desk")
        desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 && touch etcdd.deb")
        for m in self.three():
            desk.do(f"scp -r cluster/{m.name} etcdd.deb {m.name}:")
            m.do(f"sh {m.name}/install.sh etcdd.deb")
        desk.insist("(. cluster/admin/etcdctl.env && etcdctl put greeting hello)")
        self.follow(self.below("TLS") + self.below("Health and metrics"), desk)
        self.assert_value(desk, "greeting", "hello", "127.0.0.1:23790")


if __name__ == "__main__":
    reader.main(ProxiesPageTest)
