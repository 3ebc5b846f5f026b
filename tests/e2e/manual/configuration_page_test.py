#!/usr/bin/env python3
"""The commands and the file of docs/configuration.md do what it says."""

import secrets

from manual import reader


class ConfigurationPageTest(reader.PageTest):
    page = "docs/configuration.md"

    def test_flags_and_variables(self):
        m = self.machine("m1")
        for command in self.below("Set options"):
            self.follow(command, m)
            self.assertIn(", m1, ", m.do("etcdctl member list"))
            m.end()
            m.do("rm -r /var/lib/etcdd/member")

    def test_the_file_closes_both_ports(self):
        m = self.machine("m1")
        file, start, _ = self.below("Use a configuration file")
        reader.give_certificates(m, "/etc/etcdd")
        m.write("/etc/etcdd.yaml", self.content(file))
        self.follow(start, m)
        for port in 2379, 2380:
            ask = f"curl -sf --cacert /etc/etcdd/ca.crt https://10.0.0.1:{port}/version"
            self.assertNotEqual(m.run(ask)[0], 0)
            m.do(ask + " --cert /etc/etcdd/peer.crt --key /etc/etcdd/peer.key")

    def test_a_key_without_effect(self):
        m = self.machine("m1")
        m.write("etcdd.yaml", "quota_backend_bytes: 1000000000\n")
        log = m.serve("etcdd --config-file etcdd.yaml")
        self.assert_logged(self.below("Use a configuration file")[2:], log)

    def test_a_setting_of_the_service(self):
        m = self.machine("m1")
        m.do("systemctl start etcdd")
        self.follow(self.below("Change a setting of the service"), m)

    def test_a_log_file(self):
        m = self.machine("m1")
        self.follow(self.below("The server log"), m)
        m.insist("grep 'ready to serve' logs/etcdd.log")

    def test_a_cluster(self):
        machines = self.three()
        secret = secrets.token_hex(32)
        for m in machines:
            m.write("peer.secret", secret, 0o600)
        self.follow(self.below("Bootstrap a cluster"), *machines)
        self.assertNotEqual(machines[0].run("curl -skf https://10.0.0.2:2380/version")[0], 0)
        machines[0].insist("etcdctl --endpoints 10.0.0.1:2379 put k v")
        self.assert_value(machines[0], "k", "v", "10.0.0.3:2379")


if __name__ == "__main__":
    reader.main(ConfigurationPageTest)
