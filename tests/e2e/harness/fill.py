"""Fills a member with keys, leases, watches or connections, as fast as it takes them.

Each method adds a batch, and returns False once the member refuses for lack of memory.
"""

import collections
import resource
import socket
import struct

import api
from crowd import DATA, HEADERS, block, framed, headers
from http2_frames import PREFACE, WIDE_CONNECTION, WIDE_SETTINGS, frame

HELLO = PREFACE + WIDE_SETTINGS + WIDE_CONNECTION
TXN = block(b"/etcdserverpb.KV/Txn")
GRANT = block(b"/etcdserverpb.Lease/LeaseGrant")
WATCH = block(b"/etcdserverpb.Watch/Watch")
CREATE = framed(api.WatchRequest(create_request={"key": b"watched"}))
_GOAWAY = 7


def most_connections():
    """Raises the limit of open files; returns how many connections then fit on both sides."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return min(most - 1000, 25_000)  # more would run out of ports


class Connection:
    """HTTP/2 without flow control: a body has at most 64 KiB."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=120)
        self._unsent = [HELLO]
        self._stream = -1
        self._input, self._at = b"", 0

    def request(self, fields, body, end=True):
        self._stream += 2
        self._unsent.append(headers(self._stream, fields))
        for at in range(0, len(body), 16384):
            ends = end and at + 16384 >= len(body)
            self._unsent.append(frame(DATA, int(ends), self._stream, body[at:at + 16384]))

    def send(self):
        self.socket.sendall(b"".join(self._unsent))
        self._unsent = []

    def _next_frame(self):
        while True:
            if len(self._input) - self._at >= 9:
                head, flags = struct.unpack_from(">IB", self._input, self._at)
                begin = self._at + 9
                if (end := begin + (head >> 8)) <= len(self._input):
                    self._at = end
                    return head & 255, flags, self._input[begin:end]
            more = self.socket.recv(1 << 18)
            if not more:
                raise ConnectionError("closed")
            self._input, self._at = self._input[self._at:] + more, 0

    def frames(self):
        """Sends the requests, and yields kind, whether the stream ends, and payload of frames."""
        self.send()
        while True:
            kind, flags, payload = self._next_frame()
            if kind == _GOAWAY:
                raise ConnectionError(payload[8:].decode())
            yield kind, kind == HEADERS and flags & 1 == 1, payload

    def calls(self, fields, bodies):
        """Returns how many calls succeed. Only a lack of memory may fail one."""
        for body in bodies:
            self.request(fields, body)
        ended = answered = refused = 0
        for kind, ends, payload in self.frames():
            answered += kind == DATA
            ended += ends
            refused += ends and b"no memory" in payload
            if ended == len(bodies):
                assert answered + refused == ended, payload
                return answered


class Filler:
    """`taken` counts what the member has accepted."""

    def __init__(self, port):
        self.taken = collections.Counter()
        self._port = port
        self._connections = []
        self._number = 0
        self.reconnect()

    def reconnect(self):
        self._writer, self._watcher = self.connect(), self.connect()

    def connect(self):
        self._connections.append(Connection(self._port))
        return self._connections[-1]

    def close(self):
        for each in self._connections:
            each.socket.close()

    def keys(self, key_bytes=60, value_bytes=0, txns=20):
        count = min(128, 60_000 // (key_bytes + value_bytes + 16))
        put = api.TxnRequest(success=[{"request_put": {
            "key": b"#" * key_bytes, "value": b"v" * value_bytes}}]).SerializeToString()
        template = put.replace(b"%", b"%%").replace(b"#" * key_bytes, b"%%0%dd" % key_bytes, 1)
        bodies = []
        for _ in range(txns):
            txn = b"".join(template % n for n in range(self._number, self._number + count))
            bodies.append(b"\0" + len(txn).to_bytes(4, "big") + txn)
            self._number += count
        answered = self._writer.calls(TXN, bodies)
        self.taken["keys"] += answered * count
        return answered == txns

    def leases(self, count=1000):
        answered = self._writer.calls(GRANT, [framed(api.LeaseGrantRequest(TTL=9000))] * count)
        self.taken["leases"] += answered
        return answered == count

    def watches(self, count=2000, connection=None, fields=WATCH):
        """On a new stream; by default always of the same connection."""
        connection = connection or self._watcher
        connection.request(fields, CREATE * count, end=False)
        rest, created, answers = b"", 0, 0
        for kind, ends, payload in connection.frames():
            if ends:
                return False
            rest += payload if kind == DATA else b""
            while len(rest) >= 5 and len(rest) >= (size := 5 + int.from_bytes(rest[1:5], "big")):
                created += b"no memory" not in rest[:size]
                answers, rest = answers + 1, rest[size:]
            if answers == count:
                self.taken["watches"] += created
                return created == count

    def connections(self, count=100):
        """Each has one stream with one watch, as the client of a service has."""
        batch = [self.connect() for _ in range(count)]
        for each in batch:
            each.request(WATCH, CREATE, end=False)
            each.send()
        for each in batch:
            first = next(got for got in each.frames() if got[0] == DATA or got[1])
            if first[0] != DATA or b"no memory" in first[2]:
                return False
            self.taken["connections"] += 1
        return True

    def fill(self, kind, most=None, **how):
        """Adds one kind until the member refuses, or has taken `most`. Returns how many it has."""
        while (most is None or self.taken[kind] < most) and getattr(self, kind)(**how):
            pass
        return self.taken[kind]
