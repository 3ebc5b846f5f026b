"""Txns as deep as etcd takes them, through every door, and from the log after a crash."""

import unittest

import grpc

import api
import deep_txn
import logins
from deep_txn import nested, put
from http_pages import b64, post
from proxies import ProxyTest

_LEVELS_MAX = 4999
_JSON_LEVELS_MAX = 1000
_ANY_DEPTH = ("--max-txn-ops", "1000000", "--warning-unary-request-duration", "1ns")


def _json(levels):
    innermost = '{"success":[{"request_put":{"key":"%s","value":"%s"}}]}' % (
        b64(b"json"), b64(b"%d" % levels))
    return '{"success":[{"request_txn":' * (levels - 1) + innermost + "}]}" * (levels - 1)


class DeepTxnTest(ProxyTest):
    def test_max_txn_ops_is_the_limit(self):
        client = self.client(self.member().start())
        for levels in 50, 51, 128:
            deep_txn.send(client, nested(levels, put(b"k", b"%d" % levels)))
            self.assertEqual(client.value(b"k"), b"%d" % levels)
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "too many operations", deep_txn.send,
                         client, nested(129, put(b"k", b"")))
        self.assertEqual(client.value(b"k"), b"128")

    def test_the_deepest_one(self):
        m = self.member(*_ANY_DEPTH).start()
        client = self.client(m)
        client.txn([api.RequestOp(request_put={"key": b"alice/%d" % i}) for i in range(3000)])
        logins.turn_on(client, "alice")
        alice = logins.log_in(client, "alice")
        self.assert_code(grpc.StatusCode.INTERNAL, "error unmarshalling", deep_txn.send, client,
                         nested(_LEVELS_MAX + 1, put(b"alice", b"")), alice)
        self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied", deep_txn.send,
                         client, nested(_LEVELS_MAX, put(b"bob", b"")), alice)
        # So many deletions are applied on a stack of their own. No release knows field 99.
        deep_txn.send(client, nested(_LEVELS_MAX, deep_txn.delete(b"alice/", b"alice0"),
                                     put(b"alice", b"v")) + deep_txn.field(99, b"?"), alice)
        m.kill()
        m.start()
        everything = self.client(m, metadata=logins.log_in(client, "root")).get(
            b"\0", range_end=b"\0")
        self.assertEqual([kv.key for kv in everything.kvs], [b"alice"])

    def test_whatever_limit_the_stack_has(self):
        # So long a range is read on another thread.
        long_range = deep_txn.field(1, deep_txn.field(1, b"k") + deep_txn.field(2, b"l"))
        for limits in "2097152:", "unlimited:", "2097152:2097152":
            m = self.member(*_ANY_DEPTH, prefix=["prlimit", f"--stack={limits}"]).start()
            client = self.client(m)
            for part in range(3):
                client.txn([api.RequestOp(request_put={"key": b"k%d/%d" % (part, i)})
                            for i in range(4000)])
            deep_txn.send(client, nested(_LEVELS_MAX - 1, put(b"deep", b"v"), long_range))
            self.assertEqual(client.value(b"deep"), b"v")
            self.assertEqual(m.terminate(), 0)
            self.assertIn("received signal; shutting down", m.messages())

    def test_as_json(self):
        m = self.member(*_ANY_DEPTH).start()
        for levels in 128, _JSON_LEVELS_MAX:
            status, _, body = post(m, "/v3/kv/txn", _json(levels))
            self.assertEqual((status, body.count("succeeded")), (200, levels), body[:200])
        status, _, body = post(m, "/v3/kv/txn", _json(20000))
        self.assertEqual(status, 400)
        self.assertIn("recursion depth", body)
        self.assertEqual(self.client(m).value(b"json"), b"%d" % _JSON_LEVELS_MAX)

    def test_through_a_proxy_with_a_namespace(self):
        m = self.member(*_ANY_DEPTH).start()
        proxy = self.proxy(m.endpoint, "grpc-proxy", "--namespace=in/")
        client = api.Client(proxy.address)
        self.addCleanup(client.close)
        self.until("it answers", lambda: client.put(b"k", b"before"))
        client.get(b"k", serializable=True)  # into its cache
        deep_txn.send(client, nested(_LEVELS_MAX, put(b"k", b"deep")))
        self.assertEqual(client.get(b"k", serializable=True).kvs[0].value, b"deep")
        self.assertEqual(self.client(m).value(b"in/k"), b"deep")


if __name__ == "__main__":
    unittest.main()
