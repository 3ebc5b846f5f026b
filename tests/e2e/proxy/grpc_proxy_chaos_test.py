"""Watches through `etcdd grpc-proxy` that begin anywhere in history, read at their own pace and end
at any time, while the members behind the proxy are killed: each gets every event once, in order.

    grpc_proxy_chaos_test.py [--seconds N]
"""

import argparse
import random
import sys
import threading
import time
import unittest

import grpc

import api
import seeds
from proxies import ProxyTest

KEYS = [b"k0", b"k1", b"k2"]
WATCHERS = 20
options = argparse.Namespace(seconds=20)


class Chaos:
    """Clients of a proxy until a point in time, and what their watches saw."""

    def __init__(self, address, seconds):
        self.address = address
        self.end = time.monotonic() + seconds
        self.seen = []  # (key, whether all keys, first revision wanted, revisions)
        self.refused = []

    def over(self):
        return time.monotonic() > self.end

    def write(self):
        rng = random.Random(seeds.choose())
        with api.Client(self.address) as client:
            while not self.over():
                try:
                    if rng.random() < 0.1:
                        client.delete(rng.choice(KEYS))
                    else:
                        client.put(rng.choice(KEYS), bytes(rng.choice([0, 10, 20_000])), timeout=5)
                except grpc.RpcError:
                    time.sleep(0.05)
                time.sleep(0.002)

    def watch(self, seed):
        rng = random.Random(seed)
        with api.Client(self.address) as client:
            while not self.over():
                try:
                    self._watch_once(client, rng)
                except grpc.RpcError:
                    time.sleep(0.1)

    def _watch_once(self, client, rng):
        now = client.get(b"none").header.revision
        wanted = rng.choice([0, now + 1, max(1, now - rng.randrange(300)), now + 20])
        key, everything = rng.choice(KEYS), rng.random() < 0.3
        stream = api.Stream(client.Watch)
        stream.send(api.WatchRequest(create_request={
            "key": b"k" if everything else key, "range_end": b"l" if everything else b"",
            "start_revision": wanted, "prev_kv": rng.random() < 0.3}))
        first = wanted or next(stream).header.revision + 1
        revisions = []
        ends_in = rng.random() * 10
        timer = threading.Timer(ends_in, stream.cancel)
        timer.start()
        try:
            while True:
                reply = next(stream)
                if reply.canceled:
                    self.refused.append(reply)
                revisions += [event.kv.mod_revision for event in reply.events]
                if rng.random() < 0.05:
                    time.sleep(rng.random())
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.CANCELLED:
                self.refused.append(error)
        self.seen.append((key, everything, first, revisions))


class GrpcProxyChaosTest(ProxyTest):
    def test_every_event_once_and_in_order(self):
        cluster = self.started(3)
        proxy = self.proxy(cluster.endpoints(), "grpc-proxy")
        chaos = Chaos(proxy.address, options.seconds)
        threads = [threading.Thread(target=chaos.write)]
        threads += [threading.Thread(target=chaos.watch, args=(i,)) for i in range(WATCHERS)]
        for thread in threads:
            thread.start()
        rng = random.Random(seeds.choose() - 1)
        while not chaos.over():
            killed = rng.choice(cluster.members)
            killed.kill()
            time.sleep(rng.random())
            killed.start()
            time.sleep(1 + rng.random() * 3)
        for thread in threads:
            thread.join()
        client = self.client(cluster.members[0])
        history = [(event.kv.key, revision) for revision, events
                   in client.history(2, client.get(b"none").header.revision) for event in events]
        self.assertEqual(chaos.refused, [])
        self.assertGreater(sum(len(revisions) for *_, revisions in chaos.seen), 1000)
        for key, everything, first, revisions in chaos.seen:
            expected = [revision for changed, revision in history
                        if revision >= first and (everything or changed == key)]
            self.assertEqual(revisions, expected[:len(revisions)])
        self.assertIsNone(proxy.process.poll())


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=float, default=options.seconds)
    options, rest = parser.parse_known_args()
    unittest.main(argv=[sys.argv[0], *rest])
