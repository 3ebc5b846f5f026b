"""Txns with thousands of operations, which a member parses and applies beside other requests."""

import base64
import json
import time
import unittest
import urllib.request

import grpc

import api
import case
import process_memory

COUNT = 6000
KEYS = [b"k%05d" % number for number in range(COUNT)]
GET = {"request_range": {"key": b"k"}}


def tree(ops):
    """Nested Txns that run `ops` in order, within --max-txn-ops."""
    while len(ops) > 30:
        ops = [{"request_txn": {"success": ops[at:at + 30]}} for at in range(0, len(ops), 30)]
    return ops


def leaves(response):
    for each in response.responses:
        yield from leaves(each.response_txn) if each.HasField("response_txn") else [each]


def puts(**fields):
    return [{"request_put": {"key": key, **fields}} for key in KEYS]


def txn(*lists):
    return api.TxnRequest(success=[{"request_txn": {"success": tree(ops)}} for ops in lists])


class WideTxnTest(case.ProcessesTest):

    def test_all_members_apply_it_and_the_answer_is_whole(self):
        cluster = self.started(3, f"--memory-limit-bytes={256 << 20}")
        client = self.clients[cluster.members[0]]
        first = client.Txn(txn(puts(value=b"one"))).header.revision
        watch = api.Stream(client.Watch)
        self.addCleanup(watch.cancel)
        watch.send(api.WatchRequest(create_request={"key": KEYS[-1], "prev_kv": True}))
        next(watch)
        gets = [{"request_range": {"key": key}} for key in KEYS]
        deletes = [{"request_delete_range": {"key": key, "range_end": b"l"}} for key in KEYS[::-1]]
        reply = client.Txn(txn(puts(value=b"two", prev_kv=True, ignore_lease=True), gets, deletes))
        self.assertEqual(reply.header.revision, first + 1)
        answers = list(leaves(reply))
        self.assertEqual([(each.response_put.prev_kv.key, each.response_put.prev_kv.value)
                          for each in answers[:COUNT]], [(key, b"one") for key in KEYS])
        self.assertEqual({each.response_range.kvs[0].value for each in answers[COUNT:-COUNT]},
                         {b"two"})
        self.assertEqual({each.response_delete_range.deleted for each in answers[-COUNT:]}, {1})
        self.assertEqual([(event.kv.value, event.prev_kv.value) for event in next(watch).events],
                         [(b"two", b"one"), (b"", b"one")])
        self.same_hashes(cluster.members)
        self.no_errors(cluster)

    def test_it_gets_the_errors_of_a_narrow_one(self):
        client = self.client(self.member().start())
        client.Txn(txn(puts()))
        to_the_end = {"request_delete_range": {"key": KEYS[-1], "range_end": b"\0"}}
        for text, request in {
                "too many operations": api.TxnRequest(success=puts()),
                "key is not provided": txn(puts(), [{"request_range": {}}, {}]),
                "key not found": txn([to_the_end], puts(ignore_value=True)),
                "duplicate key": txn(puts(), puts()[-1:]),
                "request is too large": txn(puts(value=bytes(300)))}.items():
            self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, text, client.Txn, request)
        self.assert_code(grpc.StatusCode.INTERNAL, "", client.Txn,
                         txn(puts()).SerializeToString()[:-1])
        self.assertEqual(client.status().header.revision, 2)

    def test_many_at_once_of_which_some_are_cancelled(self):
        m = self.member().start()
        client = self.client(m)
        unknown_field = b"\x78\x01"
        request = txn(puts()).SerializeToString()
        calls = [client.Txn.future(request + unknown_field * (number % 3), timeout=120)
                 for number in range(12)]
        for call in calls[::2]:
            call.cancel()
        self.assertEqual(len({call.result().header.revision for call in calls[1::2]}), 6)
        calls = [client.Txn.future(request, timeout=120) for _ in range(12)]
        calls[0].result()
        self.assertEqual(m.terminate(), 0)
        self.assertEqual(m.errors(), [])

    def test_its_answer_does_not_wait_for_long_reads(self):
        """A Txn that waits keeps its parsed request, and a few of these exceed the memory limit."""
        m = self.member(f"--memory-limit-bytes={128 << 20}").start()  # so it has two readers
        client = self.client(m)
        for number in range(10):
            client.Txn(txn([{"request_put": {"key": b"r%d" % number + key}} for key in KEYS]))
        sort_all = {"request_range": {"key": b"r", "range_end": b"s", "limit": 1,
                                      "sort_order": "DESCEND", "sort_target": "MOD",
                                      "serializable": True}}
        request = txn(puts()).SerializeToString()
        reads = [client.Txn.future(api.TxnRequest(success=[sort_all] * 128)) for _ in range(2)]
        client.Txn(request)
        self.assertEqual([read.cancel() for read in reads], [True, True])

    def test_twelve_at_once_take_little_more_memory_than_one(self) -> None:
        m = self.member().start()
        client = self.client(m)
        empty = api.TxnRequest(success=[{"request_txn": {}}] * 60)
        inner = api.TxnRequest(success=[{"request_txn": empty}] * 30)
        outer = api.TxnRequest(success=[{"request_txn": inner}] * 30)
        request = api.TxnRequest(success=[{"request_txn": outer}] * 4).SerializeToString()
        idle = process_memory.status_bytes(m.process.pid, "VmHWM")
        client.Txn(request)
        one = process_memory.status_bytes(m.process.pid, "VmHWM") - idle
        for call in [client.Txn.future(request, timeout=120) for _ in range(12)]:
            call.result()
        twelve = process_memory.status_bytes(m.process.pid, "VmHWM") - idle
        # Each may keep its bytes: as a request, in the log, and as a reply.
        self.assertLess(twelve, one + 12 * 6 * len(request))

    def answer_twelve_within_128_mib(self, request):
        limit = 128 * process_memory.MIB
        m = self.member(f"--memory-limit-bytes={limit}", "--max-txn-ops=100000").start()
        self.client(m).put(b"k", bytes(100))
        body = request.SerializeToString()
        calls = [self.client(m).Txn.future(body, timeout=280) for _ in range(12)]
        most = 0
        for call in calls:
            while not call.done():
                most = max(most, process_memory.anonymous_bytes(m.process.pid))
                time.sleep(0.005)
        self.assertLess(most, limit)
        refused = [call for call in calls if call.code() != grpc.StatusCode.OK]
        # On a busy machine, one Txn may take longer than the others wait.
        self.assertLess(len(refused), len(calls))
        for call in refused:
            self.assertIn("no memory for this request within the request timeout", call.details())

    def test_twelve_reads_do_not_wait_for_their_own_memory(self):
        self.answer_twelve_within_128_mib(api.TxnRequest(success=[GET] * 60_000))

    def test_twelve_writes_do_not_wait_for_their_own_memory(self):
        self.answer_twelve_within_128_mib(api.TxnRequest(
            success=[{"request_put": {"key": b"done"}}] + [GET] * 60_000, failure=[GET] * 60_000))

    def test_twelve_nested_writes_stay_within_the_limit(self):
        def nested(op):
            return {"request_txn": {"success": [op] * 42}}
        gets = nested(nested(GET))
        self.answer_twelve_within_128_mib(api.TxnRequest(
            success=[{"request_put": {"key": b"done"}}] + [gets] * 41, failure=[gets] * 42))

    def test_one_that_cannot_fit_beside_the_keys_is_refused(self):
        client = self.client(self.member(f"--memory-limit-bytes={128 << 20}").start())
        request = txn([{"request_put": {"key": b"done"}}], [GET] * 160_000).SerializeToString()
        client.Txn(request, timeout=120)
        for number in range(25):
            client.Txn(txn([{"request_put": {"key": b"%0100d" % number + key}} for key in KEYS]))
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "send fewer operations", client.Txn,
                         request, timeout=120)
        self.assertEqual(client.get(b"done").kvs[0].version, 1)

    def test_puts_that_fit_are_not_refused(self):
        limit = 128 * process_memory.MIB
        m = self.member(f"--memory-limit-bytes={limit}", "--max-request-bytes=4000000").start()
        pid = m.process.pid
        self.client(m).put(b"k", b"")
        files = process_memory.status_bytes(pid, "VmRSS") - process_memory.anonymous_bytes(pid)
        ops = [{"request_put": {"key": number.to_bytes(3, "big")}} for number in range(222_895)]
        self.client(m).Txn(txn(ops).SerializeToString(), timeout=120)
        self.assertLess(process_memory.status_bytes(pid, "VmHWM") - files, limit)

    def test_its_nested_txns_and_its_reply_count_too(self):
        client = self.client(self.member(f"--memory-limit-bytes={128 << 20}").start())
        client.put(GET["request_range"]["key"], bytes(200))
        for ops, remedy in (([{"request_txn": {}}] * 345_000, "send fewer operations"),
                            ([GET] * 120_000, "ask for fewer keys")):
            request = txn([{"request_put": {"key": b"done"}}], ops).SerializeToString()
            self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, remedy, client.Txn, request,
                             timeout=120)
        self.assertFalse(client.get(b"done").kvs)

    def test_what_it_reads_of_its_own_puts_counts_too(self):
        client = self.client(self.member(f"--memory-limit-bytes={128 << 20}").start())
        request = txn([{"request_put": {"key": b"k", "value": bytes(200)}}], [GET] * 120_000)
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "nothing is changed", client.Txn,
                         request.SerializeToString(), timeout=120)
        self.assertFalse(client.get(b"k").kvs)
        client.Txn(api.TxnRequest(success=[{"request_put": {"key": b"k", "value": bytes(1 << 20)}}],
                                  failure=tree([GET] * COUNT)))

    def test_own_puts_that_it_does_not_return_do_not_count(self):
        client = self.client(self.member(f"--memory-limit-bytes={128 << 20}").start())
        client.put(b"a", b"")

        def ops(**fields):
            return [{"request_put": {"key": b"k", "value": bytes(100_000)}},
                    *tree([{"request_range": {"key": b"k", **fields}}] * 3000)]
        for request in ({"success": ops(max_mod_revision=1)}, {"failure": ops()},
                        {"success": ops(key=b"a", range_end=b"z", limit=1)}):
            self.assertTrue(client.Txn(api.TxnRequest(**request), timeout=120).succeeded)

    def test_as_json(self):
        m = self.member().start()
        ops = [{"request_put": {"key": base64.b64encode(key).decode()}} for key in KEYS]
        body = json.dumps({"success": tree(ops)}).encode()
        with urllib.request.urlopen(f"http://{m.endpoint}/v3/kv/txn", body) as answer:
            self.assertTrue(json.load(answer)["succeeded"])
        self.assertEqual(self.client(m).get(b"k", range_end=b"l", count_only=True).count, COUNT)


if __name__ == "__main__":
    unittest.main()
