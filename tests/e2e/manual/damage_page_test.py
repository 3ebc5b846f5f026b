#!/usr/bin/env python3
"""The commands of docs/damage.md do what it says, and repairs log what it quotes."""

import damaged_files
from manual import reader

# With a snapshot, the log cannot rebuild the storage.
SHORT_LOG = "ETCD_SNAPSHOT_COUNT=5\n"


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

    def cluster(self):
        """The last of three members; etcdctl there asks the first."""
        *_, last = machines = self.three()
        self.start_services(machines, more=SHORT_LOG)
        last.do("export ETCDCTL_ENDPOINTS=m1:2379")
        last.do("for i in $(seq 12); do etcdctl put k $i; done")
        self.assert_value(last, "k", "12", "m3:2379")
        return last

    def test_repairs(self):
        m = self.cluster()
        quoted = self.below("Watch a repair")
        for damage, lines in (damage_storage, quoted[:3]), (damage_log, quoted[3:]):
            damage(m)
            m.do("systemctl start etcdd")
            self.assert_logged(lines, m.path("/run/etcdd.log"))
            self.assert_value(m, "greeting", "hello", "m3:2379")
        self.follow(self.below("Find out what happened"), m)

    def test_a_single_member(self):
        m = self.machine("m1")
        m.do("systemctl start etcdd && etcdctl put greeting hello")
        stop, check = self.below("Check a data directory")
        self.follow([stop, check], m)
        damage_storage(m)
        code, output = m.run(check.text)
        self.assertNotEqual(code, 0)
        self.assertIn("is damaged", output)
        self.follow(self.below("A single member"), m)
        self.assertIn("/var/lib/saved/member", m.do(f"ls -l /proc/{m.servers()[0]}/fd || true"))
        self.assert_value(m, "greeting", "hello")


if __name__ == "__main__":
    reader.main(DamagePageTest)
