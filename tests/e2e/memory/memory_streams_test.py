"""Streams of every kind, and their metadata, stay within the memory limit together."""

import unittest

import api
from crowd import (DATA, HELLO, NO_ROOM, UNFINISHED, CrowdTest, block, framed, headers,
                   read_until, streams)
from http2_frames import PREFACE, frame
from process_memory import MIB, anonymous_bytes

WATCH = block(b"/etcdserverpb.Watch/Watch")
CREATE = framed(api.WatchRequest(create_request={"key": b"key"}))
RENEW = block(b"/etcdserverpb.Lease/LeaseKeepAlive")
RENEWAL = framed(api.message("LeaseKeepAliveRequest")(ID=7))
PUT = block(b"/etcdserverpb.KV/Put")
OBSERVE = block(b"/v3electionpb.Election/Observe")


def leader_request(name):
    return framed(api.package("v3electionpb").LeaderRequest(name=name))


class StreamsTest(CrowdTest):
    def setUp(self):
        super().setUp()
        self.start()

    def test_watch_streams(self):
        pid = self.running.process.pid
        before = anonymous_bytes(pid)
        self.check(20, streams(4000, WATCH, CREATE), NO_ROOM)
        self.until("the kernel has it back", lambda: anonymous_bytes(pid) < before + 16 * MIB)
        self.assertIn("no memory for more connections, streams", self.running.log_text())
        again = api.Stream(self.early.Watch)
        self.addCleanup(again.cancel)
        again.send(api.WatchRequest(create_request={"key": b"k"}))
        self.assertFalse(next(again).canceled)

    def test_watches_of_few_streams(self):
        self.check(20, streams(100, WATCH, CREATE * 300), b"no memory for new leases and watches")

    def test_keys_that_take_the_room_leave_old_connections_their_calls(self):
        old = self.connection(self.running.port)
        old.sendall(streams(500, WATCH, CREATE))
        self.until("its watches", lambda: self.part_bytes("watches") > 500 * 224)
        crowd = self.crowd(30, streams(1000, WATCH, CREATE))
        self.until("a refusal", lambda: crowd.has_heard(b"no memory"))
        for first in range(0, 9000, 100):
            self.early.txn([{"request_put": {"key": b"%01000d" % number}}
                            for number in range(first, first + 100)])
        self.early.put(b"%01000d" % 0, b"before")
        # Each call adds an entry to the table of HPACK, and all are open together.
        calls = range(2001, 2021, 2)
        put = framed(api.message("PutRequest")(key=b"%01000d" % 0, value=b"before", prev_kv=True))
        old.sendall(b"".join(headers(call, PUT + b"\x40\1n\4%d" % call) for call in calls)
                    + b"".join(frame(DATA, 1, call, put) for call in calls))
        self.assertEqual(read_until(old, b"before", len(calls)).count(b"before"), len(calls))
        backup = self.client(self.running).Snapshot(api.message("SnapshotRequest")(), timeout=60)
        self.assertGreater(sum(len(piece.blob) for piece in backup), 0)

    def test_renewal_streams(self):
        self.check(20, streams(3000, RENEW, RENEWAL), NO_ROOM)

    def test_renewals_whose_answers_are_not_read(self):
        no_window = frame(4, 0, 0, bytes.fromhex("000400000000"))
        self.check(8, PREFACE + no_window + streams(200, RENEW, RENEWAL * 2000)[len(HELLO):], None)

    def test_calls_whose_body_does_not_come(self):
        self.check(30, streams(5000, PUT), NO_ROOM)

    def test_calls_whose_body_does_not_end(self):
        self.check(20, streams(500, PUT, b"\0\0\1\0\0" + b"x" * 16000), UNFINISHED)

    def test_waits_for_a_lock(self):
        lock = block(b"/v3lockpb.Lock/Lock")
        request = api.package("v3lockpb").LockRequest(name=b"n" * 4000)
        self.check(10, streams(1000, lock, framed(request), end=True), NO_ROOM)

    def test_observers(self):
        self.check(10, streams(4000, OBSERVE, leader_request(b"n")), NO_ROOM)

    def test_observers_of_long_names(self):
        self.check(4, streams(1000, OBSERVE, leader_request(b"n" * 16000)), NO_ROOM)

    def test_streams_that_have_sent_a_long_message(self):
        ignored = b"\0" + (60004).to_bytes(4, "big") + b"\x7a\xe0\xd4\x03" + b"x" * 60000
        self.check(3, HELLO + b"".join(
            headers(stream, WATCH) + frame(DATA, 0, stream, ignored[:30000])
            + frame(DATA, 0, stream, ignored[30000:]) for stream in range(1, 2000, 2)), None)

    def test_metadata(self):
        fields = block(b"/etcdserverpb.Watch/Watch", (b"note", b"x" * 500_000))
        self.check(10, streams(40, fields), NO_ROOM)

    def test_metadata_that_refers_to_the_table(self):
        kept = b"\x40\x01n\x7f\xa1\x1e" + b"x" * 4000
        self.check(30, HELLO + headers(1, WATCH + kept) + b"".join(
            headers(stream, WATCH + b"\xbe" * 200) for stream in range(3, 80, 2)), NO_ROOM)

    def test_streams_of_the_gateway(self):
        fields = block(b"/v3/watch", content_type=b"application/json")
        self.check(10, streams(3000, fields, b'{"create_request":{"key":"aw=="}}'), NO_ROOM)


class OrdinaryLoadTest(CrowdTest):
    def test_tens_of_thousands_of_watches_are_not_refused(self):
        self.start(limit=512 * MIB)
        self.crowd(30, streams(1000, WATCH, CREATE * 2))
        self.until("all watches", lambda: self.part_bytes("watches") >= 60_000 * 224)
        self.assertNotIn("no memory", self.running.log_text())
        self.assert_serves()


if __name__ == "__main__":
    unittest.main()
