#!/usr/bin/env python3
"""The commands of docs/membership.md replace, add and remove members, and regain a quorum."""

import signal

import polling
from manual import reader


def await_voters(desk, *names):
    """Waits until these are all the members, and none is a learner. Returns {name: ID}."""
    rows = []

    def are_listed():
        lines = desk.run("etcdctl member list")[1].splitlines()
        rows[:] = [row for line in lines if len(row := line.split(", ")) == 6]
        return sorted((row[2], row[5]) for row in rows) == [(name, "false") for name in names]
    polling.until(names, are_listed)
    return {row[2]: row[0] for row in rows}


class MembershipPageTest(reader.PageTest):
    page = "docs/membership.md"

    def test_replace_add_and_remove(self):
        desk, *_ = self.init_cluster()
        before = await_voters(desk, "m1", "m2", "m3")
        self.follow(self.below("Replace a member"), desk)
        self.assertNotEqual(await_voters(desk, "m1", "m2", "m3")["m3"], before["m3"])
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.3:2379")

        m4 = self.machine("m4")
        self.follow(self.below("Add a member"), desk)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.4:2379")
        desk.do(". cluster/admin/etcdctl.env")
        desk.insist(f"etcdctl move-leader {await_voters(desk, 'm1', 'm2', 'm3', 'm4')['m4']}")

        self.follow(self.below("Remove a member"), desk)
        await_voters(desk, "m1", "m2", "m3")
        m4.do("test ! -e /etc/etcdd && ls /var/lib/etcdd/*/wal/*.wal")
        self.follow(self.below("Add a member"), desk)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.4:2379")

    def test_the_majority_is_lost(self):
        desk, _, *lost = self.init_cluster()
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")
        for m in lost:
            m.end(by=signal.SIGKILL)
        self.follow(self.below("When the majority is lost"), desk)
        await_voters(desk, "m1")
        for m in lost:
            set_aside, apply = self.changed("Replace a member", "m3", m.name)
            self.follow(set_aside, desk)
        self.follow(apply, desk)
        await_voters(desk, "m1", "m2", "m3")
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.3:2379")

    def test_all_addresses_change(self):
        desk, *members = self.init_cluster()
        for m in members:
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")
        for m in members:
            m.renumber(f"10.0.0.1{m.name[1]}")
        for step in self.below("Change a member's address"):
            for m in members:
                desk.do(step.text.replace("m1", m.name).replace("10.0.0.11", m.ip))
            step.used = True
        self.follow(self.below("When the majority is lost"), desk)
        desk.do(". cluster/admin/etcdctl.env")
        for m in members[1:]:
            set_aside, apply = self.changed("Replace a member", "m3", m.name)
            self.follow(set_aside, desk)
        self.follow(apply, desk)
        await_voters(desk, "m1", "m2", "m3")
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.13:2379")
        desk.insist("etcddutl doctor")

    def test_a_member_waits(self):
        desk, _ = self.machine("desk"), self.machine("m1")
        desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 && touch a.deb && "
                "scp -r cluster/m1 a.deb m1: && ssh m1 sh m1/install.sh a.deb")
        why, = self.below("When a member waits")
        polling.until(why.text, lambda: not why.fault(*desk.run(why.text)))
        why.used = True


if __name__ == "__main__":
    reader.main(MembershipPageTest)
