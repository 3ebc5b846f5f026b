"""Repeats one gRPC call as fast as a server answers. It writes HTTP/2 itself and decodes no reply,
because Python's gRPC library would take the CPUs that the members need."""

import selectors
import socket
import struct
import time

import tls_cluster  # noqa: F401  puts the harness on the path

import http2_frames
from http2_frames import frame

_DATA, _HEADERS, _RESET, _SETTINGS, _PING, _WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
_END_STREAM = _ACK = 1
_END_HEADERS = 4
_INITIAL_WINDOW_SETTING = 4
_DEFAULT_WINDOW = 65535
_FRAME_BYTES = 16384


class _Call:
    def __init__(self, message: bytes) -> None:
        self.unsent = memoryview(message)
        self.credit = 0  # beside the initial window
        self.has_reply = False


class Connection:
    """Keeps `at_once` calls under way. Each value of `metadata` is shorter than 127 bytes."""

    def __init__(self, endpoint: str, path: str, request: bytes, at_once: int,
                 metadata: list) -> None:
        host, port = endpoint.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        fields = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", host),
                  ("content-type", "application/grpc"), ("te", "trailers"), *metadata]
        self._head = "".join(f"\0{len(k):c}{k}{len(v):c}{v}" for k, v in fields).encode()
        self._message = struct.pack(">BI", 0, len(request)) + request
        self._at_once = at_once
        self._calls: dict[int, _Call] = {}
        self._next_stream = 1
        self._window = self._initial_window = _DEFAULT_WINDOW
        # All reads use this buffer. The page faults of new ones would slow down large replies.
        self._input = memoryview(bytearray(1 << 18))
        self._filled = 0
        self._output = [http2_frames.PREFACE, http2_frames.WIDE_SETTINGS,
                        http2_frames.WIDE_CONNECTION]
        self._consumed = 0
        self.answered = self.failed = 0
        self._send()

    def _send(self) -> None:
        while len(self._calls) < self._at_once:
            self._calls[self._next_stream] = _Call(self._message)
            self._output.append(frame(_HEADERS, _END_HEADERS, self._next_stream, self._head))
            self._next_stream += 2
        for stream, call in self._calls.items():
            while call.unsent:
                size = min(len(call.unsent), _FRAME_BYTES, self._window,
                           self._initial_window + call.credit)
                if size <= 0:
                    break
                flags = _END_STREAM if size == len(call.unsent) else 0
                self._output += [struct.pack(">IBI", size << 8, flags, stream), call.unsent[:size]]
                call.unsent = call.unsent[size:]
                call.credit -= size
                self._window -= size
        if self._output:
            self.socket.sendall(b"".join(self._output))
            self._output.clear()

    def _on_frame(self, kind: int, flags: int, stream: int, payload: memoryview) -> None:
        call = self._calls.get(stream)
        if kind == _DATA:
            self._consumed += len(payload)
            call.has_reply = True
        elif call and (kind == _RESET or (kind == _HEADERS and flags & _END_STREAM)):
            self.answered += call.has_reply
            self.failed += not call.has_reply
            del self._calls[stream]
        elif kind == _WINDOW_UPDATE and stream == 0:
            self._window += int.from_bytes(payload, "big")
        elif kind == _WINDOW_UPDATE and call:
            call.credit += int.from_bytes(payload, "big")
        elif kind == _PING and not flags & _ACK:
            self._output.append(frame(_PING, _ACK, 0, bytes(payload)))
        elif kind == _SETTINGS and not flags & _ACK:
            settings = dict(struct.iter_unpack(">HI", payload))
            self._initial_window = settings.get(_INITIAL_WINDOW_SETTING, self._initial_window)
            self._output.append(frame(_SETTINGS, _ACK, 0, b""))

    def on_readable(self) -> None:
        if not (received := self.socket.recv_into(self._input[self._filled:])):
            raise ConnectionError("the server has closed the connection")
        rest = self._input[:self._filled + received]
        while len(rest) >= (end := 9 + int.from_bytes(rest[:3], "big")):
            self._on_frame(*struct.unpack_from(">BBI", rest, 3), rest[9:end])
            rest = rest[end:]
        self._filled = len(rest)
        self._input[:self._filled] = rest
        if self._consumed > 1 << 20:
            self._output.append(frame(_WINDOW_UPDATE, 0, 0, struct.pack(">I", self._consumed)))
            self._consumed = 0
        self._send()


def run_until(connections: list[Connection], end: float) -> tuple[int, int]:
    """Returns how many calls were answered and how many failed until time.monotonic() is `end`."""
    with selectors.DefaultSelector() as selector:
        for connection in connections:
            connection.answered = connection.failed = 0
            selector.register(connection.socket, selectors.EVENT_READ, connection)
        while (left := end - time.monotonic()) > 0:
            for key, _ in selector.select(left):
                key.data.on_readable()
    return sum(c.answered for c in connections), sum(c.failed for c in connections)
