#!/usr/bin/env python3
"""The commands of docs/migration.md, on machines with Debian's etcd and the real systemd."""

import uuid

import image
import switch_bed
from manual import page
from switch_case import SwitchCase
from switch_setups import SETUPS

_RULES = "docs/reference/migration-rules.md"


class MigrationPageTest(SwitchCase):
    page = "docs/migration.md"

    def setUp(self):
        self.bed = switch_bed.Bed("etcdd-test-" + uuid.uuid4().hex[:8], SETUPS["debian"])
        self.addCleanup(self.bed.down)
        self.bed.up()
        self.bed.install_tools()
        self.bed.desk.run(f"mv {switch_bed.PACKAGE} etcdd_1.deb")

    def adapted(self, text):
        """With the bed's addresses, TLS and version of etcd, and the answer to the question."""
        for number, m in enumerate(self.bed.machines, 1):
            text = text.replace(f"10.0.0.{number}", m.address)
        text = text.replace("in m1 m2 m3", "in " + " ".join(m.address for m in self.bed.machines))
        text = text.replace("http://", "https://").replace("version 3.6", "version 3.5")
        return text.replace("cluster apply", "cluster apply --yes")

    def follow(self, command, shell=""):
        typed = self.bed.desk.start(shell + self.adapted(command.text))
        self.assertIsNone(command.fault(typed.wait(), typed.output), typed.output)

    def roll_back_with_a_snapshot(self):
        *on_desk, _, restore, unblock, start = (
            command for command in page.parse(page.read(_RULES))
            if command.heading == "Roll back with a snapshot")
        for command in on_desk:
            self.follow(command, ". cluster/admin/etcdctl.env && ")
        for m in self.bed.machines:
            m.run(f"cd && name={m.name} ip={m.address}\n" + self.adapted(
                "\n".join(command.text for command in (restore, unblock, start))))

    def test_there_back_finished_and_back_with_a_snapshot(self):
        adopt, there, back, finish = page.parse(page.read(self.page))
        # The members ask for no client certificate, so they name no CA. The login is a variable.
        adopt.text += " --cacert pki/ca.crt"
        for command, server in ((adopt, "etcd"), (there, "etcdd"), (back, "etcd"),
                                (there, "etcdd"), (finish, "etcdd")):
            self.follow(command)
            self.assert_all_run(server)
        with self.bed.connect(self.bed.machines[0]) as client:
            client.put(b"greeting", b"later")
        self.roll_back_with_a_snapshot()
        self.assert_all_run("etcd")
        self.assertEqual(self.bed.desk.run(
            ". cluster/admin/etcdctl.env && etcdctl get --print-value-only greeting"), "later")


if __name__ == "__main__":
    image.main()
