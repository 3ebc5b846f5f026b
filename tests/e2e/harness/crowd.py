"""Clients that open more than a member has memory for, and what must hold meanwhile."""

import contextlib
import re
import resource
import selectors
import socket
import threading

import api
from case import ProcessesTest
from http2_frames import EMPTY_SETTINGS, PREFACE, WIDE_CONNECTION, frame
from http_pages import fetch
from process_memory import MIB, status_bytes

LIMIT = 128 * MIB
NO_ROOM = b"no memory for more connections and streams"
UNFINISHED = b"too many unfinished requests for the memory of this member"
HELLO = PREFACE + EMPTY_SETTINGS + WIDE_CONNECTION
DATA, HEADERS, CONTINUATION = 0, 1, 9


def text(data):
    """A name or value in HPACK, of any length."""
    if len(data) < 127:
        return bytes([len(data)]) + data
    out, size = b"\x7f", len(data) - 127
    while size > 127:
        out, size = out + bytes([size & 127 | 128]), size >> 7
    return out + bytes([size]) + data


def block(path, *more, content_type=b"application/grpc"):
    fields = [(b":method", b"POST"), (b":scheme", b"http"), (b":path", path),
              (b":authority", b"localhost"), (b"content-type", content_type), *more]
    return b"".join(b"\0" + text(name) + text(value) for name, value in fields)


def headers(stream, fields, ends=True):
    pieces = [fields[at:at + 16384] for at in range(0, len(fields), 16384)]
    return b"".join(
        frame(CONTINUATION if i else HEADERS, 4 if ends and i == len(pieces) - 1 else 0, stream,
              piece) for i, piece in enumerate(pieces))


def framed(message):
    data = message.SerializeToString()
    return b"\0" + len(data).to_bytes(4, "big") + data


def streams(count, fields, body=b"", end=False):
    """So many requests on a new connection."""
    return HELLO + b"".join(headers(stream, fields) + frame(DATA, int(end), stream, body)
                            for stream in range(1, 2 * count, 2))


def read_until(connection, words, times=1):
    """What comes up to these words, or up to the end."""
    heard = b""
    while heard.count(words) < times and (more := connection.recv(1 << 20)):
        heard += more
    return heard


class Crowd:
    """Connections that each send the same bytes, as far as the member takes them, and stay."""

    def __init__(self, port, count, sent, reads=True):
        self._heard = {}
        self._selector = selectors.DefaultSelector()
        self._reads = selectors.EVENT_READ if reads else 0
        self._sockets = []
        self._over = threading.Event()
        self.all_sent = threading.Event()  # or refused
        self._thread = threading.Thread(target=self._run, args=(port, count, memoryview(sent)))
        self._thread.start()

    def has_heard(self, words):
        return any(words in bytes(each) for each in list(self._heard.values()))

    def leave(self):
        self._over.set()
        self._thread.join()
        for each in self._sockets:
            each.close()
        self._selector.close()

    def _run(self, port, count, sent):
        unsent = {}
        while not self._over.is_set():
            if len(self._sockets) < count:
                new = socket.create_connection(("127.0.0.1", port), timeout=60)
                new.setblocking(False)
                self._sockets.append(new)
                self._heard[new] = bytearray()
                unsent[new] = sent
                self._selector.register(new, self._reads | selectors.EVENT_WRITE)
            elif not unsent:
                self.all_sent.set()
            for key, events in self._selector.select(0 if len(self._sockets) < count else 0.05):
                self._serve(key.fileobj, events, unsent)

    def _serve(self, client, events, unsent):
        try:
            if events & selectors.EVENT_READ:
                data = client.recv(1 << 20)
                if not data:
                    raise ConnectionError()
                self._heard[client] += data
            if events & selectors.EVENT_WRITE:
                unsent[client] = unsent[client][client.send(unsent[client]):]
                if not unsent[client]:
                    del unsent[client]
                    self._selector.unregister(client)
                    if self._reads:
                        self._selector.register(client, self._reads)
        except BlockingIOError:
            pass
        except OSError:
            with contextlib.suppress(OSError):
                self._heard[client] += client.recv(1 << 20)
            unsent.pop(client, None)
            self._selector.unregister(client)


class CrowdTest(ProcessesTest):
    """A member with the least memory, and a client that was there before the crowd."""

    def start(self, *flags, limit=LIMIT, **options):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.limit = limit
        self.running = self.member("--memory-limit-bytes", str(limit), *flags, **options).start()
        self.early = self.client(self.running)
        self.early.grant(600, 7)
        self.watch = api.Stream(self.early.Watch, timeout=300)
        self.addCleanup(self.watch.cancel)
        self.watch.send(api.WatchRequest(create_request={"key": b"early"}))
        self.assertTrue(next(self.watch).created)

    def crowd(self, count, sent, port=None, **how):
        made = Crowd(port or self.running.port, count, sent, **how)
        self.addCleanup(made.leave)
        self.assertTrue(made.all_sent.wait(120), "the member neither reads nor refuses")
        return made

    def connection(self, port, narrow=False):
        """The kernel holds little for a narrow one."""
        made = socket.socket()
        self.addCleanup(made.close)
        made.settimeout(60)
        if narrow:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            made.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        made.connect(("127.0.0.1", port))
        return made

    def part_bytes(self, part):
        page = fetch(self.running.port, "/metrics")[2]
        return float(re.search(rf'^etcdd_memory_part_bytes{{part="{part}"}} (\S+)', page,
                               re.MULTILINE).group(1))

    def assert_serves(self):
        """Old and new clients get small requests and renewals through, within the limit."""
        for client in (self.early, self.client(self.running)):
            client.put(b"early", b"v")
            self.assertEqual(len(next(self.watch).events), 1)
            renewals = api.Stream(client.LeaseKeepAlive)
            renewals.send(api.message("LeaseKeepAliveRequest")(ID=7))
            self.assertEqual(next(renewals).TTL, 600)
            renewals.cancel()
        self.assertEqual(fetch(self.running.port, "/health")[0], 200)
        self.assertFalse(self.early.alarm().alarms)
        pid = self.running.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), self.limit)

    def check(self, count, sent, refusal, **how):
        """The crowd is refused with these words, others are served, and the memory comes back."""
        crowd = self.crowd(count, sent, **how)
        if refusal is not None:
            self.until("a refusal", lambda: crowd.has_heard(refusal))
        self.assert_serves()
        crowd.leave()
        self.until("the memory is free", lambda: sum(
            self.part_bytes(part) for part in ("connections", "watches", "requests")) < 100_000)
