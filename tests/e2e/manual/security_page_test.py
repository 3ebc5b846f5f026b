#!/usr/bin/env python3
"""The commands of docs/security.md, and the settings in its reference pages, do what they say."""

import re

from manual import page, reader


class SecurityPageTest(reader.PageTest):
    page = "docs/security.md"

    def cluster_with_a_client(self):
        desk, *machines = self.init_cluster()
        self.follow(self.below("Add a client"), desk)
        return desk, machines

    def test_renew_and_revoke(self):
        desk, machines = self.cluster_with_a_client()
        before = [m.servers() for m in machines]
        self.follow(self.below("Renewal"), desk)
        desk.insist("openssl s_client -connect 10.0.0.1:2379 </dev/null 2>/dev/null"
                    " | openssl x509 | cmp - cluster/m1/server.crt")
        desk.insist("(. cluster/app/etcdctl.env && etcdctl get greeting)")
        self.follow(self.below("Revoke a client"), desk)
        self.follow(self.below("Add a client"), desk)
        desk.insist("(. cluster/app/etcdctl.env && etcdctl get greeting)")
        self.assertEqual([m.servers() for m in machines], before)

    def test_users_and_the_audit_log(self):
        desk, machines = self.cluster_with_a_client()
        desk.write("more.env", self.content(self.below("Keep an audit log")[1]))
        for m in machines:
            m.do("mount -n -t tmpfs log /var/log")
            self.follow(self.changed("Keep an audit log", "m1", m.name)[0], desk)
        desk.do("tee -a cluster/*/etcdd.env <more.env && etcddutl cluster apply")
        desk.insist("etcdctl endpoint health")
        for heading in "Users, roles and permissions", "Log in with a password":
            for command in self.below(heading):
                self.follow(command, desk)
                desk.insist("etcdctl endpoint health")  # every member has applied the change
        self.follow(self.below("Rotate a password"), desk)
        desk.do("etcdctl del --prefix /app/")
        for m in machines:
            m.insist("""grep -F '"keys":["/app/"],"range_ends":["/app0"]' /var/log/etcdd/*""")
        desk.do(" || ".join(f"ssh {m.name} grep 10.0.0.100.*/app/colour /var/log/etcdd/audit.log"
                            for m in machines))
        verify, = self.below("Verify the log")
        self.follow([*self.below("Find a change"), verify], desk)
        last_hash = re.search(r"Last hash: (\w+)", desk.do(verify.text))[1]
        desk.do(f"{verify.text} --hash {last_hash}")

    def test_rotate_the_peer_secret(self):
        desk, *machines = self.init_cluster()
        old = desk.do("cat cluster/m1/peer.secret")
        self.follow(self.below("Rotate the peer secret"), desk)
        for m in machines:
            installed = m.do("cat /etc/etcdd/peer.secret")
            self.assertNotIn(old.strip(), installed)
            self.assertEqual(installed, desk.do(f"cat cluster/{m.name}/peer.secret"))
            self.assert_value(desk, "greeting", "hello", f"https://{m.ip}:2379")

    def test_renewal_with_another_ca(self):
        m = self.machine("m1")
        reader.give_certificates(m, "/etc/etcdd")
        m.serve("etcdd --cert-file /etc/etcdd/server.crt --key-file /etc/etcdd/server.key "
                "--listen-client-urls https://10.0.0.1:2379 "
                "--advertise-client-urls https://10.0.0.1:2379")
        reader.give_certificates(m, ".")
        m.do("install -m 640 -g etcdd server.crt server.key /etc/etcdd/")
        m.insist("curl -sf --cacert ca.crt https://10.0.0.1:2379/version")

    def test_rotate_the_ca(self):
        desk, _ = self.cluster_with_a_client()
        desk.do("cp -r cluster/app old")
        ask = ("curl -sf --cacert cluster/admin/ca.crt --cert {0}/client.crt --key {0}/client.key "
               "https://10.0.0.1:2379/version")
        for command in self.below("Rotate the CA"):
            desk.insist(ask.format("old"))
            self.follow(command, desk)
            desk.insist("etcdctl endpoint health")
        desk.insist("! " + ask.format("old"))
        desk.do("etcddutl init renew && " + ask.format("cluster/app"))
        desk.do("cat old/ca.crt >>cluster/m1/ca.crt")
        self.assertIn("an earlier CA", desk.run("etcddutl cluster apply")[1])

    def test_a_root_password_with_a_stray_space(self):
        m = self.machine("m1")
        m.write("FILE", "stray \r\n", 0o600)
        log = m.serve("ETCD_ROOT_PASSWORD_FILE=FILE etcdd")
        self.assertIn("the secret includes", log.read_text("utf-8"))
        login = re.search('`(--user "root:.*?)`', page.read("docs/reference/settings.md"))[1]
        self.assertIn("Status: true", m.do(f"etcdctl {login} auth status"))
        m.do(f"etcdctl {login} user passwd root")
        m.do("etcdctl --user root:secret user list")

    def test_a_configuration_file_closes_both_ports(self):
        m = self.machine("m1")
        reader.give_certificates(m, ".")
        tls = ("{cert-file: peer.crt, key-file: peer.key, trusted-ca-file: ca.crt, "
               "client-cert-auth: true}")
        settings = {key: url.replace("http:", "https:") for key, url in reader.flags(m).items()
                    if key.endswith("-urls")}
        settings |= {"client-transport-security": tls, "peer-transport-security": tls,
                     "quota_backend_bytes": 1000000000}
        m.write("etcdd.yaml", "".join(f"{key}: {value}\n" for key, value in settings.items()))
        log = m.serve("etcdd --config-file etcdd.yaml")
        self.assertRegex(log.read_text("utf-8"), "has no effect. Did you mean ..quota-backend")
        for port in 2379, 2380:
            ask = f"curl -sf --cacert ca.crt https://10.0.0.1:{port}/version"
            self.assertNotEqual(m.run(ask)[0], 0)
            m.do(ask + " --cert peer.crt --key peer.key")

    def test_key_exchange(self):
        m = self.machine("m1")
        file, = page.parse(page.read("docs/reference/tls.md"))
        m.write("/etc/classical.cnf", self.content(file))
        m.serve("OPENSSL_CONF=/etc/classical.cnf etcdd --auto-tls --listen-client-urls "
                "https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379")
        # X448 stands for the groups that the file leaves out: Debian 12's curl has no ML-KEM.
        ask = "curl -skf https://127.0.0.1:2379/version --curves "
        m.do(ask + "X25519")
        self.assertNotEqual(m.run(ask + "X448")[0], 0)


if __name__ == "__main__":
    reader.main(SecurityPageTest)
