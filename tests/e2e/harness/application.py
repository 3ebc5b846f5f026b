"""An application of the user alice. It writes at a steady rate, watches, renews leases and
compacts, through whichever members serve."""

import contextlib
import random
import threading

import grpc

import api
from background import Background
from checked_writer import CheckedWriter
from revision_watcher import RevisionWatcher

_PREFIX = b"alice/"
_KEYS = 60  # all are written at once
_KINDS = 20  # a key of kind 0 gets a Txn, and the next kinds have the leases
_LEASES = range(1, 6)
_LEASE_SECONDS = 15
_REQUEST_SECONDS = 1


class _Client(api.Client):
    """It stays with a random member, even while that member stops."""

    def __init__(self, application):
        super().__init__(random.choice(list(application.members)).endpoint)
        self._application = application

    def put(self, key, value):
        kind = int(key.removeprefix(_PREFIX)) % _KINDS
        put = api.PutRequest(key=key, value=value, lease=kind if kind in _LEASES else 0)
        method, request = self.Put, put
        if kind == 0:
            method, request = self.Txn, api.TxnRequest(
                compare=[api.Compare(key=b"alice", version=0)], success=[{"request_put": put}])
        return method(request, timeout=_REQUEST_SECONDS, metadata=self._application.alice)


class Application(Background):
    """`root` and `alice` are logins that all members accept. They and `members` may change while it
    runs."""

    def __init__(self, members, root, alice, per_second):
        super().__init__()
        self.members = list(members)
        self.root, self.alice = root, alice
        self.compactions = 0
        self.comparing = threading.Lock()  # holds compactions back, which change the hashes
        with api.Client(members[0].endpoint, metadata=alice) as client:
            for lease in _LEASES:
                revision = client.grant(_LEASE_SECONDS, lease).header.revision
        self._watcher = RevisionWatcher(lambda: self.members, _PREFIX, revision, lambda: self.alice)
        self.writer = CheckedWriter([[self]] * _KEYS, per_second, connect=_Client, prefix=_PREFIX,
                                    pair=lambda number: (b"%d" % (number % _KEYS), b"%d" % number))
        for step in self._renew, self._compact:
            self._start(self._repeat, step)

    def _repeat(self, step):
        while not self._over.wait(0.005):
            with contextlib.suppress(grpc.RpcError, StopIteration), _Client(self) as client:
                while not self._over.is_set():
                    step(client)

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
            client.Compact(api.CompactionRequest(revision=self._watcher.revision - 1),
                           timeout=_REQUEST_SECONDS, metadata=self.root)
        self.compactions += 1

    def check(self, until):
        """The watcher saw each write once, and each acknowledged one at its revision."""
        self._check_threads()
        writes = self.writer.acknowledged()
        last = max(write.revision for write in writes)
        until("all events", lambda: self._watcher.has_reached(last))
        self._watcher.check(writes)

    def stop(self):
        with self._watcher, self.writer:
            super().stop()
