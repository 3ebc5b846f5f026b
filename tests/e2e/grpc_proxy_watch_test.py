"""Watches through `etcdd grpc-proxy start` where joining them could show: compactions, slow
clients, long revisions, requests that do not wait for answers."""

import signal
import time
import unittest

import api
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
        time.sleep(2.5)  # the proxy asks once a second how far its watches have got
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


if __name__ == "__main__":
    unittest.main()
