"""The proxy in front of an etcd that reads some requests differently from its permission check.
A user who may access one key gets no other through the proxy, however the request is encoded."""

import concurrent.futures
import random
import unittest

import grpc

import api
import logins
import member
from encodings_of import STYLES, Encoder
from proxies import ProxyTest

SECONDS = 20
EMPTY_RANGE_END = b"\x12\x00"
MINE = b"mine"
LATER = b"secret"


def field(number, content):
    return bytes([number << 3 | 2, len(content)]) + content


def one_key(key):
    """A Range or a DeleteRange whose empty range_end is written out."""
    return field(1, key) + EMPTY_RANGE_END


@unittest.skipUnless(member.installed("etcd"), "etcd is not installed")
class OldEtcdTest(ProxyTest):
    namespace = b""

    def setUp(self):
        etcd = member.StockEtcd("--bcrypt-cost=4")
        self.addCleanup(etcd.stop)
        self.direct = self.client(etcd.start())
        self.direct.put(self.namespace + MINE, b"v")
        self.direct.put(self.namespace + LATER, b"other")
        for user, range_end in ("one", b""), ("rest", b"\0"):
            self.direct.UserAdd(logins.UserAddRequest(name=user, password=logins.PASSWORD))
            self.direct.RoleAdd(logins.RoleAddRequest(name=user))
            self.direct.RoleGrantPermission(logins.GrantPermissionRequest(name=user, perm={
                "permType": 2, "key": self.namespace + MINE, "range_end": range_end}))
            self.direct.UserGrantRole(logins.GrantRoleRequest(user=user, role=user))
        logins.turn_on(self.direct)
        proxy = self.proxy(etcd.endpoint, "grpc-proxy", f"--namespace={self.namespace.decode()}")
        self.through = api.Client(proxy.address)
        self.addCleanup(self.through.close)
        self.one = {"metadata": logins.log_in(self.direct, "one"), "timeout": SECONDS}

    def test_an_empty_range_end_means_one_key(self):
        unchecked = self.direct.Range(one_key(self.namespace + MINE), **self.one)
        self.assertEqual(unchecked.count, 2, "this etcd has the fix, so the test shows nothing")
        for request in one_key(MINE), field(1, MINE) + field(2, b"z") + EMPTY_RANGE_END:
            self.assertEqual([kv.key for kv in self.through.Range(request, **self.one).kvs], [MINE])
        read = field(2, field(1, one_key(MINE)))
        self.assertEqual(self.through.Txn(read, **self.one).responses[0].response_range.count, 1)
        nested = self.through.Txn(field(2, field(4, read)), **self.one).responses[0].response_txn
        self.assertEqual(nested.responses[0].response_range.count, 1)
        # Its range_end has the number 64. It would compare the values of all later keys.
        compare = api.Compare(key=MINE, target="VALUE", value=b"v").SerializeToString()
        self.assertTrue(self.through.Txn(field(1, compare + b"\x82\x04\x00"), **self.one).succeeded)
        self.assertEqual(self.through.DeleteRange(one_key(MINE), **self.one).deleted, 1)

    def watch_to_the_end(self, **options):
        stream = api.Stream(self.through.Watch, **options)
        self.addCleanup(stream.cancel)
        stream.send(api.WatchRequest(create_request={"key": MINE, "range_end": b"\0",
                                                     "start_revision": 1}))
        return stream

    def test_a_watch_of_all_later_keys_needs_their_permission(self):
        stream = self.watch_to_the_end(**self.one)
        self.assertIn("permission denied", next(stream).cancel_reason)
        stream.send(field(1, one_key(MINE) + b"\x18\x01"))  # from revision 1
        self.assertFalse(next(stream).canceled)
        self.assertEqual([event.kv.key for event in next(stream).events], [MINE])

        stream = self.watch_to_the_end(metadata=logins.log_in(self.direct, "rest"))
        self.assertFalse(next(stream).canceled)
        self.assertEqual([event.kv.key for event in next(stream).events], [MINE, LATER])


class OldEtcdWithNamespaceTest(OldEtcdTest):
    namespace = b"team/"


def filled(message, depth=3):
    """Sets about half of the fields, so that the others can be written out as empty."""
    for each in message.DESCRIPTOR.fields:
        if each.label == each.LABEL_REPEATED and not each.message_type or random.random() < 0.5:
            continue
        if not each.message_type:
            values = {each.TYPE_BYTES: b"k", each.TYPE_STRING: "k", each.TYPE_BOOL: True}
            setattr(message, each.name, values.get(each.type, 1))
        elif depth > 0:
            inner = getattr(message, each.name)
            filled(inner.add() if each.label == each.LABEL_REPEATED else inner, depth - 1)
    return message


class EncodingsTest(ProxyTest):
    def test_a_member_gets_no_field_that_is_empty_unknown_or_there_twice(self):
        received = {}

        class Recorder(grpc.GenericRpcHandler):
            def service(self, handler_call_details):
                def record(request, context):
                    received[handler_call_details.method] = request
                    context.abort(grpc.StatusCode.ABORTED, "recorded")
                return grpc.unary_unary_rpc_method_handler(record)

        mock = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [Recorder()])
        port = mock.add_insecure_port("127.0.0.1:0")
        mock.start()
        self.addCleanup(mock.stop, None)
        channel = grpc.insecure_channel(self.proxy(f"127.0.0.1:{port}", "grpc-proxy").address)
        self.addCleanup(channel.close)
        encoder = Encoder(random, STYLES)
        for method in api.METHODS.values():
            if method.name in ("Watch", "LeaseKeepAlive", "MemberList"):
                continue  # the proxy writes requests of its own for these
            for _ in range(10):
                request = filled(method.request())
                self.assert_code(grpc.StatusCode.ABORTED, "recorded",
                                 channel.unary_unary(method.path),
                                 encoder.encode(request) + field(15, b"unknown"), timeout=SECONDS)
                self.assertEqual(received[method.path], request.SerializeToString(), method.name)


if __name__ == "__main__":
    unittest.main()
