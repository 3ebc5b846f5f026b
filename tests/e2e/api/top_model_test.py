"""What top charges to keys under seeded requests, against a model of its rules."""

import collections
import random
import unittest

import grpc
from google.protobuf import json_format

import api
import case
import usage_case
from top_clients import Agent, post

PREFIXES = [b"/a/", b"/a/x/", b"/a/x/deep/", b"/b/y/", b"c/"]
KEYS = [prefix + name for prefix in PREFIXES for name in (b"1", b"2")] + [b"plain"]
RANGES = [*((prefix, api.prefix_end(prefix)) for prefix in PREFIXES),
          (b"/a/x/1", b"/a0"), (b"/a/2", b"/b/z"), (b"/b/y/2", b"d")]
GATEWAY = {"Put": "put", "Range": "range", "DeleteRange": "deleterange", "Txn": "txn"}
LEASE = 7


def rows_of(key, end):
    """The rows that a key or range counts for, as (table, name, is_range)."""
    rows = [("keys", key, bool(end))]
    prefixes = [key[:at + 1] for at in range(len(key)) if key[at] == ord("/")]
    prefixes = [prefix for prefix in prefixes if end <= api.prefix_end(prefix)]
    if prefixes:
        parts = [prefix for prefix in prefixes if prefix != b"/"][:2] or prefixes
        rows += [("prefixes", prefixes[-1], False), ("groups", parts[-1], False)]
    return rows


def cause(message, own_bytes):
    return message.key, getattr(message, "range_end", b""), own_bytes


def inner(choice):
    """The message in a RequestOp or a ResponseOp."""
    return choice.ListFields()[0][1]


def causes_in_txn(request, reply):
    """`reply` is None for a Txn that did not run."""
    causes = [cause(compare, compare.ByteSize()) for compare in request.compare]
    for ops, succeeds in (request.success, True), (request.failure, False):
        ran = reply is not None and reply.succeeded == succeeds
        for at, op in enumerate(ops):
            answer = inner(reply.responses[at]) if ran else None
            if op.HasField("request_txn"):
                causes += causes_in_txn(op.request_txn, answer)
            else:
                causes.append(cause(inner(op), inner(op).ByteSize() + (ran and answer.ByteSize())))
    return causes


class Model:
    def __init__(self):
        self.requests, self.bytes = collections.Counter(), collections.Counter()
        self.timed = set()

    def charge(self, causes, messages, requests=1, timed=True):
        """Divides the bytes of `messages` among `causes`: (key, range end, its own bytes)."""
        size = sum(message.ByteSize() for message in messages if message is not None)
        shares = collections.Counter({"total": 1})
        for key, end, own in causes:
            for row in rows_of(key, end):
                shares[row] += own / sum(each[2] for each in causes)
        for row, share in shares.items():
            self.requests[row] += requests
            self.bytes[row] += share * size
        self.timed.update(shares if timed else ())


