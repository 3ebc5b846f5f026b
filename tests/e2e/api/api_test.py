"""Requests whose rules need a server in a certain state: streams of long ranges, learners, a
cluster without a leader, a downgrade. The numbers are those of tests/conformance/rules.md."""

import time
import unittest

import grpc

import api
import case
import polling

FAILED = grpc.StatusCode.FAILED_PRECONDITION


def downgrade(client, action, version=""):
    """Downgrade with this action; the version that the cluster has now."""
    return client.Downgrade(api.message("DowngradeRequest")(action=action, version=version),
                            timeout=20).version


class RangeStreamTest(case.MemberTest):
    """KV-060 to KV-066: a range that the connection cannot hold at one time."""

    KEYS = 400

    def setUp(self):
        self.client = self.client(self.member().start())
        for number in range(self.KEYS):
            self.client.put(b"k%04d" % number, b"%d" % number * 20_000)
        self.revision = self.client.get(b"k").header.revision
        self.stream = self.client.RangeStream(api.RangeRequest(key=b"k", range_end=b"l"),
                                              timeout=60)

    def test_range_stream(self):
        pieces = [next(self.stream).range_response]
        # Of another time than the answer, however long that takes.
        self.client.put(b"k9999", b"later")
        self.client.delete(b"k%04d" % (self.KEYS - 1))
        pieces += [message.range_response for message in self.stream]
        self.assertLessEqual(len(pieces[0].kvs), 10)
        self.assertGreater(len(pieces), 3)
        for piece in pieces[:-1]:
            self.assertEqual((piece.HasField("header"), piece.more, piece.count),
                             (False, False, 0))
        self.assertEqual(pieces[-1].header.revision, self.revision)
        self.assertEqual(pieces[-1].count, self.KEYS)
        self.assertEqual([kv.key for piece in pieces for kv in piece.kvs],
                         [b"k%04d" % number for number in range(self.KEYS)])

    def test_range_stream_in_other_orders(self):
        for target, order, code in (("VERSION", "NONE", None), ("KEY", "ASCEND", None),
                                    ("KEY", "DESCEND", grpc.StatusCode.UNIMPLEMENTED),
                                    ("VERSION", "ASCEND", grpc.StatusCode.UNIMPLEMENTED)):
            request = api.RangeRequest(key=b"k0000", sort_target=target, sort_order=order)
            if code is None:
                pages = [page.range_response for page in self.client.RangeStream(
                    api.RangeRequest(key=b"k", range_end=b"l", sort_target=target,
                                     sort_order=order), timeout=60)]
                keys = [pair.key for page in pages for pair in page.kvs]
                self.assertGreater(len(pages), 1)
                self.assertEqual(keys, sorted(keys))
            else:
                self.assert_code(code, "custom sort orders", lambda asked: list(
                    self.client.RangeStream(asked, timeout=60)), request)

    def test_range_stream_sorts_by_a_target_as_range_does(self):  # KV-062
        for number in range(100):  # short and long values, in another order than their keys
            value = b"%03d" % (number * 37 % 100)
            self.client.put(b"s%03d" % number, value * (2000 if number % 2 else 1))
        for target, limit in (("VALUE", 0), ("VALUE", 10), ("VALUE", 55), ("MOD", 0)):
            request = api.RangeRequest(key=b"s", range_end=b"t", sort_target=target, limit=limit)
            pages = [page.range_response for page in self.client.RangeStream(request, timeout=60)]
            merged = api.message("RangeResponse")()
            for page in pages:
                merged.MergeFrom(page)
            self.assertEqual(merged, self.client.Range(request, timeout=60))
            self.assertEqual(len(pages[0].kvs), 10)
            self.assertEqual([page.HasField("header") for page in pages],
                             [page is pages[-1] for page in pages])

    def test_range_stream_and_a_compaction(self):
        seen = len(next(self.stream).range_response.kvs)
        self.client.put(b"k0000", b"new")
        self.client.compact(self.revision + 1)
        with self.assertRaises(grpc.RpcError) as ended:
            for message in self.stream:
                seen += len(message.range_response.kvs)
        self.assertEqual(ended.exception.code(), grpc.StatusCode.OUT_OF_RANGE)
        self.assertIn("required revision has been compacted", ended.exception.details())
        self.assertLess(seen, self.KEYS)


class LearnerTest(case.ProcessesTest):
    def test_what_a_learner_serves(self):
        """CLUS-031, ELEC-008."""
        cluster = self.started(1)
        first = self.clients[cluster.members[0]]
        first.put(b"k", b"v")
        joiner = cluster.joiner()
        first.MemberAdd(api.message("MemberAddRequest")(peerURLs=[joiner.peer_url], isLearner=True),
                        timeout=20)
        learner = self.client(joiner.start())
        self.until("its data", lambda: learner.get(b"k", serializable=True).kvs[0].value == b"v")
        self.assertTrue(learner.status().isLearner)
        self.assertTrue(next(learner.Snapshot(api.message("SnapshotRequest")(), timeout=20)).blob)
        self.assert_code(FAILED, "rpc not supported for learner", learner.get, b"k")
        methods = {name: method.request for name, method in api.METHODS.items()}
        self.assertEqual(len(methods), 49)
        for name, request in methods.items():
            if name in ("Range", "Status", "Snapshot"):
                continue
            with self.subTest(name):
                self.assert_code(FAILED, "rpc not supported for learner",
                                 self.first_reply, getattr(learner, name), request())

    @staticmethod
    def first_reply(call, request):
        """Of a call of any kind."""
        if isinstance(call, grpc.StreamStreamMultiCallable):
            return next(call(iter([request]), timeout=20))
        if isinstance(call, grpc.UnaryStreamMultiCallable):
            return next(call(request, timeout=20))
        return call(request, timeout=20)


