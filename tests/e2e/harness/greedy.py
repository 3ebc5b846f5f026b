"""Greedy clients of each kind, and a modest one that works beside them. For etcd as well."""

import contextlib
import os
import socket
import subprocess
import threading

import grpc

import api
from http2_frames import PREFACE, WIDE_CONNECTION, WIDE_SETTINGS, grpc_request

KINDS = ("puts", "large puts", "lists", "watches", "stopped reader")
_BIG = {"key": b"/big/", "range_end": b"/big0"}
_SLOW_LINK_BYTES_PER_SECOND = 1_000_000
# A client that read without such pauses would get only a few lists at a time.
_PAUSE_SECONDS = 2.5


def load(client):
    """5 MB for the lists of greedy clients, and 3 MB for those of the modest one."""
    for prefix in [b"/big/%d/" % i for i in range(50)] + [b"/mine/%d/" % i for i in range(30)]:
        client.txn([{"request_put": {"key": prefix + b"%d" % i, "value": os.urandom(1000)}}
                    for i in range(100)])


class Greedy(contextlib.ExitStack):
    """One connection that takes all that it can, until the context ends."""

    def __init__(self, kind, server, bench):
        """`bench`: the path of etcdd-bench."""
        super().__init__()
        self.saturated = threading.Event()  # it has asked for all that it will get
        self._server = server
        self._over = threading.Event()
        if kind in ("puts", "large puts"):
            self._put(bench, *(("1000000", "200", "20") if kind == "large puts"
                               else ("256", "5000", "1000")))
        elif kind == "watches":
            self._watch()
        else:
            self._list(reads=kind == "lists")
        self.callback(self._over.set)

    def _beside(self, work):
        thread = threading.Thread(target=work)
        thread.start()
        self.callback(thread.join)

    def _put(self, bench, value_bytes, outstanding, keys):
        process = self.enter_context(subprocess.Popen(
            [bench, "--endpoint", self._server.endpoint, "--connections", "1", "--seconds", "600",
             "--value-size", value_bytes, "--outstanding", outstanding, "--keys", keys,
             "--stop-with-pid", str(os.getpid())], stdout=subprocess.DEVNULL))
        self.callback(process.kill)
        self.saturated.set()

    def _watch(self):
        """Up to the first refusal, or about 1.3 GB. Long keys get there sooner."""
        client = self.enter_context(api.Client(self._server.endpoint))
        stream = api.Stream(client.Watch, timeout=600)
        create = api.WatchRequest(create_request={"key": b"w" * 8000}).SerializeToString()

        def work():
            with contextlib.suppress(grpc.RpcError):
                for _ in range(800):
                    for _ in range(100):
                        stream.send(create)
                    if any([next(stream).canceled for _ in range(100)]):
                        break
            self.saturated.set()
        self._beside(work)
        self.callback(stream.cancel)

    def _list(self, reads):
        """Lists of 1 GB in all over a slow link; or those and 1,000 watches, and no reading."""
        connection = self.enter_context(
            socket.create_connection(("127.0.0.1", self._server.port), timeout=60))
        self.address = "%s:%d" % connection.getsockname()
        requests = [(b"/etcdserverpb.KV/Range", api.RangeRequest(**_BIG), True)] * 200
        if not reads:
            requests += [(b"/etcdserverpb.Watch/Watch", api.WatchRequest(
                create_request={**_BIG, "start_revision": 2 + n % 50}), False) for n in range(1000)]
        connection.sendall(PREFACE + WIDE_SETTINGS + WIDE_CONNECTION + b"".join(
            grpc_request(path, message, 1 + 2 * n, end)
            for n, (path, message, end) in enumerate(requests)))
        self.saturated.set()

        def work():
            burst_bytes = int(_PAUSE_SECONDS * _SLOW_LINK_BYTES_PER_SECOND)
            with contextlib.suppress(OSError), connection.makefile("rb") as replies:
                while replies.read(burst_bytes) and not self._over.wait(_PAUSE_SECONDS):
                    pass
        if reads:
            self._beside(work)


class Modest:
    """Makes one call at a time."""

    def __init__(self, endpoint, timeout_seconds):
        self.failures = []
        self._endpoint = endpoint
        self._timeout = timeout_seconds

    def round(self):
        """Each kind of call once, on a new connection."""
        with api.Client(self._endpoint, self._timeout) as client:
            self._try("put", client.put, b"/modest/small", b"v" * 100)
            self._try("get", client.get, b"/modest/small")
            self._try("put of 200 KB", client.put, b"/modest/large", b"v" * 200_000)
            self._try("list of 3 MB", lambda: client.get(b"/mine/", range_end=b"/mine0"))
            self._try("watch", self._watch, client)
            self._try("keepalive", self._keep_alive, client)

    def _try(self, name, call, *args):
        try:
            call(*args)
        except (grpc.RpcError, AssertionError) as error:
            self.failures.append(f"{name}: {error}")

    def _watch(self, client):
        """From the past, so that the member has to catch it up."""
        revision = client.put(b"/modest/watched", b"v" * 100_000).header.revision
        stream = api.Stream(client.Watch, timeout=self._timeout)
        try:
            stream.send(api.WatchRequest(
                create_request={"key": b"/modest/watched", "start_revision": revision}))
            assert not (created := next(stream)).canceled, created.cancel_reason
            assert next(stream).events
        finally:
            stream.cancel()

    def _keep_alive(self, client):
        stream = api.Stream(client.LeaseKeepAlive, timeout=self._timeout)
        try:
            stream.send(api.LeaseKeepAliveRequest(ID=client.grant(60).ID))
            assert next(stream).TTL > 0
        finally:
            stream.cancel()
