"""Unaccounted memory does not grow with the volume of any protocol or feature.

Each load runs once, and then ten times as long on the same connections. They stay open, so what a
connection keeps would show as well as a leak.
"""

import json
import os
import socket
import ssl
import sys
import tempfile
import threading
import time
import unittest

import api
import fill
import logins
import member
from case import ProcessesTest
from certificates import Authority
from crowd import block, framed, read_until
from http_pages import fetch, metric
from process_memory import MIB

GROWTH_MAX = 4 * MIB
# Buffers of a fixed size may take 7 MiB more while they fill. A leak grows in every series.
SERIES_MAX = 3
RANGE = b'{"key":"aw==","serializable":true}'
UPGRADE = (b"GET /v3/lease/keepalive HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: "
           b"websocket\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
           b"Sec-WebSocket-Version: 13\r\n\r\n")


def post(path, body):
    return b"POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body)


class BooksTest(ProcessesTest):
    def setUp(self):
        super().setUp()
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        authority = Authority(scratch)
        certificate, key = authority.issue("server")
        self.context = ssl.create_default_context(cafile=authority.ca)
        port, self.tls_port = member.free_port(), member.free_port()
        self.running = self.member(
            "--memory-limit-bytes", str(128 * MIB), "--unsafe-no-fsync", "--enable-console",
            "--cert-file", certificate, "--key-file", key, "--bcrypt-cost", "4",
            "--listen-client-urls", f"http://127.0.0.1:{port},https://127.0.0.1:{self.tls_port}",
            "--audit-log-path", os.path.join(scratch, "audit.log"),
            "--backup-url", "file://" + os.path.join(scratch, "backup"), port=port).start()
        self.kv = self.client(self.running, timeout_seconds=60)
        self.kv.put(b"k", b"v" * 2500)
        self.kv.grant(9000, 7)
        self.raw = fill.Connection(port)
        self.addCleanup(self.raw.socket.close)

    def unaccounted(self):
        return metric(fetch(self.running.port, "/metrics")[2], "etcdd_memory_unaccounted_bytes")

    def check(self, name, load):
        def run(times):
            for _ in range(times):
                load()
                self.kv.compact(self.kv.put(b"revision", b"").header.revision)

        with self.subTest(name):
            run(1)
            grown = []
            while not grown or grown[-1] >= GROWTH_MAX:
                self.assertLess(len(grown), SERIES_MAX, f"it grows by {grown} bytes")
                before = self.unaccounted()
                run(10)
                grown.append(self.growth_since(before))
            print(f"{name}:", *(f"{one / MIB:+.1f} MiB" for one in grown), file=sys.stderr)

    def growth_since(self, before):
        over = member.deadline(5)  # flushes and backups hold buffers for a moment
        while (growth := self.unaccounted() - before) >= GROWTH_MAX and not over():
            time.sleep(0.2)
        return growth

    def connect(self, port=None):
        return self.enterContext(
            socket.create_connection(("127.0.0.1", port or self.running.port), timeout=60))

    def exchange(self, connection, requests, ending, count):
        """Sends while it reads, so that the member's output never drains."""
        sender = threading.Thread(target=connection.sendall, args=(requests * count,))
        sender.start()
        tail = b""
        while count > 0:
            piece = connection.recv(1 << 16)
            self.assertTrue(piece)
            count -= (tail + piece).count(ending)
            tail = piece[1 - len(ending):]
        sender.join()

    def calls(self, path, request, count, *more):
        fields = block(path, *more)
        for _ in range(count // 500):
            self.assertEqual(self.raw.calls(fields, [framed(request)] * 500), 500)

    def test_protocols(self):
        self.check("gRPC", lambda: self.calls(
            b"/etcdserverpb.KV/Range", api.RangeRequest(key=b"k", keys_only=True), 10_000))
        plain = self.connect()
        self.check("HTTP/1.1", lambda: self.exchange(
            plain, post(b"/v3/kv/range", RANGE), b'"count"', 2000))
        websocket = self.connect()
        websocket.sendall(UPGRADE)
        read_until(websocket, b"\r\n\r\n")
        self.check("WebSocket", lambda: self.exchange(
            websocket, b'\x81\x88\0\0\0\0{"ID":7}', b'"TTL"', 5000))

        def connections():
            for _ in range(50):
                with socket.create_connection(("127.0.0.1", self.tls_port), timeout=60) as raw:
                    with self.context.wrap_socket(raw, server_hostname="127.0.0.1") as client:
                        client.sendall(post(b"/v3/kv/range", RANGE))
                        read_until(client, b'"count"')
        self.check("TLS", connections)

        def pages():
            for path in ["/metrics", "/health", "/readyz", "/console/"] * 25:
                self.assertEqual(fetch(self.running.port, path)[0], 200)
        self.check("pages", pages)

    def test_features(self):
        put = api.PutRequest(key=b"k", value=b"v" * 200)
        watch = self.connect()
        watch.sendall(post(b"/v3/watch", json.dumps({"create_request": {"key": "aw=="}}).encode()))
        read_until(watch, b"created")

        def writes():
            self.calls(b"/etcdserverpb.KV/Put", put, 5000)
            self.exchange(watch, b"", b'"mod_revision"', 5000)
        self.check("writes with a watch, the audit log and the backup", writes)
        watch.close()

        def watches():
            filler = fill.Filler(self.running.port)
            filler.fill("watches", 10_000)
            filler.close()
        self.check("watches", watches)

        def locks():
            for _ in range(100):
                lease = self.kv.grant(60).ID
                self.kv.Lock(api.LockRequest(name=b"n" * 1000, lease=lease), timeout=60)
                self.kv.LeaseRevoke(api.LeaseRevokeRequest(ID=lease), timeout=60)
        self.check("leases and locks", locks)

        def streams():
            for _ in range(10):
                self.assertTrue(list(self.kv.RangeStream(api.RangeRequest(key=b"k"), timeout=60)))
                self.assertTrue(list(self.kv.Snapshot(api.message("SnapshotRequest")(), 60)))
        self.check("RangeStream and Snapshot", streams)
        logins.turn_on(self.kv)
        self.kv = self.client(self.running, metadata=logins.log_in(self.kv, "root"))
        self.check("authentication", lambda: self.calls(
            b"/etcdserverpb.KV/Put", put, 5000,
            (b"token", logins.log_in(self.kv, "root")[0][1].encode())))


if __name__ == "__main__":
    unittest.main()
