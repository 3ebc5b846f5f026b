"""Short requests that take much memory make a member slower, or it refuses them. It is not killed.

The member runs in a control group where the machine allows that. Its peak is checked in any case.
"""

import contextlib
import itertools
import random
import re
import socket
import time
import unittest

import grpc

import api
import member
import memory_group
from case import ClusterTest
from http2_frames import PREFACE, WIDE_CONNECTION, WIDE_SETTINGS, grpc_request
from http_pages import fetch
from memory_case import LEASE, TXN_KEYS, key, puts
from process_memory import MIB, status_bytes
from relay import Relay

LIMIT = 192 * MIB
LARGE = random.Random(1).randbytes(1_000_000)
EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED


class SlowLink(Relay):
    """Carries 1 MB a second until `fast_at`."""

    fast_at = 0

    def _copy(self, source, sink):
        source.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
                if time.monotonic() < self.fast_at:
                    time.sleep(len(data) / 1e6)


class SlowLinkTest(ClusterTest):
    def test_replies_of_writes_wait_for_their_clients_link_without_a_timeout(self):
        m = self.member(f"--memory-limit-bytes={128 * MIB}").start()
        direct = self.client(m)
        for prefix, number in itertools.product(b"abcd", range(220)):
            direct.put(b"%c%d" % (prefix, number), LARGE[:100_000])
        port = member.free_port()
        link = SlowLink(port, m.port)
        self.addCleanup(link.close)
        link.fast_at = time.monotonic() + 12
        slow = self.enterContext(api.Client(f"127.0.0.1:{port}"))
        calls = [slow.DeleteRange.future(
            api.DeleteRangeRequest(key=bytes([prefix]), range_end=bytes([prefix + 1]),
                                   prev_kv=True), timeout=200) for prefix in b"abc"]
        time.sleep(3)
        # Its trial waits behind those replies. Whatever it deletes, it must do so by its deadline.
        abandoned = slow.DeleteRange.future(
            api.DeleteRangeRequest(key=b"d", range_end=b"z", prev_kv=True), timeout=1)
        abandoned.exception()
        time.sleep(2)
        direct.put(b"later", b"")
        self.assertEqual([len(call.result().prev_kvs) for call in calls], [220] * 3)
        time.sleep(2)
        self.assertTrue(direct.get(b"later").kvs)


class MemoryWritesTest(ClusterTest):
    def setUp(self):
        super().setUp()
        try:
            group = memory_group.MemoryGroup("etcdd-e2e", LIMIT)
            self.addCleanup(group.remove)
            prefix = group.prefix()
        except memory_group.GroupError:
            prefix = ()
        # A long election timeout gives requests time on a slow disk.
        self.running = self.member("--memory-limit-bytes", str(LIMIT), "--election-timeout",
                                   "30000", prefix=prefix).start()
        self.kv = self.client(self.running, timeout_seconds=100)

    def assert_within_limit(self):
        self.assertTrue(self.running.alive())
        pid = self.running.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), LIMIT)

    def restart(self):
        """The member applies its log again."""
        self.assert_within_limit()
        self.running.kill()
        self.running.start()
        self.assert_within_limit()

    def part_bytes(self, part):
        page = fetch(self.running.port, "/metrics")[2]
        return float(re.search(rf'^etcdd_memory_part_bytes{{part="{part}"}} (\S+)', page,
                               re.MULTILINE).group(1))

    def fill_lease(self, length):
        """Attaches keys, many at a time, until some are refused. Returns how many there are."""
        self.kv.grant(1000, LEASE)
        firsts = itertools.count(0, TXN_KEYS)
        refusals = []
        while not refusals:
            calls = [self.kv.Txn.future(api.TxnRequest(success=puts(first, length, lease=LEASE)))
                     for first in itertools.islice(firsts, 50)]
            refusals = [call.exception() for call in calls if call.exception()]
        self.assertEqual(refusals[0].code(), EXHAUSTED, refusals[0])
        self.assertIn("keys of the largest lease", refusals[0].details())
        return self.kv.get(b"k", range_end=b"l", count_only=True).count

    def test_many_puts_that_keep_a_large_value(self):
        self.kv.put(b"k", LARGE)
        request = api.PutRequest(key=b"k", ignore_value=True)
        for call in [self.kv.Put.future(request, timeout=100) for _ in range(250)]:
            call.result()
        self.restart()
        self.assertEqual(self.kv.get(b"k").kvs[0].version, 251)

    def test_old_values_for_clients_that_do_not_read(self):
        self.kv.put(b"k", LARGE)
        request = api.PutRequest(key=b"k", ignore_value=True, prev_kv=True)
        for _ in range(250):
            connection = socket.socket()
            self.addCleanup(connection.close)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.connect(("127.0.0.1", self.running.port))
            connection.sendall(PREFACE + WIDE_SETTINGS + WIDE_CONNECTION
                               + grpc_request(b"/etcdserverpb.KV/Put", request))
        self.until("all puts", lambda: self.kv.get(b"k", keys_only=True).kvs[0].version == 251)
        self.assert_within_limit()

    def test_a_txn_that_keeps_many_large_values(self):
        for number in range(TXN_KEYS):
            self.kv.put(key(number, 10), LARGE)
        keep = puts(0, 10, ignore_value=True)
        self.assert_code(EXHAUSTED, f"has memory for {LIMIT // 16}", self.kv.txn, keep)
        self.kv.txn(keep[:12])
        self.assert_within_limit()

    def check_a_full_lease(self, length):
        keys = self.fill_lease(length)
        self.assertGreater(self.part_bytes("leases"), keys * length)
        request = api.LeaseTimeToLiveRequest(ID=LEASE, keys=True)
        for call in [self.kv.LeaseTimeToLive.future(request, timeout=100) for _ in range(20)]:
            self.assertEqual(len(call.result().keys), keys)
        self.kv.LeaseRevoke(api.LeaseRevokeRequest(ID=LEASE), timeout=100)
        self.restart()
        self.assertEqual(self.kv.get(b"k", range_end=b"l", count_only=True).count, 0)

    def test_a_full_lease_of_short_keys(self):
        self.check_a_full_lease(34)

    def test_a_full_lease_of_long_keys(self):
        self.check_a_full_lease(400)

    def test_a_deletion_of_long_keys(self):
        for first in range(0, 36_000, TXN_KEYS):
            self.kv.txn(puts(first, 1000))
        self.assert_code(EXHAUSTED, "no memory to delete", self.kv.delete, b"k", range_end=b"l")
        self.assertEqual(self.kv.delete(b"k", range_end=key(2000, 0)).deleted, 2000)
        self.assert_within_limit()

    def test_watches_with_long_keys(self):
        stream = api.Stream(self.kv.Watch, timeout=100)
        self.addCleanup(stream.cancel)
        for number in range(1000):
            stream.send(api.WatchRequest(create_request={"key": key(number, 100_000)}))
        reasons = [reply.cancel_reason for reply in itertools.islice(stream, 1000)]
        self.assertIn("no memory for new leases and watches", reasons[-1])
        self.assertGreater(self.part_bytes("watches"), reasons.count("") * 200_000)
        self.assert_within_limit()
        self.assertFalse(self.kv.alarm().alarms)
        stream.cancel()
        self.until("the watches are gone", lambda: self.part_bytes("watches") == 0)


if __name__ == "__main__":
    unittest.main()
