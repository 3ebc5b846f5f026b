"""A new CRL ends the open connections of the certificates in it, and no others. So does the
removal of a CA for the connections of its clients."""

import pathlib
import tempfile
import unittest

import grpc

import api
import certificates
import member
from proxies import ProxyTest

OPENED = "established TCP streaming connection with remote peer"
CLOSED = "closed the connections of a revoked certificate"
UNREADABLE = "failed to load CRL file"


class RevocationTest(ProxyTest):
    def setUp(self):
        super().setUp()
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        self.authority = certificates.Authority(scratch)
        self.crl = pathlib.Path(scratch, "crl")
        self.revoke()

    def revoke(self, *identities):
        self.authority.revoke(str(self.crl), *(certificate for certificate, _ in identities))

    def client_flags(self):
        certificate, key = self.authority.issue("server")
        return [f"--cert-file={certificate}", f"--key-file={key}",
                f"--trusted-ca-file={self.authority.ca}", f"--client-crl-file={self.crl}"]

    def watch(self, endpoint, identity):
        """Returns a watch on a new connection, and a function that sends an event through it."""
        files = (pathlib.Path(path).read_bytes() for path in (self.authority.ca, *identity[::-1]))
        channel = self.enterContext(
            grpc.secure_channel(endpoint, grpc.ssl_channel_credentials(*files)))
        key = identity[0].encode()
        # With I/O threads, such a value moves the connection to one.
        put = api.PutRequest(key=key, value=bytes(100_000)).SerializeToString()

        def write():
            return channel.unary_unary("/etcdserverpb.KV/Put")(put, timeout=member.PATIENCE_SECONDS)

        self.until("it serves", write)
        create = api.WatchRequest(create_request={"key": key}).SerializeToString()
        stream = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([create]), timeout=100)
        next(stream)
        return stream, lambda: write() and next(stream)

    def check_clients(self, server, endpoint):
        identities = [self.authority.issue(name) for name in ("good", "idle", "busy")]
        (_, use_good), (idle, _), (busy, use_busy) = (self.watch(endpoint, i) for i in identities)
        self.revoke(*identities[1:])
        over = member.deadline()
        with self.assertRaises(grpc.RpcError):
            while not over():
                use_busy()
        for stream in idle, busy:
            with self.assertRaises(grpc.RpcError):
                list(stream)
            self.assertEqual(stream.code(), grpc.StatusCode.UNAVAILABLE)
        use_good()
        self.until("the log names both", lambda: server.log_text().count(CLOSED) == 2)

    def tls_member(self, *flags):
        m = self.member(*self.client_flags(), *flags)
        m.client_scheme = "https"
        return m.start()

    def test_clients(self):
        for threads in "01":
            m = self.tls_member("--io-threads", threads)
            self.check_clients(m, m.endpoint)
            self.assertEqual(m.terminate(), 0)

    def test_clients_of_the_proxy(self):
        proxy = self.proxy(self.member().start().endpoint, "grpc-proxy", *self.client_flags())
        self.check_clients(proxy, proxy.address)

    def test_a_removed_ca_loses_its_clients(self):
        folder = self.crl.parent
        old, trusted = certificates.Authority(folder, "old"), folder / "trusted"

        def trust(*authorities):
            text = "".join(pathlib.Path(each.ca).read_text("ascii") for each in authorities)
            (folder / "next").write_text(text)
            (folder / "next").rename(trusted)

        trust(old, self.authority)
        m = self.member(*self.client_flags()[:2], f"--trusted-ca-file={trusted}")
        m.client_scheme = "https"
        m.start()
        identity = old.issue("old")
        stream, _ = self.watch(m.endpoint, identity)
        _, use_good = self.watch(m.endpoint, self.authority.issue("good"))
        trust(self.authority)
        self.until("the connection is closed", lambda: "no longer trusted" in m.log_text())
        self.assertEqual(stream.code(), grpc.StatusCode.UNAVAILABLE)
        use_good()
        trust(self.authority, old)
        self.watch(m.endpoint, identity)[1]()

    def test_a_missing_or_partial_file_ends_nothing(self):
        m = self.tls_member()
        identity = self.authority.issue("client")
        stream, use = self.watch(m.endpoint, identity)
        self.authority.revoke(f"{self.crl}.next", identity[0])
        text = pathlib.Path(f"{self.crl}.next").read_bytes()
        self.crl.unlink()
        self.until("the missing file is logged", lambda: UNREADABLE in m.log_text())
        self.crl.write_bytes(text[:-60])
        self.until("the partial file is logged", lambda: "holds no certificate" in m.log_text())
        use()
        self.crl.write_bytes(text)
        self.assertEqual(stream.code(), grpc.StatusCode.UNAVAILABLE)

    def test_a_peer_loses_the_connections_in_both_directions(self):
        cluster = member.Cluster(2, "--peer-trusted-ca-file", self.authority.ca, scheme="https")
        self.addCleanup(cluster.stop)
        identities = [self.authority.issue(m.name) for m in cluster.members]
        for m, (certificate, key) in zip(cluster.members, identities):
            m.args += ["--peer-cert-file", certificate, "--peer-key-file", key]
        first = cluster.members[0]
        first.args += ["--peer-crl-file", str(self.crl)]
        clients = [self.client(m) for m in cluster.start().members]
        self.until("both directions are open", lambda: all(
            sum(line["msg"] == OPENED and side in line for line in first.log()) >= 2
            for side in ("stream-reader-type", "stream-writer-type")))
        self.revoke(identities[1])
        self.until("both directions end", lambda: first.messages().count(CLOSED) == 2)
        status = api.message("StatusRequest")()
        self.until("nobody leads", lambda: not any(c.Status(status).leader for c in clients))
        self.revoke()
        self.until("the members reconnect", lambda: clients[0].put(b"k", b"v"))


if __name__ == "__main__":
    unittest.main()
