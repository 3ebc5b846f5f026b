"""The client that holds the memory waits or is refused, and top and the log name it."""

import contextlib
import json
import os
import pathlib
import subprocess
import unittest

import api
import backup_case
import fill
import greedy
import logins
import member
from crowd import UNFINISHED, CrowdTest, block, framed
from process_memory import MIB, status_bytes

LIMIT = 256 * MIB
REFUSED = ("no memory for more connections, streams and watches; new ones are refused; close "
           "some, or raise the memory limit (the container's, or --memory-limit-bytes)")
DISCONNECTED = ("keys need the memory of connections and watches; disconnecting the clients that "
                "hold most; raise the memory limit (the container's, or --memory-limit-bytes)")


class OwnersTest(CrowdTest):
    def setUp(self):
        super().setUp()
        self.start("--unsafe-no-fsync", limit=LIMIT)
        self.filler = fill.Filler(self.running.port)
        self.addCleanup(self.filler.close)

    def greedy(self, kind):
        bench = pathlib.Path(member.etcdd_binary()).parents[1] / "etcdd-bench/etcdd-bench"
        made = self.enterContext(greedy.Greedy(kind, self.running, bench))
        self.assertTrue(made.saturated.wait(member.PATIENCE_SECONDS))
        return made

    def largest_holder(self, *flags):
        said = subprocess.run([backup_case.utl_binary(), "top", "--once", "-w", "json",
                               "--endpoints", self.running.endpoint, "--command-timeout=60s",
                               *flags], capture_output=True, text=True, check=True)
        return json.loads(said.stdout)["holders"][0]

    def unread_bytes(self):
        return self.part_bytes("replies") + self.part_bytes("replied_values")

    def assert_a_modest_client_is_served(self):
        modest = greedy.Modest(self.running.endpoint, member.PATIENCE_SECONDS)
        for _ in range(3):
            modest.round()
        self.assertEqual(modest.failures, [])
        self.assert_serves()

    def test_a_slow_lister_gets_most_of_the_pool(self):
        greedy.load(self.early)
        slow = self.greedy("lists")
        self.until("its replies", lambda: self.unread_bytes() > LIMIT * 0.45)
        self.assert_a_modest_client_is_served()
        self.until("a large holder", lambda: self.largest_holder()["bytes"] > LIMIT * 0.4)
        self.assertEqual(self.largest_holder()["address"], slow.address)

    def test_cached_values_make_way_for_lists(self):
        greedy.load(self.early)
        self.filler.fill("keys", 80_000, value_bytes=2000)
        cached = self.part_bytes("values")
        self.assertGreater(cached, LIMIT / 3)
        self.assertEqual(len(self.early.get(b"0", range_end=b"1", limit=25_000).kvs), 25_000)
        self.greedy("lists")
        self.until("its replies", lambda: self.unread_bytes() > LIMIT * 0.35)
        self.assertLess(self.part_bytes("values"), cached / 2)
        self.assert_a_modest_client_is_served()

    def test_greedy_clients_of_all_kinds_at_once(self):
        greedy.load(self.early)
        for kind in sorted(greedy.KINDS, reverse=True):
            self.greedy(kind)
        self.assert_a_modest_client_is_served()

    def test_a_user_with_many_connections_is_one_owner(self):
        self.watch.cancel()
        logins.turn_on(self.early, "watched", "modest")
        token = logins.log_in(self.early, "watched")[0][1].encode()
        fields = block(b"/etcdserverpb.Watch/Watch", (b"token", token))
        while self.filler.watches(connection=self.filler.connect(), fields=fields):
            pass
        line = self.running.wait_for_log(REFUSED)
        self.assertEqual(line["holder-user"], "watched")
        holder = self.largest_holder("--user", f"root:{logins.PASSWORD}")
        self.assertEqual(holder["user"], "watched")
        self.assertGreater(holder["user_bytes"], max(LIMIT / 3, 50 * holder["bytes"]))
        other = self.client(self.running, metadata=logins.log_in(self.early, "modest"))
        stream = api.Stream(other.Watch)
        self.addCleanup(stream.cancel)
        for _ in range(5000):
            stream.send(api.WatchRequest(create_request={"key": b"modest"}))
        self.assertFalse(any(next(stream).canceled for _ in range(5000)))

    def test_keys_take_their_memory_from_the_largest_holder(self):
        with contextlib.closing(fill.Filler(self.running.port)) as watcher:
            watcher.fill("watches")
            address = self.running.wait_for_log(REFUSED)["holder-address"]
            self.assertEqual(address, self.largest_holder()["address"])
            self.assertGreaterEqual(self.filler.fill("keys", 100_000, key_bytes=500), 100_000)
            self.assertEqual(self.running.wait_for_log(DISCONNECTED)["holder-address"], address)
            self.assertRaises(ConnectionError, watcher.fill, "watches")
        self.assert_serves()

    def load_list(self):
        """25 MB under /long/."""
        for i in range(25):
            self.early.put(b"/long/%d" % i, os.urandom(1_000_000))

    def assert_lists(self, client):
        self.assertEqual(len(client.get(b"/long/", range_end=b"/long0").kvs), 25)

    def test_a_list_takes_its_memory_from_a_client_that_holds_more(self):
        self.load_list()
        self.filler.fill("watches")
        self.assert_lists(self.early)
        self.assertRaises(ConnectionError, self.filler.fill, "watches")
        self.assertIn("a reply needs the memory of a client", self.running.log_text())
        self.assert_serves()

    def test_unfinished_requests_leave_room_for_a_list(self):
        self.load_list()
        head = b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 1400001\r\n\r\n"
        crowd = self.crowd(150, head + b"x" * 1_400_000)
        self.until("a refusal", lambda: crowd.has_heard(UNFINISHED))
        self.assert_lists(self.early)

    def test_a_stopped_reader_does_not_block_its_user_for_good(self):
        self.watch.cancel()
        for i in range(3000):
            self.early.put(b"/long/%d" % i, os.urandom(10_000))
        logins.turn_on(self.early)
        token = logins.log_in(self.early, "root")
        stopped = self.filler.connect()
        for _ in range(4):
            stopped.request(block(b"/etcdserverpb.KV/Range", (b"token", token[0][1].encode())),
                            framed(api.RangeRequest(key=b"/long/", range_end=b"/long0")))
        stopped.send()
        self.until("its replies", lambda: self.unread_bytes() > 20 * MIB)
        other = self.client(self.running, metadata=token, timeout_seconds=60)
        self.assertEqual(len(other.get(b"/long/", range_end=b"/long0").kvs), 3000)

    def test_a_deletion_takes_the_memory_of_cached_values(self):
        keys = self.filler.fill("keys", 300_000, value_bytes=400)
        self.assertEqual(self.early.delete(b"0", range_end=b"1").deleted, keys)
        pid = self.running.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), LIMIT)


if __name__ == "__main__":
    unittest.main()
