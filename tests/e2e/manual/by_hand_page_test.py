#!/usr/bin/env python3
"""The commands of docs/reference/by-hand.md, and what a folder's install script refuses."""

import re

from archived import await_archived, listed_on
from manual import reader


def _install(name):
    return f"scp -r cluster/{name} {name}: && ssh {name} sh {name}/install.sh"


class ByHandPageTest(reader.PageTest):
    page = "docs/reference/by-hand.md"
    not_run = dict.fromkeys(("sha256sum", "diff", "sh -e"), "package_test does it under systemd")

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

    def assert_refused(self, m, command, cause=""):
        code, output = m.run(command)
        self.assertNotEqual(code, 0, command)
        self.assertIn(cause, output)

    def install_all(self, machines):
        for m in machines:
            self.follow(self.changed("Install a folder", "m1", m.name), self.desk)
        self.desk.do(". cluster/admin/etcdctl.env")

    def cluster_of(self, count, options=""):
        machines = self.fresh_machines(count)
        self.desk.do(f"etcddutl init {' '.join(f'{m.name}={m.ip}' for m in machines)} {options}")
        self.install_all(machines)
        for m in machines:
            m.insist("systemctl is-active etcdd")
        return machines

    def test_a_restore(self):
        desk, machines = self.desk, self.cluster_of(3, "--backup-url file:///mnt/backups/etcd")
        m1, *others = machines
        desk.insist("etcdctl put greeting hello")
        archive = listed_on(m1, "--env-file /etc/default/etcdd")
        await_archived(archive, 2, exactly=True)
        before = m1.do("date -u +%FT%T.%NZ").strip()
        desk.do("etcdctl put greeting mistake")
        await_archived(archive, 3, exactly=True)
        look, stop, first, _ = self.changed("Restore", "-10m", before)
        self.follow(look, m1)
        self.follow(stop, *machines)
        # As printed, it asks for a time before this cluster existed.
        self.assert_refused(m1, self.below("Restore")[2].text, "nearest moment")
        self.assertEqual(m1.servers(), [])
        code, output = m1.run(first.text)
        self.assertIsNone(first.fault(code, output), output)
        flags = re.search("other members with: (.*)", output)[1]
        self.follow(self.changed("Restore", "FLAGS", flags)[3], others[0])
        # The last machine comes when the archive has a newer timeline.
        await_archived(archive, 2_000_000_000, exactly=True)
        self.follow(self.changed("Restore", "FLAGS", flags)[3], others[1])
        for m in machines:
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def test_an_older_folder(self):
        desk, _ = self.desk, self.cluster_of(1)
        older = _install("m1").replace("cluster", "old")
        desk.do("etcddutl init client app && cp -r cluster old")
        desk.do("faketime -f +1h etcddutl init renew && " + _install("m1"))
        self.assertIn("older copy", desk.do(older))
        desk.do("etcddutl init revoke app && " + _install("m1"))
        self.assert_refused(desk, older, "revoked clients in")
        desk.do("sed -i /CRL_FILE/d cluster/m1/etcdd.env")
        self.assert_refused(desk, _install("m1"), "revoked clients in")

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
            self.assert_refused(desk, f"ETCDD_WAIT_SECONDS={seconds} sh -c '{_install('m1')}'",
                                cause)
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
        m1, m2, m3 = self.fresh_machines(3)
        self.desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.33")
        self.install_all([m1, m2])
        self.desk.do("etcddutl init remove m3 && etcddutl init add m3=10.0.0.3")
        self.install_all([m3, m1, m2])
        self.desk.insist("etcdctl put greeting hello")

    def test_a_member_does_not_start_without_its_settings(self):
        m, = self.cluster_of(1)
        for damage in "sed -i '$d'", "sed -i '4,$d'", ": >", "rm":
            m.do(f"{damage} /etc/default/etcdd")
            self.assert_refused(m, "systemctl restart etcdd", "is damaged or lacks")
            self.assertEqual(m.servers(), [])
        self.desk.do(_install("m1"))
        self.desk.insist("etcdctl put greeting hello")

    def test_the_script_refuses_mistakes(self):
        m, = self.fresh_machines(1)
        m.do("touch etcdd_1.deb && mkdir /mnt/share")
        m.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 --backup-url file:///mnt/share/etcd")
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
        self.assert_refused(m, install, "cannot write to /mnt/share/etcd")
        m.do("test ! -e /etc/etcdd && test ! -e /mnt/share/etcd")

        m.do("mount -n -t tmpfs share /mnt/share")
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

    def test_members_without_auto(self):
        *_, m3 = machines = self.three()
        self.start_services(machines)
        m3.do("export ETCDCTL_ENDPOINTS=m1:2379,m2:2379")
        old_id = re.search(r"(\w+), started, m3,", m3.do("etcdctl member list"))[1]
        m3.do("systemctl stop etcdd && etcddutl set-aside --env-file /etc/default/etcdd")
        m3.insist(f"etcdctl member remove {old_id}")
        m3.insist("etcdctl member add m3 --learner --peer-urls=http://10.0.0.3:2380 >added")
        m3.do("grep ^ETCD_ added >>/etc/default/etcdd && systemctl start etcdd")
        m3.insist(f"etcdctl member promote {m3.do('cat added').split()[1]}")
        self.assert_value(m3, "greeting", "hello", "m3:2379")

        for m in machines:
            m.do("printf 'ETCD_INITIAL_CLUSTER_%s\\n' STATE=auto TOKEN=shop >>/etc/default/etcdd")
            m.do("systemctl restart etcdd")
        self.follow(self.below("Enable `auto`"), m3, may_fail=True)

    def restart_with(self, settings, machines):
        """Each machine takes its own address, except in the list of members."""
        for m in machines:
            own = re.sub(r"(?<!m1=https:)//10\.0\.0\.1", f"//{m.ip}", self.content(settings))
            m.write("more.env", own)
            m.do("cat more.env >>/etc/default/etcdd && systemctl restart etcdd")

    def test_move_to_a_peer_secret(self):
        desk, machines = self.desk, self.three()
        self.start_services(machines)
        desk.do("export ETCDCTL_ENDPOINTS=10.0.0.1:2379")
        heading = "Move a running cluster to a peer secret"
        generate, _, both, _, only_tls = self.below(heading)
        self.follow(generate, desk)
        for m in machines:
            self.follow(self.changed(heading, "m1", m.name)[1], desk)
        self.restart_with(both, machines)
        for m in machines:
            desk.insist("etcdctl endpoint health --cluster")
            member_id = re.search(rf"(\w+), started, {m.name},", desk.do("etcdctl member list"))[1]
            own = f"{member_id} --peer-urls https://{m.ip}"
            self.follow(self.changed(heading, "ID --peer-urls https://10.0.0.1", own)[3], desk)
        self.restart_with(only_tls, machines)
        for m in machines:
            self.assert_value(desk, "greeting", "hello", f"{m.ip}:2379")
            for scheme in "http", "https":
                self.assertNotEqual(m.run(f"curl -skf {scheme}://{m.ip}:2380/version")[0], 0)


if __name__ == "__main__":
    reader.main(ByHandPageTest)
