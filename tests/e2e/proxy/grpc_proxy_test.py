"""`etcdd grpc-proxy start` in front of members: what clients see is what a member says, and few of
its watches and streams serve many clients."""

import concurrent.futures
import json
import queue
import re
import signal
import ssl
import threading
import time
import unittest
import urllib.error
import urllib.request

import grpc

import api
import certificates
import member
from proxies import Proxy, ProxyTest


def page(address, path, scheme="http", context=None):
    """Status and text."""
    try:
        with urllib.request.urlopen(f"{scheme}://{address}{path}", timeout=20,
                                    context=context) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def metric(address, name, path="/metrics"):
    found = re.search(rf"^{name} (\S+)$", page(address, path)[1], re.MULTILINE)
    return float(found.group(1))


class Watching:
    """A watch on a stream of its own, whose events are collected."""

    def __init__(self, client, **create):
        self.stream = api.Stream(client.Watch, timeout=300)
        self.stream.send(api.WatchRequest(create_request=create))
        self.created = next(self.stream)
        self.events = []
        self.ended = None
        self._thread = threading.Thread(target=self._collect, daemon=True)

    def begin(self):
        self._thread.start()
        return self

    def _collect(self):
        try:
            while True:
                reply = next(self.stream)
                if reply.canceled:
                    self.ended = reply
                    return
                self.events += [(e.type, e.kv.key, e.kv.value, e.kv.mod_revision)
                                for e in reply.events]
        except (grpc.RpcError, StopIteration) as error:
            self.ended = error

    def cancel(self):
        self.stream.cancel()


