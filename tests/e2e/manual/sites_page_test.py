#!/usr/bin/env python3
"""The commands of docs/sites.md: priorities, a standby, a failover and the failback."""

import secrets
import signal

from manual import machine, reader


class SitesPageTest(reader.PageTest):
    page = "docs/sites.md"

    def set_up_cluster(self, heading, machines):
        """Follows a section that begins with `etcddutl init`. Returns the workstation."""
        desk = self.machine("desk")
        desk.write("etcdd_1.deb", "")
        init, *looks = self.below(heading)
        self.follow(init, desk)
        for m in machines:
            desk.do(f"scp -r cluster/{m.name} etcdd_1.deb {m.name}:")
            m.do(f"sh {m.name}/install.sh etcdd_1.deb")
        for look in looks:
            machine.until(look.text, lambda look=look: not look.fault(*desk.run(look.text)))
            look.used = True
        return desk

    def test_priorities(self):
        self.set_up_cluster("Voters in three sites", self.three())

    def test_fail_over_and_back(self):
        voters, m4 = self.three(), self.machine("m4")
        desk = self.set_up_cluster("A standby", [*voters, m4])
        desk.insist("etcdctl put k v")
        self.assert_value(desk, "k", "v", "https://10.0.0.4:2379")
        for m in voters:
            m.end(by=signal.SIGKILL)
        self.follow(self.below("Choose among several survivors") + self.below("Fail over"), desk)
        m4.do('test -z "$(find /var/lib/etcdd ! -user etcdd)"')
        self.follow(self.below("Fail back"), desk)
        self.assert_value(desk, "k", "v")
        self.assert_value(desk, "site", "b")

    def test_with_flags(self):
        voters, m4 = self.three(), self.machine("m4")
        *settings, voter, standby, fail_over = self.below("With flags, or in a container")
        secret = secrets.token_hex(32)
        for m in *voters, m4:
            m.write("peer.secret", secret, 0o600)
            self.follow(settings, m)
        m4.launch(standby.text)
        self.follow(voter, *voters)
        m4.await_servers()
        m4.insist("etcdctl --endpoints 10.0.0.4:2379 put k v")
        for m in voters:
            m.end(by=signal.SIGKILL)
        m4.end()
        self.follow([fail_over, standby], m4)
        self.assert_value(m4, "k", "v", "10.0.0.4:2379")


if __name__ == "__main__":
    reader.main(SitesPageTest)
