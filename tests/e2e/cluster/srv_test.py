"""Members that find each other through DNS SRV records: --discovery-srv.

The script runs itself again in namespaces of its own, where /etc/resolv.conf names a DNS server
that is part of the test. Needs the right to make them (root, or user namespaces), else it is
skipped.
"""

import socket
import struct
import threading

import api
import certificates
import own_network
import proxies

SRV = 33
NO_SUCH_NAME = 3


def labels(name):
    return b"".join(bytes([len(part)]) + part.encode() for part in name.split(".")) + b"\0"


class DnsServer:
    """Answers SRV questions from {name: [(host, port), ...]}, all others with NXDOMAIN. A record
    may have a priority as well."""

    def __init__(self, records):
        self.records = records
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            query, client = self.socket.recvfrom(4096)
            self.socket.sendto(self._reply(query), client)

    def _reply(self, query):
        parts, at = [], 12
        while query[at]:
            parts.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        targets = self.records.get(".".join(parts), [])
        flags = 0x8580 | (0 if targets else NO_SUCH_NAME)
        reply = query[:2] + struct.pack(">5H", flags, 1, len(targets), 0, 0) + query[12:at + 5]
        for host, port, *priority in targets:
            data = struct.pack(">3H", *(priority or [0]), 0, port) + labels(host)
            reply += struct.pack(">3HIH", 0xc00c, SRV, 1, 60, len(data)) + data
        return reply


class SrvTest(proxies.ProxyTest):

    @classmethod
    def setUpClass(cls):
        cls.records = {}
        cls.dns = DnsServer(cls.records)

    def newcomer(self, name, domain, *args):
        made = self.member()
        made.args += ["--name", name, "--initial-advertise-peer-urls",
                      f"http://127.0.0.1:{made.peer_port}", "--discovery-srv", domain, *args]
        return made

    def test_three_members_make_a_cluster(self):
        """The records name a host, the members advertise its address."""
        members = [self.newcomer(f"m{i}", "three.test", "--discovery-srv-name", "east")
                   for i in range(3)]
        self.records["_etcd-server-east._tcp.three.test"] = [("localhost", m.peer_port)
                                                             for m in members]
        for each in members:
            each.launch()
        for each in members:
            each.wait_for_log(each.ready)
        clients = [self.client(each) for each in members]
        clients[0].put(b"k", b"v")
        for client in clients:
            self.assertEqual(client.value(b"k"), b"v")
        # Restarted, a member does not ask again.
        del self.records["_etcd-server-east._tcp.three.test"]
        members[1].kill()
        members[1].start()

    def test_a_short_domain_is_looked_for_in_the_search_list(self):
        members = [self.newcomer(f"m{i}", "short") for i in range(2)]
        self.records["_etcd-server._tcp.short.corp.test"] = [("localhost", m.peer_port)
                                                             for m in members]
        for each in members:
            each.launch()
        for each in members:
            each.wait_for_log(each.ready)
        reply = self.client(members[0]).MemberList(
            api.message("MemberListRequest")(linearizable=True))
        self.assertEqual({each.name for each in reply.members}, {"m0", "m1"})

    def test_a_member_that_is_not_listed_is_refused(self):
        self.records["_etcd-server._tcp.other.test"] = [("localhost", 1)]
        m = self.newcomer("m0", "other.test")
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn('cannot find local etcd member "m0" in SRV records', m.errors()[-1]["error"])

    def test_no_records(self):
        m = self.newcomer("m0", "none.test")
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("error querying DNS SRV records for _etcd-server-ssl",
                      m.errors()[-1]["error"])

    def test_a_gateway_follows_priorities(self):
        first, second = self.member().start(), self.member().start()
        self.client(first).put(b"who", b"first")
        self.client(second).put(b"who", b"second")
        self.records["_etcd-client-west._tcp.both.test"] = [("localhost", second.port, 9),
                                                            ("localhost", first.port, 1)]
        gateway = self.proxy("127.0.0.1:1", "gateway", "--discovery-srv=both.test",
                             "--discovery-srv-name=west", "--insecure-discovery",
                             "--retry-delay=100ms")

        def answers():
            with api.Client(gateway.address) as client:
                return client.value(b"who")

        for _ in range(5):
            self.assertEqual(answers(), b"first")
        first.kill()
        self.until("the second one", lambda: answers() == b"second")
        first.start()
        self.until("the first one again", lambda: answers() == b"first")

    def test_proxies_take_members_that_show_a_certificate(self):
        authority = certificates.Authority(self.member().scratch)
        members = []
        for name, names in (("good", "DNS:localhost,DNS:safe.test"), ("bad", "DNS:localhost")):
            cert, key = authority.issue(name, names)
            made = self.member("--cert-file", cert, "--key-file", key)
            made.client_scheme = "https"
            members.append(made.start())
        plain = self.member().start()
        self.records["_etcd-client-ssl._tcp.safe.test"] = [("localhost", m.port) for m in members]
        self.records["_etcd-client._tcp.safe.test"] = [("localhost", plain.port)]
        for command, flag in (("gateway", "--trusted-ca-file"), ("grpc-proxy", "--cacert")):
            proxy = self.proxy("127.0.0.1:1", command, "--discovery-srv=safe.test",
                               f"{flag}={authority.ca}")
            self.assertRegex(proxy.log_text(), "using validated discovered SRV endpoints.*"
                             rf'"endpoints":\["https://localhost:{members[0].port}"\]')


if __name__ == "__main__":
    own_network.main()
