"""When a login ends, its streams end with an error: over gRPC, the JSON gateway, WebSockets and
the gRPC proxy."""

import base64
import http.client
import json
import time
import unittest

import grpc
import websocket
from google.protobuf import json_format

import api
import logins
from proxies import ProxyTest

INVALID_TOKEN = (16, "etcdserver: invalid auth token")
DENIED = (7, "etcdserver: permission denied")
NO_USER = (3, "etcdserver: user name is empty")
UNAVAILABLE = 14
GO_CLIENT = (("client-api-version", "3.7.5"),)
SECONDS = 20
LEASE = 7
WATCH = api.WatchRequest(create_request={"key": b"app/k"})
# By method: the gateway's path, and a request that gets one answer at once.
STREAMS = {"Watch": ("/v3/watch", WATCH),
           "LeaseKeepAlive": ("/v3/lease/keepalive", api.LeaseKeepAliveRequest(ID=LEASE)),
           "Observe": ("/v3/election/observe", api.LeaderRequest(name=b"app/election"))}


class Grpc:
    """A stream. Like those below, it reads a response, or the code and text of its end."""

    def __init__(self, address, method, token, metadata=()):
        self.method = method
        self.client = api.Client(address)
        self.close = self.client.close
        metadata = [*metadata, *([("token", token)] if token else [])]
        stub, request = getattr(self.client, method), STREAMS[method][1]
        if method == "Observe":
            self.stream = stub(request, timeout=SECONDS, metadata=metadata)
        else:
            self.stream = api.Stream(stub, timeout=SECONDS, metadata=metadata)
            self.stream.send(request)

    def read(self):
        try:
            return json_format.MessageToDict(next(self.stream), preserving_proto_field_name=True)
        except grpc.RpcError as error:
            return error.code().value[0], error.details()


def _of_line(line):
    reply = json.loads(line)
    return reply.get("result") or (reply["error"]["code"], reply["error"]["message"])


def _json(method):
    return json.dumps(json_format.MessageToDict(STREAMS[method][1]))


class Gateway:
    def __init__(self, address, method, token):
        connection = http.client.HTTPConnection(address, timeout=SECONDS)
        self.close = connection.close
        connection.putrequest("POST", STREAMS[method][0])
        if token:
            connection.putheader("Authorization", token)
        body = _json(method).encode()
        # Keepalives end with their request's body, so this one lacks its last byte.
        connection.putheader("Content-Length", len(body) + (method == "LeaseKeepAlive"))
        connection.endheaders(body)
        self.response = connection.getresponse()

    def read(self):
        reply = _of_line(self.response.readline())
        if isinstance(reply, tuple):
            assert self.response.read() == b""
        return reply


class WebSocket:
    def __init__(self, address, method, token):
        self.socket = websocket.create_connection(
            f"ws://{address}{STREAMS[method][0]}", timeout=SECONDS,
            cookie=f"token={token}" if token else None)
        self.close = self.socket.shutdown
        self.socket.send(_json(method))

    def read(self):
        reply = _of_line(self.socket.recv())
        if isinstance(reply, tuple):
            assert self.socket.recv() == ""
        return reply


def _end_of(stream, error):
    """etcd's Go client and jetcd give up their watches after any other code."""
    is_grpc_watch = isinstance(stream, Grpc) and stream.method == "Watch"
    return (UNAVAILABLE, error[1]) if is_grpc_watch else error


