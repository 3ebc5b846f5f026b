#!/usr/bin/env python3
"""The commands of docs/sites.md: priorities, a standby, a failover and the failback."""

import signal

from manual import reader


class SitesPageTest(reader.PageTest):
    page = "docs/sites.md"

    def four(self):
        machines = [*self.three(), self.machine("m4")]
        make, copy, *settings = self.below("Common settings")
        self.follow([make, copy], machines[0])
        self.follow(settings, *machines)
        for m in machines:
            m.do("export ETCD_HEARTBEAT_INTERVAL=50 ETCD_ELECTION_TIMEOUT=500")
        return machines

    def start_together(self, commands, machines):
        for command, m in zip(commands, machines):
            m.launch(command.text)
            command.used = True
        self.follow([], *machines)

    def test_priorities(self):
        machines = self.four()
        *starts, leads = self.below("Voters in three sites")
        self.start_together(starts, machines)
        self.follow(leads, machines[0])

    def test_a_standby(self):
        *voters, m4 = machines = self.four()
        voter, standby, *looks = self.below("A standby")
        self.start_together([voter, voter, voter, standby], machines)
        m4.insist("etcdctl --endpoints 10.0.0.1:2379 put k v")
        self.follow(looks, m4)
        for m in voters:
            m.end(by=signal.SIGKILL)
        m4.end()
        self.follow(self.below("Fail over"), m4)
        back = self.below("Fail back")
        self.follow(back[:3], *voters)
        m4.end()
        self.follow(back[3:], m4)
        self.assert_value(m4, "k", "v", "10.0.0.1:2379")
        self.assert_value(m4, "site", "b", "10.0.0.1:2379")


if __name__ == "__main__":
    reader.main(SitesPageTest)
