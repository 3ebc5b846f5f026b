"""--peer-tls-secret-file: who gets in, the file's forms, rotation, and the move of a cluster."""

import base64
import contextlib
import hmac
import http.client
import os
import pathlib
import re
import ssl
import subprocess
import unittest

import api
import certificates
import logins
from auto_case import AutoCase, file_of, kill, launch
from checked_writer import CheckedWriter
from doctor_case import utl

FLAG = "--peer-tls-secret-file"
OLD = "6f1c0a9e4b7d2385c1e09f7a3b5d8246"
NEW = "Zk3+q8/Lw0Rr5nVb7Yt2Hs9Jd4Xc6Mp1Ge8Ua0Oi3Ql="
OPEN = "the peer port accepts callers without the secret"
NO_SECRET = "the peer has no secret of this --peer-tls-secret-file"
_ROOT = pathlib.Path(__file__).resolve().parents[3]


def give(m, *secrets):
    path = file_of(m, "peer.secret", "".join(secret + "\n" for secret in secrets))
    m.args += [FLAG, path]
    return path


def openssl(*arguments, **options):
    return subprocess.run(["openssl", *arguments], check=True, capture_output=True,
                          **options).stdout


def ca_key(secret):
    """As SECURITY.md specifies it, in PEM. A release that derives another key splits a cluster."""
    extracted = hmac.digest(b"", secret.encode(), "sha256")
    seed = hmac.digest(extracted, b"etcdd peer CA v1\x01", "sha256")
    pkcs8 = base64.b64encode(bytes.fromhex("302e020100300506032b657004220420") + seed).decode()
    return f"-----BEGIN PRIVATE KEY-----\n{pkcs8}\n-----END PRIVATE KEY-----\n"


def fingerprint(secret):
    return openssl("pkey", "-pubout", "-outform", "DER",
                   input=ca_key(secret).encode())[-32:][:8].hex()


def caller(*pair):
    """A TLS client that accepts any server."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if pair:
        context.load_cert_chain(*pair)
    return context


def caller_with(secret, m):
    """Its certificate names another host than the one that it calls from."""
    file_of(m, "ca.key", ca_key(secret))
    openssl("req", "-x509", "-key", "ca.key", "-subj", "/O=etcdd peer CA", "-out", "ca.crt",
            cwd=m.scratch)
    openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=caller", "-addext",
            "subjectAltName=IP:192.0.2.1", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "c.key",
            "-out", "c.crt", cwd=m.scratch)
    return caller(f"{m.scratch}/c.crt", f"{m.scratch}/c.key")


def status(m, context, method="GET", path="/version"):
    """Of the peer port's answer, or None if there is none. Without a context it uses plain HTTP."""
    connection = (http.client.HTTPSConnection(m.host, m.peer_port, timeout=30, context=context)
                  if context else http.client.HTTPConnection(m.host, m.peer_port, timeout=30))
    with contextlib.closing(connection):
        try:
            connection.request(method, path)
            return connection.getresponse().status
        except (ssl.SSLError, ConnectionError, http.client.BadStatusLine):
            return None


class SecretCase(AutoCase):
    def secured(self, size, *args):
        members = self.planned(size, *args, scheme="https")
        for m in members:
            give(m, OLD)
        return members

    def assert_closed(self, members, secret):
        for m in members:
            self.assertEqual([status(m, each) for each in (None, caller(), caller_with(secret, m))],
                             [None, None, 200])
            self.assertNotIn(OPEN, m.log_text())


