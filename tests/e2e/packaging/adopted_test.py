#!/usr/bin/env python3
"""`cluster adopt` and `cluster apply` away from the straight road, and the guide afterwards."""

import tempfile

import image
import polling
import switch_bed
from switch_case import BACK, FINISH, THERE, SwitchCase

_APPLY = "etcddutl cluster apply --yes"
# sshd has that port.
_BUSY_PORT = "echo ETCD_LISTEN_CLIENT_HTTP_URLS=http://127.0.0.1:22 | tee -a "
_FREE_PORT = "sed -i /CLIENT_HTTP_URLS/d cluster/m*/etcdd.env"
_ETCDCTL = ". cluster/admin/etcdctl.env && etcdctl "


class AdoptedTest(SwitchCase):
    def start_and_adopt(self, setup_name, flags=""):
        self.start_machines(setup_name)
        self.bed.install_tools()
        self.on_desk(self.bed.adopt_command() + flags)
        self.on_desk(_ETCDCTL + "put greeting hello")

    def assert_has_greeting(self):
        self.on_desk(_ETCDCTL + "get greeting | grep -x hello")

    def test_refusals_and_a_member_that_does_not_convert(self):
        self.start_machines("debian")
        self.bed.install_tools()
        adopt, m2 = self.bed.adopt_command(), self.bed.machines[1]
        self.refused("ETCDCTL_USER= " + adopt, "--user root:PASSWORD")
        m2.append({"/etc/systemd/system/app.service":
                   "[Unit]\nRequires=etcd.service\n[Service]\nExecStart=/bin/sleep infinity\n"})
        m2.run("systemctl start app")
        self.refused(adopt, "app.service would stop with etcd.service")
        m2.run("systemctl stop app; rm /etc/systemd/system/app.service; systemctl daemon-reload")
        self.on_desk("test ! -e cluster && " + adopt)

        m2.run("echo ETCD_SNAPSHOT_COUNT=500 >>/etc/default/etcd && systemctl restart etcd")
        self.refused(THERE, "adopt the cluster again")
        self.on_desk("rm -r cluster && " + adopt)

        self.on_desk(_BUSY_PORT + "cluster/m*/etcdd.env")
        self.refused(THERE, "runs etcd again")
        self.assert_all_run("etcd")
        self.on_desk(_FREE_PORT)
        self.on_desk(THERE)
        self.assert_all_run("etcdd")
        self.on_desk("etcddutl snapshot status cluster/before-switch.db")

    def test_all_run_etcd_3_4_again_if_none_converts(self):
        self.start_and_adopt("debian-3.4")
        self.on_desk(_BUSY_PORT + "cluster/m*/etcdd.env")
        self.refused(THERE + " --allow-downtime", "All members run etcd again")
        self.assert_all_run("etcd")
        self.on_desk(_FREE_PORT)
        self.on_desk(THERE + " --allow-downtime")
        self.assert_all_run("etcdd")
        self.assert_has_greeting()

    def test_debians_defaults_serve_only_localhost(self):
        self.start_machines("single")
        m, = self.bed.machines
        m.run("systemctl stop etcd; : >/etc/default/etcd; rm -r /var/lib/etcd/default\n"
              "systemctl start etcd; etcdctl put greeting hello")
        self.bed.install_tools()
        self.on_desk("ETCDCTL_USER= " + self.bed.adopt_command())
        self.on_desk(THERE + " --allow-downtime")
        self.assertEqual(m.servers(), ["etcdd"])
        self.assertEqual(m.run("etcdctl get greeting --print-value-only"), "hello")
        self.on_desk("etcddutl cluster status")

    def test_a_cluster_that_has_migrated_by_hand(self):
        self.start_machines("debian")
        self.bed.install_tools()
        with tempfile.NamedTemporaryFile() as package:
            image.run("docker", "cp", f"{self.bed.desk.container}:{switch_bed.PACKAGE}",
                      package.name)
            for m in self.bed.machines:
                m.copy(package.name, "/root/etcdd.deb")
        for m in self.bed.machines[:2]:
            m.run("""DEBIAN_FRONTEND=noninteractive apt-get install -qq /root/etcdd.deb
                usermod -aG etcd etcdd; chmod -R g+rX /etc/etcd/pki
                sed /^ETCD_DATA_DIR=/d /etc/default/etcd >/etc/default/etcdd
                echo ETCD_TAKE_OVER_ETCD_DATA=true >>/etc/default/etcdd
                systemctl disable --now etcd; mv -T /var/lib/etcd/default /var/lib/etcdd
                chown -R etcdd: /var/lib/etcdd; systemctl enable --now etcdd""")
        self.on_desk(self.bed.adopt_command())
        self.on_desk(_ETCDCTL + "put greeting hello")
        self.on_desk(THERE)
        self.assert_all_run("etcdd")
        self.on_desk("etcddutl cluster status")
        self.refused(BACK, "has no etcd to go back to")
        self.assert_has_greeting()

    def test_the_guide_applies(self):
        self.start_and_adopt("tarball", " --backup-url file:///srv/backup")
        self.on_desk(THERE)
        m1, _, m3 = self.bed.machines
        key = f"{self.bed.setup.pki}/server.key"
        can_read = f"setpriv --reuid etcdd --regid etcdd --init-groups test -r {key} && echo yes; :"
        self.assertEqual(m1.run(f"install -m 600 -o etcd {key} {key}.new; mv {key}.new {key}\n"
                                + can_read), "")
        polling.until("etcdd can read the renewed key", lambda: m1.run(can_read), seconds=60)

        self.on_desk("echo ETCD_SNAPSHOT_COUNT=5000 >>cluster/m1/etcdd.env && " + _APPLY)
        m1.run("grep -qz ETCD_SNAPSHOT_COUNT=5000 /etc/etcdd/.started.env")
        self.on_desk("etcddutl cluster restore --yes")
        self.refused(BACK, "Roll back with a snapshot")
        self.on_desk(f"etcddutl init remove m3 && {_APPLY} --allow-downtime")
        self.assertEqual(m3.servers(), [])
        self.on_desk(f"etcddutl init add m3={m3.address} && {THERE}")
        self.on_desk("rm -r cluster && " + self.bed.adopt_command())
        self.on_desk(_APPLY + " | grep 'Nothing was changed'")
        self.on_desk(FINISH)
        self.assert_all_run("etcdd")
        self.assert_has_greeting()


if __name__ == "__main__":
    image.main()
