#!/usr/bin/env python3
"""Two commands switch a user's etcd to etcdd, one goes back, and no client notices."""

import time

import image
from switch_case import BACK, FINISH, THERE, SwitchCase

_GAP_SECONDS_MAX = 2


class SwitchTest(SwitchCase):
    def unnoticed(self, command, server):
        primary, began = self.clients.patroni.primary_since(), time.monotonic()
        self.on_desk(command)
        gap = self.clients.longest_gap(began)
        print(f"\n{command}: {time.monotonic() - began:.0f} s, longest gap {gap:.2f} s", flush=True)
        self.assertLessEqual(gap, _GAP_SECONDS_MAX, self.clients.writer.failures[-5:])
        self.assertEqual(self.clients.patroni.primary_since(), primary)
        self.assert_all_run(server)
        self.clients.check()

    def there_back_and_there_again(self, setup_name):
        self.start_etcd(setup_name)
        self.adopt()
        self.unnoticed(THERE, "etcdd")
        self.unnoticed(BACK, "etcd")
        self.assert_reboots_into("etcd")
        self.unnoticed(THERE, "etcdd")
        self.assert_reboots_into("etcdd")
        self.unnoticed(FINISH, "etcdd")

    def with_downtime(self, setup_name):
        self.start_etcd(setup_name)
        self.adopt()
        refused = self.bed.desk.start(THERE)
        self.assertNotEqual(refused.wait(), 0, refused.output)
        self.assertIn("--allow-downtime", refused.output)
        self.assert_all_run("etcd")
        self.on_desk(THERE + " --allow-downtime")
        self.assert_all_run("etcdd")
        self.clients.check()
        self.assert_survives_purge()

    def assert_survives_purge(self):
        for m in self.bed.machines:
            m.run("DEBIAN_FRONTEND=noninteractive apt-get purge -qq etcd-server")
        self.assert_all_run("etcdd")
        self.assert_reboots_into("etcdd")
        self.clients.check()

    def test_debians_package(self):
        self.there_back_and_there_again("debian")
        self.assertNotEqual(self.bed.desk.start(BACK).wait(), 0, "the switch is finished")
        self.assert_survives_purge()

    def test_a_tarball_with_flags_and_its_data_on_a_mount_point(self):
        self.there_back_and_there_again("tarball")

    def test_a_yaml_file(self):
        self.there_back_and_there_again("yaml")

    def test_etcd_3_4_needs_downtime(self):
        self.with_downtime("debian-3.4")

    def test_a_cluster_of_one_needs_downtime(self):
        self.with_downtime("single")


if __name__ == "__main__":
    image.main()