class Workload:
    """Each method without an underscore sends random requests, and tells the model."""

    def __init__(self, seed, of, client):
        self._random, self._member, self._client = random.Random(seed), of, client
        self._model = Model()

    def _call(self, method, request):
        """The reply, or None after a refusal."""
        if method in GATEWAY and self._random.random() < 0.3:
            body = json_format.MessageToDict(request, preserving_proto_field_name=True)
            try:
                reply = post(self._member, "/v3/kv/" + GATEWAY[method], body)
            except OSError:
                return None
            return json_format.ParseDict(reply, api.METHODS[method].reply())
        try:
            return getattr(self._client, method)(request, timeout=60)
        except grpc.RpcError:
            return None

    def _charged(self, method, request, key=None, end=b"", timed=True):
        reply = self._call(method, request)
        self._model.charge([(key, end, 1)] if key else [], [request, reply], timed=timed)
        return reply

    def _span(self):
        key, end = self._random.choice([(key, b"") for key in KEYS] + RANGES)
        return {"key": key, "range_end": end}

    def _pair(self):
        size = self._random.choice([0, 30, 900, 5000, 70_000])
        return {"key": self._random.choice(KEYS), "value": b"v" * size,
                "prev_kv": self._random.random() < 0.5}

    def _txn(self, depth):
        def op():
            kind = self._random.choice(["range"] * 6 + ["put"] * 2 + ["txn"] * depth)
            make = {"range": self._span, "put": self._pair, "txn": lambda: self._txn(depth - 1)}
            return {"request_" + kind: make[kind]()}

        def ops():
            return [op() for _ in range(self._random.choice([0, 1, 3, 12] if depth else [1, 2]))]
        return {"compare": [{**self._span(), "target": "VERSION", "version": 1,
                             "result": self._random.choice(["LESS", "GREATER"])}],
                "success": ops(), "failure": ops()}

    def put(self):
        request = api.PutRequest(**self._pair())
        self._charged("Put", request, request.key)

    def get_or_delete(self):
        method, span = self._random.choice(["Range", "Range", "DeleteRange"]), self._span()
        self._charged(method, api.METHODS[method].request(**span), *span.values())

    def streamed_list(self):
        request = api.RangeRequest(**self._span())
        self._model.charge([cause(request, 1)], [request, *self._client.RangeStream(request)])

    def txn(self):
        request = api.TxnRequest(**self._txn(depth=2))
        reply = self._call("Txn", request)
        self._model.charge(causes_in_txn(request, reply), [request, reply])

    def lock(self):
        request = api.LockRequest(name=b"lock", lease=LEASE)
        key = self._charged("Lock", request, b"lock/", b"lock0", timed=False).key
        self._charged("Unlock", api.UnlockRequest(key=key), key)

    def election(self):
        name, queue = b"/vote/x", (b"/vote/x/", b"/vote/x0")
        request = api.CampaignRequest(name=name, lease=LEASE)
        leader = self._charged("Campaign", request, *queue, timed=False).leader
        self._charged("Proclaim", api.ProclaimRequest(leader=leader, value=b"v"), leader.key)
        self._charged("Leader", api.LeaderRequest(name=name), *queue)
        leader.name = b""
        self._charged("Resign", api.ResignRequest(leader=leader), leader.key)

    def usage(self):
        prefix = self._random.choice(PREFIXES)
        request = usage_case.v1.UsageListRequest(prefix=prefix, limit=9)
        reply = usage_case.call(self._client, "Usage/List", prefix=prefix, limit=9)
        self._model.charge([(prefix, api.prefix_end(prefix), 1)], [request, reply])

    def lease(self):
        lease = self._charged("LeaseGrant", api.LeaseGrantRequest(TTL=600)).ID
        keys = sorted(self._random.sample(KEYS, self._random.choice([1, 2])))
        for key in keys:
            self._charged("Put", api.PutRequest(key=key, lease=lease), key)
        span = keys[0], b"".join(keys[1:])
        self._charged("LeaseTimeToLive", api.LeaseTimeToLiveRequest(ID=lease))
        self._charged("LeaseTimeToLive", api.LeaseTimeToLiveRequest(ID=lease, keys=True), *span)
        self._charged("LeaseRevoke", api.LeaseRevokeRequest(ID=lease), *span)

    def run(self, steps):
        """Returns the model after so many steps, all of them seen by a watch."""
        self._charged("LeaseGrant", api.LeaseGrantRequest(ID=LEASE, TTL=600))
        watch = api.Stream(self._client.Watch)
        create = api.WatchRequest(create_request={"key": b"/", "range_end": b"0", "prev_kv": True})
        watch.send(create)
        self._model.charge([(b"/", b"0", 1)], [create], timed=False)
        self._model.charge([], [next(watch)], requests=0)
        kinds = [self.put, self.put, self.txn, self.txn, self.txn, self.get_or_delete,
                 self.streamed_list, self.lock, self.election, self.usage, self.lease]
        for step in self._random.choices(kinds, k=steps):
            step()
        self._charged("Put", api.PutRequest(key=b"/end"), b"/end")
        for reply in watch:
            self._model.charge([cause(event.kv, event.ByteSize()) for event in reply.events],
                               [reply], requests=0, timed=False)
            if reply.events[-1].kv.key == b"/end":
                break
        watch.cancel()
        return self._model


