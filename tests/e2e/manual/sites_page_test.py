#!/usr/bin/env python3
"""The commands of docs/sites.md: priorities, a standby, a failover and the failback."""

import signal

import polling
from manual import page, reader


def linked(path, heading, example):
    """The commands of a section that the page links to, with m4 in place of its example."""
    text = page.read(path).replace(example, "m4")
    commands = [command for command in page.parse(text) if command.heading == heading]
    assert commands, f"{path} has no commands below '{heading}'"
    return commands


class SitesPageTest(reader.PageTest):
    page = "docs/sites.md"

    def await_standby(self, desk):
        desk.insist("etcdctl member list | grep ', started, m4, .*, true$'")
        desk.insist("ssh m4 curl -sf 127.0.0.1:2381/readyz")

    def test_priorities(self):
        desk, m1, *_ = self.init_cluster()
        self.follow(self.below("Voters in three sites"), desk)
        m1.insist("curl -s 127.0.0.1:2381/metrics | grep -x 'etcd_server_is_leader 1'")

    def test_fail_over_and_back(self):
        desk, *voters = self.init_cluster()
        m4 = self.machine("m4")
        *add, lag = self.below("A standby")
        self.follow(add, desk)
        self.await_standby(desk)
        polling.until(lag.text, lambda: not lag.fault(*desk.run(lag.text)))
        lag.used = True
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.4:2379")

        for m in voters:
            m.end(by=signal.SIGKILL)
        self.follow(linked("docs/membership.md", "When the majority is lost", "m1"), desk)
        self.follow(self.below("Fail over"), desk)
        m4.do('test -z "$(find /var/lib/etcdd ! -user etcdd)"')

        for m in voters:
            set_aside, *start = self.changed("Fail back", "m1", m.name)
            self.follow(set_aside, desk)
        self.follow(start, desk)
        self.assertRegex(desk.do("etcddutl cluster apply"),
                         "m4 is a standby, but votes.*\nAll other steps are done")
        self.follow(linked("docs/membership.md", "Replace a member", "m3"), desk)
        self.await_standby(desk)
        self.assert_value(desk, "greeting", "hello")
        self.assert_value(desk, "site", "b")
        desk.insist("etcddutl cluster status")


if __name__ == "__main__":
    reader.main(SitesPageTest)
