"""Certificates and keys in files as people save them: read or refused as etcd 3.7 does.

To ask etcd again, name it as the binary; differences from the verdicts are printed as failures:
ETCDD_BINARY=$(tests/bench/etcd37.sh) tests/e2e/run.py pem_files_test
"""

import os
import shutil
import socket
import ssl
import subprocess
import tempfile
import unittest

import certificates
from case import MemberTest


def openssl(*arguments, given=""):
    return subprocess.run(["openssl", *arguments], check=True, capture_output=True, text=True,
                          input=given).stdout


def lines_of(text, width):
    """The base64 of a single block in lines of another length."""
    first, *body, last = text.strip().split("\n")
    digits = "".join(body)
    pieces = [digits[i:i + width] for i in range(0, len(digits), width)]
    return "\n".join([first, *pieces, last, ""])


def in_middle(text, what):
    """A line more, after the second."""
    lines = text.split("\n")
    return "\n".join(lines[:2] + [what] + lines[2:])


NAMED = "Bag Attributes\n    friendlyName: a: b\nsubject=CN = me\n"

# How a text may be changed, and whether etcd reads it still.
LAYOUTS = {
    "as it was written": (lambda text: text, True),
    "CRLF": (lambda text: text.replace("\n", "\r\n"), True),
    "CR": (lambda text: text.replace("\n", "\r"), False),
    "byte order mark": (lambda text: "\ufeff" + text, False),
    "byte order mark and an empty line": (lambda text: "\ufeff\n" + text, True),
    "indented": (lambda text: "  " + text.replace("\n", "\n  "), False),
    "indented but for its first and last line": (
        lambda text: text.replace("\n", "\n  ").replace("\n  -----END", "\n-----END"), True),
    "white space at the ends of lines": (lambda text: text.replace("\n", " \t\n"), True),
    "blank lines": (lambda text: text.replace("\n", "\n\n"), True),
    "blank line in the middle": (lambda text: in_middle(text, ""), True),
    "no end of line": (lambda text: text.rstrip("\n"), True),
    "text before it": (lambda text: NAMED + text, True),
    "text after it": (lambda text: text + NAMED, True),
    "text before it on its line": (lambda text: "cert: " + text, False),
    "comment inside": (lambda text: in_middle(text, "# renewed"), False),
    "header": (lambda text: text.replace("-----\n", "-----\nComment: mine\n\n", 1), True),
    "header and no blank line": (lambda text: text.replace("-----\n", "-----\nA: b\n", 1), True),
    "one long line": (lambda text: lines_of(text, 10000), True),
    "lines of 76": (lambda text: lines_of(text, 76), True),
    "lines of 7": (lambda text: lines_of(text, 7), True),
    "all in one line": (lambda text: text.replace("\n", " "), False),
    "\\n for line ends": (lambda text: text.replace("\n", "\\n"), False),
    "in quotes": (lambda text: f'"{text}"', False),
    "a dash too few": (lambda text: text.replace("-----BEGIN", "----BEGIN"), False),
    "a dash too many": (lambda text: text.replace("-----BEGIN", "------BEGIN"), False),
    "a dash too few at the end": (lambda text: text.rstrip("\n")[:-1], False),
    "a dash too many at the end": (lambda text: text.rstrip("\n") + "-\n", False),
    "a dash too many behind the label": (
        lambda text: text.replace("-----\n", "------\n", 1), False),
    "dashes of a word processor": (lambda text: text.replace("-----", "–––––"), False),
    "no END": (lambda text: text.split("-----END")[0], False),
    "END of another kind": (lambda text: text.replace("END ", "END OTHER "), False),
    "small letters": (lambda text: text.replace("BEGIN", "begin").replace("END", "end"), False),
    "half of it before": (lambda text: text[:200] + "\n" + text, True),
    "padding lost": (lambda text: text.replace("=", ""), None),
}


