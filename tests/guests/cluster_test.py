"""The README's cluster on three fresh machines, with its backup on NFS."""

import guest_case

_SECURITY = "docs/security.md"


class ClusterTest(guest_case.GuestTest):
    def test_from_init_to_a_power_cut(self):
        desk, machines = self.desk, [self.guest(f"m{number}") for number in (1, 2, 3)]
        self.nas()
        for m in machines:
            self.mount_share(m)
            m.write(".bashrc", "export ETCDD_WAIT_SECONDS=400\n")
        self.follow("README.md", "Three machines", desk)
        desk.insist("etcdctl put greeting hello")

        self.follow("docs/membership.md", "Replace a member", desk)
        self.assertEqual(desk.do("ETCDCTL_ENDPOINTS=10.0.0.3:2379 etcdctl get --consistency=s"
                                 " greeting"), "greeting\nhello")

        # A restart returns only when the member serves.
        machines[1].do("systemctl restart etcdd && systemctl is-active etcdd")
        machines[1].do("curl -sf 127.0.0.1:2381/readyz/serializable_read")

        processes = [m.do("pgrep -x etcdd") for m in machines]
        self.follow(_SECURITY, "Add a client", desk)
        desk.do("cp -r cluster/app given")
        self.follow(_SECURITY, "Renewal", desk)
        as_app = "curl -sf --noproxy '*' --cacert ca.crt --cert client.crt --key client.key"
        asks = [f"(cd given && {as_app} https://{m.ip}:2379/version)" for m in machines]
        desk.insist(" && ".join(asks))
        self.follow(_SECURITY, "Revoke a client", desk)
        desk.do(" && ".join(f"! {ask}" for ask in asks))
        self.assertEqual([m.do("pgrep -x etcdd") for m in machines], processes)

        # A bad edit stops at the first member, which serves again.
        desk.do("sed -i '$a ETCD_KEY_FILE=/etc/etcdd/absent' cluster/*/etcdd.env")
        code, output = desk.run("etcddutl init renew | grep '^  ' >steps && sh steps")
        self.assertNotEqual(code, 0)
        self.assertIn("m1 exited at its start. It runs with its earlier files again", output)
        machines[0].do("systemctl is-active etcdd && ! grep absent /etc/default/etcdd")
        self.assertEqual([m.do("pgrep -x etcdd") for m in machines[1:]], processes[1:])
        desk.do("sed -i '$d' cluster/*/etcdd.env")

        # systemd skips a file with U+FFFE, although that is UTF-8.
        for damage in r"printf 'A=\xef\xbf\xbe\n' >>", ": >":
            machines[0].do(f"{damage} /etc/default/etcdd && ! systemctl restart etcdd")
        machines[0].insist("journalctl -u etcdd | grep 'is damaged or lacks ETCD_'")
        desk.do("sh steps")
        machines[0].insist("systemctl is-active etcdd")

        with desk.writing() as writer:
            for m in machines:
                m.cut_power()
        for m in machines:
            m.power_on()
        writer.check(desk)
        self.follow("docs/tls-cluster.md", "3. Use it", desk)


if __name__ == "__main__":
    guest_case.main()
