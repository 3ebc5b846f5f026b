#!/usr/bin/env python3
"""The commands of docs/damage.md do what it says, and repairs log what it quotes."""

import json
import re

import damaged_files
import polling
from manual import reader

# With a snapshot, the log cannot rebuild the storage.
SHORT_LOG = "--set ETCD_SNAPSHOT_COUNT=5"
SETTINGS = "--env-file /etc/default/etcdd"


def damage_storage(m):
    m.do("systemctl stop etcdd")
    for file in m.path("/var/lib/etcdd/member/snap").glob("etcdd.db*/CURRENT"):
        file.write_text("damaged")


def damage_log(m):
    m.do("systemctl stop etcdd")
    segment = min(m.path("/var/lib/etcdd/member/wal").glob("*.wal"))
    with open(segment, "r+b") as file:
        file.seek(damaged_files.data_end(segment) // 2)
        file.write(b"damaged!" * 4)


class DamagePageTest(reader.PageTest):
    page = "docs/damage.md"

    def cluster(self, count=3):
        desk, *machines = self.init_cluster(
            f"--backup-url file:///mnt/backups/etcd {SHORT_LOG}", count)
        for number in range(1, 13):
            desk.insist(f"etcdctl put k {number}")
        self.assert_all_data(desk, machines)
        return desk, *machines

    def assert_all_data(self, desk, machines):
        for m in machines:
            for key, value in ("greeting", "hello"), ("k", "12"):
                self.assert_value(desk, key, value, f"https://{m.ip}:2379")

    def test_repairs(self):
        desk, *_, m3 = self.cluster()
        quoted = self.below("Watch a repair")
        for damage, lines in (damage_storage, quoted[:3]), (damage_log, quoted[3:]):
            damage(m3)
            m3.do("systemctl start etcdd")
            self.assert_logged(lines, m3.path("/run/etcdd.log"))
            self.assert_all_data(desk, [m3])

    def test_the_corrupt_alarm(self):
        desk, *_, m3 = self.cluster()
        member_id = int(re.search(r"(\w+), started, m3,", desk.do("etcdctl member list"))[1], 16)
        alarm = json.dumps({"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(member_id)})
        desk.insist("curl -sf --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY "
                    f"https://{m3.ip}:2379/v3/maintenance/alarm -d '{alarm}'")
        polling.until("the alarm",
                      lambda: "corruption_alarm on m3" in desk.run("etcddutl doctor")[1])
        m3.do(f"systemctl stop etcdd && etcddutl set-aside {SETTINGS} && systemctl start etcdd")
        desk.insist("etcdctl member list | grep ', started, m3,.*false'")
        desk.insist("etcdctl alarm disarm")
        desk.insist("etcdctl put after alarm")
        self.assert_all_data(desk, [m3])

    def salvage_and_restore(self, damage, count):
        desk, *machines = self.cluster(count)
        check, = self.below("Check a data directory")
        self.follow(check, desk)
        for m in machines:
            damage(m)
        code, output = desk.run(check.text)
        self.assertNotEqual(code, 0)
        self.assertIn("is damaged", output)
        *salvage, copy, restore = self.below("Salvage the data")
        self.follow(salvage, machines[0])
        self.follow([copy, restore], desk)
        self.assert_all_data(desk, machines)

    def test_salvage_of_a_single_member(self):
        self.salvage_and_restore(damage_storage, count=1)

    def test_salvage_when_all_members_are_corrupt(self):
        self.salvage_and_restore(damage_log, count=3)


if __name__ == "__main__":
    reader.main(DamagePageTest)
