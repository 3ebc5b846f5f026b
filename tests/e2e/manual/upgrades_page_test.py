#!/usr/bin/env python3
"""The commands of docs/upgrades.md do what it says."""

import released
from manual import machine, reader


class UpgradesPageTest(reader.PageTest):
    page = "docs/upgrades.md"
    not_run = dict.fromkeys(("sha256sum", "diff", "sh -e"), "package_test does it under systemd")

    def test_member_by_member(self):
        machines = self.three()
        for m in machines:
            m.install("etcdd", released.program("6f185a9"))
        self.start_services(machines)
        for m in machines:
            m.write("etcdd_1.deb", "")
            self.follow(self.below("Upgrade a cluster"), m)
            self.follow(self.below("Versions"), m)
            self.assert_value(m, "greeting", "hello", f"{m.ip}:2379")
        self.follow(self.below("The feature level"), m)

    def test_downgrade(self):
        m = self.machine("m1")
        if "version: 3.4." in m.do("etcdctl version"):
            self.skipTest("etcdctl 3.4 has no command `downgrade`")
        m.serve("etcdd")
        machine.until("a version", lambda: 'cluster":"3' in m.do("curl 127.0.0.1:2379/version"))
        self.follow(self.below("Downgrade"), m)


if __name__ == "__main__":
    reader.main(UpgradesPageTest)
