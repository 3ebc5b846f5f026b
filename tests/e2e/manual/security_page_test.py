#!/usr/bin/env python3
"""The commands of docs/security.md do what it says."""

from manual import reader


class SecurityPageTest(reader.PageTest):
    page = "docs/security.md"

    def cluster_from_init(self):
        """The workstation, with the administrator's variables, and the members' machines."""
        desk, machines = self.machine("desk"), self.three()
        desk.do("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 && touch etcdd.deb")
        for m in machines:
            desk.do(f"scp -r cluster/{m.name} etcdd.deb {m.name}:")
            m.do(f"sh {m.name}/install.sh etcdd.deb")
        desk.do("etcddutl init client app && . cluster/admin/etcdctl.env")
        desk.insist("etcdctl put greeting hello")
        desk.insist("etcdctl endpoint health")
        return desk, machines

    def test_rotate_the_peer_secret(self):
        desk, machines = self.cluster_from_init()
        old = desk.do("cat cluster/m1/peer.secret")
        self.follow(self.below("Rotate the peer secret"), desk)
        for m in machines:
            installed = m.do("cat /etc/etcdd/peer.secret")
            self.assertNotIn(old.strip(), installed)
            self.assertEqual(installed, desk.do(f"cat cluster/{m.name}/peer.secret"))
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def test_move_to_a_peer_secret(self):
        machines = self.three()
        self.start_services(machines)
        generate, copy, _, install = self.below("TLS between members")
        self.follow([generate, copy], machines[0])
        self.follow([install, *self.below("Move a running cluster to a peer secret")], *machines)
        for m in machines:
            self.assert_value(m, "greeting", "hello")
            for scheme in "http", "https":
                self.assertNotEqual(m.run(f"curl -skf {scheme}://{m.ip}:2380/version")[0], 0)

    def test_renewal(self):
        m = self.machine("m1")
        reader.give_certificates(m, "/etc/etcdd")
        m.serve("etcdd --cert-file /etc/etcdd/server.crt --key-file /etc/etcdd/server.key "
                "--listen-client-urls https://10.0.0.1:2379 "
                "--advertise-client-urls https://10.0.0.1:2379")
        reader.give_certificates(m, ".")
        self.follow(self.below("Renewal"), m)
        m.insist("curl -sf --cacert ca.crt https://10.0.0.1:2379/version")

    def test_rotate_the_ca(self):
        desk, _ = self.cluster_from_init()
        desk.do("cp -r cluster/app old")
        ask = ("curl -sf --cacert cluster/admin/ca.crt --cert {0}/client.crt --key {0}/client.key "
               "https://10.0.0.1:2379/version")
        for command in self.below("Rotate the CA"):
            desk.insist(ask.format("old"))
            self.follow(command, desk)
            desk.insist("etcdctl endpoint health")
        desk.insist("! " + ask.format("old"))
        desk.do("etcddutl init renew && " + ask.format("cluster/app"))
        desk.do("cat old/ca.crt >>cluster/m1/ca.crt && scp -r cluster/m1 m1:")
        self.assertIn("an earlier CA", desk.run("ssh m1 sh m1/install.sh")[1])

    def test_the_root_password_from_a_file(self):
        m = self.machine("m1")
        self.follow(self.below("Set the root password at startup"), m)
        self.follow(self.below("If the member warns `the secret includes`"), m)
        m.do("etcdctl --user root:secret user list")

    def test_tls(self):
        m, _, _ = self.three()
        reader.give_certificates(m, ".")
        open_server, put, *closed = self.below("TLS for clients")
        self.follow([open_server, put], m)
        m.end()
        self.follow(closed, m)
        self.assertNotEqual(m.run(put.text + " --command-timeout 1s")[0], 0)
        m.end()
        m.do("rm -r default.etcd")
        self.follow(self.below("TLS between members"), m)
        self.assertNotEqual(m.run("curl -skf https://10.0.0.1:2380/version")[0], 0)
        m.end()
        self.follow(self.below("Use your own peer certificates"), m)
        ask = "curl -sf --cacert ca.crt https://10.0.0.1:2380/version"
        self.assertNotEqual(m.run(ask)[0], 0)
        m.do(ask + " --cert peer.crt --key peer.key")

    def test_key_exchange(self):
        m = self.machine("m1")
        file, = self.below("Key exchange")
        m.write("/etc/classical.cnf", self.content(file))
        m.serve("OPENSSL_CONF=/etc/classical.cnf etcdd --auto-tls --listen-client-urls "
                "https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379")
        # X448 stands for the groups that the file leaves out: Debian 12's curl has no ML-KEM.
        ask = "curl -skf https://127.0.0.1:2379/version --curves "
        m.do(ask + "X25519")
        self.assertNotEqual(m.run(ask + "X448")[0], 0)

    def test_users_and_signed_tokens(self):
        m = self.machine("m1")
        m.serve("etcdd")
        self.follow(self.below("Users, roles and permissions"), m)
        self.follow(self.below("Log in with a certificate") + self.below("Rotate a password"), m)
        m.end()
        self.follow(self.below("Keep logins across restarts"), m)
        login = m.do("""curl -s 127.0.0.1:2379/v3/auth/authenticate \\
                     -d '{"name": "alice2", "password": "secret"}'""")
        self.assertIn('"token":"eyJ', login)


if __name__ == "__main__":
    reader.main(SecurityPageTest)