class ClusterTest(SecretCase):
    @contextlib.contextmanager
    def no_write_is_lost(self, members):
        with CheckedWriter([members], 20, connect=lambda m: api.Client(m.endpoint, 1),
                           rotates=True) as writer:
            yield
        for m in members:
            self.ask(m, writer.check)

    def restart_each(self, members, change):
        """While one member is down, the other two must be a quorum."""
        for m in members:
            self.assertEqual(m.terminate(), 0)
            for other in set(members) - {m}:
                self.ask(other, lambda client: client.put(b"quorum", b""))
            change(m)
            self.await_ready(m.launch())

    def test_growth_and_a_lost_disk_with_authentication(self):
        first, = self.found(self.secured(1, "--bcrypt-cost", "4"))
        token = "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=" + file_of(first, "jwt", "key")
        first.terminate()
        first.args.append(token)
        first.environment["ETCD_ROOT_PASSWORD"] = "password"
        self.await_ready(first.launch())
        self.login = self.ask(first, lambda client: logins.log_in(client, "root", "password"))
        for _ in range(2):
            for m in self.newcomers(2, token):
                give(m, OLD)
                m.launch()
            self.assert_whole(self.shop.members)
        self.assert_returns(self.shop.members[3], self.shop.members)

    def test_rotation_with_a_lost_disk(self):
        members = self.found(self.secured(3))
        with self.no_write_is_lost(members):
            orders = [(OLD, NEW), (OLD, NEW), (NEW, OLD)]
            self.restart_each(members, lambda m: give(m, *orders.pop()))
            give(members[0], NEW)
            self.assert_returns(members[0], members)
            self.restart_each(members, lambda m: give(m, NEW))
        self.assert_closed(members, NEW)
        for m in members:
            self.assertIsNone(status(m, caller_with(OLD, m)))
        stranger, = self.newcomers(1)
        give(stranger, OLD)
        self.assert_waits(stranger.launch(), NO_SECRET)

    def test_move_from_plain_peers(self):
        members = self.found(self.planned(3))

        def listen_on_both(m):
            give(m, OLD)
            m.args += ["--listen-peer-urls", f"{m.peer_url},https://{m.host}:{m.peer_port}"]

        def use_only_tls(m):
            m.args[m.args.index("--listen-peer-urls") + 1] = m.peer_url
            m.args += ["--initial-advertise-peer-urls", m.peer_url,
                       "--initial-cluster", self.shop.initial_cluster()]

        with self.no_write_is_lost(members):
            self.restart_each(members, listen_on_both)
            self.assertIn(OPEN, members[0].log_text())
            # It is the join secret already, although these requests have no TLS.
            self.assert_returns(members[1], members)
            stranger, = self.newcomers(1)
            give(stranger, NEW)
            self.assert_waits(stranger.launch(), "it has another --peer-tls-secret-file")
            self.shop.forget(stranger)
            for m, member_id in zip(members, self.assert_whole(members)):
                m.peer_url = m.peer_url.replace("http:", "https:")
                update = api.message("MemberUpdateRequest")(ID=member_id, peerURLs=[m.peer_url])
                self.ask(m, lambda client, update=update: client.MemberUpdate(update, timeout=5))
            self.restart_each(members, use_only_tls)
        self.assert_closed(members, OLD)
        self.assert_returns(members[2], members)

    def test_move_from_auto_tls(self):
        members = self.found(self.planned(3, "--peer-auto-tls", scheme="https", state="new"))
        with self.no_write_is_lost(members):
            self.restart_each(members, lambda m: give(m, OLD))
            self.assertIn(OPEN, members[0].log_text())
            self.restart_each(members, lambda m: m.args.remove("--peer-auto-tls"))
        self.assert_closed(members, OLD)

    def test_wrong_clocks_and_a_start_after_years(self):
        def set_clocks(*years):
            for m, ahead in zip(members, years):
                m.environment = {"LD_PRELOAD": os.environ["SLOW_CLOCK_LIBRARY"],
                                 "SLOW_CLOCK_SECONDS": str(-ahead * 365 * 86400)}

        members = self.secured(3)
        set_clocks(-50, 0, 30)
        self.found(members)
        kill(*members)
        set_clocks(100, 100, -50)
        launch(*members)
        self.assert_whole(members)
        years = [int(m.log()[-1]["ts"][:4]) for m in members]
        self.assertGreater(years[0] - years[2], 140)


