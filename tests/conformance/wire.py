"""A client whose outcomes are values that can be compared, errors as well."""

import sys
from pathlib import Path

import grpc

sys.path.append(str(Path(__file__).resolve().parents[1] / "e2e/harness"))
import api  # noqa: E402

rpc = api.package("etcdserverpb")
kv = api.package("mvccpb")
auth = api.package("authpb")
METHODS = api.METHODS
serialized = api.serialized


class Answer:
    """Outcome of a call: gRPC code name in etcd's spelling, error text, reply (None on error)."""

    def __init__(self, code, text, reply):
        self.code = code
        self.text = text
        self.reply = reply

    @classmethod
    def of_error(cls, error):
        """`error`: what grpc raised."""
        return cls(error.code().name.title().replace("_", ""), error.details(), None)

    @property
    def ok(self):
        return self.code == "OK"

    def __str__(self):
        return f"{self.code} {self.text}" if not self.ok else f"OK\n{show(self.reply)}"


def show(message):
    """A message as short text."""
    if message is None:
        return "(none)"
    if isinstance(message, bytes):
        return f"(raw bytes) {message[:40]!r}, {len(message)} in all"
    text = str(message) or "(empty)\n"
    return text if len(text) < 6000 else text[:3000] + f"... ({len(text)} characters)\n"


class Pending:
    """A call under way."""

    def __init__(self, future):
        self._future = future

    def answer(self):
        """Waits for the end of the call."""
        try:
            return Answer("OK", "", self._future.result())
        except grpc.RpcError as error:
            return Answer.of_error(error)


class Client(api.Client):
    """Requests are messages, or bytes that may be malformed."""

    def start(self, name, request, metadata=None):
        """Starts a unary call and returns at once. `name` is an RPC name or a raw path."""
        method = METHODS.get(name)
        call = self.channel.unary_unary(
            method.path if method else name, request_serializer=serialized,
            response_deserializer=method.reply.FromString if method else None)
        return Pending(call.future(request, timeout=self.timeout_seconds, metadata=metadata))

    def call(self, name, request, metadata=None):
        return self.start(name, request, metadata).answer()

    def collect(self, name, request, metadata=None):
        """A server-streaming call to its end: (Answer without reply, replies)."""
        replies = []
        try:
            for reply in getattr(self, name)(request, timeout=self.timeout_seconds,
                                             metadata=metadata):
                replies.append(reply)
        except grpc.RpcError as error:
            return Answer.of_error(error), replies
        return Answer("OK", "", None), replies

    def stream(self, name, metadata=None):
        """A stream in both directions."""
        return api.Stream(getattr(self, name), timeout=None, metadata=metadata)
