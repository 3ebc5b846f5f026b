"""A cluster that speaks nothing but TLS changes authority, certificates and revocations under way,
and no request fails."""

import os
import pathlib
import re
import shutil
import tempfile
import threading
import unittest

import grpc

import api
import certificates
import member
import polling
from case import MemberTest
from chaos_case import STEADY_TICKS

# Requests that each client makes at least in every state of the files.
REQUESTS = 20
# Debian's gRPC can overwrite the errno of connect() before it reads it (grpc/grpc#35064). No server
# can make connect() fail in this way.
CLIENT_FAULT = re.compile(r"failed to connect to all addresses; .*:\d+: "
                          r"(Invalid argument|No such file or directory)")


def read(path):
    return pathlib.Path(path).read_bytes()


def replace(path, *contents):
    """As tools do it: nobody sees half a file."""
    pathlib.Path(path + ".new").write_bytes(b"".join(contents))
    os.replace(path + ".new", path)


class Client(threading.Thread):
    """Puts and gets without a pause; `fresh`: over a new connection each time."""

    def __init__(self, endpoint, identity, fresh):
        super().__init__(daemon=True)
        self.endpoint, self.identity, self.fresh = endpoint, identity, fresh
        self.done = 0
        self.failures = []
        self.over = False

    def channel(self):
        trusted, certificate, key = self.identity
        return grpc.secure_channel(
            self.endpoint, grpc.ssl_channel_credentials(trusted, key, certificate),
            [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_retries", 0)])

    def ask(self, channel):
        request = api.PutRequest(key=str(id(self)).encode(), value=str(self.done).encode())
        channel.unary_unary("/etcdserverpb.KV/Put")(request.SerializeToString(), timeout=20)
        self.done += 1

    def run(self):
        kept, shown = self.channel(), self.identity
        while not self.over:
            if shown is not self.identity:  # the members close it when they drop its CA
                kept.close()
                kept, shown = self.channel(), self.identity
            try:
                if self.fresh:
                    with self.channel() as channel:
                        self.ask(channel)
                else:
                    self.ask(kept)
            except grpc.RpcError as error:
                if not CLIENT_FAULT.fullmatch(error.details()):
                    self.failures.append(error)
        kept.close()


class TlsRotationTest(MemberTest):
    def setUp(self):
        self.scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, self.scratch)
        self.old = certificates.Authority(self.scratch, "old")
        self.new = certificates.Authority(self.scratch, "new")
        self.trusted, self.certificate, self.key, self.crl = (
            os.path.join(self.scratch, name) for name in ("ca", "crt", "key", "crl"))
        replace(self.trusted, read(self.old.ca))
        self.show(self.old)
        self.old.revoke(self.crl)

    def show(self, authority):
        """The members get certificates of this authority."""
        certificate, key = authority.issue("member")
        # One after the other: what does not fit together yet is not taken.
        replace(self.key, read(key))
        replace(self.certificate, read(certificate))

    def identity(self, authority, name):
        certificate, key = authority.issue(name)
        return read(self.old.ca) + read(self.new.ca), read(certificate), read(key)

    def cluster(self):
        files = ["--cert-file", self.certificate, "--key-file", self.key, "--trusted-ca-file",
                 self.trusted, "--client-crl-file", self.crl, "--client-cert-auth",
                 "--peer-cert-file", self.certificate, "--peer-key-file", self.key,
                 "--peer-trusted-ca-file", self.trusted, "--peer-client-cert-auth",
                 "--io-threads", "1", *STEADY_TICKS]
        cluster = member.Cluster(3, *files, scheme="https")
        self.addCleanup(cluster.stop)
        for m in cluster.members:
            m.client_scheme = "https"
        return cluster.start()

    def go_on(self, clients):
        """Waits until all have made requests with the files as they are now."""
        marks = [client.done + REQUESTS for client in clients]

        def have_gone_on():
            is_done = all(client.done >= mark for client, mark in zip(clients, marks))
            self.assertEqual([client.failures for client in clients], [[] for _ in clients])
            return is_done
        polling.until("more requests of each client", have_gone_on, pause_seconds=0.02)

    def follower(self, cluster, identity):
        """A member whose end is none of a leader."""
        for m in cluster.members:
            with Client(m.endpoint, identity, fresh=False).channel() as channel:
                status = channel.unary_unary(
                    "/etcdserverpb.Maintenance/Status",
                    response_deserializer=api.message("StatusResponse").FromString)(b"", timeout=20)
            if status.leader != status.header.member_id:
                return m
        return self.fail("all lead")

    def test_nobody_notices(self):
        cluster = self.cluster()
        mine = self.identity(self.old, "client")
        clients = [Client(m.endpoint, mine, fresh) for m in cluster.members
                   for fresh in (False, True)]
        for client in clients:
            client.start()
        self.go_on(clients)
        replace(self.trusted, read(self.old.ca), read(self.new.ca))
        self.go_on(clients)
        self.show(self.new)
        self.go_on(clients)
        # A member that comes back meets the others with the new certificate.
        returning = self.follower(cluster, mine)
        for client in clients:
            client.over = client.endpoint == returning.endpoint
        clients = [client for client in clients if not client.over]
        returning.kill()
        returning.start()
        theirs = self.identity(self.new, "renewed")
        for client in clients:
            client.identity = theirs
        self.go_on(clients)
        replace(self.trusted, read(self.new.ca))
        revoked, revoked_key = self.new.issue("revoked")
        self.new.revoke(self.crl, revoked)
        self.go_on(clients)
        staying = clients[0].endpoint
        for identity in (mine, (theirs[0], read(revoked), read(revoked_key))):
            refused = Client(staying, identity, fresh=True)
            with self.assertRaises(grpc.RpcError), refused.channel() as channel:
                refused.ask(channel)
        for client in clients:
            client.over = True
            client.join()
            self.assertEqual(client.failures, [])


if __name__ == "__main__":
    unittest.main()
