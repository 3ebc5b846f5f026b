"""Watches through `etcdd grpc-proxy start` where joining them could show: compactions, slow
clients, long revisions, requests that do not wait for answers."""

import re
import shutil
import signal
import time
import unittest

import grpc

import api
from http_pages import fetch, metric
from proxies import ProxyTest


class ProxyWatchTest(ProxyTest):
    def begin(self, *arguments):
        """A member, a client of it, and a proxy in front of it."""
        self.running = self.member(*arguments).start()
        self.direct = self.client(self.running)
        self.front = self.proxy(self.running.endpoint, "grpc-proxy")

    def stream(self, *creates, address=None):
        """A stream on a connection of its own, with these watches."""
        client = api.Client(address or self.front.address)
        self.addCleanup(client.close)
        self.until("it answers", lambda: client.get(b"none") is not None)
        stream = api.Stream(client.Watch)
        self.addCleanup(stream.cancel)
        for create in creates:
            stream.send(api.WatchRequest(create_request=create))
            self.assertFalse(next(stream).canceled)
        return stream

    def put(self, key, value=b""):
        return self.direct.put(key, value).header.revision

    def compact(self):
        """Compacts at a new revision, which no watch has an event of."""
        for _ in range(5):
            revision = self.put(b"other")
        self.direct.compact(revision)
        return revision

    def next_event(self, stream, key):
        for reply in stream:
            self.assertFalse(reply.canceled, reply)
            for event in reply.events:
                if event.kv.key == key:
                    return event.kv.mod_revision
        return None

    def test_no_header_of_a_backlog_covers_a_later_event(self):
        self.begin()
        for size in (1, 1_100_000) * 3:
            last = self.put(b"k%d" % size, bytes(size))
        create = {"key": b"k", "range_end": b"l", "start_revision": 2, "prev_kv": True}
        for address in self.running.endpoint, self.front.address:
            stream, covered = self.stream(create, address=address), 1
            while covered < last:
                reply = next(stream)
                self.assertEqual([event.kv.mod_revision for event in reply.events],
                                 list(range(covered + 1, reply.header.revision + 1)))
                covered = reply.header.revision

    def test_a_slow_client_s_events_are_fetched_about_once_and_it_shares_watches_again(self):
        self.begin()
        count, size = 600, 50_000
        slow = self.stream(*({"key": b"k%d" % number} for number in range(count)))
        self.stream({"key": b"k0"})
        written = [self.put(b"k%d" % number, bytes(size)) for number in range(count)]
        got = []
        while len(got) < count:
            got += [event.kv.mod_revision for event in next(slow).events]
            time.sleep(0.002)
        self.assertEqual(sorted(got), written)

        def at_member(name):
            return metric(fetch(self.running.port, "/metrics")[2], name)

        self.assertLess(at_member("etcd_network_client_grpc_sent_bytes_total"), 2.5 * count * size)
        self.until("one stream", lambda: at_member("etcd_debugging_mvcc_watch_stream_total") == 1)
        self.until("joined", lambda: at_member("etcd_debugging_mvcc_watcher_total") == count)
        later = self.put(b"k599")
        self.assertEqual(self.next_event(slow, b"k599"), later)

    # --- compactions

    def test_a_quiet_watch_of_a_slow_client_outlives_a_compaction(self):
        self.begin()
        slow = self.stream({"key": b"busy"}, {"key": b"quiet"})
        fast = self.stream({"key": b"quiet"})
        self.compact()
        for _ in range(80):
            self.put(b"busy", bytes(300000))
        written = self.put(b"quiet")
        self.assertEqual(self.next_event(fast, b"quiet"), written)
        self.assertEqual(self.next_event(slow, b"quiet"), written)

    def test_a_quiet_watch_outlives_a_compaction_and_its_member(self):
        self.begin()
        stream = self.stream({"key": b"quiet"})
        self.compact()

        def answers():
            return float(re.search(r'^grpc_server_msg_sent_total{grpc_method="Watch",'
                                   r'grpc_service="etcdserverpb.Watch".*} (.*)',
                                   fetch(self.running.port, "/metrics")[2], re.MULTILINE)[1])
        before = answers()
        # The proxy asks once a second how far its watches have got.
        self.until("two answers", lambda: answers() >= before + 2)
        self.running.kill()
        self.running.start()
        written = self.put(b"quiet")
        self.assertEqual(self.next_event(stream, b"quiet"), written)

    def test_a_compaction_ends_only_the_watches_that_it_overtakes(self):
        self.begin()
        start = self.put(b"k") + 10
        present = self.stream({"key": b"k"})
        future = self.stream({"key": b"k", "start_revision": start})
        self.front.process.send_signal(signal.SIGSTOP)
        self.running.kill()
        self.running.start()
        self.put(b"k")
        compacted = self.compact()
        self.front.process.send_signal(signal.SIGCONT)
        self.assertEqual(next(present).compact_revision, compacted)
        while self.put(b"k") < start:
            pass
        self.assertEqual(self.next_event(future, b"k"), start)

    def test_a_compacted_start_is_told_beside_a_watch_of_the_same(self):
        self.begin()
        self.stream({"key": b"quiet"})
        compacted = self.compact()
        late = self.stream({"key": b"quiet", "start_revision": compacted - 1})
        self.put(b"quiet")
        self.assertEqual(next(late).compact_revision, compacted)

    # --- long revisions

    LONG = {"key": b"k/", "range_end": b"k0", "prev_kv": True, "fragment": True}

    def fill(self, count):
        """Keys whose deletion is a revision of `count` times 100 kB."""
        keys = [b"k/%04d" % number for number in range(count)]
        for key in keys:
            self.put(key, bytes(100000))
        return keys

    def delete_all(self):
        return self.direct.delete(b"k/", range_end=b"k0").header.revision

    def test_a_watch_that_outlives_its_token_is_not_cancelled(self):
        """The proxy creates the watch again for a slow client, and for a long revision."""
        self.begin("--auth-token-ttl=2", "--bcrypt-cost=4")
        self.fill(150)
        self.direct.UserAdd(api.message("AuthUserAddRequest")(name="root", password="pw"))
        self.direct.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user="root", role="root"))
        self.direct.AuthEnable(api.message("AuthEnableRequest")())

        def login(address):
            request = api.message("AuthenticateRequest")(name="root", password="pw")
            client = api.Client(address,
                                metadata=(("token", self.direct.Authenticate(request).token),))
            self.addCleanup(client.close)
            return client

        streams = []
        for create in {"key": b"busy"}, self.LONG:
            streams.append(api.Stream(login(self.front.address).Watch))
            self.addCleanup(streams[-1].cancel)
            streams[-1].send(api.WatchRequest(create_request=create))
            self.assertFalse(next(streams[-1]).canceled)
        time.sleep(4)  # each use would renew the token
        writer = login(self.running.endpoint)
        for _ in range(80):
            writer.put(b"busy", bytes(300000))
        writer.delete(b"k/", range_end=b"k0")
        for stream in streams:
            with self.assertRaisesRegex(grpc.RpcError, "(?s)UNAVAILABLE.*invalid auth token"):
                self.next_event(stream, b"none")

    def joined_fragments(self, stream):
        """The watch and the keys of the next response, whose fragments must follow each other."""
        replies = [next(stream)]
        while replies[-1].fragment:
            replies.append(next(stream))
        for reply in replies:
            self.assertFalse(reply.canceled, reply.cancel_reason)
            self.assertEqual(reply.watch_id, replies[0].watch_id)
            self.assertLess(reply.ByteSize(), 2200000)
        return replies[0].watch_id, [event.kv.key for each in replies for event in each.events]

    def test_fragments_bring_what_a_member_cannot_send_whole(self):
        self.begin("--memory-limit-bytes=134217728")
        for count in (50, 120):  # gathered, and read by each watch
            keys = self.fill(count)
            streams = [self.stream(self.LONG), self.stream(self.LONG)]
            whole = self.stream({**self.LONG, "fragment": False})
            self.delete_all()
            self.put(b"k/after")
            self.direct.delete(b"k/after")
            for stream in streams:
                self.assertEqual(self.joined_fragments(stream), (0, keys))
                self.assertEqual(self.joined_fragments(stream)[1][0], b"k/after")
                stream.cancel()
        self.assertIn("watch with fragment", next(whole).cancel_reason)

    def test_a_long_revision_ends_no_watch_that_begins_behind_it(self):
        self.begin("--memory-limit-bytes=134217728")
        self.fill(120)
        start = self.put(b"other") + 2
        present = self.stream({**self.LONG, "fragment": False})
        future = self.stream({**self.LONG, "fragment": False, "start_revision": start})
        self.delete_all()
        self.assertTrue(next(present).canceled)
        self.put(b"k/after")
        self.assertEqual(self.next_event(future, b"k/after"), start)

    def test_a_slow_client_gets_a_long_revision_once_and_holds_up_nobody(self):
        self.begin()
        keys = self.fill(1500)
        slow = self.stream(self.LONG, self.LONG, {"key": b"small"})
        other = self.stream({"key": b"small"})
        self.delete_all()
        first = next(slow)
        written = self.put(b"small")
        self.assertEqual(self.next_event(other, b"small"), written)
        slow.send(api.WatchRequest(create_request={"key": b"new"}))
        self.running.kill()
        self.running.start()
        watch, rest = self.joined_fragments(slow)
        self.assertEqual((watch, [event.kv.key for event in first.events] + rest),
                         (first.watch_id, keys))
        self.assertEqual(sorted(self.joined_fragments(slow) for _ in range(3)),
                         [(1 - watch, keys), (2, [b"small"]), (3, [])])
        with open(f"/proc/{self.front.process.pid}/status", encoding="utf-8") as status:
            peak_kib = int(re.search(r"VmHWM:\s+(\d+)", status.read()).group(1))
        self.assertLess(peak_kib, 150 << 10)

    def test_a_client_that_is_behind_outlasts_a_compaction(self):
        self.begin()
        for count in 1500, 100:  # too long to be shared, and not
            keys = self.fill(count)
            slow = self.stream(self.LONG)
            self.delete_all()
            first = next(slow)
            later = self.put(keys[0])
            self.until("the member has the watch", lambda: metric(
                fetch(self.running.port, "/metrics")[2], "etcd_debugging_mvcc_watcher_total") == 1)
            self.direct.Compact(api.message("CompactionRequest")(revision=self.put(b"other")))
            rest = self.joined_fragments(slow)[1] if first.fragment else []
            self.assertEqual([event.kv.key for event in first.events] + rest, keys)
            self.assertEqual(self.next_event(slow, keys[0]), later)
            last = self.put(keys[0])
            self.assertEqual(self.next_event(slow, keys[0]), last)
            slow.cancel()

    def test_a_cancel_between_fragments_lets_other_watches_go_on(self):
        self.begin()
        self.fill(600)
        stream = self.stream(self.LONG, {"key": b"small"})
        self.delete_all()
        self.assertTrue(next(stream).fragment)
        written = self.put(b"small")
        stream.send(api.WatchRequest(cancel_request={"watch_id": 0}))
        while not (reply := next(stream)).canceled:
            self.assertEqual(reply.watch_id, 0)
        self.assertEqual(self.next_event(stream, b"small"), written)

    # --- requests

    def test_requests_take_effect_in_their_order(self):
        self.begin()

        def create(**fields):
            return {"create_request": {"key": b"k", **fields}}

        requests = [
            create(), {"cancel_request": {"watch_id": 0}},
            create(), create(watch_id=1),
            create(watch_id=7), create(watch_id=7), {"cancel_request": {"watch_id": 7}},
            create(watch_id=7),
            create(watch_id=8, range_end=b"a"), create(watch_id=8),
        ]

        def talk(address):
            stream = self.stream(address=address)
            self.running.signal(signal.SIGSTOP)
            for request in requests:
                stream.send(api.WatchRequest(**request))
            time.sleep(0.3)
            self.running.signal(signal.SIGCONT)
            return [str(next(stream)) for _ in requests]

        self.assertEqual(talk(self.front.address), talk(self.running.endpoint))

    def test_a_cancel_tells_no_revision_below_the_events(self):
        self.begin()
        stream = self.stream({"key": b"k"})
        written = self.put(b"k")
        next(stream)
        stream.send(api.WatchRequest(cancel_request={"watch_id": 0}))
        self.assertEqual(next(stream).header.revision, written)

    def test_every_request_for_progress_is_answered(self):
        self.begin()
        first, second = self.stream({"key": b"k"}), self.stream({"key": b"k"})
        self.running.signal(signal.SIGSTOP)
        for stream, count in ((first, 1), (second, 100)):
            for _ in range(count):
                stream.send(api.WatchRequest(progress_request={}))
            time.sleep(0.2)
        self.running.signal(signal.SIGCONT)
        self.assertEqual(next(first).watch_id, -1)
        self.assertEqual([next(second).watch_id for _ in range(100)], [-1] * 100)

    def test_progress_is_told_after_the_revision_has_gone_back(self):
        self.begin()
        through = self.enterContext(api.Client(self.front.address))
        for _ in range(5):
            through.put(b"k", b"")
        self.running.kill()
        shutil.rmtree(self.running.data_dir)
        self.running.start()  # the same flags give the same cluster ID
        stream = self.stream({"key": b"k"})
        stream.send(api.WatchRequest(progress_request={}))
        self.assertEqual(next(stream).header.revision, 1)


if __name__ == "__main__":
    unittest.main()