def top_of(of):
    return json_format.ParseDict(post(of, "/etcdd/v1/top", {"limit": 64, "order": "BYTES"}),
                                 api.message("etcdd.v1.TopResponse")())


def amounts_of(top):
    return {(table, row.key, row.is_range): row.amount
            for table in ("keys", "prefixes", "groups") for row in getattr(top, table).rows}


class TopModelTest(case.ProcessesTest):
    def test_random_requests(self):
        for seed in range(3):
            with self.subTest(seed=seed), self.member("--unsafe-no-fsync") as m:
                # So few that the member counts all of them, however fast they come.
                model = Workload(seed, m.start(), self.client(m)).run(steps=150)
                top = top_of(m)
                self.assertFalse(top.is_sampled)
                amounts = {"total": top.total, **amounts_of(top)}
                self.assertEqual({row: amount.requests for row, amount in amounts.items()},
                                 dict(model.requests))
                for row, amount in amounts.items():
                    self.assertAlmostEqual(amount.bytes, model.bytes[row], delta=1, msg=row)
                    if row not in model.timed:
                        self.assertEqual(amount.microseconds, 0, row)

    def test_lists_and_keepalives_take_time_and_waits_for_others_do_not(self):
        m = self.member().start()
        client = self.client(m)
        client.grant(600, LEASE)
        list(client.RangeStream(api.RangeRequest(key=b"/listed/", range_end=b"/listed0")))
        with self.assertRaises(grpc.RpcError):
            list(client.RangeStream(api.RangeRequest(key=b"/failed/k", revision=99)))
        client.Campaign(api.CampaignRequest(name=b"/vote", lease=LEASE, value=b"v" * 5000))
        observer = client.Observe(api.LeaderRequest(name=b"/vote"))
        next(observer)
        with Agent(m.endpoint, "keeper") as keeper:
            list(keeper.LeaseKeepAlive(iter([api.LeaseKeepAliveRequest(ID=LEASE)])))
        top = top_of(m)
        observer.cancel()
        prefixes = {row.key: row.amount for row in top.prefixes.rows}
        self.assertEqual({key: amount.microseconds > 0 for key, amount in prefixes.items()},
                         {b"/listed/": True, b"/failed/": True, b"/vote/": False})
        self.assertGreater(prefixes[b"/vote/"].bytes, 10_000)
        self.assertEqual([row.amount.microseconds > 0 for row in top.callers.rows
                          if row.caller.user_agent.startswith(b"keeper")], [True])

    def test_the_time_of_a_transaction_follows_its_bytes(self):
        m = self.member().start()
        self.client(m).txn([{"request_put": {"key": b"/small/%d" % n}} for n in range(20)]
                           + [{"request_put": {"key": b"/large/k", "value": b"v" * 100_000}}])
        top = top_of(m)
        large = amounts_of(top)["prefixes", b"/large/", False]
        self.assertGreater(large.bytes, 0.99 * top.total.bytes)
        self.assertGreater(large.microseconds, 0.98 * top.total.microseconds)

    def test_a_response_with_thousands_of_events(self):
        m = self.member("--max-txn-ops=6000").start()
        client = self.client(m)
        counts = {b"/p/": 1500, b"/q/": 3000, b"/r/": 500}
        client.txn([{"request_put": {"key": b"%s%04d" % (prefix, n)}}
                    for prefix, count in counts.items() for n in range(count)])
        before = amounts_of(top_of(m))
        (_, events), = client.history(2, 2)
        after = amounts_of(top_of(m))
        size = events[0].ByteSize() + 2  # with its tag and length
        for prefix, count in counts.items():
            row = "prefixes", prefix, False
            self.assertAlmostEqual(after[row].bytes - before[row].bytes, count * size,
                                   delta=2 * len(events) * size / 1024)


if __name__ == "__main__":
    unittest.main()
