"""One connection asks for many long lists at once, and the member has plenty of memory."""

import os
import socket
import time
import unittest

import api
from http2_frames import EMPTY_SETTINGS, PREFACE, WIDE_CONNECTION, frame, grpc_request
from memory_case import MemoryCase

LISTS = 24
STREAMS = range(1, 2 * LISTS, 2)
KEYS = 5000
VALUE_BYTES = 2000
DATA, HEADERS, WINDOW_UPDATE, END_STREAM = 0, 1, 8, 1


class ManyListsTest(MemoryCase):
    def setUp(self):
        one_cpu = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]  # more would build more
        running = self.member("--memory-limit-bytes", str(2 << 30), prefix=one_cpu).start()
        client = self.client(running, timeout_seconds=120)
        for first in range(0, KEYS, 100):
            client.txn([{"request_put": {"key": b"k%d" % n, "value": bytes(VALUE_BYTES)}}
                        for n in range(first, first + 100)])
        self.connection = socket.create_connection(("127.0.0.1", running.port), timeout=120)
        self.addCleanup(self.connection.close)
        request = api.RangeRequest(key=b"k", range_end=b"l")
        self.connection.sendall(PREFACE + EMPTY_SETTINGS + WIDE_CONNECTION + b"".join(
            grpc_request(b"/etcdserverpb.KV/Range", request, stream) for stream in STREAMS))
        self.input = self.connection.makefile("rb")
        self.addCleanup(self.input.close)

    def read(self, streams, pause=0):
        """Reads these replies to their ends. Returns the most that were under way at once."""
        received, ended, most = {}, set(), 0
        while ended != set(streams):
            head = self.input.read(9)
            kind, stream = head[3], int.from_bytes(head[5:], "big")
            length = len(self.input.read(int.from_bytes(head[:3], "big")))
            if kind == DATA:
                received[stream] += length
                time.sleep(pause)
            elif kind == HEADERS and head[4] & END_STREAM:
                self.assertGreater(received.pop(stream), KEYS * VALUE_BYTES)
                ended.add(stream)
            elif kind == HEADERS:
                received[stream] = 0
                most = max(most, len(received))
                if stream in streams:
                    window = (1 << 30).to_bytes(4, "big")
                    self.connection.sendall(frame(WINDOW_UPDATE, 0, stream, window))
        return most

    def test_only_a_few_lists_are_built_ahead_of_a_slow_client(self):
        self.assertLess(self.read(STREAMS, pause=0.0002), LISTS * 2 // 3)

    def test_a_client_may_read_its_last_list_first(self):
        self.read(STREAMS[-1:])


if __name__ == "__main__":
    unittest.main()
