"""The README's cluster on three fresh machines, with its backup on NFS."""

import debian_packages
import guest
import guest_case
from archived import await_archived, listed_by

_SECURITY = "docs/security.md"
_APPLY = "etcddutl cluster apply"
_LIST = "etcddutl backup list --env-file /etc/default/etcdd"
_SLOW_WRITES = 0.2  # each makes a TLS handshake, which takes a guest's CPU from apt


class ClusterTest(guest_case.GuestTest):
    def test_from_init_to_a_power_cut(self):
        self.machines = [self.guest(f"m{number}") for number in (1, 2, 3)]
        self.nas()
        for m in self.machines:
            self.mount_share(m)
        self.set_up_with_the_previous_release()
        self.desk.do("export SSH_USER=alice")
        self.upgrade()
        self.replace_a_machine()
        self.interrupt_a_restore()
        self.replace_a_member()
        self.renew_and_revoke()
        self.edit_badly()
        self.cut_the_power()

    def processes(self):
        return [m.do("pgrep -x etcdd") for m in self.machines]

    def take_package(self, package):
        self.desk.do(f"rm etcdd_*.deb && ln -s {package} .")

    def assert_all_greet(self):
        for m in self.machines:
            self.assertEqual(self.desk.insist(f"ETCDCTL_ENDPOINTS={m.ip}:2379 etcdctl get greeting"
                                              " 2>/dev/null"), "greeting\nhello")

    def set_up_with_the_previous_release(self):
        self.take_package(debian_packages.previous()[0])
        self.follow("README.md", "Three machines", self.desk)
        self.desk.insist("etcdctl put greeting hello")

    def upgrade(self):
        self.take_package(debian_packages.built()[0])
        before = self.processes()
        with self.desk.writing() as writer:
            writer.per_second = _SLOW_WRITES
            self.follow("docs/upgrades.md", "Upgrade a cluster", self.desk)
        writer.check(self.desk)
        for m, old in zip(self.machines, before):
            self.assertNotEqual(m.do("pgrep -x etcdd"), old)
            self.assertEqual(m.do("readlink /proc/$(pgrep -x etcdd)/exe"), "/usr/bin/etcdd")
            self.assertEqual(m.do("ls /usr/bin | grep 'etcdd.*[.]' || true"), "")
        self.assertIn("Nothing was changed", self.desk.do(_APPLY + " --package etcdd_*.deb"))

    def replace_a_machine(self):
        before = self.processes()[:2]
        with self.desk.writing() as writer:
            writer.per_second = _SLOW_WRITES
            self.machines.pop().remove()
            self.machines.append(self.guest("m3"))
            self.mount_share(self.machines[2])
            self.desk.do(_APPLY + " --package etcdd_*.deb")
        writer.check(self.desk)
        self.assertEqual(self.processes()[:2], before)
        self.assert_all_greet()
        self.assertEqual(self.machines[2].do(
            "find /root /home /tmp /var/tmp /var/lib /etc -name '*.secret' -o -name backup.key"
            " | sort"), "/etc/etcdd/backup.key\n/etc/etcdd/peer.secret")

    def interrupt_a_restore(self):
        """The command is killed, and a machine that has stopped its member reboots."""
        desk, (m1, m2, _) = self.desk, self.machines
        revision = int(desk.insist(
            "etcdctl put greeting mistake -w fields 2>/dev/null | grep Revision").split()[-1])
        await_archived(listed_by(m1.insist, _LIST), revision, exactly=True,
                       seconds=guest.PATIENCE_SECONDS, pause_seconds=2)
        restore = f"etcddutl cluster restore --revision {revision - 1}"
        desk.do(f"{restore} >said 2>&1 & until grep '^Restore revision' said; do "
                "kill -0 $! || { cat said; exit 1; }; sleep 0.1; done; kill -9 $!")
        m2.reboot()
        m2.insist("mountpoint /mnt/backups || mount /mnt/backups")
        m2.do("! systemctl is-enabled etcdd && ! pgrep -x etcdd")
        self.assertIn("a restore has not ended", desk.run(_APPLY)[1])
        self.assertIn("Finish the interrupted restore", desk.do(restore))
        self.assert_all_greet()
        m2.do("systemctl is-enabled etcdd")
        desk.insist("etcddutl cluster status")
        m1.insist("etcddutl backup accept-loss --env-file /etc/default/etcdd")

    def replace_a_member(self):
        self.follow("docs/membership.md", "Replace a member", self.desk)
        self.assert_all_greet()
        # A restart returns only when the member serves.
        self.machines[1].do("systemctl restart etcdd && systemctl is-active etcdd")
        self.machines[1].do("curl -sf 127.0.0.1:2381/readyz/serializable_read")

    def renew_and_revoke(self):
        desk, before = self.desk, self.processes()
        self.follow(_SECURITY, "Add a client", desk)
        desk.do("cp -r cluster/app given")
        self.follow(_SECURITY, "Renewal", desk)
        as_app = "curl -sf --noproxy '*' --cacert ca.crt --cert client.crt --key client.key"
        asks = [f"(cd given && {as_app} https://{m.ip}:2379/version)" for m in self.machines]
        desk.insist(" && ".join(asks))
        self.follow(_SECURITY, "Revoke a client", desk)
        desk.do(" && ".join(f"! {ask}" for ask in asks))
        self.assertEqual(self.processes(), before)

    def edit_badly(self):
        """It stops at the first member, which serves again."""
        desk, m1, before = self.desk, self.machines[0], self.processes()
        desk.do("sed -i '$a ETCD_KEY_FILE=/etc/etcdd/absent' cluster/*/etcdd.env")
        code, output = desk.run(_APPLY)
        self.assertNotEqual(code, 0)
        self.assertIn("exited at its start. It runs with its earlier files again", output)
        for m in self.machines:
            m.do("systemctl is-active etcdd && ! grep absent /etc/default/etcdd")
        self.assertEqual(sum(old != new for old, new in zip(before, self.processes())), 1)
        desk.do("sed -i '$d' cluster/*/etcdd.env")

        # systemd skips a file with U+FFFE, although that is UTF-8.
        for damage in r"printf 'A=\xef\xbf\xbe\n' >>", ": >":
            m1.do(f"{damage} /etc/default/etcdd && ! systemctl restart etcdd")
        m1.insist("journalctl -u etcdd | grep 'is damaged or lacks ETCD_'")
        desk.do(_APPLY)
        m1.do("systemctl is-active etcdd")

    def cut_the_power(self):
        with self.desk.writing() as writer:
            for m in self.machines:
                m.cut_power()
        for m in self.machines:
            m.power_on()
        writer.check(self.desk)
        self.follow("docs/tls-cluster.md", "3. Use it", self.desk)


if __name__ == "__main__":
    guest_case.main()
