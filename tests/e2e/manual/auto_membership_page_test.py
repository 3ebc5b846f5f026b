#!/usr/bin/env python3
"""The commands of docs/auto-membership.md found, heal and shrink a cluster of three machines."""

import re
import signal

from manual import machine, page, reader


class AutoMembershipPageTest(reader.PageTest):
    page = "docs/auto-membership.md"

    def await_voters(self, through, *names):
        """Returns {name: id}."""
        def rows():
            said = through.run("etcdctl --endpoints 10.0.0.1:2379 member list")[1]
            return [row for line in said.splitlines() if len(row := line.split(", ")) == 6]
        machine.until(names, lambda: sorted((row[2], row[5]) for row in rows())
                      == [(name, "false") for name in names])
        return {row[2]: row[0] for row in rows()}

    def test_the_page(self):
        m1, m2, m3 = machines = self.three()
        *secret, variables, start, ready = self.below("Start three members")
        self.follow(secret, m1)
        self.follow([variables, start], *machines)
        self.follow(ready, m1)
        m1.insist("etcdctl --endpoints 10.0.0.1:2379 put k v")
        before = self.await_voters(m1, "m1", "m2", "m3")

        lose, look = self.below("Replace a member")
        m3.end(by=signal.SIGKILL)
        self.follow([lose, start, look], m3)
        self.assertNotEqual(self.await_voters(m1, "m1", "m2", "m3")["m3"], before["m3"])
        self.assert_value(m3, "k", "v", "10.0.0.3:2379")

        resize, add = self.below("Shrink")
        self.follow(resize, m1)
        self.await_voters(m1, "m1")
        self.follow(self.below("When a member waits"), m3)
        self.follow(add, m1)
        self.await_voters(m1, "m1", "m2")
        self.assert_value(m2, "k", "v", "10.0.0.2:2379")

    def test_the_reasons_are_the_servers(self):
        sources = "".join(path.read_text() for path in (page.ROOT / "server").rglob("*.cc"))
        sources = re.sub(r'"\s+"', "", sources)
        table = page.read(self.page).partition("| the reason has |")[2]
        reasons = re.findall(r"^\| `(.*?)` \|", table, re.MULTILINE)
        self.assertGreater(len(reasons), 10)
        self.assertEqual([reason for reason in reasons if reason not in sources], [])


if __name__ == "__main__":
    reader.main(AutoMembershipPageTest)
