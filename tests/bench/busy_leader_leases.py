#!/usr/bin/python3
"""One client renews many leases on one stream, with authentication, while slow Txns keep the
leader's apply saturated. Tells how many leases are lost, and exits with 1 if any is.

  busy_leader_leases.py etcdd=PATH [--seconds 300] [--leases 10000] [--ttl 5] [--through follower]
"""

import argparse
import collections
import contextlib
import select
import socket
import ssl
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import lease_bench
from lease_bench import api
# lease_bench has added the folder of these.
import crowd
import http2_frames
import logins
import member

_COMPARED_KEYS = 30_000
_GRANTS_TOGETHER = 100
_RESET, _SETTINGS, _PING, _GOAWAY, _WINDOW_UPDATE = 3, 4, 6, 7, 8
_DEFAULT_WINDOW = 65535


class Stream:
    """A keepalive stream over HTTP/2 by hand: Python's gRPC sends too few messages a second."""

    def __init__(self, server: member.Member, token: list) -> None:
        host, port = server.endpoint.rsplit(":", 1)
        self._socket = socket.create_connection((host, int(port)), timeout=30)
        if server.client_scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.set_alpn_protocols(["h2"])
            self._socket = context.wrap_socket(self._socket)
        head = crowd.block(b"/etcdserverpb.Lease/LeaseKeepAlive", (b"token", token[0][1].encode()))
        self._socket.sendall(http2_frames.PREFACE + http2_frames.WIDE_SETTINGS
                             + http2_frames.WIDE_CONNECTION + crowd.headers(1, head))
        self._initial_window = _DEFAULT_WINDOW
        self._credit = [0, 0]  # beyond the initial windows: of the connection, of the stream
        self._frames, self._data = bytearray(), bytearray()
        self.unsent = bytearray()

    def close(self) -> None:
        self._socket.close()

    def exchange(self) -> list:
        """Sends what flow control permits, and returns the answers that arrive within 10 ms."""
        while (size := min(len(self.unsent), 16384, _DEFAULT_WINDOW + self._credit[0],
                           self._initial_window + self._credit[1])) > 0:
            self._socket.sendall(http2_frames.frame(crowd.DATA, 0, 1, self.unsent[:size]))
            del self.unsent[:size]
            self._credit = [credit - size for credit in self._credit]
        if select.select([self._socket], [], [], 0.01)[0]:
            if not (more := self._socket.recv(1 << 20)):
                raise ConnectionError("the connection was closed")
            self._frames += more
        while len(self._frames) >= (end := 9 + int.from_bytes(self._frames[:3], "big")):
            self._on_frame(*self._frames[3:5], self._frames[8], bytes(self._frames[9:end]))
            del self._frames[:end]
        answers, parse = [], api.message("LeaseKeepAliveResponse").FromString
        while len(self._data) >= (end := 5 + int.from_bytes(self._data[1:5], "big")):
            answers.append(parse(bytes(self._data[5:end])))
            del self._data[:end]
        return answers

    def _on_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == crowd.DATA:
            self._data += payload
        elif kind == _WINDOW_UPDATE:
            self._credit[stream] += int.from_bytes(payload, "big")
        elif kind == _SETTINGS and not flags:
            for at in range(0, len(payload), 6):
                if payload[at:at + 2] == b"\0\4":
                    self._initial_window = int.from_bytes(payload[at + 2:at + 6], "big")
            self._socket.sendall(http2_frames.frame(_SETTINGS, 1, 0, b""))
        elif kind == _PING and not flags:
            self._socket.sendall(http2_frames.frame(_PING, 1, 0, payload))
        elif kind in (_RESET, _GOAWAY) or (kind == crowd.HEADERS and flags & 1):
            raise ConnectionError(repr(payload))


