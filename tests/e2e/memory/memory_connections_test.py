"""Connections to every port, and their headers, stay within the memory limit together."""

import os
import socket
import ssl
import subprocess
import tempfile
import unittest
import urllib.request

import member
from certificates import Authority
from crowd import (CONTINUATION, HEADERS, HELLO, LIMIT, NO_ROOM, UNFINISHED, Crowd, CrowdTest,
                   block, headers, read_until, streams, text)
from http2_frames import frame
from http_pages import fetch
from process_memory import status_bytes

GET = b"GET /version HTTP/1.1\r\nHost: localhost\r\n"
LONG_HEADER = GET + (b"Note: " + b"x" * 990 + b"\r\n") * 1000
UPGRADE = (b"GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
           b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n")
HEALTHY = b'"health":"true"'
WATCH = block(b"/etcdserverpb.Watch/Watch")


def unfinished_post(path, begin=b""):
    return (b"POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n" % path
            + begin + b"x" * 1_500_000)


class ClientPortTest(CrowdTest):
    def setUp(self):
        super().setUp()
        self.start()

    def test_idle_connections(self):
        self.check(10_000, HELLO, NO_ROOM)

    def test_headers_that_do_not_end(self):
        self.check(250, LONG_HEADER, b"431 Request Header Fields Too Large")

    def test_a_line_that_does_not_end(self):
        self.check(250, GET + b"Note: " + b"x" * 1_000_000, NO_ROOM)

    def test_headers_of_many_short_fields(self):
        self.check(20, GET + b"a:\n" * 340_000 + b"\r\n", NO_ROOM)

    def test_short_headers_that_do_not_end(self):
        self.check(5000, GET + b"Note: " + b"x" * 11_000, NO_ROOM)

    def test_bodies_that_do_not_end(self):
        self.check(120, unfinished_post(b"/v3/kv/put"), UNFINISHED)

    def test_messages_of_the_gateway_that_do_not_end(self):
        self.check(120, unfinished_post(b"/v3/watch", b'{"a":"'), UNFINISHED)

    def test_websockets(self):
        self.check(5500, UPGRADE % b"/v3/watch", b"503 Service Unavailable")

    def test_messages_of_websockets_that_do_not_end(self):
        begin = b"\x82\xff" + (2_000_000).to_bytes(8, "big") + bytes(4)
        self.check(120, UPGRADE % b"/v3/kv/put" + begin + b"x" * 1_500_000, UNFINISHED)

    def test_header_blocks_that_do_not_end(self):
        self.check(150, HELLO + headers(1, b"\0\1n" + text(b"x" * 1_500_000), ends=False), NO_ROOM)

    def test_frames_that_do_not_end(self):
        self.check(2000, HELLO + frame(HEADERS, 0, 1, WATCH)
                   + frame(CONTINUATION, 0, 1, bytes(65000))[:-1], NO_ROOM)

    def test_full_header_tables(self):
        self.check(6000, HELLO + headers(1, WATCH + b"\x40\1n\1v" * 130), NO_ROOM)


class OtherPortsTest(CrowdTest):
    def test_the_metrics_port(self):
        port = member.free_port()
        self.start("--listen-metrics-urls", f"http://127.0.0.1:{port}")
        for sent in (b"", LONG_HEADER, unfinished_post(b"/metrics")):
            crowd = self.crowd(100, sent, port=port)
            self.assertEqual(fetch(port, "/health")[0], 200)
            self.assert_serves()
            crowd.leave()

    def test_the_metrics_port_takes_long_tokens_over_http2(self):
        port = member.free_port()
        self.start("--listen-metrics-urls", f"http://127.0.0.1:{port}")
        for length in (2000, 20_000):
            fields = block(b"/health", (b"authorization", b"x" * length), content_type=b"a/b")
            scraper = self.connection(port)
            scraper.sendall(streams(12, fields.replace(text(b"POST"), text(b"GET")), end=True))
            self.assertEqual(read_until(scraper, HEALTHY, 12).count(HEALTHY), 12)

    def test_the_metrics_port_closes_the_longest_silent_without_a_word(self):
        port = member.free_port()
        self.start("--listen-metrics-urls", f"http://127.0.0.1:{port}")

        def probe(connection):
            connection.sendall(GET.replace(b"/version", b"/health") + b"\r\n")
            self.assertIn(HEALTHY, read_until(connection, b"}"))

        live, *idle = (self.connection(port) for _ in range(32))
        for each in (live, *idle, live):
            probe(each)
        probe(self.connection(port))
        probe(live)
        self.assertEqual(idle[0].recv(100), b"")
        self.assertNotIn("no memory", self.running.log_text())

    def test_a_member_joins_again_beside_a_crowd_at_the_peer_port(self):
        cluster = self.started(2, "--memory-limit-bytes", str(LIMIT))
        crowded, other = cluster.members
        for count, sent, refusal in ((1500, GET, NO_ROOM), (150, LONG_HEADER, NO_ROOM),
                                     (100, unfinished_post(b"/raft"), UNFINISHED)):
            crowd = Crowd(crowded.peer_port, count, sent)
            self.addCleanup(crowd.leave)
            self.assertTrue(crowd.all_sent.wait(120))
            self.until("a refusal", lambda: crowd.has_heard(refusal))
        other.kill()
        other.start()
        self.put_somewhere([other], b"k", b"v")
        pid = crowded.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), LIMIT)

    def start_with_tls(self, *flags):
        """Returns the port with TLS, and a context for its clients."""
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        authority = Authority(scratch.name)
        certificate, key = authority.issue("server")
        plain, port = member.free_port(), member.free_port()
        self.start("--cert-file", certificate, "--key-file", key, "--listen-client-urls",
                   f"http://127.0.0.1:{plain},https://127.0.0.1:{port}", *flags, port=plain)
        return port, ssl.create_default_context(cafile=authority.ca)

    def test_many_handshakes_at_once(self):
        port, context = self.start_with_tls()
        waiting = [self.connection(port) for _ in range(120)]
        self.until("all are accepted", lambda: self.part_bytes("connections") > 120 * 80 * 1024)
        for each in waiting:
            # Delayed acknowledgements would use up much of the last handshake's timeout.
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with context.wrap_socket(each, server_hostname="127.0.0.1") as client:
                client.sendall(GET + b"\r\n")
                self.assertIn(b"200 OK", read_until(client, b"}"))
        self.assertNotIn("no memory", self.running.log_text())

    def test_little_of_a_reply_waits_in_the_kernel(self):
        m = self.member().start()
        for number in range(8):
            self.client(m).put(b"k%d" % number, bytes(1 << 20))
        client = self.enterContext(socket.create_connection((m.host, m.port)))
        body = b'{"key": "aw==", "range_end": "bA=="}'
        client.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s"
                       % (len(body), body))
        ports = f"sport = :{m.port} and dport = :{client.getsockname()[1]}"

        def queued_once_it_waits():
            listed = subprocess.check_output(["ss", "-Htno", ports], text=True)
            return "timer:(persist" in listed and int(listed.split()[2])
        self.assertLess(self.until("a closed window", queued_once_it_waits), 256 << 10)

    def test_replies_that_wait_on_other_threads(self):
        port, context = self.start_with_tls("--io-threads", "1")
        for first in range(0, 5000, 100):
            self.early.txn([{"request_put": {"key": b"k%05d" % number, "value": b"v" * 150}}
                            for number in range(first, first + 100)])
        wide = frame(4, 0, 0, b"\0\4" + (1 << 30).to_bytes(4, "big"))
        from_k_to_l = b"\0\0\0\0\6\n\1k\x12\1l"
        request = streams(1, block(b"/etcdserverpb.KV/Range"), from_k_to_l, end=True)
        for _ in range(90):
            client = context.wrap_socket(self.connection(port, narrow=True),
                                         server_hostname="127.0.0.1")
            self.addCleanup(client.close)
            client.sendall(HELLO + wide + request[len(HELLO):])
        self.until("the replies count", lambda: self.part_bytes("replies") > LIMIT / 4)
        self.until("the first are let go", lambda: self.part_bytes("connections") < 85 * 36 * 1024)

    def check_incomplete_records(self, *flags):
        port, context = self.start_with_tls(*flags)
        clients = [context.wrap_socket(self.connection(port), server_hostname="127.0.0.1")
                   for _ in range(100)]
        for client in clients:
            self.addCleanup(client.close)
            client.sendall(GET + b"\r\n")
            self.assertIn(b"200 OK", read_until(client, b"}"))
        counted = len(clients) * (36 + 17) * 1024
        self.assertLess(self.part_bytes("connections"), counted)
        for client in clients:
            os.write(client.fileno(), bytes.fromhex("1703034000") + bytes(1000))
        self.until("the buffers count", lambda: self.part_bytes("connections") >= counted)
        for client in clients:
            client.close()
        self.until("the memory is free", lambda: self.part_bytes("connections") < 100_000)

    def test_records_that_do_not_end(self):
        self.check_incomplete_records("--io-threads", "0")

    def test_records_that_do_not_end_on_other_threads(self):
        self.check_incomplete_records("--io-threads", "1")

    def check_handshakes(self, *flags):
        port, context = self.start_with_tls(*flags)
        # The first bytes of a ClientHello of 128 KiB, for which OpenSSL makes room at once.
        self.crowd(700, bytes.fromhex("1603010006 0101ffff 0303"), port=port)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        with opener.open(f"https://127.0.0.1:{port}/health", timeout=60) as answer:
            self.assertEqual(answer.status, 200)
        self.assert_serves()
        self.assertIn("no memory for more TLS handshakes", self.running.log_text())

    def test_handshakes_that_do_not_end(self):
        self.check_handshakes("--io-threads", "0")

    def test_handshakes_on_other_threads(self):
        self.check_handshakes("--io-threads", "1")


if __name__ == "__main__":
    unittest.main()
