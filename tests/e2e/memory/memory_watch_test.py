"""Watches of more events and previous values than a member has memory for."""

import random
import socket
import unittest

import api
from http2_frames import EMPTY_SETTINGS, PREFACE, grpc_request
from http_pages import fetch, metric
from memory_case import MemoryCase
from process_memory import MIB, status_bytes

LIMIT = 192 * MIB
PREFIX = {"key": b"key", "range_end": b"kez"}
TOO_LONG = (r"ResourceExhausted desc = the events of revision %d take at least \d+ bytes, and this "
            r"member has memory for \d+ in one response")


def key(number):
    return b"key%05d" % number


def value(number, size):
    return random.Random(number).randbytes(size)


class MemoryWatchTest(MemoryCase):
    def setUp(self):
        super().setUp()
        self.running = self.member("--memory-limit-bytes", str(LIMIT)).start()
        self.writer = self.client(self.running, timeout_seconds=100)

    def load(self, keys, size):
        self.in_parallel(lambda client, n: client.put(key(n), value(n, size)), range(keys))

    def watch(self, **create):
        stream = api.Stream(self.client(self.running).Watch, timeout=300)
        self.addCleanup(stream.cancel)
        stream.send(api.WatchRequest(create_request={**PREFIX, **create}))
        self.assertTrue(next(stream).created)
        return stream

    def assert_deletions(self, stream, keys, size):
        """Returns `fragment` of each response."""
        number = 0
        fragments = []
        while number < keys:
            response = next(stream)
            self.assertFalse(response.canceled, response.cancel_reason)
            fragments.append(response.fragment)
            for event in response.events:
                self.assertEqual(event.kv.key, key(number))
                self.assertTrue(event.prev_kv.value == value(number, size))
                number += 1
        return fragments

    def assert_never_over_the_limit(self):
        pid = self.running.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), LIMIT)

    def test_one_deletion_of_many_values(self):
        """Some of the values are in memory, and most are not."""
        keys, size = 2000, 100_000
        self.load(keys, size)
        fragments = self.watch(prev_kv=True, fragment=True)
        whole = self.watch(prev_kv=True)
        plain = self.watch()
        revision = self.writer.delete(**PREFIX).header.revision
        self.assertEqual(len(next(plain).events), keys)
        flags = self.assert_deletions(fragments, keys, size)
        self.assertEqual(flags, [True] * (len(flags) - 1) + [False])
        end = next(whole)
        self.assertRegex(end.cancel_reason, TOO_LONG % revision)
        self.assertEqual(end.compact_revision, revision)
        self.running.wait_for_log("a watch ends as compacted, because one revision does not fit")
        self.assert_never_over_the_limit()

    def test_history_of_many_deletions(self):
        keys, size = 200, 1_000_000
        self.load(keys, size)
        revisions = [self.writer.delete(key(n)).header.revision for n in range(keys)]
        self.assert_deletions(self.watch(prev_kv=True, start_revision=revisions[0]), keys, size)
        self.assert_never_over_the_limit()

    def test_live_watchers_that_do_not_read(self):
        """Each watches a key of its own, so they share no event."""
        keys = 200
        for number in range(keys):
            connection = socket.create_connection(("127.0.0.1", self.running.port), timeout=20)
            self.addCleanup(connection.close)
            create = api.WatchRequest(create_request={"key": key(number)})
            connection.sendall(PREFACE + EMPTY_SETTINGS
                               + grpc_request(b"/etcdserverpb.Watch/Watch", create, end=False))
        self.until("all watches", lambda: keys == metric(
            fetch(self.running.port, "/metrics")[2], "etcd_debugging_mvcc_watcher_total"))
        self.load(keys, 1_000_000)
        self.assert_never_over_the_limit()


if __name__ == "__main__":
    unittest.main()