class LostLoginTest(ProxyTest):
    def start(self, *flags, authenticates=True):
        self.m = self.member("--bcrypt-cost=4", *flags).start()
        self.admin = self.client(self.m)
        self.admin.grant(600, LEASE)
        self.admin.Campaign(api.CampaignRequest(name=b"app/election", lease=LEASE), timeout=SECONDS)
        self.proxied = self.proxy(self.m.endpoint, "grpc-proxy").address
        self.roads = {"gRPC": (Grpc, self.m.endpoint), "gateway": (Gateway, self.m.endpoint),
                      "WebSocket": (WebSocket, self.m.endpoint), "proxy": (Grpc, self.proxied)}
        self.token = None
        if authenticates:
            logins.turn_on(self.admin, "app", "other")
            self.token = logins.log_in(self.admin, "app")[0][1]

    def as_root(self, method, **fields):
        getattr(self.admin, method)(api.METHODS[method].request(**fields), timeout=SECONDS,
                                    metadata=logins.log_in(self.admin, "root"))

    def opened(self, kind, address, method="Watch", **options):
        stream = kind(address, method, self.token, **options)
        self.addCleanup(stream.close)
        return stream

    def running(self, *methods):
        """A stream of each method on each road, which has got its first answer."""
        streams = {(road, method): self.opened(*self.roads[road], method)
                   for road in self.roads for method in methods}
        for name, stream in streams.items():
            self.assertIsInstance(first := stream.read(), dict, name)
            self.assertNotIn("canceled", first, name)
        return streams

    def assert_ends(self, streams, error):
        for name, stream in streams.items():
            self.assertEqual(stream.read(), _end_of(stream, error), name)

    def assert_watching(self, *streams):
        self.as_root("Put", key=b"app/k", value=b"v")
        for stream in streams:
            self.assertEqual(base64.b64decode(stream.read()["events"][0]["kv"]["key"]), b"app/k")

    def assert_all_end_by(self, method, error, **fields):
        streams = self.running(*STREAMS)
        self.as_root(method, **fields)
        for name, stream in streams.items():
            # An election gives every error the code Unknown (LOCK-007).
            expected = (2, error[1]) if "Observe" in name else _end_of(stream, error)
            self.assertEqual(stream.read(), expected, name)

    def test_a_new_password(self):
        self.start()
        self.assert_all_end_by("UserChangePassword", INVALID_TOKEN, name="app", password="new")

    def test_a_new_password_ends_a_signed_token(self):
        key = f"{self.member().scratch}/key"
        with open(key, "w", encoding="ascii") as file:
            file.write("k" * 32)
        self.start(f"--auth-token=jwt,sign-method=HS256,priv-key={key}")
        self.assert_all_end_by("UserChangePassword", INVALID_TOKEN, name="app", password="new")

    def test_a_deleted_user(self):
        self.start()
        self.assert_all_end_by("UserDelete", DENIED, name="app")

    def test_the_last_permission_is_revoked(self):
        self.start()
        streams = self.running("Watch")
        self.as_root("UserRevokeRole", name="app", role="app")
        self.assert_ends(streams, DENIED)

    def test_authentication_is_enabled(self):
        self.start(authenticates=False)
        streams = self.running("Watch")
        logins.turn_on(self.admin)
        self.assert_ends(streams, NO_USER)

    def test_a_watch_that_begins_with_a_dead_login(self):
        self.start()
        self.as_root("UserChangePassword", name="app", password="new")
        streams = {road: self.opened(*self.roads[road]) for road in self.roads}
        for stream in streams.values():
            self.assertIn(INVALID_TOKEN[1], stream.read()["cancel_reason"])
        self.assert_ends(streams, INVALID_TOKEN)

    def test_a_denied_watch_ends_its_stream_once_the_client_sends_no_more(self):
        self.start()
        self.token = logins.log_in(self.admin, "other")[0][1]
        streams = {road: self.opened(*self.roads[road]) for road in ("gRPC", "proxy", "gateway")}
        for stream in streams.values():
            self.assertIn(DENIED[1], stream.read()["cancel_reason"])
            if isinstance(stream, Grpc):
                stream.stream.send(WATCH)
                self.assertIn(DENIED[1], stream.read()["cancel_reason"])
                stream.stream.close_sending()
        self.assert_ends(streams, DENIED)

    def test_the_go_client_is_told_to_resume(self):
        self.start()
        streams = {road: self.opened(*self.roads[road], metadata=GO_CLIENT)
                   for road in ("gRPC", "proxy")}
        for stream in streams.values():
            self.assertNotIn("canceled", stream.read())
        self.as_root("UserChangePassword", name="app", password="new")
        self.assert_ends(streams, (UNAVAILABLE, INVALID_TOKEN[1]))

    def test_the_go_client_keeps_its_stream_after_a_refusal(self):
        self.start()
        self.as_root("UserChangePassword", name="app", password="new")
        for road in "gRPC", "proxy":
            stream = self.opened(*self.roads[road], metadata=GO_CLIENT)
            for _ in range(2):
                self.assertIn(INVALID_TOKEN[1], stream.read()["cancel_reason"], road)
                stream.stream.send(WATCH)

    def test_so_does_a_go_client_that_sends_no_version(self):
        self.start()
        channel = grpc.insecure_channel(self.roads["gRPC"][1],
                                        [("grpc.primary_user_agent", "grpc-go/1.59.0")])
        self.addCleanup(channel.close)
        stream = api.Stream(channel.stream_stream(
            "/etcdserverpb.Watch/Watch", api.serialized, api.message("WatchResponse").FromString),
            timeout=SECONDS)
        for _ in range(3):
            stream.send(WATCH)
            self.assertIn(NO_USER[1], next(stream).cancel_reason)

    def test_watches_outlive_their_token(self):
        self.start("--auth-token-ttl=2")
        streams = self.running("Watch")
        time.sleep(3.5)
        for road in "gRPC", "proxy":
            streams[road, "Watch"].stream.send(WATCH)
            self.assertIn(INVALID_TOKEN[1], streams[road, "Watch"].read()["cancel_reason"])
        self.as_root("UserDelete", name="other")
        self.assert_watching(*streams.values())

    def test_the_proxy_ends_only_a_stream_that_has_lost_all_its_watches(self):
        self.start()
        self.as_root("UserGrantRole", user="app", role="other")
        both, one = self.opened(Grpc, self.proxied), self.opened(Grpc, self.proxied)
        self.assertNotIn("canceled", both.read())
        self.assertNotIn("canceled", one.read())
        both.stream.send(api.WatchRequest(create_request={"key": b"other"}))
        self.assertNotIn("canceled", both.read())
        self.as_root("UserRevokeRole", name="app", role="app")
        self.assertEqual(one.read(), _end_of(one, DENIED))
        self.assertIn(DENIED[1], both.read()["cancel_reason"])
        self.as_root("Put", key=b"other")
        self.assertEqual(len(both.read()["events"]), 1)


if __name__ == "__main__":
    unittest.main()
