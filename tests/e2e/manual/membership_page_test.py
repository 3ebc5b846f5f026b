#!/usr/bin/env python3
"""The commands of docs/membership.md replace, add and remove members, and regain a quorum."""

import dataclasses
import signal

from manual import machine, reader


def await_voters(desk, *names):
    """Waits until these are all the members, and none is a learner. Returns {name: ID}."""
    rows = []

    def are_listed():
        lines = desk.run("etcdctl member list")[1].splitlines()
        rows[:] = [row for line in lines if len(row := line.split(", ")) == 6]
        return sorted((row[2], row[5]) for row in rows) == [(name, "false") for name in names]
    machine.until(names, are_listed)
    return {row[2]: row[0] for row in rows}


def with_word(command, printed, own):
    """The command with the reader's own word in place of the page's."""
    command.used = True
    return dataclasses.replace(command, text=command.text.replace(printed, own))


class MembershipPageTest(reader.PageTest):
    page = "docs/membership.md"

    def repeat(self, command, desk):
        """Types the command until it prints what the page shows."""
        machine.until(command.text, lambda: not command.fault(*desk.run(command.text), True))
        command.used = True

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
        m4_id = await_voters(desk, "m1", "m2", "m3", "m4")["m4"]
        move, = self.below("Move the leader")
        self.repeat(with_word(move, "ID", m4_id), desk)

        *prepare, remove, disable, admit = self.below("Remove a member")
        self.follow([*prepare, with_word(remove, "ID", m4_id)], desk)
        await_voters(desk, "m1", "m2", "m3")
        why, = self.below("When a member waits")
        self.repeat(why, desk)
        self.follow(disable, desk)

        m4.do("rm -r /var/lib/etcdd /etc/etcdd /etc/default/etcdd")
        self.follow([admit, *self.below("Add a member")], desk)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.4:2379")

    def test_the_majority_is_lost(self):
        desk, _, *lost = self.init_cluster()
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")
        for m in lost:
            m.end(by=signal.SIGKILL)
        self.follow(self.below("When the majority is lost"), desk)
        await_voters(desk, "m1")
        replace, _ = self.below("Replace a member")
        for m in lost:
            self.follow(with_word(replace, "m3", m.name), desk)
        await_voters(desk, "m1", "m2", "m3")
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.3:2379")

    def test_members_without_auto(self):
        *_, m3 = machines = self.three()
        self.start_services(machines)
        m3.do("export ETCDCTL_ENDPOINTS=m1:2379,m2:2379")
        old_id = await_voters(m3, "m1", "m2", "m3")["m3"]
        m3.do("systemctl stop etcdd && etcddutl set-aside --env-file /etc/default/etcdd")
        m3.insist(f"etcdctl member remove {old_id}")
        m3.insist("etcdctl member add m3 --learner --peer-urls=http://10.0.0.3:2380 >added")
        m3.do("grep ^ETCD_ added >>/etc/default/etcdd && systemctl start etcdd")
        m3.insist(f"etcdctl member promote {m3.do('cat added').split()[1]}")
        self.assert_value(m3, "greeting", "hello", "m3:2379")

        for m in machines:
            m.do("printf 'ETCD_INITIAL_CLUSTER_%s\\n' STATE=auto TOKEN=shop >>/etc/default/etcdd")
            m.do("systemctl restart etcdd")
        self.follow(self.below("Enable `auto`"), m3, may_fail=True)


if __name__ == "__main__":
    reader.main(MembershipPageTest)
