#!/usr/bin/env python3
"""The commands of docs/membership.md do what it says, in its order, on the cluster of `make
cluster`."""

import signal

from manual import machine, reader

THREE = {"etcdd1": "false", "etcdd2": "false", "etcdd3": "false"}
FOUR = {**THREE, "etcdd4": "false"}


class MembershipPageTest(reader.PageTest):
    page = "docs/membership.md"

    def await_members(self, m, wanted):
        """{name: whether it is a learner}"""
        def listed():
            rows = [line.split(", ") for line in m.run("etcdctl member list")[1].splitlines()]
            return {row[2]: row[5] for row in rows if len(row) == 6}
        machine.until(wanted, lambda: listed() == wanted)

    def test_the_page(self):
        m = self.clone()
        m.serve("make cluster")
        m.insist("etcdctl put k v")
        self.follow(self.below("Before you start") + self.below("Add a member"), m)
        self.await_members(m, FOUR)
        remove, delete = self.below("Remove a member")
        self.follow(remove, m)
        machine.until("the end of the removed member", lambda: not m.servers("etcdd4"))
        self.follow(delete, m)
        self.await_members(m, THREE)
        self.follow(self.below("Add a learner and promote it"), m)
        self.await_members(m, FOUR)
        self.follow(self.below("Move the leader"), m)
        update, start = self.below("Change a peer URL")
        self.follow(update, m)
        m.end("etcdd4")
        self.follow(start, m)
        self.assertIn(":52380,", m.do("etcdctl member list"))

        m.end("--name etcdd3", signal.SIGKILL)
        self.assert_value(m, "k", "v")
        self.follow(self.below("Replace a member that is dead or has lost its data"), m)
        self.await_members(m, FOUR)
        self.assert_value(m, "k", "v", "127.0.0.1:32379")

        for number in 2, 3, 4:
            m.end(f"client-urls http://127.0.0.1:{number}2379", signal.SIGKILL)
        look, *recover = self.below("When the majority is lost")
        self.follow(look, m, may_fail=True)
        m.end()
        self.follow(recover, m)
        self.await_members(m, {"etcdd1": "false"})
        self.assert_value(m, "k", "v")

    def test_under_systemd(self):
        m1, m2, m3 = machines = self.three()
        self.start_services(machines)
        m3.do("export ETCDCTL_ENDPOINTS=m1:2379,m2:2379")
        _, _, define_member_id, _ = self.below("Before you start")
        self.follow([define_member_id, *self.below("Replace a member that runs under systemd")], m3)
        self.assert_value(m3, "greeting", "hello", "m3:2379")

        for m in m2, m3:
            m.end(by=signal.SIGKILL)
        self.follow(self.below("Force a cluster under systemd"), m1)
        self.assert_value(m1, "greeting", "hello", "m1:2379")


if __name__ == "__main__":
    reader.main(MembershipPageTest)
