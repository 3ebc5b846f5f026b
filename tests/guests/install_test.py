"""docs/install.md on a real machine: the package, the tarball, and a machine that has etcd."""

import time

import debian_packages
import guest_case
import tarball
from manual import page

_PAGE = "docs/install.md"


class InstallTest(guest_case.GuestTest):
    def with_etcd(self):
        m = self.prepare(self.guest())
        m.do("dpkg -i /opt/etcd-server_*.deb")
        m.insist("etcdctl put greeting hello")
        return m

    def migrate(self, m):
        m.write("/root/switch-to-etcdd", "\n".join(page.switch_by_hand()))
        m.do("systemctl stop etcd && sh -e /root/switch-to-etcdd")
        m.insist("etcdctl endpoint health")

    def assert_etcd_can_pause(self, m):
        m.do("systemctl stop etcd")
        time.sleep(30)  # three times the unit's RestartSec
        m.do("! pgrep -x etcdd && ! systemctl is-enabled etcdd")
        m.do("systemctl start etcd")
        self.assert_greets(m)

    def assert_both_names_work(self, m):
        self.assertEqual(m.run("systemctl is-active etcd etcdd")[1], "active\nactive")
        m.do("systemctl restart etcdd && systemctl stop etcd && ! pgrep -x etcdd")
        m.do("systemctl disable etcdd && systemctl enable --now etcd && systemctl is-enabled etcdd")

    def test_install_and_remove(self):
        m = self.prepare(self.guest())
        self.follow(_PAGE, "As a package", m)
        self.assertEqual(m.do("stat -c '%u %a' /var/lib/etcdd"), "379 700")
        self.follow(_PAGE, "Remove the package", m)
        m.do("! pgrep -x etcdd && apt purge etcdd && test -d /var/lib/etcdd/member/wal")
        self.assertEqual(m.do("find /etc -name 'etcdd*'"), "")

    def test_upgrade_from_the_previous_release_and_rollback(self):
        m = self.prepare(self.guest(), debian_packages.previous())
        m.do("apt install ./*.deb && systemctl start etcdd && etcdctl put greeting hello")
        m.do("echo ETCD_LOG_LEVEL=warn >>/etc/default/etcdd")
        m.write("/run/etcdd/secret", "")
        self.prepare(m).do("apt install ./*.deb && systemctl start etcdd")
        self.assertEqual(m.do("readlink /proc/$(pgrep -x etcdd)/exe"), "/usr/bin/etcdd")
        m.do("grep LOG_LEVEL=warn /etc/default/etcdd && test -e /run/etcdd/secret")
        self.assert_both_names_work(m)
        self.assert_greets(m)
        self.prepare(m, debian_packages.previous()).do("dpkg -i *.deb && systemctl restart etcd")
        self.assert_greets(m)

    def test_the_tarball_and_a_reboot(self):
        m = self.prepare(self.guest(), [tarball.path(), tarball.path().with_name("SHA256SUMS")])
        m.do("rm /usr/bin/etcdctl")
        self.follow(_PAGE, "From the tarball", m)
        self.follow(_PAGE, "Run it under systemd", m)
        m.reboot()
        self.assert_greets(m)
        m.do("journalctl --boot=-1 -u etcdd | grep 'closed etcd server'")

    def test_beside_etcd_and_the_migration(self):
        m = self.with_etcd()
        said = m.do("apt install ./etcdd_*.deb")
        self.assert_etcd_can_pause(m)
        self.assertIn("stays disabled", said)
        self.migrate(m)
        self.follow(_PAGE, "The names `etcd` and `etcdutl`", m)
        self.assert_both_names_work(m)
        m.do("apt purge etcd-server")
        m.reboot()
        self.assert_greets(m)

    def test_the_second_name_replaces_an_enabled_etcd(self):
        m = self.with_etcd()
        said = m.do("apt install ./*.deb")
        m.do("systemctl stop etcdd && ! pgrep -x etcdd")
        self.assertIn("etcd's data is still in /var/lib/etcd", said)
        m.reboot()
        m.do("! systemctl start etcd && systemctl enable etcd && ! systemctl start etcd")
        m.do("! pgrep -x etcdd")
        self.migrate(m)
        self.assert_both_names_work(m)
        self.assert_greets(m)
        m.do("test ! -e /etc/etcdd-not-migrated")


if __name__ == "__main__":
    guest_case.main()
