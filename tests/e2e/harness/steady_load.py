"""Clients that write at a steady rate as the user alice, watch, renew leases and compact, through
whichever members serve. They measure the longest time without an acknowledged write."""

import collections
import random
import threading
import time

import grpc

import api

_KEYS = 20  # of each writer, all written at once
_WRITERS = 3
_LEASES = range(1, 6)
_LEASE_SECONDS = 15
_REQUEST_SECONDS = 1


class SteadyLoad:
    """`root` and `alice` are logins that all members accept. They and `members` may change while it
    runs."""

    def __init__(self, members, root, alice, per_second):
        self.members = list(members)
        self.root, self.alice = root, alice
        self._interval = _KEYS * _WRITERS / per_second
        self._acknowledged = {}  # revision -> value
        self._events = {}        # the same, as the watcher saw it
        self._times = []         # of acknowledgements
        self._failures = []
        self.compactions = 0
        self.comparing = threading.Lock()  # holds compactions back, which change the hashes
        with api.Client(members[0].endpoint, metadata=alice) as client:
            for lease in _LEASES:
                self._watched = client.grant(_LEASE_SECONDS, lease).header.revision
        self._begun = time.monotonic()
        self._batches = collections.Counter()  # by writer
        self._over = threading.Event()
        steps = [self._write] * _WRITERS + [self._watch, self._renew, self._compact]
        self._threads = [threading.Thread(target=self._repeat, args=(step,), daemon=True)
                         for step in steps]
        for thread in self._threads:
            thread.start()

    def _repeat(self, step):
        while not self._over.is_set():
            try:
                with api.Client(random.choice(list(self.members)).endpoint) as client:
                    while not self._over.is_set():
                        step(client)
            except (grpc.RpcError, StopIteration):
                self._over.wait(0.005)
            except Exception as error:
                self._failures.append(error)
                return

    def _write(self, client):
        writer = threading.get_native_id()
        self._batches[writer] += 1
        self._over.wait(self._begun + self._batches[writer] * self._interval - time.monotonic())
        calls = {}
        for number in range(_KEYS):
            key = b"alice/%d/%d" % (writer, number)
            put = api.PutRequest(key=key, value=b"%s=%d" % (key, self._batches[writer]),
                                 lease=number if number in _LEASES else 0)
            method, request = client.Put, put
            if number == 0:
                method, request = client.Txn, api.TxnRequest(
                    compare=[api.Compare(key=b"alice", version=0)], success=[{"request_put": put}])
            calls[put.value] = method.future(request, timeout=_REQUEST_SECONDS, metadata=self.alice)
        for value, call in calls.items():
            if call.exception() is None:
                revision = call.result().header.revision
                assert self._acknowledged.setdefault(revision, value) == value, f"{revision} twice"
                self._times.append(time.monotonic())
        for call in calls.values():
            call.result()

    def _watch(self, client):
        # Short streams: etcd waits for open ones when it stops.
        stream = api.Stream(client.Watch, timeout=2, metadata=self.alice)
        try:
            stream.send(api.WatchRequest(create_request={
                "key": b"alice", "range_end": b"alicf", "start_revision": self._watched + 1}))
            for reply in stream:
                if reply.created and "revision of auth store is old" in reply.cancel_reason:
                    return  # the next stream has the new login
                assert not reply.canceled, reply
                for event in reply.events:
                    assert event.kv.mod_revision == self._watched + 1, (self._watched, event)
                    self._events[event.kv.mod_revision] = event.kv.value
                    self._watched += 1
        finally:
            stream.cancel()

    def _renew(self, client):
        stream = api.Stream(client.LeaseKeepAlive, timeout=_REQUEST_SECONDS, metadata=self.alice)
        try:
            for lease in _LEASES:
                stream.send(api.LeaseKeepAliveRequest(ID=lease))
                assert next(stream).TTL > 0, f"lease {lease} ended early"
        finally:
            stream.cancel()
        self._over.wait(0.5)

    def _compact(self, client):
        self._over.wait(2)
        with self.comparing:
            client.Compact(api.CompactionRequest(revision=self._watched - 1),
                           timeout=_REQUEST_SECONDS, metadata=self.root)
        self.compactions += 1

    def acknowledged(self):
        if self._failures:
            raise self._failures[0]
        return len(self._acknowledged)

    def per_second(self):
        return self.acknowledged() / (time.monotonic() - self._begun)

    def take_longest_pause(self):
        """In seconds, since the previous call."""
        times, self._times = sorted(self._times), self._times[-1:]
        return max(after - before for before, after in zip(times, times[1:]))

    def check(self, until):
        """The watcher saw each write once, and each acknowledged one at its revision."""
        acknowledged = dict(self._acknowledged)
        last = max(acknowledged)
        until("all events", lambda: self.acknowledged() and self._watched >= last)
        events = dict(self._events)
        assert acknowledged.items() <= events.items(), "acknowledged writes are lost"
        assert len(set(events.values())) == len(events), "a write was applied twice"

    def stop(self):
        self._over.set()
        for thread in self._threads:
            thread.join()
