"""A peer is accepted if any name of its address fits its certificate, as with Go's resolver."""

import ipaddress
import os
import socket
import socketserver
import ssl
import struct
import threading

import case
import certificates
import member
import own_network
from doctor_case import utl

_PTR = 12


def dns_name(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in [*name.split("."), ""])


class ReverseZone(socketserver.BaseRequestHandler):
    def handle(self):
        query, link = self.request
        question = query[12:query.index(0, 12) + 5]
        names = [dns_name(name) for name in self.server.names.get(question[:-4], ())]
        reply = query[:2] + struct.pack("!5H", 0x8180 if names else 0x8183, 1, len(names), 0, 0)
        records = [question[:-4] + struct.pack("!HHIH", _PTR, 1, 0, len(name)) + name
                   for name in names]
        link.sendto(b"".join([reply, question, *records]), self.client_address)


class PeerNamesTest(case.MemberTest):
    def setUp(self):
        own_network.overlay("/etc/nsswitch.conf", "hosts: files dns\n")
        own_network.overlay("/etc/hosts", "127.0.0.9 localhost\n")
        if os.path.exists("/etc/host.conf"):
            own_network.overlay("/etc/host.conf", "")
        self.dns = self.enterContext(socketserver.UDPServer(("127.0.0.1", 53), ReverseZone))
        self.dns.names = {}
        threading.Thread(target=self.dns.serve_forever, args=[0.01]).start()
        self.addCleanup(self.dns.shutdown)

    def accepts(self, address, certified_name):
        with self.member(host="[::]") as m:
            authority = certificates.Authority(m.scratch)
            cert, key = authority.issue("peer", f"DNS:{certified_name}")
            m.peer_scheme = "https"
            m.args += ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-client-cert-auth",
                       "--peer-trusted-ca-file", authority.ca]
            tls = ssl.create_default_context(cafile=authority.ca)
            tls.check_hostname = False
            tls.load_cert_chain(cert, key)
            m.start()
            plain = socket.create_connection((address, m.peer_port), member.PATIENCE_SECONDS)
            try:
                with tls.wrap_socket(plain) as link:
                    link.sendall(b"GET /version HTTP/1.0\r\n\r\n")
                    return b" 200 " in link.recv(100)
            except (ssl.SSLError, ConnectionError):
                return False

    def test_every_ptr_record_counts(self):
        for address in "127.0.0.1", "::1":
            question = dns_name(ipaddress.ip_address(address).reverse_pointer)
            self.dns.names = {question: ["a.clients.test", "a.peers.test", "a.metrics.test"]}
            self.assertTrue(self.accepts(address, "*.peers.test"), address)
            self.assertFalse(self.accepts(address, "*.others.test"), address)

    def test_every_line_of_the_hosts_file_counts(self):
        own_network.overlay("/etc/hosts", "127.0.0.1 localhost # a.others.test\n"
                            "127.0.0.2 b.others.test\n127.0.0.1\ta a.peers.test\n")
        self.assertTrue(self.accepts("127.0.0.1", "*.peers.test"))
        self.assertFalse(self.accepts("127.0.0.1", "*.others.test"))

    def test_a_peer_is_dialled_at_each_of_its_lines(self):
        own_network.overlay("/etc/hosts", "127.0.0.2 peers.test\n127.0.0.1 localhost peers.test\n")
        with member.Cluster(2) as cluster:
            for m in cluster.members:
                m.args = [word.replace("127.0.0.1", "peers.test") for word in m.args]
            self.client(cluster.start().members[0]).put(b"k", b"v")

    def test_the_tool_passes_an_address_that_does_not_answer(self):
        own_network.overlay("/etc/hosts", "::1 peers.test\n127.0.0.1 localhost peers.test\n")
        port = int(self.member().start().endpoint.rpartition(":")[2])
        # The kernel drops the SYN at a listener whose queue is full.
        with (socket.create_server(("::1", port), family=socket.AF_INET6, backlog=0),
              socket.create_connection(("::1", port))):
            done = utl("du", "--endpoints", f"peers.test:{port}")
        self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    own_network.main()
