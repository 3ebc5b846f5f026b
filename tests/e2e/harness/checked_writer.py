"""Puts keys in the background, and checks that the acknowledged puts are there.

    with CheckedWriter([cluster.members], per_second=50) as writer:
        cluster.members[0].kill()
        writer.wait_for(10)
    writer.check(client)
"""

import collections
import contextlib
import itertools
import math
import time

import grpc

import api
import member
import polling
from background import Background

_CATCH_UP_SECONDS = 0.1  # a thread that is further behind skips puts
_FAILURE_PAUSE_SECONDS = 0.02
_PAGE_KEYS = 1000

# The answer came at `time`, by time.monotonic(). The put took `seconds`.
Write = collections.namedtuple("Write", "key value revision time seconds target")


def _connect(m):
    return api.Client(m.endpoint, timeout_seconds=2)


def _new_pair(number):
    return b"%09d" % number, b"%d" % number


class CheckedWriter(Background):
    """It never repeats a put. Every check fails if no put was acknowledged.

    Each of `routes` gets a thread. A route is a list of targets, or a function that returns one.
    The thread takes the next target after a failure, or after each put if it `rotates`.
    `connect(target)` returns a client for a `with` block. By default, a target is a member.
    `per_second` limits all threads together. A test may change it.
    `pair(number)` returns the key and the value of a put. The writer adds `prefix` to the key.
    """

    def __init__(self, routes, per_second=math.inf, *, connect=_connect, rotates=False,
                 pair=_new_pair, prefix=None):
        super().__init__()
        self.per_second = per_second
        self.prefix = prefix or b"w/%d/" % time.monotonic_ns()
        self.failures = []  # texts; each of these puts may have taken effect
        self._connect, self._rotates, self._pair = connect, rotates, pair
        self._numbers = itertools.count()
        self._sent = {}  # key -> values
        self._acknowledged = []
        self._began, self._ended = time.monotonic(), None
        for turn, route in enumerate(routes):
            self._start(self._write, route, turn, len(routes))

    @classmethod
    def through(cls, clients, per_second=math.inf, **options):
        """Each of these clients gets a thread, and stays open."""
        return cls([[client] for client in clients], per_second, connect=contextlib.nullcontext,
                   **options)

    def _write(self, route, turn, thread_count):
        clients, closers = {}, collections.defaultdict(contextlib.ExitStack)
        due = time.monotonic()
        try:
            while not self._over.wait(due - time.monotonic()):
                due = max(due + thread_count / self.per_second,
                          time.monotonic() - _CATCH_UP_SECONDS)
                targets = route() if callable(route) else route
                if not targets:
                    self._over.wait(_FAILURE_PAUSE_SECONDS)
                    continue
                target = targets[turn % len(targets)]
                try:
                    if target not in clients:
                        clients[target] = closers[target].enter_context(self._connect(target))
                    self.put(target, clients[target])
                    turn += self._rotates
                except grpc.RpcError as error:
                    self.failures.append(str(error))
                    clients.pop(target, None)
                    closers[target].close()  # a new connection has no backoff to sit out
                    turn += 1
                    self._over.wait(_FAILURE_PAUSE_SECONDS)
        finally:
            for closer in closers.values():
                closer.close()

    def put(self, target, client):
        """Makes one put in the caller's thread. Returns its revision, or raises grpc.RpcError."""
        name, value = self._pair(next(self._numbers))
        key, began = self.prefix + name, time.monotonic()
        self._sent.setdefault(key, []).append(value)
        revision = client.put(key, value).header.revision
        now = time.monotonic()
        self._acknowledged.append(Write(key, value, revision, now, now - began, target))
        return revision

    def stop(self):
        super().stop()
        self._ended = self._ended or time.monotonic()

    # --- the record

    def count(self, target=None):
        """The number of puts that this target has acknowledged, or that all have."""
        self._check_threads()
        if target is None:
            return len(self._acknowledged)
        return sum(write.target == target for write in self._acknowledged)

    def wait_for(self, more, targets=(None,), seconds=member.PATIENCE_SECONDS):
        """Waits for so many more acknowledgements, from each of `targets` or in all."""
        goals = {each: self.count(each) + more for each in targets}
        polling.until(lambda: f"{more} more writes; {self.failures[-1:]}",
                      lambda: all(self.count(each) >= goal for each, goal in goals.items()),
                      seconds, pause_seconds=0.02)

    def acknowledged(self):
        """A copy of the record, which is never empty."""
        assert self.count(), f"no write was acknowledged; {self.failures[-1:]}"
        return list(self._acknowledged)

    def rate(self):
        """Acknowledged puts a second."""
        return len(self.acknowledged()) / ((self._ended or time.monotonic()) - self._began)

    def longest_gap(self, since=0):
        """The most seconds without an acknowledgement, from `since` until now or the stop."""
        end = self._ended or time.monotonic()
        times = sorted(write.time for write in self.acknowledged() if write.time >= since)
        assert times, "no write was acknowledged in that time"
        return max(after - before for before, after in
                   itertools.pairwise([max(since, self._began), *times, end]))

    # --- checks; `how` has fields of a RangeRequest

    def stored(self, client, **how):
        """The pairs below the prefix, by key. Puts of this writer must explain each of them."""
        pairs, begin = {}, self.prefix
        while True:
            reply = client.get(begin, range_end=api.prefix_end(self.prefix), limit=_PAGE_KEYS,
                               **how)
            for pair in reply.kvs:
                sent = self._sent.get(pair.key, [])
                assert pair.value in sent, f"nobody has put this value of {pair.key}"
                assert pair.version <= len(sent), f"a put of {pair.key} was applied twice"
                pairs[pair.key] = pair
            if not reply.more:
                return pairs
            begin = reply.kvs[-1].key + b"\0"

    def lost(self, client, writes=None, **how):
        """The acknowledged writes, or those of `writes`, that the member lacks at their revisions.
        Only the last write of a key counts, so a writer that repeats keys must stop first."""
        last = {write.key: write for write in (self.acknowledged() if writes is None else writes)}
        assert last, "no write was acknowledged"
        found = {(pair.key, pair.value, pair.mod_revision)
                 for pair in self.stored(client, **how).values()}
        return [write for write in last.values()
                if (write.key, write.value, write.revision) not in found]

    def check(self, client, **how):
        """The member has every acknowledged write once."""
        lost = [(write.key, write.revision) for write in self.lost(client, **how)]
        assert not lost, f"{len(lost)} acknowledged writes are lost: {lost[:10]}"

    def check_no_failure(self):
        count = len(self.acknowledged())
        assert not self.failures, (
            f"{len(self.failures)} puts have failed, and {count} have not: {self.failures[:3]}")
