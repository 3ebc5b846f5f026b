"""A watcher that fails over, and must see every revision once."""

import contextlib
import itertools

import grpc

import api
from background import Background

# A member that is cut off sends nothing, and etcd waits for open streams when it stops.
_STREAM_SECONDS = 2


class RevisionWatcher(Background):
    """Each revision after `revision` must be one put below `prefix`. For each new stream,
    `members()` returns the members to choose from, and `login()` returns the metadata."""

    def __init__(self, members, prefix, revision, login=lambda: None):
        super().__init__()
        self.revision = revision  # the last one that it has seen
        self.events = {}  # revision -> (key, value)
        self.compacted_at = 0  # not 0: the watcher was told to list again, and has ended
        self._start(self._repeat, members, prefix, login)

    def _repeat(self, members, prefix, login):
        for turn in itertools.count():
            if self._over.wait(0.02) or self.compacted_at:
                return
            choice = list(members())
            with (contextlib.suppress(grpc.RpcError),
                  api.Client(choice[turn % len(choice)].endpoint, metadata=login()) as client):
                self._watch(client, prefix)

    def _watch(self, client, prefix):
        stream = api.Stream(client.Watch, timeout=_STREAM_SECONDS)
        try:
            stream.send(api.WatchRequest(create_request={
                "key": prefix, "range_end": api.prefix_end(prefix),
                "start_revision": self.revision + 1}))
            for reply in stream:
                if reply.created and "revision of auth store is old" in reply.cancel_reason:
                    return  # the next stream has the new login
                for event in reply.events:
                    assert event.kv.mod_revision == self.revision + 1, (
                        f"revision {event.kv.mod_revision} follows {self.revision}")
                    self.events[event.kv.mod_revision] = event.kv.key, event.kv.value
                    self.revision += 1
                if reply.compact_revision:
                    self.compacted_at = reply.compact_revision
                    return
                assert not reply.canceled, reply
        finally:
            stream.cancel()

    def has_reached(self, revision):
        self._check_threads()
        assert not self.compacted_at, f"a compaction at {self.compacted_at} has ended the watch"
        return self.revision >= revision

    def check(self, writes):
        """It has seen no put twice. As far as it has come, it has seen each of these writes of a
        CheckedWriter at its revision."""
        self._check_threads()
        due = [write for write in writes if write.revision <= self.revision]
        assert due, "the watcher has seen no acknowledged write"
        events = dict(self.events)
        missed = [write for write in due if events.get(write.revision) != (write.key, write.value)]
        assert not missed, f"the watcher has missed acknowledged writes: {missed[:10]}"
        assert len(set(events.values())) == len(events), "a put was applied twice"
