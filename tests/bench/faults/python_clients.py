"""Python's gRPC with all endpoints, and the JSON gateway behind a balancer."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import time

import grpc

import api
import member
from background import Background
from http_pages import b64
from journal import WATCHED_PREFIX
from scene import until

CALL_SECONDS = 5
_WATCHED_END = api.prefix_end(WATCHED_PREFIX)


class Clients(Background):
    """Calls that begin once a second, whether or not the earlier ones have ended, and a watch."""

    failures = ()  # the exceptions of a failed call

    def __init__(self, scene, journal):
        super().__init__()
        self.scene = scene
        self.journal = journal
        self._closed = False
        scene.addCleanup(self.stop_calls)
        scene.addCleanup(setattr, self, "_closed", True)

    def repeat(self, name, call):
        self._start(self._repeat, name, call)

    def _repeat(self, name, call):
        calls = []
        with concurrent.futures.ThreadPoolExecutor(4 * CALL_SECONDS) as pool:
            for due in itertools.count(time.monotonic()):
                if self._over.wait(due - time.monotonic()):
                    break
                calls.append(pool.submit(self._once, name, call))
        for each in calls:
            each.result()

    def _once(self, name, call):
        fields = {"began": time.time()}
        try:
            call()
        except self.failures as error:
            fields["error"] = (f"{error.code().name}: {error.details()}"
                               if isinstance(error, grpc.RpcError) else repr(error))
        self.journal.add("call", name, **fields)

    def watch(self, name, replies):
        """Begins at the victim. These libraries do not resume a broken stream, so this does, as an
        application would. replies(revision) yields member, revisions and a reason for the end."""
        self._start(self._watch, name, replies)
        self._threads.pop()  # it outlives the calls
        until(f"{name} is open", lambda: self.journal.find("watch", name))

    def _watch(self, name, replies):
        last, is_open = 0, False
        while not self._closed:
            with contextlib.suppress(*self.failures):
                for member_id, revisions, end in replies(last + 1):
                    if not is_open:
                        if member_id != self.scene.ids[self.scene.victim]:
                            break
                        is_open = True
                        self.journal.add("watch", name, stream=0)
                    for last in revisions:
                        self.journal.add("event", name, stream=0, revision=last)
                    if end:
                        self.journal.add("end", name, stream=0, error=end)
                        return
            time.sleep(0.5 if is_open else 0.02)

    def stop_calls(self):
        self._over.set()

    def await_calls(self):
        self.stop()


class _DefaultClient(api.Client):
    """It has gRPC's own retries and backoff, which the harness changes."""

    def __init__(self, endpoints, policy):
        self._policy = policy
        super().__init__("ipv4:" + ",".join(endpoints), CALL_SECONDS)

    def _open_channel(self, _options):
        return super()._open_channel([("grpc.use_local_subchannel_pool", 1),
                                      ("grpc.lb_policy_name", self._policy)])


class GrpcClients(Clients):
    """gRPC's default policy stays with the first endpoint that connects, here the victim."""

    failures = (grpc.RpcError,)

    def __init__(self, scene, journal):
        super().__init__(scene, journal)
        self._client = _DefaultClient(scene.endpoints, "pick_first")
        in_turn = _DefaultClient(scene.endpoints, "round_robin")
        self.watch("python watch", self._replies)
        self.repeat("python put", lambda: self._client.put(b"/python", b"value"))
        self.repeat("python get", lambda: self._client.get(b"/python"))
        self.repeat("python round-robin-put", lambda: in_turn.put(b"/python", b"value"))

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


class GatewayClients(Clients):
    failures = (OSError, http.client.HTTPException, json.JSONDecodeError)

    def __init__(self, scene, journal, balancer):
        super().__init__(scene, journal)
        self._address = f"127.0.0.1:{member.free_port()}"
        scene.spawn(["env", "GOMAXPROCS=1", balancer, self._address, *scene.endpoints])
        self.watch("gateway watch", self._replies)
        body = {"key": b64(b"/gateway")}
        self.repeat("gateway put", lambda: list(self._post("kv/put", body)))
        # If both began at once, chance would decide which of them goes to the victim.
        time.sleep(0.3)
        self.repeat("gateway get", lambda: list(self._post("kv/range", body)))

    def _post(self, path, body):
        """Yields the messages of the answer. Only its beginning has a deadline."""
        connection = http.client.HTTPConnection(self._address, timeout=CALL_SECONDS)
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
        for message in self._post("watch", {"create_request": request}):
            if not (reply := message.get("result")):
                return
            yield (int(reply["header"]["member_id"]),
                   [int(event["kv"]["mod_revision"]) for event in reply.get("events", ())],
                   reply.get("canceled") and reply.get("cancel_reason", "compacted"))
