"""Who is let in by certificate: the verdicts of certificate_table.py, each asked with a handshake.

To ask etcd again, name it as the binary; differences from the table are printed as failures:
ETCDD_BINARY=$(tests/bench/etcd37.sh) tests/e2e/run.py certificate_rules_test
"""

import shutil
import socket
import ssl
import tempfile
import threading
import unittest

import certificate_table as table
import member
from case import MemberTest
from certificate_workshop import Workshop, context


class CertificateRulesTest(MemberTest):
    @classmethod
    def setUpClass(cls):
        cls.scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        cls.addClassCleanup(shutil.rmtree, cls.scratch)
        cls.workshop = Workshop(cls.scratch, table.AUTHORITIES)
        cls.bundle = cls.workshop.bundle()
        cls.own = cls.workshop.issue(table.Certificate(
            "member", "subjectAltName=DNS:localhost,IP:127.0.0.1"))

    def compare(self, cases, verdicts):
        """One failure that names all cases judged otherwise than by etcd."""
        wrong = [f"{case.name}: {'let in' if verdict else 'refused'}"
                 for case, verdict in zip(cases, verdicts) if verdict != case.welcome]
        self.assertEqual([], wrong, "\n".join(wrong))

    def ask_as_client(self, cases, *flags):
        server = self.member("--cert-file", self.own[0], "--key-file", self.own[1],
                             "--trusted-ca-file", self.bundle, "--client-cert-auth", *flags)
        server.client_scheme = "https"
        server.start()

        def let_in(case):
            shown = context(ssl.PROTOCOL_TLS_CLIENT, self.workshop.issue(case))
            try:
                with socket.create_connection(("127.0.0.1", server.port)) as plain, \
                        shown.wrap_socket(plain) as secure:
                    secure.sendall(b"GET /health HTTP/1.0\r\n\r\n")
                    return b"200 OK" in secure.recv(1000)
            except OSError:
                return False

        self.compare(cases, [let_in(case) for case in cases])

    def test_clients(self):
        self.ask_as_client(table.CLIENTS)

    def test_allowed_names(self):
        self.ask_as_client(table.NAMED, "--client-cert-allowed-hostname",
                           ",".join(case.names for case in table.NAMED))

    def test_peers_that_are_dialed(self):
        verdicts = [None] * len(table.SERVERS)
        ports = []

        def serve(number, listener, shown):
            while verdicts[number] is None:
                try:
                    plain, _ = listener.accept()
                except OSError:
                    return
                try:
                    with shown.wrap_socket(plain, server_side=True) as secure:
                        verdicts[number] = bool(secure.recv(1))
                except OSError:
                    verdicts[number] = False

        for number, case in enumerate(table.SERVERS):
            listener = socket.create_server(("127.0.0.1", 0))
            self.addCleanup(listener.close)
            ports.append(listener.getsockname()[1])
            shown = context(ssl.PROTOCOL_TLS_SERVER, self.workshop.issue(case))
            threading.Thread(target=serve, args=(number, listener, shown), daemon=True).start()
        dialing = self.member("--peer-cert-file", self.own[0], "--peer-key-file", self.own[1],
                              "--peer-trusted-ca-file", self.bundle)
        own = f"http://127.0.0.1:{dialing.peer_port}"
        urls = [f"p{number}=https://{case.names}:{port}"
                for number, (case, port) in enumerate(zip(table.SERVERS, ports))]
        dialing.args += ["--initial-advertise-peer-urls", own,
                         "--initial-cluster", ",".join([f"default={own}"] + urls)]
        dialing.launch()
        over = member.deadline()
        while None in verdicts and not over():
            self.assertIsNone(dialing.process.poll(), dialing.log_text())
            threading.Event().wait(0.02)
        self.compare(table.SERVERS, verdicts)


if __name__ == "__main__":
    unittest.main()
