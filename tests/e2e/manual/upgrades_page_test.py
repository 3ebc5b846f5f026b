#!/usr/bin/env python3
"""The commands of docs/upgrades.md do what it says."""

import released
from manual import machine, reader

_RELEASE_1_2 = "dd0a5ec8"


class UpgradesPageTest(reader.PageTest):
    page = "docs/upgrades.md"
    not_run = dict.fromkeys(("sha256sum", "diff", "sh -e"), "package_test does it under systemd")

    def machine(self, name):
        m = super().machine(name)
        m.install("etcdd", released.program(_RELEASE_1_2))
        m.install("etcddutl", released.program(_RELEASE_1_2, "etcddutl"))
        return m

    def test_from_1_2_with_unchanged_settings(self):
        desk, *machines = self.init_cluster()
        loop, doctor = self.below("Upgrade a cluster")

        def old_members():
            return [m for m in machines if "etcdd Version: 1.2." in m.do("etcdd --version")]

        def upgrades_all():
            self.follow(loop, desk, may_fail=True)  # it stops during an election
            return not old_members()

        desk.do("ssh m3 systemctl stop etcdd")
        self.assertFalse(upgrades_all())
        self.assertEqual(old_members(), machines)
        desk.do("ssh m3 systemctl start etcdd")
        machine.until("the upgrade", upgrades_all)
        self.follow([doctor, *self.below("Versions")], desk)
        self.assertNotIn(" 1.2.0", desk.run(doctor.text)[1])
        for m in machines:
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")


if __name__ == "__main__":
    reader.main(UpgradesPageTest)