class PemFilesTest(MemberTest):
    @classmethod
    def setUpClass(cls):
        cls.scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        cls.addClassCleanup(shutil.rmtree, cls.scratch)
        cls.authority = certificates.Authority(cls.scratch)
        cls.before = [cls.read(path) for path in cls.authority.issue("before")]
        cls.certificate, cls.key = [cls.read(path) for path in cls.authority.issue("wanted")]

    @staticmethod
    def read(path):
        with open(path, encoding="utf-8") as source:
            return source.read()

    def write(self, name, text):
        path = os.path.join(self.scratch, name)
        with open(path, "w", encoding="utf-8", newline="") as out:
            out.write(text)
        return path

    def judge(self, cases, ask):
        """`cases`: name, etcd's verdict, what to ask about."""
        wrong = [f"{name}: {'refused' if welcome else 'read'}"
                 for name, welcome, *what in cases if bool(ask(*what)) != welcome]
        self.assertEqual([], wrong, "\n".join(wrong))

    def starts(self, server):
        """False if it refuses to start. A crash or a hang is no refusal."""
        try:
            server.start()
        except AssertionError:
            if server.process.poll() != 1:
                raise
            return False
        return True

    def layouts(self, text):
        for name, (change, welcome) in LAYOUTS.items():
            changed = change(text)
            # Whether base64 ends in padding is up to the key.
            yield name, changed == text if welcome is None else welcome, changed

    # --- what a member shows

    def test_certificate_and_key(self):
        paths = [self.write("own.crt", self.before[0]), self.write("own.key", self.before[1])]
        server = self.member("--cert-file", paths[0], "--key-file", paths[1])
        server.client_scheme = "https"
        server.start()

        def shown():
            context = ssl.create_default_context()
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            try:
                with socket.create_connection(("127.0.0.1", server.port)) as plain, \
                        context.wrap_socket(plain) as secure:
                    return secure.getpeercert(binary_form=True)
            except OSError:
                return None

        before = ssl.PEM_cert_to_DER_cert(self.before[0])

        def is_read(certificate, key):
            self.write("own.crt", self.before[0])
            self.write("own.key", self.before[1])
            self.assertEqual(before, shown())
            self.write("own.crt", certificate)
            self.write("own.key", key)
            return shown() not in (None, before)

        cases = [(f"certificate: {name}", welcome, text, self.key)
                 for name, welcome, text in self.layouts(self.certificate)]
        cases += [(f"key: {name}", welcome, self.certificate, text)
                  for name, welcome, text in self.layouts(self.key)]
        self.judge(cases + self.pairs(), is_read)

    def pairs(self):
        certificate, key, ca = self.certificate, self.key, self.read(self.authority.ca)
        parameters = openssl("ecparam", "-name", "prime256v1")
        sec1 = openssl("ec", given=key)
        rsa = self.write("rsa.key", openssl("genrsa", "2048"))
        by_rsa = openssl("req", "-x509", "-key", rsa, "-subj", "/CN=wanted")
        return [
            ("both in one file", True, certificate + key, certificate + key),
            ("both in one file, the key first", True, key + certificate, key + certificate),
            ("authority behind it", True, certificate + ca, key),
            ("authority before it", False, ca + certificate, key),
            ("the same twice", True, certificate * 2, key * 2),
            ("another key before it", False, certificate, self.before[1] + key),
            ("files mixed up", False, key, certificate),
            ("PKCS #8 of RSA", True, by_rsa, self.read(rsa)),
            ("PKCS #1", True, by_rsa, openssl("rsa", "-traditional", "-in", rsa)),
            ("key of another kind", False, certificate, self.read(rsa)),
            ("SEC 1", True, certificate, sec1),
            ("parameters of the curve before it", True, certificate, parameters + sec1),
            ("SEC 1 labelled as PKCS #8", True, certificate, sec1.replace("EC PRIV", "PRIV")),
            ("PKCS #8 under another label", True, certificate, key.replace("PRIV", "MY OWN PRIV")),
            ("a label that is none of a key", False, certificate, key.replace("PRIVATE", "SECRET")),
            ("encrypted", False, certificate, openssl(
                "pkcs8", "-topk8", "-passout", "pass:x", given=key)),
            ("encrypted in the old way", False, certificate, openssl(
                "ec", "-aes128", "-passout", "pass:x", given=key)),
            ("label of OpenSSL's own", False, openssl("x509", "-trustout", given=certificate), key),
            ("label of old tools", False, certificate.replace("CERT", "X509 CERT"), key),
            ("text of the certificate", True, openssl("x509", "-text", given=certificate), key),
            ("empty key", False, certificate, ""),
            ("empty certificate", False, "", key),
        ]

    # --- whom it trusts

    def test_authorities(self):
        own = self.authority.issue("member")
        client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        client.check_hostname = False
        client.verify_mode = ssl.CERT_NONE
        client.load_cert_chain(*self.authority.issue("client"))

        def is_read(text, revoked=None):
            flags = ["--trusted-ca-file", self.write("ca", text)]
            if revoked is not None:
                flags += ["--client-crl-file", revoked]
            server = self.member("--cert-file", own[0], "--key-file", own[1], *flags)
            server.client_scheme = "https"
            if not self.starts(server):
                return False
            try:
                with socket.create_connection(("127.0.0.1", server.port)) as plain, \
                        client.wrap_socket(plain) as secure:
                    secure.sendall(b"GET /health HTTP/1.0\r\n\r\n")
                    return b"200 OK" in secure.recv(1000)
            except OSError:
                return False
            finally:
                server.stop()

        ca = self.read(self.authority.ca)
        other = self.read(certificates.Authority(self.scratch, "other").ca)
        cases = [(name, welcome, text) for name, welcome, text in self.layouts(ca)]
        cases += [
            ("second of two", True, other + ca),
            ("twice", True, ca + ca),
            ("broken one before it", True, other.replace("-----END", "----END") + ca),
            ("with a key", False, ca + self.key),
            ("label of old tools", True, ca.replace("CERT", "X509 CERT")),
            ("label of OpenSSL's own", True, openssl("x509", "-trustout", given=ca)),
            ("uses behind it", False, openssl("x509", "-addtrust", "clientAuth", given=ca)),
            ("no DER", False, ca.replace("MII", "AII")),
            ("empty", False, ""),
        ]
        self.judge(cases, is_read)
        self.authority.revoke(os.path.join(self.scratch, "crl.pem"))
        der = os.path.join(self.scratch, "crl.der")
        openssl("crl", "-in", os.path.join(self.scratch, "crl.pem"), "-outform", "DER", "-out", der)
        self.judge([("list in DER", True, ca, der)], is_read)

    # --- what it signs tokens with

    def test_keys_of_tokens(self):
        public = openssl("pkey", "-pubout", given=self.key)

        def is_read(private, public):
            names = [("priv-key", private), ("pub-key", public)]
            files = [f"{name}={self.write(name, text)}" for name, text in names if text]
            server = self.member("--auth-token", ",".join(["jwt", "sign-method=ES256", *files]))
            try:
                return self.starts(server)
            finally:
                server.stop()

        other = openssl("pkey", "-pubout", given=self.before[1])
        cases = [
            ("private alone", True, self.key, None),
            ("CRLF", True, self.key.replace("\n", "\r\n"), public.replace("\n", "\r\n")),
            ("text before them", True, NAMED + self.key, NAMED + public),
            ("indented", False, "  " + self.key.replace("\n", "\n  "), public),
            ("certificate", True, self.key, self.certificate),
            ("the public one twice", True, self.key, public + public),
            ("the right one behind another", False, self.key, other + public),
            ("the right certificate behind another key", False, self.key, other + self.certificate),
            ("the right key behind another certificate", False, self.key, self.before[0] + public),
            ("SEC 1", True, openssl("ec", given=self.key), public),
            ("private as the public one", False, self.key, self.key),
            ("public as the private one", False, public, public),
        ]
        self.judge(cases, is_read)


if __name__ == "__main__":
    unittest.main()
