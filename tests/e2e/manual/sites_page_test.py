#!/usr/bin/env python3
"""The commands of docs/sites.md: priorities, a standby, a failover and the failback."""

import signal

from manual import reader


class SitesPageTest(reader.PageTest):
    page = "docs/sites.md"

    def four(self):
        machines = [*self.three(), self.machine("m4")]
        make, copy, *settings = self.below("Common settings")
        self.follow([make, copy], machines[0])
        self.follow(settings, *machines)
        for m in machines:
            m.do("export ETCD_HEARTBEAT_INTERVAL=50 ETCD_ELECTION_TIMEOUT=500")
        return machines

    def start_together(self, commands, machines):
        for command, m in zip(commands, machines):
            m.launch(command.text)
            command.used = True
        self.follow([], *machines)

    def test_priorities(self):
        machines = self.four()
        *starts, leads = self.below("Voters in three sites")
        self.start_together(starts, machines)
        self.follow(leads, machines[0])

    def test_a_standby(self):
        *voters, m4 = machines = self.four()
        voter, standby, *looks = self.below("A standby")
        self.start_together([voter, voter, voter, standby], machines)
        m4.insist("etcdctl --endpoints 10.0.0.1:2379 put k v")
        self.follow(looks, m4)
        for m in voters:
            m.end(by=signal.SIGKILL)
        m4.end()
        self.follow(self.below("With flags, or in a container"), m4)
        back = self.below("Fail back")
        self.follow(back[:3], *voters)
        m4.end()
        self.follow(back[3:], m4)
        self.assert_value(m4, "k", "v", "10.0.0.1:2379")
        self.assert_value(m4, "site", "b", "10.0.0.1:2379")

    def test_a_failover_under_systemd_with_client_tls(self):
        *voters, m4 = self.four()
        m4.write("etcdd_1.deb", "")
        m4.do("apt install ./etcdd_1.deb && systemctl stop etcdd")
        m4.do("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=m4"
              " -addext subjectAltName=IP:$ip -keyout m4.key -out m4.crt")
        m4.do("install -D -o etcdd -m 400 -t /etc/etcdd m4.key m4.crt peer.secret")
        m4.do("env ETCD_{LISTEN,ADVERTISE}_CLIENT_URLS=https://$ip:2379 ETCD_CLIENT_CERT_AUTH=true"
              " ETCD_{CERT,TRUSTED_CA}_FILE=/etc/etcdd/m4.crt ETCD_KEY_FILE=/etc/etcdd/m4.key"
              " ETCD_PEER_TLS_SECRET_FILE=/etc/etcdd/peer.secret ETCD_STANDBY=true"
              " ETCD_INITIAL_CLUSTER=$voters,$standby | grep ^ETCD_ > /etc/default/etcdd")
        m4.do("unset ${!ETCD_@}; systemctl start --no-block etcdd")
        self.start_together(3 * self.below("A standby")[:1], voters)
        etcdctl = "etcdctl --endpoints https://$ip:2379 --cacert m4.crt --cert m4.crt --key m4.key"
        m4.insist(etcdctl + " put k v")
        for m in voters:
            m.end(by=signal.SIGKILL)
        self.follow(self.below("With systemd"), m4)
        m4.do(etcdctl + " get k | grep -x v")
        m4.do('test -z "$(find /var/lib/etcdd ! -user etcdd)"')


if __name__ == "__main__":
    reader.main(SitesPageTest)
