"""What the tests of the switch from etcd to etcdd share."""

import unittest
import uuid

import evidence
import switch_bed
import switch_clients
from switch_setups import SETUPS

THERE = f"etcddutl cluster apply --yes --package {switch_bed.PACKAGE}"
BACK = "etcddutl cluster apply --yes --back"
FINISH = "etcddutl cluster apply --yes --finish"


class SwitchCase(unittest.TestCase):
    def start_machines(self, setup_name):
        self.bed = switch_bed.Bed("etcdd-test-" + uuid.uuid4().hex[:8], SETUPS[setup_name])
        self.addCleanup(self.bed.down)
        self.bed.up()
        for m in self.bed.machines:
            evidence.note(lambda m=m: f"{m.name}:\n{m.journal()}")

    def start_etcd(self, setup_name):
        """Brings up the machines, and starts the clients."""
        self.start_machines(setup_name)
        self.clients = self.enterContext(switch_clients.Clients(self.bed))

    def adopt(self):
        """Checks that the command changes nothing on the machines."""
        def states():
            return [m.run("find /etc /usr/local /opt -printf '%p %m %u %g %l\\n' | sort\n"
                          "find /etc /usr/local /opt -type f -exec cksum {} + | sort\n"
                          "dpkg-query --show\n"
                          "systemctl show --property MainPID etcd").splitlines()
                    for m in self.bed.machines]

        self.bed.install_tools()
        before = states()
        self.on_desk(self.bed.adopt_command())
        self.assertEqual(states(), before)

    def on_desk(self, text):
        command = self.bed.desk.start(text)
        self.assertEqual(command.wait(), 0, f"{text}\n{command.output}")
        evidence.note(f"{text}\n{command.output}")

    def refused(self, text, cause):
        command = self.bed.desk.start(text)
        self.assertNotEqual(command.wait(), 0, f"{text}\n{command.output}")
        self.assertIn(cause, command.output)

    def assert_all_run(self, server):
        """The other server neither runs nor tries to."""
        self.bed.await_serving()
        for m in self.bed.machines:
            self.assertEqual(m.servers(), [server], m.name)
            self.assertEqual(
                m.run("systemctl list-units --no-legend --state failed,activating 'etcd*'"), "")
        with self.bed.connect(self.bed.machines[0]) as client:
            listed = client.MemberList(b"", timeout=client.timeout_seconds).members
        self.assertEqual(sorted((each.name, each.isLearner) for each in listed),
                         [(m.name, False) for m in self.bed.machines])

    def assert_reboots_into(self, server):
        for m in self.bed.machines:
            m.reboot()
            self.bed.await_serving()
        self.assert_all_run(server)
        self.clients.check_data()
