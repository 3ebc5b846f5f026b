"""Who is let in by certificate: the verdicts of certificate_table.py, each asked with a handshake.

To ask etcd again, name it as the binary; differences from the table are printed as failures:
ETCDD_BINARY=$(tests/bench/etcd37.sh) tests/e2e/run.py certificate_rules_test
"""

import os
import shutil
import socket
import ssl
import subprocess
import tempfile
import threading
import unittest

import certificate_table as table
import member
from case import MemberTest

_OPENSSL = ssl.OPENSSL_VERSION_INFO


class Workshop:
    """Makes keys, authorities and certificates; a folder lasts as long as `scratch`."""

    def __init__(self, scratch, authorities):
        self.folder = scratch
        self.authorities = {}
        for name, algorithm in table.KEYS.items():
            key = self.path(name, "key")
            self.run("genpkey", "-out", key, "-algorithm", *algorithm.split())
            self.run("pkey", "-in", key, "-pubout", "-out", self.path(name, "pub"))
        for authority in authorities:
            self.issue(authority)
            self.authorities[authority.name] = authority

    def path(self, name, kind):
        return os.path.join(self.folder, f"{name.replace(' ', '-')}.{kind}")

    @staticmethod
    def run(*arguments):
        done = subprocess.run(["openssl", *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, (arguments, done.stderr)

    def issue(self, wanted):
        """Writes the certificate, those to show behind it included; returns certificate and key."""
        is_authority = isinstance(wanted, table.Authority)
        path = self.path(wanted.name, "ca" if is_authority else "crt")
        key = self.path(wanted.key, "key")
        extensions = self.path(wanted.name, "ext")
        with open(extensions, "w", encoding="utf-8") as out:
            out.write(wanted.extensions + "\n")
        signer = self.authorities.get(wanted.signer)
        signed_by = ["-key", key] if signer is None else [
            "-CA", self.path(signer.name, "ca"), "-CAkey", self.path(signer.key, "key"),
            "-force_pubkey", self.path(wanted.key, "pub")]
        if is_authority and not (signer or wanted.extensions) and _OPENSSL >= (3, 2):
            # Version 1, which its command x509 does not make.
            self.run("req", "-new", "-x509v1", "-config", os.devnull, *signed_by, "-out", path,
                     "-subj", f"/CN={wanted.name}")
            return path, key
        valid = ["-days", str(wanted.days)]
        if wanted.days < 0 and _OPENSSL >= (3, 4):  # it refuses negative days
            valid = ["-not_before", "20200101000000Z", "-not_after", "20210101000000Z"]
        self.run("x509", "-new", *signed_by, "-out", path, *valid,
                 "-subj", wanted.subject or f"/CN={wanted.name}", "-set_serial", wanted.serial,
                 "-extfile", extensions, *wanted.options.split())
        if not is_authority:
            self.join(path, [path] + [self.path(name, "ca") for name in wanted.shown])
        return path, key

    def bundle(self):
        """The file of all trusted authorities."""
        path = os.path.join(self.folder, "bundle.pem")
        self.join(path, [self.path(a.name, "ca") for a in self.authorities.values() if a.trusted])
        return path

    @staticmethod
    def join(path, parts):
        texts = []
        for part in parts:
            with open(part, encoding="ascii") as source:
                texts.append(source.read())
        with open(path, "w", encoding="ascii") as out:
            out.write("".join(texts))


def context(role, certificate):
    """Python's side of a handshake: shows a certificate, minds none."""
    made = ssl.SSLContext(role)
    made.check_hostname = False
    made.verify_mode = ssl.CERT_NONE
    made.set_ciphers("ALL:@SECLEVEL=0")
    made.load_cert_chain(*certificate)
    return made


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