class MemberTest(SecretCase):
    def test_no_route_answers_without_the_secret(self):
        page = (_ROOT / "docs/spec/peer-protocol.md").read_text("utf-8")
        routes = set(re.findall(r"^(?:\||#+) (GET|POST) (/\S+)", page, re.MULTILINE))
        routes |= {("POST", "/etcdd/image"), ("POST", "/etcdd/own-version"), ("GET", "/")}
        self.assertGreater(len(routes), 20)
        for version in "TLS1.2", "TLS1.3":
            m, = self.found(self.secured(1, "--tls-max-version", version))
            foreign = certificates.Authority(m.scratch).issue("peer")
            strangers = None, caller(), caller(*foreign), caller_with(NEW, m)
            peer = caller_with(OLD, m)
            for route in routes:
                self.assertEqual([status(m, each, *route) for each in strangers], [None] * 4, route)
                self.assertIsNotNone(status(m, peer, *route), route)
            self.assertIn(NO_SECRET, m.log_text())
            self.assertNotIn(OLD, m.log_text())
            self.assertEqual(os.listdir(m.data_dir), ["member"])

    def test_migrate_cluster_takes_the_secret(self):
        m, = self.found(self.secured(1))
        command = "migrate-cluster", "--peer-urls", m.peer_url
        self.eventually("its report", lambda: "It is done" in utl(
            *command, FLAG, give(m, NEW, OLD)).stdout)
        self.assertIn(f"Add {FLAG}", utl(*command).stderr)
        self.assertIn(NO_SECRET, utl(*command, FLAG, give(m, NEW)).stderr)

    def with_file(self, content):
        m = self.member()
        m.peer_scheme = "https"
        pathlib.Path(give(m)).write_bytes(content)
        return m

    def test_files_as_people_save_them(self):
        expected = [fingerprint(OLD), fingerprint(NEW)]
        windows = f"\ufeff{OLD} \r\n{NEW}\r\n"
        texts = (f"{OLD}\n{NEW}", f"{OLD}\r{NEW}\r", f"\n  {OLD}\t\n \n\ufeff{NEW}\n\n", windows,
                 f"{'#' * 40}\n# für März\n{OLD}\n#{OLD[::-1]}\n{NEW}\n")
        for content in *map(str.encode, texts), *map(windows.encode, ("utf-16-le", "utf-16-be")):
            with self.with_file(content).launch() as m:
                line = m.wait_for_log("loaded peer TLS secrets")
                self.assertEqual(line["fingerprints"], expected, content)

    def loaded(self, *lines):
        """The fingerprints of a file's secrets, and what the warnings say of its lines."""
        with self.with_file("\n".join(lines).encode()).launch() as m:
            return (m.wait_for_log("loaded peer TLS secrets")["fingerprints"],
                    re.findall(r"line (\d+) is a (ruler|weak)", m.log_text()))

    def test_rulers_beside_a_secret_are_ignored(self):
        self.assertEqual(
            self.loaded("-" * 40, OLD, "+-=" * 20, "---", "* " * 20, "\u2500" * 40, NEW),
            ([fingerprint(OLD), fingerprint(NEW)], [("1", "ruler"), ("3", "ruler")]))

    def test_weak_secrets_count_and_get_a_warning(self):
        for pair in (("-" * 40, "=" * 40), ("x" * 32, "changeme" * 4),
                     ("0123456789abcdefghijklmnopqrstuv", "Peer_secret_of_the_SHOP_cluster_2026")):
            self.assertEqual(self.loaded(*pair),
                             (list(map(fingerprint, pair)), [("1", "weak"), ("2", "weak")]))

    def test_random_punctuation_is_a_secret(self):
        pair = "!)@~%^&(+|?'`;]$*<}=,:[/>.{_-&!^", OLD
        self.assertEqual(self.loaded(*pair), (list(map(fingerprint, pair)), []))

    def test_refusals(self):
        good = OLD.encode()
        for cause, content, *args in (
                ("it is empty", b"\n"),
                ("line 1 has 31 bytes", good[:31] + b"\r\n"),
                ("line 1 has 20 bytes", OLD[:20].encode("utf-16")),
                ("line 2 has 5 bytes", good + b"\r\nshort"),
                ("line 3 is a third secret", (good + b"\n") * 3),
                ("line 1 contains a space", b"The peer secret of the production cluster\n" + good),
                ("line 1 has binary data", bytes(range(100, 164))),
                ("outside printable ASCII", good + "\u00a0".encode()),
                ("more than 16384 bytes", good * 1000),
                ("no such file", good, FLAG, "/nonexistent"),
                ("combined with --peer-trusted-ca-file", good, "--peer-trusted-ca-file=ca.crt"),
                ("combined with --peer-cert-allowed-cn", good, "--peer-cert-allowed-cn=member"),
                ("an ECDSA suite", good, "--tls-max-version=TLS1.2",
                 "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")):
            m = self.with_file(content)
            m.args += args
            self.assertEqual(m.run_to_end(), 1, cause)
            self.assertIn(cause, m.log_text())
            self.assertNotIn(OLD[:20], m.log_text())


if __name__ == "__main__":
    unittest.main()
