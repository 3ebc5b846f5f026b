#!/usr/bin/env python3
"""The commands of docs/migration.md take etcd's data to etcdd and back."""

import re

import member
from manual import machine, reader


class MigrationPageTest(reader.PageTest):
    page = "docs/migration.md"
    etcd_release = "3.6.4"

    def start_etcd(self, machines):
        for m in machines:
            flags = " ".join(f"--{flag} {value}" for flag, value in reader.flags(m).items())
            m.launch(f"etcd --data-dir {m.name}.etcd {flags}")
        for m in machines:
            m.await_servers()
        m.insist("etcdctl --endpoints m1:2379 put greeting hello")

    def await_step(self, m, text, options=""):
        ask = f"etcddutl migrate-cluster --peer-urls http://{m.ip}:2380 {options}"
        machine.until(text, lambda: text in m.run(ask)[1])

    def test_live_there_and_back(self):
        machines = self.three()
        self.start_etcd(machines)
        ask, *change = self.below("Rolling migration")
        self.follow(ask, machines[0])
        # One member stays with etcd, to save time: test_in_one_go changes all.
        for changed, m in enumerate(machines[:2], 1):
            m.end()
            self.follow(change, m)
            self.await_step(m, f"{3 - changed} of 3 members run etcd.")
        ask, *replace = self.below("Roll back to etcd")
        for m in machines[:2]:
            self.follow(ask, m)
            m.end()
            others = [f"{other.ip}:2379" for other in machines if other is not m]
            for command in replace:
                # A person types too slowly to meet a member that has not applied the last change.
                # Such an etcd drops the next change, and a new etcd that asks it exits.
                for endpoint in others:
                    self.assert_value(m, "greeting", "hello", endpoint)
                self.follow(command, m)
            self.assert_value(m, "greeting", "hello")
        self.await_step(m, "All members run etcd. It is done", "--back")

    def test_in_one_go(self):
        machines = self.three()
        self.start_services(machines, "etcd")
        script, = self.below("Under systemd")
        for m in machines:
            m.write("switch-to-etcdd", self.content(script), 0o755)
        machines[0].do("mkdir /var/lib/etcdd")  # as the package does
        desk = self.machine("desk")
        self.await_step(machines[0], "3 of 3 members run etcd.")
        self.follow(self.below("Migrate all members with one command"), desk)
        self.follow(self.below("Finish the migration"), desk)
        self.await_step(machines[0], "All members run etcdd. It is done")
        self.assert_value(desk, "greeting", "hello", "m1:2379")

    def test_one_member_there_and_back(self):
        m = self.machine("m1")
        m.serve("etcd")
        m.do("etcdctl put greeting hello")
        before, start, after = self.below("Offline migration")
        convert, = self.below("Leave etcd's directory untouched")
        self.follow(before, m)
        old_hash = re.search(r", \d+", m.do(before.text))[0]
        m.end()
        self.follow([convert, start, after], m)
        self.assertIn(old_hash, m.do(after.text))
        m.do("etcdctl put greeting later")
        save, *restore = self.below("Roll back with a snapshot")
        self.follow(save, m)
        for commands, value in ((restore, "later"),
                                (self.below("Roll back to etcd's old files"), "hello")):
            m.end()
            self.follow(commands, m)
            self.assert_value(m, "greeting", value)
        m.end()
        m.serve("etcdd --data-dir new.etcd")
        self.assert_value(m, "greeting", "hello")

    def test_beside_etcd_3_4(self):
        machines, fourth = self.three(), self.machine("m4")
        if "Version: 3.4.23" not in fourth.run("/usr/bin/etcd --version")[1]:
            self.skipTest("Debian 12's etcd is not installed")
        for m in machines:
            m.install("etcd", member.installed("etcd"))
        self.start_etcd(machines)
        self.follow(self.below("Join a cluster of etcd 3.4"), fourth)


if __name__ == "__main__":
    reader.main(MigrationPageTest)
