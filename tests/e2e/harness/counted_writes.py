"""Writers that put through given members at a steady rate, and never try a put again."""

import threading
import time

import grpc

import api

_PUT_SECONDS = 30


class CountedWrites:
    """Each put has a key of its own, so the store tells how often it took effect.

    `clients`: one writer for each. `per_second`: of all together. `metadata` goes with each put.
    """

    def __init__(self, clients, per_second, metadata=None):
        self.failures = []
        self.seconds = []  # that each acknowledged put took
        self._interval = len(clients) / per_second
        self._metadata = metadata
        self._prefix = b"counted/%d/" % time.monotonic_ns()
        self._over = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=pair, daemon=True)
                         for pair in enumerate(clients)]
        for thread in self._threads:
            thread.start()

    def _write(self, writer, client):
        due = time.monotonic()
        number = 0
        while not self._over.wait(max(0, due - time.monotonic())):
            number += 1
            put = api.PutRequest(key=self._prefix + b"%d/%d" % (writer, number))
            began = time.monotonic()
            due = max(due + self._interval, began - 0.1)
            try:
                client.Put(put, timeout=_PUT_SECONDS, metadata=self._metadata)
                self.seconds.append(time.monotonic() - began)
            except grpc.RpcError as error:
                self.failures.append(error.details())

    def stop(self):
        self._over.set()
        for thread in self._threads:
            thread.join()

    def versions(self, client):
        """How often each put that is in the store took effect. Requires: stopped."""
        reply = client.get(self._prefix, range_end=api.prefix_end(self._prefix))
        return [pair.version for pair in reply.kvs]
