"""What the clients of one cluster have seen, as a list of records.

Each record has `what`, the time `at`, and a `name` of client and kind, such as "go-all put".
The number `stream` tells the watches, sessions or waiters of one name apart.

    call              has ended; with `began`, and `error` or the `revision` of a watched write
    watch, event      a watch is open; it got a `revision`
    session           a client keeps a `lease` alive
    waiter, locked    a client waits for the lock that the key `holder` has; it got the lock
    end               a watch, session or waiter has ended for good, with an `error`
    started, stopped  the calls of the Go program
"""

import time

WATCHED_PREFIX = b"/watched/"


class Journal:
    """Any thread may use it."""

    def __init__(self):
        self.records = []

    def add(self, what, name, **fields):
        self.records.append({"what": what, "name": name, "at": time.time(), **fields})

    def find(self, what, name=None):
        return [r for r in self.records if r["what"] == what and name in (None, r["name"])]

    def of_stream(self, opened, what):
        """The records of the watch, session or waiter that began with the record `opened`."""
        return [r for r in self.find(what, opened["name"]) if r["stream"] == opened["stream"]]

    def revisions(self, watch):
        return [event["revision"] for event in self.of_stream(watch, "event")]
