"""A writer of unique keys, and a watcher that must see every revision once. Both fail over."""

import itertools
import threading
import time

import grpc

import api


class RevisionLoad:
    """`members` may be replaced at any time. Nobody else may write after `revision`."""

    def __init__(self, members, revision):
        self.members = members
        self.acknowledged = []  # (revision, key)
        self.watched = []  # the same
        self.compacted_at = 0  # not 0: the watcher was told to list again, and has ended
        self._first = revision + 1
        self._numbers = itertools.count()
        self._ending = threading.Event()
        self._threads = [threading.Thread(target=self._repeat, args=(step,))
                         for step in (self._write, self._watch)]
        for thread in self._threads:
            thread.start()

    def _repeat(self, step):
        for attempt in itertools.count():
            if self._ending.wait(0.05):
                return
            members = self.members
            try:
                with api.Client(members[attempt % len(members)].endpoint, 2) as client:
                    step(client, lambda: self.members is members and not self._ending.is_set())
            except grpc.RpcError:
                pass

    def _write(self, client, goes_on):
        while goes_on():
            key = b"w/%d/%d" % (self._first, next(self._numbers))
            self.acknowledged.append((client.put(key, b"").header.revision, key))
            time.sleep(0.02)

    def _watch(self, client, _):
        if self.compacted_at:
            return
        stream = api.Stream(client.Watch, timeout=2)  # a member that is cut off sends nothing
        stream.send(api.WatchRequest(create_request={
            "key": b"w/", "range_end": b"w0",
            "start_revision": self.watched[-1][0] + 1 if self.watched else self._first}))
        try:
            for reply in stream:
                self.watched += [(event.kv.mod_revision, event.kv.key) for event in reply.events]
                self.compacted_at = reply.compact_revision
        finally:
            stream.cancel()

    def stop(self):
        self._ending.set()
        for thread in self._threads:
            thread.join()

    def check_watched(self):
        """No gap and no repeat, and the writer's key at each revision. Requires: stop."""
        end = self._first + len(self.watched)
        assert [revision for revision, _ in self.watched] == list(range(self._first, end))
        missed = {write for write in self.acknowledged if write[0] < end} - set(self.watched)
        assert self.watched and not missed, missed
