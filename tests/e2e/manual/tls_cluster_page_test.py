#!/usr/bin/env python3
"""The commands of docs/tls-cluster.md, and those that `etcddutl init` prints, lead from nothing to
a cluster that keeps strangers out."""

from manual import page, reader

_CURL = "curl -sf --cacert cluster/admin/ca.crt "
_AS_ADMIN = " --cert cluster/admin/client.crt --key cluster/admin/client.key"


def _install(name):
    return f"scp -r cluster/{name} {name}: && ssh {name} sh {name}/install.sh"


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

    def run_printed_steps(self, command):
        for line in self.desk.do(command).replace("&&\n", "&&").splitlines():
            if line.startswith("  etcd"):  # the cluster may not be ready for it
                self.desk.insist(line)
            elif line.startswith("  "):
                self.desk.do(line)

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

    def cluster_of(self, count):
        machines = self.fresh_machines(count)
        self.run_printed_steps("etcddutl init " + " ".join(f"{m.name}={m.ip}" for m in machines))
        for m in machines:
            m.insist("systemctl is-active etcdd")
        return machines

    def test_a_revocation_outlives_the_directory(self):
        desk, machines = self.desk, self.cluster_of(3)
        desk.do("etcddutl init client app && cp -r cluster old")
        desk.do("faketime -f +1h etcddutl init renew && " + _install("m1"))
        self.assertIn("older copy", desk.do(_install("m1").replace("cluster", "old")))
        before = [m.servers() for m in machines]
        self.run_printed_steps("etcddutl init revoke app")
        desk.do("rm -r cluster")
        self.follow(self.below("Rebuild a lost directory"), desk)
        self.assertEqual([m.servers() for m in machines], before)
        self.assert_refused(desk, _install("m1").replace("cluster", "old"), "revoked clients in")
        desk.do("sed -i /CRL_FILE/d cluster/m1/etcdd.env")
        self.assert_refused(desk, _install("m1"), "revoked clients in")
        ask = _CURL + "https://10.0.0.1:2379/version"
        desk.insist(ask + _AS_ADMIN)
        desk.do(ask + _AS_ADMIN.replace("cluster", "old"))
        self.assert_refused(desk, ask + _AS_ADMIN.replace("cluster/admin", "old/app"))

    def test_a_bad_folder_leaves_the_member_as_it_was(self):
        desk, (m1, m2) = self.desk, self.cluster_of(2)
        m1.do("openssl rand -hex 32 >/etc/etcdd/other")
        installed = "sha256sum /etc/default/etcdd* /etc/etcdd/* /etc/etcdd/.*.env*"
        files, first, second = m1.do(installed), m1.servers(), m2.servers()
        desk.do("cp -r cluster good && etcddutl init m1=10.0.0.1 --dir other")
        for damage, cause in (("sed -i '3i export A=1' etcdd.env", "line 3 (export A)"),
                              ("sed -i '3i A=\"1\" # one' etcdd.env", "line 3 (A)"),
                              ("sed -i '3i A: 1' etcdd.env", "line 3 (A)"),
                              ("cp ../m2/server.key .", "does not match"),
                              ("cp ../m2/server.* .", "is not for 10.0.0.1"),
                              ("cp ../../other/m1/server.* .", "does not trust"),
                              ("sed -i '$d' etcdd.env", "without ETCD_TRUSTED_CA_FILE"),
                              ("sed -i /LISTEN/s/2379/2397/ etcdd.env", "would not listen"),
                              ("echo ETCD_DATA_DIR=/var/lib/x >>etcdd.env", "member's data"),
                              ("truncate -s 99 clients.crl", "no certificate revocation list"),
                              ("cp ../../other/m1/ca.crt .", "none of the CAs"),
                              ("cp ../../other/m1/* .", "directory is lost"),
                              ("faketime -f -3y etcddutl init renew --dir ..", "has expired")):
            desk.do(f"(cd cluster/m1 && {damage})")
            self.assert_refused(desk, _install("m1"), cause)
            self.assertEqual((m1.do(installed), m1.servers()), (files, first))
            desk.do("cp -r good/. cluster")

        for line, seconds, cause in (("ETCD_KEY_FILE=/absent", 60, "exited at its start"),
                                     ("ETCD_PEER_TLS_SECRET_FILE=/etc/etcdd/other", 5, "within 5")):
            desk.do(f"cp -r good/. cluster && sed -i '$a {line}' cluster/*/etcdd.env")
            self.assert_refused(desk, "etcddutl init renew | grep '^  ' | "
                                f"ETCDD_WAIT_SECONDS={seconds} sh", cause)
            self.assertEqual((m1.do(installed), m2.servers()), (files, second))
            desk.insist("etcdctl put greeting hello")

        # Without a quorum, a restart cannot end. That is no reason to undo a setting.
        m1.insist("systemctl is-active etcdd")
        m2.do("systemctl stop etcdd")
        m1.insist("curl -s 127.0.0.1:2381/metrics | grep -x 'etcd_server_has_leader 0'")
        desk.do("cp -r good/. cluster && echo 'A=\"a # b\"' >>cluster/m1/etcdd.env")
        self.assertIn("was not serving", desk.do(_install("m1")))

    def test_the_script_spares_a_voter_that_the_quorum_needs(self):
        desk, (m1, m2, _) = self.desk, self.cluster_of(3)
        m1.do("systemctl stop etcdd")
        desk.insist("ETCDCTL_ENDPOINTS=10.0.0.2:2379 etcdctl put greeting hello")
        before = m2.servers(), m2.do("cat /etc/default/etcdd")
        desk.do("etcddutl init renew && " + _install("m2"))
        desk.do("echo ETCD_LOG_LEVEL=info >>cluster/m2/etcdd.env")
        self.assert_refused(desk, _install("m2"), "the quorum needs m2")
        self.assertEqual((m2.servers(), m2.do("cat /etc/default/etcdd")), before)
        m2.do("ETCDD_ALLOW_DOWNTIME=yes sh m2/install.sh")
        self.assertNotEqual(m2.servers(), before[0])

    def test_a_mistyped_address_is_corrected(self):
        self.fresh_machines(3)
        self.desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.33")
        for name in "m1", "m2":
            self.desk.do(f"scp etcdd_1.deb {name}: && {_install(name)} etcdd_1.deb")
        self.desk.do("etcddutl init remove m3")
        self.run_printed_steps("etcddutl init add m3=10.0.0.3")
        self.desk.insist("etcdctl put greeting hello")

    def test_a_member_does_not_start_without_its_settings(self):
        m, = self.cluster_of(1)
        for damage in "sed -i '$d'", "sed -i '4,$d'", ": >", "rm":
            m.do(f"{damage} /etc/default/etcdd")
            self.assert_refused(m, "systemctl restart etcdd", "is damaged or lacks")
            self.assertEqual(m.servers(), [])
        self.desk.do(_install("m1"))
        self.desk.insist("etcdctl put greeting hello")

    def test_the_printed_steps_with_a_priority_and_a_standby(self):
        _, m2, m3 = self.fresh_machines(3)
        init = "etcddutl init --dir \"Bob's shop\" "
        self.run_printed_steps(
            init + "m1=m1 m2=m2 --priority m2=5 --client-port 3379 --peer-port 3380")
        m2.insist("curl -s 127.0.0.1:2381/metrics | grep -x 'etcd_server_is_leader 1'")
        self.run_printed_steps(init + "add m3=10.0.0.3 --standby m3")
        m3.insist("curl -s 127.0.0.1:2381/metrics | grep ^etcdd_standby_lag_seconds")
        self.desk.insist("etcdctl member list | grep 'm3, https://10.0.0.3:3380, .*, true'")
        self.run_printed_steps(init + "remove m3")
        self.desk.insist("etcdctl member list | wc -l | grep -x 2")

    def test_ipv6_on_machines_where_the_package_has_started_a_cluster_of_one(self):
        machines = [self.machine("m1"), self.machine("m2")]
        for number, m in enumerate([*machines, self.desk], 1):
            if m.run(f"ip address add fd00::{number}/64 dev eth0 nodad")[0] != 0:
                self.skipTest("no IPv6")
        self.desk.do("etcddutl init m1=fd00::1 m2=[fd00::2] && . cluster/admin/etcdctl.env")
        for m in machines:
            m.write("/etc/default/etcdd", page.read("packaging/debian/etcdd.default"))
            m.do("systemctl start etcdd")
            self.desk.do(f"scp -r cluster/{m.name} {m.name}:")
            m.do(f"sh {m.name}/install.sh")
        self.desk.insist("etcdctl member list | grep -c ', started, ' | grep -x 2")

    def test_the_script_refuses_mistakes(self):
        m, = self.fresh_machines(1)
        m.write("etcdd_1.deb", "")
        m.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 --backup-url file:///mnt/etcd")
        install = "sh cluster/m1/install.sh etcdd_1.deb"
        self.assert_refused(m, "sh cluster/m1/install.sh", "the service etcdd is not installed")
        self.assert_refused(m, install + "x", "there is no file")
        self.assert_refused(m, install.replace("m1", "m2"), "does not have the address 10.0.0.2")
        m.do("cp -r cluster/m1 part && rm part/backup.key")
        self.assert_refused(m, "sh part/install.sh etcdd_1.deb", "backup.key is missing")
        # The stand-in for systemctl then sees a running etcd.
        m.do("printf $$ >/run/etcd.pid && echo ready to serve client requests >/run/etcd.log")
        self.assert_refused(m, install, "etcd runs on this machine")
        m.do("rm /run/etcd.pid && etcddutl init m1=10.0.0.1 --dir odd --backup-url file:///a%20b")
        self.assert_refused(m, "sh odd/m1/install.sh etcdd_1.deb", "cannot write to /a b.")
        m.do("etcddutl init m1=10.0.0.1 --dir hidden --backup-url file:///home/backup")
        self.assert_refused(m, "sh hidden/m1/install.sh etcdd_1.deb", "the service's sandbox")
        self.assert_refused(m, install, "cannot write to /mnt/etcd")
        self.assertFalse(m.path("/etc/etcdd").exists())

        m.do("install -d -o etcdd /mnt/etcd")
        m.serve("etcdd")
        self.assert_refused(m, install, "another program listens on port 2379")
        m.end()
        m.do(install + " && systemctl stop etcdd")
        self.assertIn("was stopped, and stays so", m.do(install))
        self.assertEqual(m.servers(), [])
        m.do("echo ETCD_LOG_LEVEL=warn >>/etc/default/etcdd")
        m.do("etcddutl init m1=10.0.0.1 --dir other")
        installed = "sha256sum /etc/default/etcdd /etc/etcdd/*"
        before = m.do(installed)
        self.assert_refused(m, install, "settings that this script did not install")
        self.assert_refused(m, "sh other/m1/install.sh", "overwrites no secret")
        self.assertEqual(m.do(installed), before)


if __name__ == "__main__":
    reader.main(TlsClusterPageTest)
