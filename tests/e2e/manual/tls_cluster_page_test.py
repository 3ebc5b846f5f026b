#!/usr/bin/env python3
"""The commands of docs/tls-cluster.md, and those that `etcddutl init` prints, lead from nothing to
a cluster that keeps strangers out."""

import re

from manual import page, reader

_CURL = "curl -sf --cacert cluster/admin/ca.crt "
_AS_ADMIN = " --cert cluster/admin/client.crt --key cluster/admin/client.key"


class TlsClusterPageTest(reader.PageTest):
    page = "docs/tls-cluster.md"

    def setUp(self):
        super().setUp()
        self.mount_share()
        self.desk = self.machine("desk")
        self.desk.write("etcdd_1.deb", "")

    def fresh_machines(self, count):
        """They do not have the user etcdd yet."""
        machines = [self.machine(f"m{number + 1}") for number in range(count)]
        for m in machines:
            m.do("sed -i /^etcdd:/d /etc/passwd /etc/group")
        return machines

    def run_printed_step(self, command):
        step, = re.findall(r"(?m)^  (.*)", self.desk.do(command))
        self.assertNotIn("--yes", step)
        return self.desk.do(step)

    def assert_refused(self, m, command, cause=""):
        code, output = m.run(command)
        self.assertNotEqual(code, 0, command)
        self.assertIn(cause, output)

    def test_the_page(self):
        desk, machines = self.desk, self.fresh_machines(3)
        for heading in "1. Write the settings", "2. Start the members", "3. Use it":
            self.follow(self.below(heading), desk)

        client = _CURL + "https://10.0.0.1:2379/version"
        peer = _CURL + "--insecure https://10.0.0.1:2380/version"
        as_member = " --cert cluster/m2/server.crt --key cluster/m2/server.key"
        desk.do(client + _AS_ADMIN)
        for command in client, client + as_member, peer, peer + _AS_ADMIN:
            self.assert_refused(desk, command)
        machines[0].insist("curl -sf 127.0.0.1:2381/readyz")
        machines[0].do("etcddutl backup list --env-file /etc/default/etcdd")
        modes = machines[0].do("stat -c '%a %U %G' /etc/etcdd/* /etc/default/etcdd")
        self.assertEqual(set(modes.splitlines()), {"640 root etcdd"})

        desk.do("sed -i '$a ETCD_QUOTA_BACKEND_BYTES=8589934592' cluster/*/etcdd.env")
        self.follow(self.below("Change the settings"), desk)
        for m in machines:
            self.assertRegex(m.do("journalctl -u etcdd -n 1000"),
                             'starting an etcd server.*"quota-backend-bytes":8589934592')
        self.assert_value(desk, "greeting", "hello")

    def test_a_revocation_outlives_the_directory(self):
        desk, machines = self.desk, self.fresh_machines(3)
        self.run_printed_step("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3")
        desk.do("etcddutl init client app && etcddutl init client web && cp -r cluster old")
        before = [m.servers() for m in machines]
        self.run_printed_step("etcddutl init revoke app")
        desk.do("rm -r cluster")
        for m in machines:
            self.follow(self.changed("Rebuild a lost directory", "m1", m.name)[:3], desk)
        self.follow(self.below("Rebuild a lost directory")[3:], desk)
        self.assertEqual([m.servers() for m in machines], before)
        desk.do("etcddutl init revoke web")  # only the machines have known it
        desk.do("sed -i /CRL_FILE/d cluster/m1/etcdd.env")
        self.assert_refused(desk, "etcddutl cluster apply", "revoked clients in")
        ask = _CURL + "https://10.0.0.1:2379/version"
        desk.insist(ask + _AS_ADMIN)
        desk.do(ask + _AS_ADMIN.replace("cluster", "old"))
        self.assert_refused(desk, ask + _AS_ADMIN.replace("cluster/admin", "old/app"))

    def test_a_mistyped_address_is_corrected(self):
        self.fresh_machines(3)
        self.desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.33")
        self.assert_refused(self.desk, "etcddutl cluster apply --package *.deb", "cannot reach m3")
        self.desk.do("etcddutl init remove m3")
        self.run_printed_step("etcddutl init add m3=10.0.0.3")
        self.desk.insist("etcddutl cluster status")

    def test_the_printed_steps_with_a_priority_and_a_standby(self):
        desk, (_, m2, m3) = self.desk, self.fresh_machines(3)
        init = "etcddutl init --dir \"Bob's shop\" "
        self.run_printed_step(
            init + "m1=m1 m2=m2 --priority m2=5 --client-port 3379 --peer-port 3380")
        desk.do(". Bob*/admin/etcdctl.env")
        m2.insist("curl -s 127.0.0.1:2381/metrics | grep -x 'etcd_server_is_leader 1'")
        # The two voters restart for the new list of members.
        step = f"eval \"$({init}{{}} </dev/null | grep '^  ') --allow-downtime\" </dev/null"
        desk.do(step.format("add m3=10.0.0.3 --standby m3"))
        m3.insist("curl -s 127.0.0.1:2381/metrics | grep ^etcdd_standby_lag_seconds")
        desk.insist("etcdctl member list | grep 'm3, https://10.0.0.3:3380, .*, true'")
        desk.do(step.format("remove m3"))
        desk.insist("etcdctl member list | wc -l | grep -x 2")

    def test_ipv6_on_machines_where_the_package_has_started_a_cluster_of_one(self):
        machines = [self.machine("m1"), self.machine("m2")]
        for number, m in enumerate([*machines, self.desk], 1):
            if m.run(f"ip address add fd00::{number}/64 dev eth0 nodad")[0] != 0:
                self.skipTest("no IPv6")
        self.desk.do("etcddutl init m1=fd00::1 m2=[fd00::2] && . cluster/admin/etcdctl.env")
        for m in machines:
            m.write("/etc/default/etcdd", page.read("packaging/debian/etcdd.default"))
            m.do("systemctl start etcdd")
        self.desk.do("etcddutl cluster apply --ssh-host m1=m1 --ssh-host fd00::2=m2")
        self.desk.insist("etcdctl member list | grep -c ', started, ' | grep -x 2")


if __name__ == "__main__":
    reader.main(TlsClusterPageTest)
