"""Clients that stop reading pin garbage only for a while."""

import concurrent.futures
import os
import threading
import time
import unittest

import grpc

import api
from ageing import MIB, database_bytes
from doctor_case import DoctorCase, SideBySide

ENDED = "ended a database snapshot that its client does not read"
DATA_MIB = 40
pb = api.package("etcdserverpb")


class StalledReadersTest(DoctorCase):

    def setUp(self):
        super().setUp()
        self.server = self.member("--max-wals=1", "--snapshot-count=20").start()
        self.kv = self.client(self.server)
        self.overwrite()

    def overwrite(self):
        value = os.urandom(MIB)
        for number in range(DATA_MIB):
            revision = self.kv.put(b"k%d" % number, value).header.revision
        self.kv.compact(revision)

    def stream(self, method, request):
        """Reads one message, on a connection whose window stays small."""
        channel = self.enterContext(grpc.insecure_channel(self.server.endpoint, [
            ("grpc.use_local_subchannel_pool", 1), ("grpc.http2.bdp_probe", 0),
            ("grpc.max_receive_message_length", -1)]))
        replies = channel.unary_stream("/etcdserverpb." + method)(request.SerializeToString())
        next(replies)
        return replies

    def backup(self):
        return self.stream("Maintenance/Snapshot", pb.SnapshotRequest())

    def test_hung_backups_end_and_a_slow_one_does_not(self):
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        hurry, hung = threading.Event(), []
        self.addCleanup(hurry.set)
        slow = pool.submit(list, (hurry.wait(0.1) for _ in self.backup()))
        for _ in range(4):
            self.overwrite()
            hung.append(self.backup())
        self.overwrite()
        self.until("an ended backup", lambda: ENDED in self.server.messages(), seconds=60)
        self.until("smaller files", lambda: database_bytes(self.server) < (DATA_MIB + 130) * MIB,
                   seconds=60)
        self.assertIn("127.0.0.1", self.server.wait_for_log(ENDED)["remote"])
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "garbage", list, hung[0])
        hurry.set()
        slow.result()

    def test_a_hung_backup_that_pins_little_goes_on(self):
        hung = self.backup()
        self.overwrite()
        time.sleep(35)
        self.assertGreater(sum(map(len, hung)), (DATA_MIB - 1) * MIB)

    def test_ranges_and_watches_let_go(self):
        watch = pb.WatchRequest(create_request={"key": b"k", "range_end": b"l", "fragment": True,
                                                "prev_kv": True})
        hung = [self.stream("KV/RangeStream", pb.RangeRequest(key=b"k", range_end=b"l")),
                self.stream("Watch/Watch", watch)]
        self.kv.delete(b"k", range_end=b"l")
        self.kv.compact(self.kv.put(b"other", b"").header.revision)
        self.until("smaller files", lambda: self.kv.Defragment(pb.DefragmentRequest(), timeout=30)
                   and database_bytes(self.server) < DATA_MIB * MIB / 4, seconds=60)
        for stream in hung:
            stream.cancel()


def load_tests(_loader, tests, _pattern):
    return SideBySide(tests, jobs=3)


if __name__ == "__main__":
    unittest.main()
