"""Which key exchange members, the gRPC proxy and etcddutl agree on, and what the host's OpenSSL
configuration changes. A relay reads it from the ServerHello, so Python needs no ML-KEM."""

import os
import pathlib
import tempfile
import unittest
from unittest import mock

import certificates
import member
from doctor_case import utl
from proxies import ProxyTest
from relay import RecordingRelay

# IANA's numbers.
P384, X25519, X25519MLKEM768 = 0x18, 0x1d, 0x11ec
KEY_SHARE = 51


def chosen_group(stream):
    """The group of the ServerHello that begins `stream` (RFC 8446, 4.1.3), or None."""
    def number(at):
        return int.from_bytes(stream[at:at + 2], "big")

    end = 5 + number(3)
    if len(stream) < end or (stream[0], stream[5]) != (22, 2):
        return None
    at = 44 + stream[43] + 5  # after the session id, the cipher suite and the extensions' length
    while number(at) != KEY_SHARE:
        at += 4 + number(at + 2)
        assert at < end, "no key share"
    return number(at + 4)


class KeyExchangeTest(ProxyTest):
    def setUp(self):
        self.scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.authority = certificates.Authority(self.scratch)  # needs the host's openssl.cnf
        # This host's own configuration may choose other groups.
        self.enterContext(mock.patch.dict(os.environ, OPENSSL_CONF=os.devnull))

    def configure(self, m, tls_settings, modules="ssl_conf = ssl"):
        path = self.scratch / "openssl.cnf"
        path.write_text(f"config_diagnostics = 1\nopenssl_conf = init\n[init]\n{modules}\n"
                        f"[ssl]\nsystem_default = tls\n[tls]\n{tls_settings}\n")
        m.environment["OPENSSL_CONF"] = str(path)

    def relay(self, port, to):
        made = RecordingRelay(port, to)
        self.addCleanup(made.close)
        return made

    def groups_at(self, relay):
        def seen():
            return {chosen_group(bytes(stream)) for stream in list(relay.streams)} - {None}
        self.until("a handshake has passed the relay", seen)
        return seen()

    def groups_between_members(self, *settings):
        """The groups of two members, in both directions. The first has these settings."""
        cluster = self.cluster(2, "--peer-auto-tls", scheme="https")
        if settings:
            self.configure(cluster.members[0], *settings)
        relays = []
        for m in cluster.members:
            advertised, m.peer_port = m.peer_port, member.free_port()
            relays.append(self.relay(advertised, m.peer_port))
        cluster.start()
        groups = self.groups_at(relays[0]) | self.groups_at(relays[1])
        cluster.stop()
        return groups

    def test_members_use_post_quantum_key_exchange(self):
        self.assertEqual(self.groups_between_members(), {X25519MLKEM768})

    def test_the_host_may_rule_it_out(self):
        for settings, group in [("Groups = X25519:P-256", X25519), ("1.curves = P-384", P384),
                                ("Groups = DEFAULT:-X25519MLKEM768", X25519)]:
            with self.subTest(settings):
                self.assertEqual(self.groups_between_members(settings), {group})
        self.assertEqual(self.groups_between_members("Groups = P-384", "ssl_conf.a = ssl"), {P384})

    def test_a_member_does_not_start_if_openssl_gives_up_on_the_file(self):
        m = self.member("--auto-tls")
        m.client_scheme = "https"
        self.configure(m, "Groups = P-384", "unknown_module = ssl\nssl_conf = ssl")
        self.assertNotEqual(m.launch().wait(), 0)
        self.assertRegex(m.log_text(), "tls: cannot make a context.*openssl.cnf")

    def test_settings_that_openssl_does_not_understand_are_skipped(self):
        self.assertEqual(self.groups_between_members("Unknown = 1\nGroups = P-384"), {P384})
        self.assertEqual(self.groups_between_members("Groups = unknown"), {X25519MLKEM768})

    def test_the_proxy_and_etcddutl_use_it(self):
        authority = self.authority
        certificate, key = authority.issue("server")
        own = ("--cert-file", certificate, "--key-file", key)
        server = self.member(*own)
        server.client_scheme = "https"
        server.start()
        to_member, to_proxy = member.free_port(), member.free_port()
        before_member = self.relay(to_member, server.port)
        proxy = self.proxy(f"https://127.0.0.1:{to_member}", "grpc-proxy", *own,
                           "--cacert", authority.ca)
        before_proxy = self.relay(to_proxy, int(proxy.address.split(":")[1]))
        done = utl("du", "--endpoints", f"https://127.0.0.1:{to_proxy}", "--cacert", authority.ca)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.groups_at(before_member), {X25519MLKEM768})
        self.assertEqual(self.groups_at(before_proxy), {X25519MLKEM768})


if __name__ == "__main__":
    unittest.main()
