"""A client that shuts down its sending side after an HTTP request gets the answer, as `nc` does."""

import base64
import json
import socket
import ssl
import unittest

import api
import case
import member


def get(path, version="1.1"):
    return f"GET {path} HTTP/{version}\r\nHost: localhost\r\n\r\n".encode()


def post(path, **fields):
    body = json.dumps(fields)
    return (f"POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}").encode()


def answer_to(request, port, tls=None):
    """All that comes until the server closes the connection."""
    link = socket.create_connection(("127.0.0.1", port), member.PATIENCE_SECONDS)
    with tls.wrap_socket(link) if tls else link as link:
        link.sendall(request)
        socket.socket.shutdown(link, socket.SHUT_WR)
        return b"".join(iter(lambda: link.recv(1 << 16), b""))


class HalfCloseTest(case.ClusterTest):
    threads = "0"

    def setUp(self):
        self.metrics, self.tls_port = member.free_port(), member.free_port()
        self.m = self.member("--io-threads", self.threads, "--auto-tls", "--unsafe-no-fsync",
                             f"--listen-metrics-urls=http://127.0.0.1:{self.metrics}")
        self.m.args += ["--listen-client-urls",
                        f"http://{self.m.endpoint},https://127.0.0.1:{self.tls_port}"]
        self.kv = self.client(self.m.start())

    def test_each_port_answers(self):
        self.kv.grant(600, 7)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        requests = (get("/version", "1.0"), get("/metrics"), get("/health"), get("/readyz"),
                    post("kv/put", key="aw=="), post("lease/keepalive", ID=7))
        for _ in range(10):
            for place in (self.m.port,), (self.tls_port, tls):
                for request in requests:
                    self.assertIn(b" 200 OK", answer_to(request, *place), (request, place))
                self.assertEqual(answer_to(b"".join(requests[1:]), *place).count(b" 200 OK"), 5)
            self.assertIn(b" 200 OK", answer_to(get("/metrics"), self.metrics))
            self.assertIn(b" 200 OK", answer_to(get("/members"), self.m.peer_port))

    def test_a_long_answer_is_complete(self):
        for number in range(8):
            self.kv.put(b"k%d" % number, bytes(1 << 20))
        request = post("kv/range", key="AA==", range_end="AA==").replace(b"/1.1", b"/1.0")
        body = json.loads(answer_to(request, self.m.port).partition(b"\r\n\r\n")[2])
        self.assertEqual([len(base64.b64decode(kv["value"])) for kv in body["kvs"]], [1 << 20] * 8)
        snapshot = answer_to(post("maintenance/snapshot"), self.m.port)
        self.assertGreater(len(snapshot), 8 << 20)
        self.assertEqual(snapshot[-7:], b"\r\n0\r\n\r\n")

    def test_what_cannot_finish_is_cancelled(self):
        for request in get("/version"), post("kv/put", key="aw=="), post("lease/keepalive", ID=7):
            self.assertEqual(answer_to(request[:-1], self.m.port), b"")
        self.assertIn(b'"created":true',
                      answer_to(post("watch", create_request={"key": "aw=="}), self.m.port))
        self.kv.Lock(api.LockRequest(name=b"k", lease=self.kv.grant(600).ID), timeout=20)
        second = post("lock/lock", name="aw==", lease=self.kv.grant(600, 7).ID)
        self.assertEqual(answer_to(second, self.m.port), b"")
        self.until("only the holder's key", lambda: self.kv.get(b"k", range_end=b"l").count == 1)


class HalfCloseWithIoThreadsTest(HalfCloseTest):
    threads = "1"


if __name__ == "__main__":
    unittest.main()
