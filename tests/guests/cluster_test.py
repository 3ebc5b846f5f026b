"""The README's cluster on three fresh machines, with its backup on NFS."""

import guest_case

_PAGE = "docs/tls-cluster.md"


class ClusterTest(guest_case.GuestTest):
    def test_from_init_to_a_power_cut(self):
        desk, machines = self.desk, [self.guest(f"m{number}") for number in (1, 2, 3)]
        self.nas()
        for m in machines:
            self.mount_share(m)
        self.follow("README.md", "Three machines", desk)
        desk.insist("etcdctl put greeting hello")

        self.follow(_PAGE, "Replace a member", desk)
        self.assertEqual(desk.do("ETCDCTL_ENDPOINTS=10.0.0.3:2379 etcdctl get --consistency=s"
                                 " greeting"), "greeting\nhello")

        # A restart returns only when the member serves.
        machines[1].do("systemctl restart etcdd && systemctl is-active etcdd")
        machines[1].do("curl -sf 127.0.0.1:2381/readyz/serializable_read")

        processes = [m.do("pgrep -x etcdd") for m in machines]
        self.follow(_PAGE, "Renew the certificates", desk)
        self.assertEqual([m.do("pgrep -x etcdd") for m in machines], processes)

        with desk.writing() as writer:
            for m in machines:
                m.cut_power()
        for m in machines:
            m.power_on()
        writer.check(desk)
        self.follow(_PAGE, "3. Use it", desk)


if __name__ == "__main__":
    guest_case.main()
