#!/usr/bin/env python3
"""The commands of docs/reference/migration-rules.md take etcd's data to etcdd and back."""

import dataclasses
import re

from manual import reader

_KEY = "/etc/etcd/pki/member.key"


class MigrationRulesPageTest(reader.PageTest):
    page = "docs/reference/migration-rules.md"
    etcd_release = "3.6.4"

    def setUp(self):
        super().setUp()
        self.desk, self.members = self.machine("desk"), self.three()
        for m in self.members:
            # The stand-in for systemd runs both services under one user ID.
            m.do("echo etcd:x:379:379::/:/bin/false >>/etc/passwd && mkdir /var/lib/etcd")
        self.members[0].do("mkdir /var/lib/etcdd")  # as the package does
        self.start_services(self.members, "etcd", "ETCD_DATA_DIR=/var/lib/etcd/default\n")
        self.follow(self.below("Migrate by hand")[1], *self.members)
        self.switch, = self.below("Switch a member")
        self.desk.do("export ETCDCTL_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379")
        self.await_step("3 of 3 members run etcd.")

    def await_step(self, text, options=""):
        """Returns the output of the first check that prints this text."""
        ask = f"etcddutl migrate-cluster --peer-urls http://10.0.0.1:2380 {options}"
        self.desk.insist(f"{ask} >step; grep -F '{text}' step")
        return self.desk.do("cat step")

    def assert_greeting(self, value, members):
        for m in members:
            self.assert_value(self.desk, "greeting", value, f"{m.ip}:2379")

    def test_rolling_and_back_member_by_member(self):
        for _ in self.members:
            self.follow(self.below("Rolling migration"), self.desk)
            name = re.search(r"Next: stop (\w+)", self.await_step("Next: stop"))[1]
            self.follow(self.switch, next(m for m in self.members if m.name == name))
        self.await_step("All members run etcdd")
        ask, *replace, promote = self.below("Roll back by hand")
        for _ in self.members:
            self.follow(ask, self.desk)
            step = self.await_step("member remove", "--back")
            member_id, name = re.search(r"remove (\w+)\s+etcdctl member add (\w+)", step).groups()
            m, = (m for m in self.members if m.name == name)
            for command in replace:
                # A person types too slowly to meet a member that has not applied the last change.
                # Such an etcd drops the next change, and a new etcd that asks it exits.
                self.assert_greeting("hello", set(self.members) - {m})
                text = command.text.replace("m1", name).replace("10.0.0.1", m.ip)
                self.follow(dataclasses.replace(command, text=text.replace("ID", member_id)),
                            self.desk)
                command.used = True
            step = self.await_step("member promote", "--back")
            self.desk.insist(promote.text.replace("ID", re.search(r"promote (\w+)`", step)[1]))
            promote.used = True
            self.assert_greeting("hello", [m])
        self.await_step("All members run etcd. It is done", "--back")

    def test_finished_and_back_with_a_snapshot(self):
        check, = self.below("Rolling migration")
        self.desk.write("switch", self.switch.text)
        self.desk.do(check.text + """ --run 'ssh "root@$MEMBER_NAME" "$(cat switch)"'""")
        self.follow(self.below("Finish by hand"), self.desk)
        self.await_step("All members run etcdd. It is done")
        self.desk.insist("etcdctl put greeting later")
        self.assert_greeting("later", self.members)
        save, export, stop, *restore = self.below("Roll back with a snapshot")
        self.follow([save, export, stop], self.desk)
        self.follow(restore, *self.members)
        self.assert_greeting("later", self.members)
        self.await_step("3 of 3 members run etcd.")

    def test_both_services_read_the_keys(self):
        def read(m, user):
            return m.run(f"setpriv --reuid {user} --regid {user} --init-groups cat {_KEY}")[1]

        for m in self.members:
            m.do("sed -i /^etcd:/d /etc/passwd /etc/group && useradd --system --user-group etcd")
            m.do("install -d -m 755 /etc/etcd && install -d -m 700 -o etcd /etc/etcd/pki")
            m.do(f"echo secret | install -m 600 -o etcd /dev/stdin {_KEY}")
            self.assertIn("Permission denied", read(m, "etcdd"))
        self.follow(self.below("Migrate by hand")[0], *self.members)
        for m in self.members:
            self.assertEqual([read(m, user).strip() for user in ("etcd", "etcdd")], ["secret"] * 2)

    def test_etcd_keeps_running_beside_an_earlier_members_data(self):
        m = self.members[0]
        m.do("mkdir /var/lib/etcdd/member")
        self.assertNotEqual(m.run(self.switch.text)[0], 0)
        m.do("systemctl is-active etcd")

    def test_offline(self):
        def hashes():
            return re.findall(r":2379, (\d+)", self.desk.do("etcdctl endpoint hashkv"))

        self.assert_greeting("hello", self.members)
        before = hashes()
        self.assertEqual(len(before), 3)
        self.follow(self.below("Offline migration"), self.desk)
        self.desk.write("switch", self.switch.text)
        self.desk.do('for m in m1 m2 m3; do ssh root@$m "$(cat switch)" </dev/null & done; wait')
        self.assertEqual(hashes(), before)
        self.await_step("All members run etcdd. It is done")
        self.assert_greeting("hello", self.members)


if __name__ == "__main__":
    reader.main(MigrationRulesPageTest)
