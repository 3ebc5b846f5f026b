#!/usr/bin/env python3
"""With etcd alone, each set-up serves its clients, and the bed's faults and checks work. So a
failure of the other tests of the switch is etcdd's."""

import time

import grpc

import api
import image
from switch_case import SwitchCase


class SwitchBedTest(SwitchCase):
    def serves(self, setup_name, release):
        self.start_etcd(setup_name)
        with self.bed.connect(self.bed.machines[0]) as client:
            self.assertRegex(client.status().version, release)
        with self.bed.connect(self.bed.machines[0], user=None) as stranger:
            self.assertRaises(grpc.RpcError, stranger.get, b"greeting")
        self.assert_reboots_into("etcd")
        self.clients.check()

    def test_debians_package(self):
        self.serves("debian", r"^3\.5\.")

    def test_etcd_3_4(self):
        self.serves("debian-3.4", r"^3\.4\.")

    def test_a_tarball(self):
        self.serves("tarball", r"^3\.6\.")
        self.bed.machines[0].run(f"mountpoint {self.bed.setup.data_dir}")

    def test_a_yaml_file(self):
        self.serves("yaml", r"^3\.7\.")

    def test_a_cluster_of_one_shows_each_fault(self):
        self.serves("single", r"^3\.5\.")
        only, = self.bed.machines

        began = time.monotonic()
        only.cut_link()
        time.sleep(3)
        only.mend_link()
        self.assertGreater(self.clients.longest_gap(began), 2.5)

        command = self.bed.desk.start(f"ssh -q {only.address} 'hostname; sleep 500'")
        self.assertIs(self.bed.machine_named_in(next(iter(command))), only)
        command.send("INT")
        self.assertIn(command.wait(), (130, 255))

        with self.bed.connect(only) as client:
            lease = next(iter(self.clients.sessions.leases.values()))
            client.LeaseRevoke(api.LeaseRevokeRequest(ID=lease), timeout=client.timeout_seconds)
            self.assertRaisesRegex(AssertionError, "has expired", self.clients.check_data)
            client.delete(self.clients.writer.acknowledged()[0].key)
            self.assertRaisesRegex(AssertionError, "writes are lost", self.clients.check_data)


if __name__ == "__main__":
    image.main()
