"""What the clients of one cluster have seen, as a list of records.

Each record has `what`, the time `at`, and a `name` of client and kind, such as "go-all put".
The number `stream` tells the watches, sessions or waiters of one name apart.

    call              has ended; with `began`, `deadline`, and `error` if it has failed. A write has
                      a `key`, and a `revision` if a watch must get it
    watch, event      a watch is open for the writes to `prefix` `after` a revision;
                      it got a `revision`
    session           a client keeps a `lease` alive
    waiter, locked    a client waits for the lock that the key `holder` has; it got the lock
    manager           a controller manager leads
    end               a watch, session, waiter or manager has ended for good, with an `error`
    started, stopped  the calls of the Go program

No two writes have the same key. It ends with a hyphen, to which Kubernetes adds a random suffix.
"""

import collections
import time

WATCHED_PREFIX = b"/watched/"


class Journal:
    """Any thread may use it."""

    def __init__(self):
        self.records = []
        self._by_what = collections.defaultdict(list)
        self._by_stream = collections.defaultdict(list)

    def add(self, what, name, **fields):
        record = {"what": what, "name": name, "at": time.time(), **fields}
        self.records.append(record)
        self._by_what[what].append(record)
        self._by_stream[what, name, fields.get("stream")].append(record)

    def find(self, what, name=None):
        return [record for record in self._by_what[what] if name in (None, record["name"])]

    def of_stream(self, opened, what):
        """The records of the watch, session or waiter that began with the record `opened`."""
        return list(self._by_stream[what, opened["name"], opened["stream"]])

    def revisions(self, watch):
        return [event["revision"] for event in self.of_stream(watch, "event")]