class GrpcProxyTest(ProxyTest):
    def connected(self, proxy, **options):
        """A client of the proxy, once that answers."""
        client = api.Client(proxy.address, **options)
        self.addCleanup(client.close)
        self.until("it answers", lambda: client.get(b"none") is not None)
        return client

    def in_front_of(self, *members, arguments=()):
        proxy = self.proxy(",".join(m.endpoint for m in members), "grpc-proxy", *arguments)
        return proxy, self.connected(proxy)

    def test_a_member_can_tell_the_connections_of_clients_apart(self):
        connections = []

        def put(_request, context):
            connections.append(dict(context.invocation_metadata())["etcdd-proxied-connection"])
            return b""

        methods = {"Put": grpc.unary_unary_rpc_method_handler(put),
                   "Range": grpc.unary_unary_rpc_method_handler(lambda *_: b"")}
        mock = grpc.server(concurrent.futures.ThreadPoolExecutor(1),
                           [grpc.method_handlers_generic_handler("etcdserverpb.KV", methods)])
        port = mock.add_insecure_port("127.0.0.1:0")
        mock.start()
        self.addCleanup(mock.stop, None)
        proxy = self.proxy(f"127.0.0.1:{port}", "grpc-proxy")
        for client in [self.connected(proxy), self.connected(proxy)] * 2:
            client.put(b"k", b"v")
        self.assertNotEqual(connections[0], connections[1])
        self.assertEqual(connections[:2], connections[2:])

    # --- what a member says

    @unittest.skipUnless(member.installed("etcdctl"), "etcdctl is not installed")
    def test_all_kinds_of_requests(self):
        m = self.member().start()
        proxy = self.proxy(m.endpoint, "grpc-proxy")
        self.use(self.through(proxy))
        self.assertEqual(m.errors(), [])
        self.assertIn('"started gRPC proxy"', proxy.log_text())
        self.assertEqual(proxy.terminate(), -signal.SIGTERM)

    @unittest.skipUnless(member.installed("etcdctl") and member.installed("etcd"),
                         "etcd is not installed")
    def test_all_kinds_of_requests_to_etcd(self):
        m = member.StockEtcd()
        self.addCleanup(m.stop)
        m.start()
        self.use(self.in_front(m.endpoint, "grpc-proxy"))

    def test_refusals_are_the_members_own(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        direct = self.client(m)
        for _ in range(3):
            direct.put(b"k", b"v")
        direct.compact(3)
        requests = [
            ("Put", api.PutRequest(key=b"")),
            ("Put", api.PutRequest(key=b"k", lease=77)),
            ("Range", api.RangeRequest(key=b"k", revision=1)),
            ("Range", api.RangeRequest(key=b"k", revision=100)),
            ("Compact", api.CompactionRequest(revision=1)),
            ("LeaseRevoke", api.LeaseRevokeRequest(ID=77)),
            ("Txn", api.TxnRequest(success=[{"request_put": {"key": b"a"}}] * 200)),
            ("MemberPromote", api.message("MemberPromoteRequest")(ID=7)),
            ("Unlock", api.UnlockRequest(key=b"")),
            ("UserGet", api.message("AuthUserGetRequest")(name="none")),
        ]

        def refusal(client, method, request):
            with self.assertRaises(grpc.RpcError) as caught:
                getattr(client, method)(request, timeout=20)
            return caught.exception.code(), caught.exception.details()

        for method, request in requests:
            with self.subTest(method):
                self.assertEqual(refusal(through, method, request),
                                 refusal(direct, method, request))

    def test_long_answers_in_pieces(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        for i in range(40):
            through.put(b"k%d" % i, bytes(1 << 20))
        whole = api.RangeRequest(key=b"k", range_end=b"l")
        pieces = list(through.RangeStream(whole, timeout=60))
        self.assertEqual(sum(len(p.range_response.kvs) for p in pieces), 40)
        image = b"".join(p.blob for p in through.Snapshot(api.message("SnapshotRequest")(),
                                                          timeout=60))
        self.assertGreater(len(image), 40 << 20)

    # --- watches

    def test_many_watches_become_one(self):
        m = self.member().start()
        proxy, through = self.in_front_of(m)
        direct = self.client(m)
        for i in range(10):
            direct.put(b"k", b"%d" % i)
        begin = direct.get(b"k").header.revision
        history = [(0, b"k", b"%d" % i, begin - 9 + i) for i in range(10)]
        watches = [Watching(through, key=b"k", start_revision=begin - i % 10 if i % 3 else 0)
                   for i in range(60)]
        expected = [history[9 - i % 10:] if i % 3 else [] for i in range(60)]
        late = Watching(through, key=b"k", start_revision=begin + 3).begin()
        for each in watches:
            self.assertEqual(each.created.header.revision, begin)
            each.begin()
        self.until("one watch at the member",
                   lambda: metric(m.endpoint, "etcd_debugging_mvcc_watcher_total") == 1)
        for i in range(5):
            direct.put(b"k", b"new%d" % i)
            direct.put(b"other", b"")
        new = [(0, b"k", b"new%d" % i, begin + 1 + 2 * i) for i in range(5)]
        for each, old in zip(watches, expected):
            self.until("all events", lambda e=each, o=old: len(e.events) >= len(o) + 5)
            self.assertEqual(each.events, old + new)
        self.until("the late ones", lambda: len(late.events) >= 4)
        self.assertEqual(late.events, new[1:])
        self.assertEqual(metric(m.endpoint, "etcd_debugging_mvcc_watcher_total"), 1)
        self.assertEqual(
            metric(proxy.address, "etcd_grpc_proxy_watchers_coalescing_total", "/proxy/metrics"),
            60)
        for each in [*watches, late]:
            each.cancel()
        self.until("no watch at the member",
                   lambda: metric(m.endpoint, "etcd_debugging_mvcc_watcher_total") == 0)

    def test_a_watch_says_what_a_member_says(self):
        """The same requests on one stream each: ids, refusals, ends."""
        m = self.member().start()
        _, through = self.in_front_of(m)
        direct = self.client(m)
        for i in range(5):
            direct.put(b"k", b"%d" % i)
        direct.compact(4)
        requests = [
            {"create_request": {"key": b"k"}},
            {"create_request": {"key": b"k", "watch_id": 7}},
            {"create_request": {"key": b"k", "watch_id": 7}},
            {"create_request": {"key": b"b", "range_end": b"a"}},
            {"create_request": {"key": b"k", "start_revision": -1}},
            {"create_request": {"key": b"k", "start_revision": 5, "prev_kv": True}},
            {"cancel_request": {"watch_id": 7}},
            {"cancel_request": {"watch_id": 99}},
            {"create_request": {"key": b"k", "start_revision": 2}},
            {"progress_request": {}},
        ]
        answers = [1, 1, 1, 1, 1, 2, 1, 0, 2, 1]

        def talk(client):
            # Several at a time get the ids of several in turn.
            stream = api.Stream(client.Watch)
            for _ in range(4):
                stream.send(api.WatchRequest(**requests[0]))
            said = [str(next(stream)) for _ in range(4)]
            stream.cancel()
            stream = api.Stream(client.Watch)
            for request, count in zip(requests, answers):
                stream.send(api.WatchRequest(**request))
                said += [str(next(stream)) for _ in range(count)]
            stream.cancel()
            return said

        self.assertEqual(talk(through), talk(direct))

    def test_a_refusal_for_a_client_that_has_left_ends_no_other_watch(self):
        m = self.member().start()
        proxy, through = self.in_front_of(m)
        self.addCleanup(Watching(through, key=b"keeps the stream open").cancel)

        def ask(**create):
            stream = api.Stream(through.Watch)
            stream.send(api.WatchRequest(create_request=create))
            self.await_watchers(proxy, 2)
            return stream

        m.signal(signal.SIGSTOP)
        ask(key=b"z", range_end=b"a").cancel()
        self.await_watchers(proxy, 1)
        good = ask(key=b"good")
        m.signal(signal.SIGCONT)
        self.assertFalse(next(good).canceled)
        through.put(b"good", b"v")
        self.assertEqual(next(good).events[0].kv.key, b"good")

    def await_watchers(self, proxy, count):
        self.until(f"{count} watches", lambda: count == metric(
            proxy.address, "etcdd_grpc_proxy_watchers", "/proxy/metrics"))

    def test_options_stay_apart(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        direct = self.client(m)
        direct.put(b"k", b"0")
        stream = api.Stream(through.Watch)
        for options in ({}, {"prev_kv": True}, {"filters": [0]}, {"filters": [1]}):
            stream.send(api.WatchRequest(create_request={"key": b"k", **options}))
            next(stream)
        direct.put(b"k", b"1")
        direct.delete(b"k")
        got = {}
        while sum(map(len, got.values())) < 6:
            reply = next(stream)
            got.setdefault(reply.watch_id, []).extend(
                (event.type, event.prev_kv.value) for event in reply.events)
        self.assertEqual(got, {0: [(0, b""), (1, b"")], 1: [(0, b"0"), (1, b"1")],
                               2: [(1, b"")], 3: [(0, b"")]})
        stream.cancel()

    def test_a_watch_of_the_future(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        now = through.put(b"k", b"0").header.revision
        present = Watching(through, key=b"k").begin()
        future = Watching(through, key=b"k", start_revision=now + 3)
        self.assertEqual(future.created.header.revision, now)
        future.begin()
        self.until("one watch at the member",
                   lambda: metric(m.endpoint, "etcd_debugging_mvcc_watcher_total") == 1)
        for i in range(4):
            through.put(b"k", b"%d" % i)
        self.until("all events", lambda: len(present.events) == 4 and len(future.events) == 2)
        self.assertEqual(future.events, present.events[2:])

    def test_watches_go_on_when_members_die(self):
        cluster = self.started(3)
        _, through = self.in_front_of(*cluster.members)
        watches = [Watching(through, key=b"k", range_end=b"l").begin() for _ in range(20)]
        count = 0
        for killed in cluster.members:
            killed.kill()
            for _ in range(20):
                self.until("a put", lambda i=count: through.put(b"k%d" % i, b""))
                count += 1
            killed.start()
        history = through.history(2, through.get(b"k").header.revision)
        expected = [(e.type, e.kv.key, e.kv.value, e.kv.mod_revision)
                    for _, events in history for e in events]
        for each in watches:
            self.until("all events", lambda e=each: len(e.events) >= len(expected) or e.ended)
            self.assertEqual(each.events, expected)

    def test_a_client_that_does_not_read_holds_up_nobody(self):
        m = self.member("--quota-backend-bytes=4294967296").start()
        proxy, through = self.in_front_of(m)
        other = self.connected(proxy)
        slow = Watching(other, key=b"k")  # nobody collects its events yet
        fast = Watching(through, key=b"k").begin()
        direct = self.client(m)
        for i in range(300):
            direct.put(b"k", b"%d" % i + bytes(1 << 20))
        self.until("all events", lambda: len(fast.events) == 300)
        with open(f"/proc/{proxy.process.pid}/status", encoding="utf-8") as status:
            held_kib = int(re.search(r"VmRSS:\s+(\d+)", status.read()).group(1))
        self.assertLess(held_kib, 150 << 10)
        slow.begin()
        self.until("all events", lambda: len(slow.events) == 300)
        self.assertEqual(slow.events, fast.events)

    # --- leases, reads, names

    def test_renewals_share_a_stream(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        lease = through.grant(60).ID
        streams = [api.Stream(through.LeaseKeepAlive) for _ in range(20)]
        for _ in range(3):
            for stream in streams:
                stream.send(api.LeaseKeepAliveRequest(ID=lease))
            for stream in streams:
                self.assertEqual(next(stream).TTL, 60)
        streams[0].send(api.LeaseKeepAliveRequest(ID=77))
        self.assertEqual(next(streams[0]).TTL, 0)
        streams[0].close_sending()
        with self.assertRaises(StopIteration):
            next(streams[0])

    def test_keepalives_wait_for_a_paused_member_and_keep_their_order(self):
        m = self.member().start()
        _, through = self.in_front_of(m)
        leases = [through.grant(600).ID for _ in range(3)] * 3500

        def requests():
            m.signal(signal.SIGSTOP)
            try:
                yield from (api.LeaseKeepAliveRequest(ID=lease) for lease in leases)
            finally:
                m.signal(signal.SIGCONT)

        replies = through.LeaseKeepAlive(requests(), timeout=100)
        self.assertTrue([reply.ID for reply in replies if reply.TTL == 600] == leases)

    def before_keepalive_server(self, serve):
        """A client of a proxy whose upstream answers each keepalive stream with `serve`."""
        upstream = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [
            grpc.method_handlers_generic_handler(
                "etcdserverpb.Lease", {"LeaseKeepAlive": grpc.stream_stream_rpc_method_handler(
                    serve, api.LeaseKeepAliveRequest.FromString, api.serialized)})])
        endpoint = f"127.0.0.1:{upstream.add_insecure_port('127.0.0.1:0')}"
        upstream.start()
        self.addCleanup(upstream.stop, 0)
        return self.enterContext(api.Client(self.proxy(endpoint, "grpc-proxy").address))

    def test_keepalive_answers_in_another_order_reach_their_clients(self):
        def reverse(requests, _):
            for request in reversed([next(requests), next(requests)]):
                yield api.message("LeaseKeepAliveResponse")(ID=request.ID, TTL=5)

        through = self.before_keepalive_server(reverse)
        calls = [through.LeaseKeepAlive(iter([api.LeaseKeepAliveRequest(ID=lease)]), timeout=60)
                 for lease in (1, 2)]
        self.assertEqual([next(call).ID for call in calls], [1, 2])

    def test_keepalives_of_clients_that_have_gone_are_dropped(self):
        seen = queue.Queue()

        def silent(requests, _):
            for request in requests:
                seen.put(request.ID)
            yield from ()

        through = self.before_keepalive_server(silent)
        stays, leaves = (api.Stream(through.LeaseKeepAlive, timeout=200) for _ in range(2))
        self.addCleanup(stays.cancel)
        stays.send(api.LeaseKeepAliveRequest(ID=1))
        for _ in range(10001):
            leaves.send(api.LeaseKeepAliveRequest(ID=2))
        for _ in range(10002):
            seen.get(timeout=60)
        leaves.cancel()
        self.assertEqual(seen.get(timeout=60), 1)  # on a new stream

    def test_serializable_reads_come_from_recent_replies(self):
        m = self.member().start()
        proxy, through = self.in_front_of(m)
        through.put(b"k", b"1")

        def read():
            return through.get(b"k", serializable=True).kvs[0].value

        self.assertEqual(read(), b"1")
        for _ in range(50):
            read()
        self.assertGreater(
            metric(proxy.address, "etcd_grpc_proxy_cache_hits_total", "/proxy/metrics"), 10)
        through.put(b"k", b"2")
        self.assertEqual(read(), b"2")
        through.txn([{"request_put": {"key": b"k", "value": b"3"}}])
        self.assertEqual(read(), b"3")
        self.client(m).put(b"k", b"4")
        self.until("what others wrote", lambda: read() == b"4")
        self.assertEqual(through.get(b"k").kvs[0].value, b"4")

    def test_a_write_is_seen_at_once_although_members_are_behind(self):
        _, through = self.in_front_of(*self.started(3).members)
        for number in range(500):
            through.put(b"k", b"%d" % number)
            self.assertEqual([pair.value for pair in through.get(b"k", serializable=True).kvs],
                             [b"%d" % number])

    def test_a_namespace_is_all_there_is(self):
        m = self.member().start()
        _, through = self.in_front_of(m, arguments=["--namespace", "ns/"])
        direct = self.client(m)
        direct.put(b"outside", b"")
        direct.put(b"zz", b"")
        watch = Watching(through, key=b"\0", range_end=b"\0", prev_kv=True).begin()
        lease = through.grant(60).ID
        direct.put(b"leased", b"", lease=lease)
        through.put(b"a", b"1", lease=lease)
        through.txn([{"request_put": {"key": b"b", "value": b"2"}},
                     {"request_range": {"key": b"a", "range_end": b"\0"}}],
                    compare=[{"key": b"a", "target": "VERSION", "version": 1}])
        everything = through.get(b"\0", range_end=b"\0")
        self.assertEqual([pair.key for pair in everything.kvs], [b"a", b"b"])
        self.assertEqual([pair.key for pair in direct.get(b"ns/", range_end=b"ns0").kvs],
                         [b"ns/a", b"ns/b"])
        of_lease = through.LeaseTimeToLive(api.LeaseTimeToLiveRequest(ID=lease, keys=True),
                                           timeout=20)
        self.assertEqual(list(of_lease.keys), [b"a"])
        deleted = through.delete(b"\0", range_end=b"\0", prev_kv=True)
        self.assertEqual([pair.key for pair in deleted.prev_kvs], [b"a", b"b"])
        self.assertEqual(direct.value(b"zz"), b"")
        self.until("all events", lambda: len(watch.events) == 4)
        self.assertEqual([event[:2] for event in watch.events],
                         [(0, b"a"), (0, b"b"), (1, b"a"), (1, b"b")])

    def test_proxies_tell_of_each_other(self):
        m = self.member().start()
        proxies = []
        programs = [member.etcdd_binary(), member.installed("etcd") or member.etcdd_binary()]
        for program in programs:
            self.program = program
            port = f"127.0.0.1:{member.free_port()}"
            proxies.append((port, self.proxy(
                m.endpoint, "grpc-proxy", f"--listen-addr={port}", f"--advertise-client-url={port}",
                "--resolver-prefix=proxies", "--resolver-ttl=2")))
            proxies[-1][1].address = port
        self.program = None

        def listed(proxy):
            client = self.connected(proxy)
            reply = client.MemberList(api.message("MemberListRequest")(), timeout=20)
            return sorted(each.clientURLs[0] for each in reply.members)

        both = sorted(port for port, _ in proxies)
        for _, proxy in proxies:
            self.until("both", lambda p=proxy: listed(p) == both)
        proxies[1][1].process.kill()
        self.until("one", lambda: listed(proxies[0][1]) == [proxies[0][0]])

    # --- who may

    def test_tokens_pass_and_replies_stay_with_their_owner(self):
        m = self.member().start()
        proxy, through = self.in_front_of(m)
        for name in ("root", "ann"):
            through.UserAdd(api.message("AuthUserAddRequest")(name=name, password=name))
        through.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user="root", role="root"))
        through.put(b"k", b"secret")
        through.AuthEnable(api.message("AuthEnableRequest")())

        def login(name):
            token = through.Authenticate(
                api.message("AuthenticateRequest")(name=name, password=name)).token
            client = api.Client(proxy.address, metadata=(("token", token),))
            self.addCleanup(client.close)
            return client

        root, ann = login("root"), login("ann")
        self.assertEqual(root.get(b"k", serializable=True).kvs[0].value, b"secret")
        self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied", ann.get, b"k",
                         serializable=True)
        self.assertFalse(Watching(root, key=b"k").created.canceled)
        refused = Watching(ann, key=b"k").created
        self.assertTrue(refused.canceled)
        self.assertIn("permission denied", refused.cancel_reason)
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "user name is empty", through.get, b"k")
        self.assertEqual(page(proxy.address, "/health")[0], 200)

    def test_tls_on_both_sides(self):
        authority = certificates.Authority(self.member().scratch)
        cert, key = authority.issue("server")
        m = self.member("--cert-file", cert, "--key-file", key)
        m.client_scheme = "https"
        m.start()
        proxy = self.proxy(f"https://{m.endpoint}", "grpc-proxy", "--cacert", authority.ca,
                           "--cert-file", cert, "--key-file", key)
        with open(authority.ca, "rb") as ca:
            channel = grpc.secure_channel(proxy.address, grpc.ssl_channel_credentials(ca.read()))
        self.addCleanup(channel.close)
        get = channel.unary_unary("/etcdserverpb.KV/Range")
        self.until("it answers",
                   lambda: get(api.RangeRequest(key=b"k").SerializeToString(), timeout=5))
        context = ssl.create_default_context(cafile=authority.ca)
        self.assertEqual(page(proxy.address, "/health", "https", context)[0], 200)
        self.assertEqual(page(proxy.address, "/metrics", "https", context)[0], 200)

    def test_only_clients_with_a_valid_certificate_are_served(self):
        m = self.member().start()
        authority = certificates.Authority(m.scratch)
        valid, revoked = authority.issue("valid"), authority.issue("revoked")
        authority.revoke(f"{m.scratch}/crl", revoked[0])
        checks = [f"--trusted-ca-file={authority.ca}", f"--client-crl-file={m.scratch}/crl"]
        proxy = self.proxy(m.endpoint, "grpc-proxy", "--auto-tls", *checks)

        def health(*certificate):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # self-signed
            if certificate:
                context.load_cert_chain(*certificate)
            return page(proxy.address, "/health", "https", context)[0]

        self.assertEqual(health(*valid), 200)
        self.assertRaises(OSError, health)
        self.assertRaises(OSError, health, *revoked)
        for check in checks:
            plain = Proxy(member.etcdd_binary(), "grpc-proxy", m.endpoint, check)
            self.addCleanup(plain.stop)
            self.assertEqual(plain.process.wait(member.PATIENCE_SECONDS), 1)
            self.assertIn("need TLS", plain.log_text())

    # --- pages and ends

    def test_pages(self):
        m = self.member().start()
        metrics = f"127.0.0.1:{member.free_port()}"
        proxy, _ = self.in_front_of(m, arguments=[f"--metrics-addr=http://{metrics}"])
        for address in (proxy.address, metrics):
            for path in ("/health", "/proxy/health"):
                status, text = page(address, path)
                self.assertEqual((status, json.loads(text)["health"]), (200, "true"))
            self.assertIn("etcd_server_has_leader 1", page(address, "/metrics")[1])
            self.assertIn("etcd_grpc_proxy_cache_hits_total", page(address, "/proxy/metrics")[1])
            self.assertEqual(page(address, "/version")[0], 404)
        m.kill()
        status, text = page(proxy.address, "/health")
        self.assertEqual((status, json.loads(text)["health"]), (503, "false"))
        m.start()
        self.until("healthy again", lambda: page(proxy.address, "/health")[0] == 200)

    def test_members_die_and_return(self):
        cluster = self.started(3)
        _, through = self.in_front_of(*cluster.members)
        for killed in cluster.members:
            killed.kill()
            begin = time.monotonic()
            self.until("a put", lambda m=killed: through.put(b"k", m.name.encode()))
            self.assertLess(time.monotonic() - begin, 20)
            for _ in range(20):
                through.get(b"k", serializable=True)
            killed.start()

    def test_the_proxy_learns_of_other_members(self):
        cluster = self.started(3)
        proxy, through = self.in_front_of(cluster.members[0],
                                          arguments=["--endpoints-auto-sync-interval=100ms"])
        watch = Watching(through, key=b"k").begin()
        self.until("three endpoints",
                   lambda: proxy.log_text().count('"connected to an endpoint"') == 3)
        cluster.members[0].kill()
        self.until("a put", lambda: through.put(b"k", b"1"))
        self.until("its event", lambda: watch.events)
        self.assertIsNone(proxy.process.poll())


if __name__ == "__main__":
    unittest.main()
