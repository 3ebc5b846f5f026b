"""Clients that misbehave, while another client goes on working."""

import collections
import contextlib
import random
import resource
import signal
import socket
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

import api
import member
import seeds
from case import MemberTest
from http2_frames import EMPTY_SETTINGS, PREFACE, WIDE_CONNECTION, frame, grpc_request

# The beginning of a TLS 1.2 ClientHello.
CLIENT_HELLO = (bytes.fromhex("16030100c8010000c40303") + bytes(range(32)) + b"\x00\x00\x1e"
                + bytes.fromhex("130113021303c02bc02fc02cc030cca9cca8c013c014009c009d002f0035"))


def session(method, request, count=1):
    """All bytes of a client that sends a request over gRPC so many times at once."""
    return PREFACE + EMPTY_SETTINGS + b"".join(
        grpc_request(b"/etcdserverpb.KV/" + method, request, stream)
        for stream in range(1, 2 * count, 2))


def put_session(key, value):
    return session(b"Put", api.PutRequest(key=key, value=value))


class HostileClientTest(MemberTest):

    def setUp(self):
        self.m = self.member().start()
        self.c = self.client(self.m)
        self.c.put(b"k", b"v")

    def tearDown(self):
        self.assertEqual(self.c.value(b"k"), b"v")
        self.assertIsNone(self.m.process.poll())
        self.assertEqual(self.m.errors(), [])

    def test_oversized_requests(self):
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: request is too large",
                         self.c.put, b"big", bytes(1600 << 10))
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "received message larger than max",
                         self.c.put, b"big", bytes(3 << 20))
        self.assertIsNone(self.c.value(b"big"))

    def send(self, data):
        """Sends bytes on a connection of their own and reads until the server says no more."""
        with socket.create_connection(("127.0.0.1", self.m.port), timeout=10) as connection:
            try:
                connection.sendall(data)
                connection.shutdown(socket.SHUT_WR)
                while connection.recv(65536):
                    pass
            except ConnectionError:
                pass

    def test_garbage(self):
        rng = random.Random(7)
        shapes = [CLIENT_HELLO, b"", b"\0", b"\xff" * 100_000, PREFACE[:7], PREFACE,
                  # The head of 16 MiB of DATA.
                  PREFACE + EMPTY_SETTINGS + b"\xff\xff\xff\x00\x00\x00\x00\x00\x01",
                  PREFACE + EMPTY_SETTINGS + bytes.fromhex("00000401040000000100ff00ff"),
                  b"GET / HTTP/1.1\r\n\r\n", b"GET " + b"/a" * 200_000,
                  b"POST /v3/kv/put HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n{"]
        shapes += [rng.randbytes(rng.randrange(1, 3000)) for _ in range(40)]
        shapes += [PREFACE + EMPTY_SETTINGS + rng.randbytes(rng.randrange(1, 3000))
                   for _ in range(40)]
        for count, data in enumerate(shapes):
            with self.subTest(data[:40]):
                self.send(data)
                self.c.put(b"count", str(count).encode())

    def test_damaged_requests(self):
        """A sound session with some bytes changed, lost or doubled."""
        seed = seeds.choose()
        rng = random.Random(seed)
        sound = put_session(b"session", b"v" * 50)
        self.send(sound)
        self.c.put(b"later", b"")  # the session has not waited for its own put
        self.assertEqual(self.c.value(b"session"), b"v" * 50)
        for count in range(1500):
            data = bytearray(sound)
            for _ in range(rng.randrange(1, 5)):
                at = rng.randrange(len(PREFACE), len(data))
                change = rng.randrange(4)
                if change == 0:
                    data[at] = rng.randrange(256)
                elif change == 1:
                    del data[at:at + rng.randrange(1, 20)]
                elif change == 2:
                    data[at:at] = data[rng.randrange(len(PREFACE), len(data)):][:40]
                else:
                    data[at] ^= 1 << rng.randrange(8)
                if len(data) < len(PREFACE) + 10:
                    break
            self.send(bytes(data))
            self.assertIsNone(self.m.process.poll(), f"seed {seed}, count {count}: {bytes(data)}")
        self.c.put(b"count", b"1")

    def test_calls_cancelled_at_once_end_no_other_call(self):
        """This client library then resets some streams whose headers it has not sent."""
        def cancel_and_get(_):
            self.c.Range.future(api.RangeRequest(key=b"k")).cancel()
            self.c.history(2, 1)  # a watch that is cancelled without a reply
            return self.c.value(b"k")

        with ThreadPoolExecutor(6) as pool:
            self.assertEqual(set(pool.map(cancel_and_get, range(1500))), {b"v"})

    def test_calls_cancelled_on_a_new_connection_end_no_other_call(self):
        def connect_and_get(number):
            with contextlib.closing(api.Client(self.m.endpoint)) as client:
                wanted, *others = [client.Range.future(api.RangeRequest(key=b"k"))
                                   for _ in range(3 + number % 12)]
                for call in others:
                    call.cancel()
                return wanted.result(60).kvs[0].value

        with ThreadPoolExecutor(3) as pool:
            self.assertEqual(set(pool.map(connect_and_get, range(600))), {b"v"})

    def test_a_debug_line_names_the_client_that_broke_the_protocol(self):
        m = self.member("--log-level", "debug").start()
        with socket.create_connection(("127.0.0.1", m.port), timeout=10) as connection:
            connection.sendall(PREFACE + EMPTY_SETTINGS + frame(6, 0, 0, b"short"))
            line = m.wait_for_log("closing a connection that broke the rules of HTTP/2")
            self.assertEqual(line["remote-addr"], "%s:%d" % connection.getsockname())
        self.assertEqual(line["error"], "FRAME_SIZE_ERROR")

    def test_slow_connections_do_not_stop_others(self):
        held = [socket.create_connection(("127.0.0.1", self.m.port), timeout=10)
                for _ in range(50)]
        for number, connection in enumerate(held):
            connection.sendall(PREFACE[:number % len(PREFACE)])
        self.c.put(b"count", b"1")
        self.assertEqual(self.c.value(b"count"), b"1")
        for connection in held:
            connection.close()

    def test_long_replies_left_unread(self):
        """They refer to values in memory, which are there anyway: others get theirs meanwhile."""
        m = self.member("--memory-limit-bytes", str(400 << 20)).start()
        client = self.client(m)
        for number in range(200):
            client.put(b"key%d" % number, b"%d" % number + bytes(100_000))
        every = api.RangeRequest(key=b"key", range_end=b"kez")
        with socket.create_connection(("127.0.0.1", m.port), timeout=10) as idle:
            idle.sendall(session(b"Range", every, count=40))  # 800 MB
            for _ in range(20):
                self.assertEqual(len(client.get(b"key", range_end=b"kez").kvs), 200)
            idle.settimeout(0)
            with self.assertRaises(BlockingIOError):  # still connected, once all was read
                while idle.recv(1 << 20):
                    pass
        self.assertEqual(m.errors(), [])

    def test_slow_streams_hold_up_no_list_on_their_connection(self):
        for number in range(120):
            self.c.put(b"key%d" % number, bytes(100_000))
        every = api.RangeRequest(key=b"key", range_end=b"kez")
        with socket.create_connection(("127.0.0.1", self.m.port), timeout=20) as link:
            link.sendall(session(b"Range", every, count=2) + WIDE_CONNECTION)
            frames, received = link.makefile("rb"), collections.Counter()

            def grant_and_read(stream, size):
                link.sendall(frame(8, 0, stream, size.to_bytes(4, "big")))
                head = frames.read(9)
                received[int.from_bytes(head[5:], "big")] += len(
                    frames.read(int.from_bytes(head[:3], "big")))

            while min(received[1], received[3]) < 65_535:
                grant_and_read(1, 1)
            link.sendall(grpc_request(b"/etcdserverpb.KV/Range", every, stream=5))
            over = member.deadline()
            while received[5] == 0:
                self.assertFalse(over(), "the third list waits")
                for stream in 1, 3:
                    grant_and_read(stream, 100)
                time.sleep(0.05)

    def test_more_connections_than_descriptors(self):
        """Clients cannot take the descriptors that the member's own files need: it goes on with
        snapshots and new files meanwhile, and takes connections again as soon as some are gone."""
        m = self.member("--snapshot-count", "20", "--listen-metrics-urls",
                        f"http://127.0.0.1:{member.free_port()}")
        m.prefix = ["prlimit", "--nofile=300"]  # a preexec_fn can hang in gRPC's fork handler
        m.start()
        client = self.client(m)
        client.put(b"k", b"v")
        held = [socket.create_connection(("127.0.0.1", m.port), timeout=20) for _ in range(400)]
        for i in range(100):
            client.put(b"k", bytes(400_000))
        m.wait_for_log("saved snapshot")
        for connection in held:
            connection.close()
        with api.Client(m.endpoint) as later:
            later.put(b"k", b"v")
        self.assertEqual(m.errors(), [])
        self.assertLess(len(m.log()), 200, "floods the log")

    def test_expensive_txns(self):
        """More of them than there are threads for, each over all keys many times and with a change
        of its own. Others read and write as if they were not there."""
        for begin in range(0, 50_000, 100):
            self.c.txn([api.RequestOp(request_put=api.PutRequest(key=b"key%d" % number))
                        for number in range(begin, begin + 100)])
        by_value = api.RequestOp(request_range=api.RangeRequest(
            key=b"key", range_end=b"kez", sort_order="DESCEND", sort_target="VALUE", limit=1))
        put = api.RequestOp(request_put=api.PutRequest(key=b"expensive"))
        request = api.TxnRequest(success=[put] + 100 * [by_value])
        futures = [self.c.Txn.future(request, timeout=300) for _ in range(6)]
        with api.Client(self.m.endpoint) as other:
            for number in range(20):
                other.put(b"count", str(number).encode())
                self.assertEqual(other.value(b"count"), str(number).encode())
            self.assertEqual(len(other.get(b"key", range_end=b"key2").kvs), 11_112)
        self.assertFalse(all(future.done() for future in futures), "others had to wait")
        for future in futures:
            last = future.result().responses[-1].response_range
            self.assertEqual(last.count, 50_000)

    def test_many_connections(self):
        """2000 connections at a time, opened and closed: all their sockets come back."""
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, max(soft, 4000)), hard))
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
        pid = self.m.process.pid
        before = member.sockets_of(pid)

        def await_new_sockets(count):
            over = member.deadline()
            while (found := len(member.sockets_of(pid) - before)) != count and not over():
                time.sleep(0.01)
            self.assertEqual(found, count)

        held = []
        for number in range(2000):
            connection = socket.create_connection(("127.0.0.1", self.m.port), timeout=20)
            if number % 2:
                connection.sendall(PREFACE + EMPTY_SETTINGS)
            held.append(connection)
        self.c.put(b"count", b"2000")
        await_new_sockets(2000)
        for connection in held:
            connection.close()
        await_new_sockets(0)
        for _ in range(200):
            with api.Client(self.m.endpoint) as passing:
                passing.put(b"count", b"passing")


class RapidResetTest(MemberTest):
    def test_cancelled_locks_do_not_pile_up(self):
        cluster = self.enterContext(member.Cluster(2, "--election-timeout", "20000")).start()
        m, stopped = cluster.members
        stopped.signal(signal.SIGSTOP)  # no proposal ends
        connection = self.enterContext(
            socket.create_connection((m.host, m.port), member.PATIENCE_SECONDS))
        streams = range(1, 2 * 20_100, 2)
        reset, cancel, refused = 3, b"\0\0\0\x08", b"\0\0\0\x07"
        lock = api.METHODS["Lock"].request(name=b"l", lease=1)
        connection.sendall(PREFACE + EMPTY_SETTINGS + b"".join(
            grpc_request(b"/v3lockpb.Lock/Lock", lock, stream) + frame(reset, 0, stream, cancel)
            for stream in streams))
        received = b""
        while frame(reset, 0, streams[-1], refused) not in received:
            piece = connection.recv(1 << 16)
            self.assertTrue(piece, "the connection ended")
            received += piece


if __name__ == "__main__":
    unittest.main()