class LeaderlessTest(case.ProcessesTest):
    """A member that has lost the two others."""

    def setUp(self):
        self.all = self.started(3)
        self.left, *self.others = self.all.members
        self.client_left = self.clients[self.left]

    def lose_the_others(self):
        for m in self.others:
            m.kill()
        self.until("no leader", lambda: self.client_left.status().leader == 0)

    def watch(self, **options):
        """A watch on key k that has begun."""
        requests = api.Requests()
        self.addCleanup(requests.close)
        call = self.client_left.Watch(requests, timeout=60, **options)
        requests.send(api.WatchRequest(create_request={"key": b"k"}))
        self.assertTrue(next(call).created)
        return call

    def test_streams_without_a_leader(self):
        """SRV-040 to SRV-042, WATCH-045, LEASE-008."""
        lease = self.client_left.grant(600).ID
        strict = self.watch(metadata=[("hasleader", "true")])
        patient = self.watch()
        began = time.monotonic()
        self.lose_the_others()
        self.assert_code(grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader", next, strict)
        # Three checks, an election timeout of a second apart.
        self.assertGreater(time.monotonic() - began, 2)
        self.assert_code(grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader", self.client_left.Put,
                         api.PutRequest(key=b"k"), timeout=20, metadata=[("hasleader", "true")])
        renewal = self.client_left.LeaseKeepAlive(iter([api.LeaseKeepAliveRequest(ID=lease)]),
                                                  timeout=20)
        self.assert_code(grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader", next, renewal)
        for m in self.others:
            m.start()
        self.until("a put", lambda: self.client_left.put(b"k", b"again"))
        self.assertEqual(next(patient).events[0].kv.value, b"again")

    def test_member_list_without_a_quorum(self):
        """CLUS-016."""
        self.lose_the_others()
        listing = api.message("MemberListRequest")
        local = self.client_left.MemberList(listing(), timeout=20)
        self.assertEqual(len(local.members), 3)
        self.assertEqual([m.ID for m in local.members], sorted(m.ID for m in local.members))
        with self.assertRaises(grpc.RpcError):
            self.client_left.MemberList(listing(linearizable=True), timeout=2)


class ReconfigurationTest(case.ProcessesTest):
    def test_without_the_strict_check(self):
        """CLUS-024: in its first seconds a cluster refuses additions otherwise."""
        addition = api.message("MemberAddRequest")(peerURLs=["http://127.0.0.1:1"])
        careful = self.started(3)
        self.assert_code(grpc.StatusCode.UNAVAILABLE, "unhealthy cluster",
                         self.clients[careful.members[0]].MemberAdd, addition, timeout=20)
        bold = self.started(3, "--strict-reconfig-check=false")
        added = self.clients[bold.members[0]].MemberAdd(addition, timeout=20)
        self.assertEqual(len(added.members), 4)


class DowngradeTest(case.MemberTest):
    VALIDATE, ENABLE, CANCEL = range(3)

    def test_downgrade(self):
        """CLUS-044, CLUS-050 to CLUS-053."""
        client = self.client(self.member().start())
        client.put(b"k", b"v")  # behind the entry that sets the cluster's version
        invalid = grpc.StatusCode.INVALID_ARGUMENT
        for version, text in (("", "wrong downgrade target version format"),
                              ("3", "wrong downgrade target version format"),
                              ("3.5", "invalid downgrade target version"),
                              ("3.7", "invalid downgrade target version")):
            for action in (self.VALIDATE, self.ENABLE):
                self.assert_code(invalid, text, downgrade, client, action, version)
        self.assertEqual(downgrade(client, self.VALIDATE, "3.6.0"), "3.7")
        self.assertFalse(client.status().downgradeInfo.enabled)
        self.assertEqual(client.status().storageVersion, "3.7.0")

        self.assertEqual(downgrade(client, self.ENABLE, "3.6"), "3.7")
        told = client.status().downgradeInfo
        self.assertEqual((told.enabled, told.targetVersion), (True, "3.6.0"))
        polling.until("the storage version", lambda: client.status().storageVersion == "3.6.0")
        self.assert_code(FAILED, "cluster has a downgrade job in progress",
                         downgrade, client, self.ENABLE, "3.5")

        self.assertEqual(downgrade(client, self.CANCEL), "3.6")
        self.assertFalse(client.status().downgradeInfo.enabled)
        polling.until("the storage version", lambda: client.status().storageVersion == "3.7.0")
        self.assertEqual(downgrade(client, self.CANCEL), "3.7")  # also when there is none


if __name__ == "__main__":
    unittest.main()
