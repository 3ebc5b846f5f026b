"""Names that are not in /etc/hosts hang for longer than any test waits. Members and proxies start,
serve and stop all the same. Also the other things that need namespaces: a /proc that hangs, and a
count of connections."""

import os
import socket
import subprocess
import urllib.request

import api
import certificates
import member
import own_network
import proxies


def connections_opened():
    with open("/proc/net/snmp", encoding="ascii") as file:
        names, values = [line.split() for line in file if line.startswith("Tcp:")]
    return int(values[names.index("ActiveOpens")])


class HangingNamesTest(proxies.ProxyTest):

    def setUp(self):
        own_network.overlay("/etc/nsswitch.conf", "hosts: files dns\n")
        own_network.overlay(
            "/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"
        )
        self.know("m0.test", "m1.test", "m2.test")
        self.mute = socket.socket(type=socket.SOCK_DGRAM)
        self.addCleanup(self.mute.close)
        self.mute.bind(("127.0.0.1", 53))
        self.mute.settimeout(member.PATIENCE_SECONDS)

    def know(self, *names):
        own_network.overlay("/etc/hosts", f"127.0.0.1 localhost {' '.join(names)}\n")

    def await_question(self, label):
        while label not in self.mute.recv(4096):
            pass

    def by_names(self, *args, **options):
        """Three members that know each other by name, started."""
        cluster = self.cluster(3, *args, **options)
        for m in cluster.members:
            m.peer_url = m.peer_url.replace("127.0.0.1", f"{m.name}.test")
        for m in cluster.members:
            m.args += ["--initial-advertise-peer-urls", m.peer_url]
            m.args += ["--initial-cluster", cluster.initial_cluster()]
        self.clients = {m: self.client(m) for m in cluster.members}
        return cluster.start().members

    def test_a_dead_members_name_holds_up_neither_restart_nor_stop(self):
        # The callers' certificates name the dead member first, and no address.
        authority = certificates.Authority(self.member().scratch)
        cert, key = authority.issue("peer", "DNS:m2.test,DNS:m0.test,DNS:m1.test")
        tls = ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-client-cert-auth"]
        first, second, gone = self.by_names(
            *tls, "--peer-trusted-ca-file", authority.ca, scheme="https"
        )
        self.know("m0.test", "m1.test")
        gone.kill()
        self.await_question(b"m2")
        second.kill()
        second.start()
        self.put_somewhere([second], b"k", b"v")
        self.assertEqual([first.terminate(), second.terminate()], [0, 0])

    def test_the_last_good_address_stays_usable(self):
        first, second, gone = self.by_names()
        gone.kill()
        self.know("m0.test")  # the second member's own name hangs for the first
        second.kill()
        self.await_question(b"m1")
        second.start()
        self.put_somewhere([first], b"k", b"v")

    def test_the_address_of_a_deleted_name_is_used_until_a_stranger_has_it(self):
        own_network.overlay("/etc/nsswitch.conf", "hosts: files\n")
        first, _, gone = self.by_names()
        self.know("m0.test", "m1.test")
        gone.kill()
        since = len(first.log_text())
        own = gone.peer_url.replace("m2.test", "127.0.0.1")
        gone.args += ["--initial-advertise-peer-urls", own]
        gone.start()
        self.until("a connection", lambda: "established TCP" in first.log_text()[since:])
        gone.kill()
        gone.data_dir += ".new"
        gone.args += ["--name", "new", "--initial-cluster", f"new={own}",
                      "--initial-cluster-state", "auto"]
        self.assertNotIn("no such host", first.log_text())
        gone.launch()
        self.until("the end of its dials", lambda: "m2.test: no such host" in first.log_text())

    def test_a_member_stops_while_discovery_hangs(self):
        for flags in (
            ["--discovery-srv", "dead.test", "--initial-advertise-peer-urls", "http://m0.test:1"],
            ["--discovery-token", "t", "--discovery-endpoints", "http://dead.test:2379"],
        ):
            m = self.member(*flags).launch()
            self.await_question(b"dead")
            self.assertEqual(m.terminate(), 0)

    def test_proxies_use_the_other_endpoints(self):
        m = self.member().start()
        for command in ("gateway", "grpc-proxy"):
            proxy = self.proxy(f"dead.test:2379,m0.test:{m.port}", command)
            with api.Client(proxy.address) as client:
                self.until("a put", lambda: client.put(b"k", b"v"))
            self.assertLessEqual(proxy.terminate(), 0)

    def test_a_proxy_stops_while_its_discovery_hangs(self):
        proxy = proxies.Proxy(member.etcdd_binary(), "gateway", "", "--discovery-srv=dead.test")
        self.addCleanup(proxy.stop)
        self.await_question(b"dead")
        self.assertLessEqual(proxy.terminate(), 0)

    def test_metrics_are_served_while_proc_hangs(self):
        m = self.member().start()
        pipe, stat = os.path.join(m.scratch, "pipe"), f"/proc/{m.process.pid}/stat"
        os.mkfifo(pipe)
        subprocess.run(["mount", "--bind", pipe, stat], check=True)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://{m.endpoint}/metrics", timeout=member.PATIENCE_SECONDS
        ) as page:
            self.assertIn(b"\nprocess_open_fds ", page.read())
        self.client(m).put(b"k", b"v")
        self.assertEqual(m.terminate(), 0)

    def test_renewals_through_a_follower_share_connections(self):
        cluster = self.started(3, "--peer-auto-tls", scheme="https")
        leader = self.leader_of(cluster)
        follower = self.clients[next(m for m in cluster.members if m is not leader)]
        renewal = api.LeaseKeepAliveRequest(ID=follower.grant(600).ID)
        before = connections_opened()
        replies = follower.LeaseKeepAlive(iter([renewal] * 500), timeout=member.PATIENCE_SECONDS)
        self.assertEqual(sum(reply.TTL > 0 for reply in replies), 500)
        self.assertLess(connections_opened() - before, 50)


if __name__ == "__main__":
    own_network.main()
