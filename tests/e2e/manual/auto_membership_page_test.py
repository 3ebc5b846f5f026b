#!/usr/bin/env python3
"""The commands of docs/auto-membership.md start, repair, grow and shrink a cluster."""

import re
import secrets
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
        m1, _, m3 = machines = self.three()
        m4 = self.machine("m4")
        secret = secrets.token_hex(32)
        for m in *machines, m4:
            m.write("peer.secret", secret, 0o600)
        *variables, start, ready = self.below("Start three members")
        self.follow([*variables, start], *machines)
        self.follow(ready, m1)
        m1.insist("etcdctl --endpoints 10.0.0.1:2379 put k v")
        before = self.await_voters(m1, "m1", "m2", "m3")
        doctor, = self.below("Enable `auto` in an existing cluster")
        machine.until(doctor.text, lambda: not doctor.fault(*m1.run(doctor.text), may_fail=True))
        doctor.used = True

        lose, *looks = self.below("Replace a member")
        m3.end(by=signal.SIGKILL)
        self.follow([lose, start, *looks], m3)
        self.assertNotEqual(self.await_voters(m1, "m1", "m2", "m3")["m3"], before["m3"])
        self.assert_value(m3, "k", "v", "10.0.0.3:2379")

        *variables, look = self.below("Grow")
        self.follow([*variables, start, look], m4)
        self.follow(self.below("Shrink"), m1)
        self.await_voters(m1, "m1", "m2", "m3")
        self.follow(self.below("When a member waits"), m4)
        self.follow(self.below("Bring a removed member back"), m1)
        self.await_voters(m1, "m1", "m2", "m3", "m4")
        self.assert_value(m4, "k", "v", "10.0.0.4:2379")

    def test_the_reasons_are_the_servers(self):
        sources = "".join(path.read_text() for path in (page.ROOT / "server").rglob("*.cc"))
        sources = re.sub(r'"\s+"', "", sources)
        table = page.read(self.page).partition("| the reason has |")[2]
        reasons = re.findall(r"^\| `(.*?)` \|", table, re.MULTILINE)
        self.assertGreater(len(reasons), 10)
        self.assertEqual([reason for reason in reasons if reason not in sources], [])


if __name__ == "__main__":
    reader.main(AutoMembershipPageTest)