class Holder:
    """Renews the leases 1 to `count`, each three times in its TTL."""

    def __init__(self, ttl: int, over: threading.Event) -> None:
        self._ttl, self._over = ttl, over
        self.count = 0
        self.answers = 0
        self.longest_wait = 0.0
        self.lost: set = set()

    def run(self, stream: Stream) -> None:
        """A last round follows `over`, so each lease that has ended is reported with TTL 0."""
        sent: collections.deque = collections.deque()
        due, is_last = 0.0, False
        while sent or not is_last:
            now = time.monotonic()
            if now >= due and not is_last:
                due, is_last = now + self._ttl / 3, self._over.is_set()
                for lease in range(1, self.count + 1):
                    sent.append((lease, now))
                    stream.unsent += crowd.framed(api.LeaseKeepAliveRequest(ID=lease))
            if sent and now - sent[0][1] > 4 * self._ttl:
                raise TimeoutError("a keepalive had no answer for four TTLs")
            for reply in stream.exchange():
                lease, began = sent.popleft()
                assert reply.ID == lease, "an answer is out of order"
                self.answers += 1
                self.longest_wait = max(self.longest_wait, time.monotonic() - began)
                if reply.TTL <= 0:
                    self.lost.add(lease)


def _saturate(client: api.Client, token: list, options: argparse.Namespace) -> list:
    """Keeps so many Txns open that each waits --backlog seconds. Returns the waits."""
    slow = api.TxnRequest(
        compare=[{"key": b"data/", "range_end": b"data0", "target": "MOD", "result": "LESS",
                  "mod_revision": 1 << 40}], success=[{"request_put": {"key": b"other"}}])
    calls: collections.deque = collections.deque()
    waits, window, end = [], 2.0, time.monotonic() + options.seconds
    while time.monotonic() < end:
        while len(calls) < window:
            calls.append((time.monotonic(), client.Txn.future(slow, metadata=token, timeout=30)))
        sent, call = calls.popleft()
        failed = call.exception() is not None
        if not failed:
            waits.append(time.monotonic() - sent)
        window = max(2, window + (-0.3 if failed or waits[-1] > options.backlog else 1))
    return waits


def _measure(three: lease_bench.Three, options: argparse.Namespace) -> list:
    leader = three.clients[0]
    for first in range(0, _COMPARED_KEYS, 100):
        leader.txn([{"request_put": {"key": b"data/%d" % (first + i)}} for i in range(100)])
    logins.turn_on(leader, "holder")
    root, user = logins.log_in(leader, "root"), logins.log_in(leader, "holder")
    over = threading.Event()
    holder = Holder(options.ttl, over)
    through = three.members[options.through == "follower"]
    with contextlib.closing(Stream(through, user)) as stream, ThreadPoolExecutor(1) as pool:
        renewing = pool.submit(holder.run, stream)
        try:
            while holder.count < options.leases:
                leases = range(1, options.leases + 1)[holder.count:][:_GRANTS_TOGETHER]
                for call in [leader.LeaseGrant.future(api.LeaseGrantRequest(ID=i, TTL=options.ttl),
                                                      metadata=user, timeout=30) for i in leases]:
                    call.result()
                leader.Txn(api.TxnRequest(success=[
                    {"request_put": {"key": b"holder/%d" % i, "lease": i}} for i in leases]),
                    metadata=user, timeout=30)
                holder.count += len(leases)
            waits = _saturate(leader, root, options)
        finally:
            over.set()
    lost = f"{len(holder.lost)} of {options.leases}"
    try:
        renewing.result()
    except OSError as error:
        lost += f", then the stream ended: {error}"
    options.failed |= bool(holder.lost) or renewing.exception() is not None
    return [lost, str(holder.answers), f"{holder.longest_wait:.2f}", str(len(waits)),
            f"{statistics.median(waits):.2f}"]


def main() -> None:
    parser = lease_bench.new_parser(__doc__)
    parser.add_argument("--seconds", type=float, default=300)
    parser.add_argument("--leases", type=int, default=10_000)
    parser.add_argument("--ttl", type=int, default=5)
    parser.add_argument("--backlog", type=float, default=0.5, help="seconds that a Txn waits")
    parser.add_argument("--through", choices=["leader", "follower"], default="leader")
    parser.set_defaults(tls="off", failed=False)
    options = parser.parse_args()
    lease_bench.print_table(
        options, ["lost", "keepalives", "slowest keepalive s", "Txns", "median Txn s"], _measure)
    sys.exit(int(options.failed))


if __name__ == "__main__":
    main()
