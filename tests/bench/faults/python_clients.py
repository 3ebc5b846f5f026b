"""Python's gRPC with all endpoints or a proxy, and the JSON gateway with and without a balancer."""

import contextlib
import http.client
import json
import time

import grpc

import api
import member
from http_pages import b64
from journal import WATCHED_PREFIX
from scene import until
from scheduled_clients import ScheduledClients

_WATCH_START_SECONDS = 5
_HTTP_FAILURES = (OSError, http.client.HTTPException, json.JSONDecodeError)
_READ = api.RangeRequest(key=b"/python")
_WATCHED_END = api.prefix_end(WATCHED_PREFIX)


def _own_key(fields, name, number):
    fields["key"] = f"/{name}/{number}-"
    return fields["key"].encode()


class _WatchingClients(ScheduledClients):
    def watch(self, name, replies):
        """Begins at the victim. These libraries do not resume a broken stream, so this does, as an
        application would. replies(revision) yields member, revisions and a reason for the end."""
        self._start(self._watch, name, replies)
        until(f"{name} is open", lambda: self.journal.find("watch", name))

    def _watch(self, name, replies):
        last, is_open = 0, False
        while not self.closed:
            with contextlib.suppress(*self.failures):
                for member_id, revisions, end in replies(last + 1):
                    if not is_open:
                        if member_id != self.scene.ids[self.scene.victim]:
                            break
                        is_open = True
                        self.journal.add("watch", name, stream=0, prefix=WATCHED_PREFIX.decode(),
                                         after=0)
                    for last in revisions:
                        self.journal.add("event", name, stream=0, revision=last)
                    if end:
                        self.journal.add("end", name, stream=0, error=end)
                        return
            time.sleep(0.5 if is_open else 0.02)


class _DefaultClient(api.Client):
    """It has gRPC's own retries and backoff, which the harness changes."""

    def __init__(self, endpoints, policy):
        self._policy = policy
        super().__init__("ipv4:" + ",".join(endpoints))

    def _open_channel(self, _options):
        return super()._open_channel([("grpc.use_local_subchannel_pool", 1),
                                      ("grpc.lb_policy_name", self._policy)])


class _GrpcCalls(_WatchingClients):
    failures = (grpc.RpcError,)

    def describe(self, error):
        return f"{error.code().name}: {error.details()}"

    def _repeat_puts(self, name, client):
        self.repeat(name, lambda number, timeout, fields: client.Put(
            api.PutRequest(key=_own_key(fields, name, number)), timeout=timeout))

    def _repeat_gets(self, name, client):
        self.repeat(name, lambda _number, timeout, _fields: client.Range(_READ, timeout=timeout))


class ProxiedGrpcClients(_GrpcCalls):
    """Unlike the Go client, it repeats nothing, so it shows each error that the proxy passes on."""

    def __init__(self, scene, journal, plan, addresses):
        super().__init__(scene, journal, plan)
        writer, reader, self._lister = (_DefaultClient([each], "pick_first") for each in addresses)
        self._repeat_puts("python put", writer)
        self._repeat_gets("python get", reader)
        self.repeat("python list", self._list)

    def _list(self, _number, timeout, _fields):
        """As Kubernetes 1.37 lists. etcd's proxy has no RangeStream."""
        try:
            list(self._lister.RangeStream(_READ, timeout=timeout))
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNIMPLEMENTED:
                raise
            self._lister.Range(_READ, timeout=timeout)


class GrpcClients(_GrpcCalls):
    """gRPC's default policy stays with the first endpoint that connects, here the victim."""

    def __init__(self, scene, journal, plan):
        super().__init__(scene, journal, plan)
        self._client = _DefaultClient(scene.endpoints, "pick_first")
        self.watch("python watch", self._replies)
        self._repeat_puts("python put", self._client)
        self._repeat_gets("python get", self._client)
        self._repeat_puts("python round-robin-put", _DefaultClient(scene.endpoints, "round_robin"))

    def _replies(self, revision):
        stream = api.Stream(self._client.Watch, timeout=None)
        stream.send(api.WatchRequest(create_request={
            "key": WATCHED_PREFIX, "range_end": _WATCHED_END, "start_revision": revision}))
        try:
            for reply in stream:
                yield (reply.header.member_id, [event.kv.mod_revision for event in reply.events],
                       reply.canceled and (reply.cancel_reason or "compacted"))
        finally:
            stream.cancel()


class GatewayClients(_WatchingClients):
    failures = _HTTP_FAILURES

    def __init__(self, scene, journal, plan, balancer):
        super().__init__(scene, journal, plan)
        self._address = f"127.0.0.1:{member.free_port()}"
        scene.spawn(["env", "GOMAXPROCS=1", balancer, self._address, *scene.endpoints])
        self.watch("gateway watch", self._replies)
        self.repeat("gateway put", lambda number, timeout, fields: list(self._post(
            "kv/put", {"key": b64(_own_key(fields, "gateway put", number))}, timeout)))
        # If both began at once, chance would decide which of them goes to the victim.
        time.sleep(0.3)
        self.repeat("gateway get", lambda _number, timeout, _fields: list(self._post(
            "kv/range", {"key": b64(b"/gateway")}, timeout)))

    def _post(self, path, body, timeout):
        """Yields the messages of the answer. Only its beginning has a deadline."""
        connection = http.client.HTTPConnection(self._address, timeout=timeout)
        with contextlib.closing(connection):
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            socket = connection.sock
            reply = connection.getresponse()
            if reply.status != 200:
                raise http.client.HTTPException(reply.status, reply.read().decode())
            socket.settimeout(None)
            yield from map(json.loads, reply)

    def _replies(self, revision):
        request = {"key": b64(WATCHED_PREFIX), "range_end": b64(_WATCHED_END),
                   "start_revision": revision}
        for message in self._post("watch", {"create_request": request}, _WATCH_START_SECONDS):
            if not (reply := message.get("result")):
                return
            yield (int(reply["header"]["member_id"]),
                   [int(event["kv"]["mod_revision"]) for event in reply.get("events", ())],
                   reply.get("canceled") and reply.get("cancel_reason", "compacted"))


class ApisixStarts(ScheduledClients):
    """The requests with which APISIX starts. It takes each endpoint that answers /version for
    usable, and writes to the first of those. After an answer with an error it tries the next one.
    Without an answer it exits."""

    failures = _HTTP_FAILURES
    _TRIES, _TRY_SECONDS = 2, 3

    def __init__(self, scene, journal, plan):
        super().__init__(scene, journal, plan)
        self.repeat("apisix start", lambda *_: self._start_once(), interval=2)

    def _ask(self, endpoint, path, body=None):
        """The answer, or None."""
        for _ in range(self._TRIES):
            connection = http.client.HTTPConnection(endpoint, timeout=self._TRY_SECONDS)
            with contextlib.closing(connection), contextlib.suppress(*self.failures):
                connection.request("POST" if body else "GET", path, body)
                return connection.getresponse().read()
        return None

    def _start_once(self):
        usable = [endpoint for endpoint in self.scene.endpoints if self._ask(endpoint, "/version")]
        if len(usable) < 2:
            raise http.client.HTTPException("most endpoints do not answer /version")
        for endpoint in usable:
            answer = self._ask(endpoint, "/v3/kv/put", json.dumps({"key": b64(b"/apisix")}))
            if answer is None:
                raise http.client.HTTPException("an endpoint answers /version, but no put")
            if b"error" not in answer:
                return
        raise http.client.HTTPException("all endpoints refuse the put")
