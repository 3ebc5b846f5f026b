"""Clients ask for much and read nothing: the member keeps within its memory, small reads pass."""

import base64
import http.client
import json
import random
import re
import socket
import unittest

import api
from http2_frames import EMPTY_SETTINGS, PREFACE, grpc_request
from http_pages import fetch
from memory_case import MemoryCase
from process_memory import MIB, anonymous_bytes, status_bytes

LIMIT = 192 * MIB
LARGE_KEYS = 200
KV = "etcdserverpb.KV"


def key(number):
    return b"large%03d" % (number % LARGE_KEYS)


def large_value(number):
    return random.Random(number).randbytes(1_000_000)


def keys_from(number, count, **fields):
    return api.RangeRequest(key=key(number), range_end=b"largf", limit=count, **fields)


class MemoryReadsTest(MemoryCase):
    def setUp(self):
        self.running = self.member("--memory-limit-bytes", str(LIMIT)).start()
        self.connections = []
        self.addCleanup(self.hang_up)
        self.in_parallel(lambda client, n: client.put(key(n), large_value(n)), range(LARGE_KEYS))
        self.reader = self.client(self.running, timeout_seconds=120)

    def add_tiny_keys(self):
        """The average length of a value then says nothing of the large ones."""
        self.in_parallel(lambda client, n: client.txn(
            [{"request_put": {"key": b"key%03d-%03d" % (n, i), "value": b"v"}}
             for i in range(125)]), range(160))

    def metric(self, pattern):
        page = fetch(self.running.port, "/metrics")[2]
        return sum(float(value) for value in re.findall(f"^{pattern} (\\S+)$", page, re.MULTILINE))

    def hang_up(self):
        while self.connections:
            self.connections.pop().close()

    def leave_unread(self, service, method, requests):
        """Each on its own connection. Returns when the member has done what it will for them."""
        received = f'grpc_server_msg_received_total{{grpc_method="{method}",.*}}'
        expected = self.metric(received) + len(requests)
        for request in requests:
            connection = socket.create_connection(("127.0.0.1", self.running.port), timeout=20)
            self.connections.append(connection)
            connection.sendall(PREFACE + EMPTY_SETTINGS
                               + grpc_request(f"/{service}/{method}".encode(), request))
        self.until("all requests", lambda: self.metric(received) >= expected)
        self.reader.get(b"none")  # linearizable: those before it have begun
        self.until("idle readers", lambda: self.metric("etcd_mvcc_db_open_read_transactions") == 0)

    def ask_for_json(self, first):
        connection = http.client.HTTPConnection(self.running.endpoint, timeout=120)
        self.connections.append(connection)
        connection.request("POST", "/v3/kv/range", json.dumps(
            {"key": base64.b64encode(key(first)).decode(), "range_end": "AA==", "limit": 15}))
        return connection

    def assert_within_limit(self):
        pid = self.running.process.pid
        peak = status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile")
        self.assertLess(peak, LIMIT)

    def test_reads_that_are_longer_than_they_seem(self):
        self.add_tiny_keys()
        revision = self.reader.status().header.revision
        txns = [api.TxnRequest(success=[{"request_range": {"key": key(10 * n + i)}}
                                        for i in range(10)]) for n in range(20)]
        both = {"key": b"key159", "range_end": b"largf"}
        compare = api.TxnRequest(
            compare=[{**both, "target": "VALUE", "result": "NOT_EQUAL", "value": b"x"}])
        cases = {"lists": ("Range", [keys_from(9 * n, 15) for n in range(20)]),
                 "gets": ("Range", [api.RangeRequest(key=key(n)) for n in range(LARGE_KEYS)]),
                 "gets in Txns": ("Txn", txns),
                 "streams": ("RangeStream", [keys_from(2 * n, 0) for n in range(100)]),
                 "behind tiny keys": ("Range", [api.RangeRequest(**both)]),
                 "compares": ("Txn", [compare]),
                 "deleted keys": ("Range", [keys_from(9 * n, 15, revision=revision)
                                            for n in range(20)])}
        for name, (method, requests) in cases.items():
            if name == "deleted keys":
                self.reader.delete(b"large", range_end=b"largf")
            with self.subTest(name):
                self.leave_unread(KV, method, requests)
                self.assert_within_limit()
            self.hang_up()
            # The member returns freed memory at intervals; one case must not burden the next.
            self.until("less memory", lambda: anonymous_bytes(
                self.running.process.pid) < LIMIT * 7 // 8 * 7 // 8)
        reply = self.reader.get(key(0), range_end=b"largf", limit=15, revision=revision)
        self.assertEqual([pair.value for pair in reply.kvs], [large_value(n) for n in range(15)])

    def test_lists_as_json(self):
        """A list that has its turn is let go after ten seconds, and the next one has its turn."""
        received = 'grpc_server_msg_received_total{grpc_method="Range",.*}'
        expected = self.metric(received) + 20
        for number in range(20):
            self.ask_for_json(9 * number)
        self.until("all requests", lambda: self.metric(received) >= expected)
        answered = 'grpc_server_handled_total{.*grpc_method="Range",.*}'
        self.until("idle readers", lambda: self.metric(answered) > 0 and
                   self.metric("etcd_mvcc_db_open_read_transactions") == 0)
        begun = self.metric(answered)
        self.assertLess(begun, 20)
        self.until("the next list", lambda: self.metric(answered) > begun)
        self.assert_within_limit()
        self.hang_up()
        pairs = json.load(self.ask_for_json(0).getresponse())["kvs"]
        self.assertTrue([base64.b64decode(pair["value"]) for pair in pairs] ==
                        [large_value(n) for n in range(15)])

    def test_backups(self):
        request = api.message("SnapshotRequest")()
        self.leave_unread("etcdserverpb.Maintenance", "Snapshot", [request] * 100)
        self.assertEqual(self.metric('etcdd_memory_part_bytes{part="backups"}'),
                         self.metric('etcdd_memory_part_max_bytes{part="backups"}'))
        self.assertGreater(self.metric('etcdd_memory_part_bytes{part="backups"}'), 0)
        wanted = self.reader.Snapshot(request, timeout=120)
        self.hang_up()
        self.assertGreater(sum(len(piece.blob) for piece in wanted), LARGE_KEYS * 1_000_000)
        self.assert_within_limit()

    def test_small_reads_pass_lists_that_wait(self):
        self.reader.put(b"small", b"v")
        # Each list that has its turn holds up the others for ten seconds.
        self.leave_unread(KV, "Range", [keys_from(3 * n, 15) for n in range(60)])
        answered = 'grpc_server_handled_total{grpc_code="OK",grpc_method="Range",.*}'
        before = self.metric(answered)
        self.assertEqual(self.reader.get(b"small", range_end=b"smalm").kvs[0].value, b"v")
        for number in range(0, LARGE_KEYS, 20):
            self.assertEqual(self.reader.value(key(number)), large_value(number))
        self.assertLess(self.metric(answered) - before, 11 + 30, "most lists still wait")

    def test_long_events_pass_lists_that_are_not_read(self):
        watch = api.Stream(self.reader.Watch)
        self.addCleanup(watch.cancel)
        watch.send(api.WatchRequest(create_request={"key": b"watched"}))
        self.assertTrue(next(watch).created)
        self.leave_unread(KV, "Range", [keys_from(5 * n, 5) for n in range(30)])
        self.reader.put(b"watched", bytes(70_000))
        self.assertEqual(self.metric("etcd_debugging_mvcc_slow_watcher_total"), 0)
        self.assertEqual(len(next(watch).events[0].kv.value), 70_000)


if __name__ == "__main__":
    unittest.main()
