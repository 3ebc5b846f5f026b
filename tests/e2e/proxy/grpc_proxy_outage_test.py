"""Requests through `etcdd grpc-proxy start` that a member refuses, or for which no member is there:
they go to the next member or wait, and no write is sent twice."""

import concurrent.futures
import socket
import threading
import time
import unittest

import grpc

import api
import member
from http_pages import fetch, metric
from process_memory import status_bytes
from proxies import ProxyTest

UNAVAILABLE = grpc.StatusCode.UNAVAILABLE
SENT_AWAY = UNAVAILABLE, "there is no connection available"
LEARNER = grpc.StatusCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner"
NO_LEADER = UNAVAILABLE, "etcdserver: no leader"
REQUIRE_LEADER = (("hasleader", "true"),)
GO_CLIENT = (("client-api-version", "3.7"),)
TOKEN = (("token", "of a mock"),)
WATCH = api.WatchRequest(create_request={"key": b"k"})
SECONDS = 2 * member.PATIENCE_SECONDS


class MockMember(grpc.GenericRpcHandler):
    """Ends each request with `error`. Without one, it answers each message with `reply`."""

    def __init__(self, error=None):
        self.error = error
        self.reply = b""
        self.answers_watches = True
        self.keeps_watch_ids = True
        self.paths = []
        self.early = []  # for each request, whether it has asked for an early refusal
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), [self])
        self.endpoint = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, handler_call_details):
        path = handler_call_details.method

        def answer(requests, context):
            self.early.append("client-api-version" in dict(context.invocation_metadata()))
            self.paths.append(path)
            if self.error:
                context.abort(*self.error)
            for request in requests:
                if not path.endswith("/Watch"):
                    yield self.reply
                elif not self.answers_watches:
                    continue
                elif (watch := api.WatchRequest.FromString(request)).HasField("create_request"):
                    yield api.serialized(api.message("WatchResponse")(
                        created=True,
                        watch_id=watch.create_request.watch_id if self.keeps_watch_ids else 0))

        return grpc.stream_stream_rpc_method_handler(answer)


class ProxyOutageTest(ProxyTest):
    def in_front_of(self, *members, flags=()):
        """A client of a proxy that has connected to all of them."""
        self.front = self.proxy(",".join(m.endpoint for m in members), "grpc-proxy", *flags)
        self.await_connections(len(members))
        return self.enterContext(api.Client(self.front.address, timeout_seconds=SECONDS))

    def await_connections(self, count):
        self.until("the proxy connects", lambda: count <= self.front.log_text().count(
            '"connected to an endpoint"'))

    def mock(self, error=None):
        made = MockMember(error)
        self.addCleanup(made.server.stop, 0)
        return made

    def page(self, path):
        return fetch(int(self.front.address.split(":")[1]), path)

    def waiting(self):
        return int(metric(self.page("/proxy/metrics")[2], "etcdd_grpc_proxy_waiting_requests"))

    def await_waiting(self, count):
        self.until(f"{count} requests wait", lambda: self.waiting() == count)

    def kill(self, m):
        m.kill()
        self.until("the proxy notices", lambda: "cannot reach" in self.front.log_text())

    def stream(self, method, request, metadata=None):
        stream = api.Stream(method, timeout=SECONDS, metadata=metadata)
        self.addCleanup(stream.cancel)
        stream.send(request)
        return stream

    def begin_each_kind(self, client, lease=0):
        """Returns a function for each request, which waits for its first reply."""
        put = client.Put.future(api.PutRequest(key=b"put"), timeout=SECONDS)
        streams = [
            client.RangeStream(api.RangeRequest(key=b"k"), timeout=SECONDS),
            client.Snapshot(b"", timeout=SECONDS),
            client.Observe(api.LeaderRequest(name=b"election"), timeout=SECONDS),
            self.stream(client.LeaseKeepAlive, api.LeaseKeepAliveRequest(ID=lease)),
            self.stream(client.Watch, WATCH),
            self.stream(client.Watch, WATCH, REQUIRE_LEADER),
            self.stream(client.Watch, WATCH, TOKEN)]
        for stream in streams:
            self.addCleanup(stream.cancel)
        return [put.result, *(stream.__next__ for stream in streams)]

    # --- a member refuses

    def test_each_kind_of_request_goes_to_the_member_that_serves(self):
        for error in SENT_AWAY, LEARNER, NO_LEADER:
            with self.subTest(error[1]):
                refusing, serving = [self.mock(error), self.mock(error)], self.mock()
                client = self.in_front_of(*refusing, serving)
                for reply in self.begin_each_kind(client):
                    reply()
                self.assertTrue(all(m.paths for m in refusing))
                self.assertEqual(serving.paths.count("/etcdserverpb.KV/Put"), 1)

    def test_each_kind_of_request_waits_while_all_members_refuse(self):
        members = self.mock(SENT_AWAY), self.mock(SENT_AWAY)
        replies = self.begin_each_kind(self.in_front_of(*members))
        self.until("several rounds", lambda: all(len(m.paths) > 3 * len(replies) for m in members))
        members[1].error = None
        for reply in replies:
            reply()

    def test_each_kind_of_request_waits_for_the_voter_beside_a_learner(self):
        learner, voter = self.mock(LEARNER), self.mock()
        client = self.in_front_of(learner, voter)
        voter.server.stop(0).wait()
        self.until("the proxy notices", lambda: "cannot reach" in self.front.log_text())
        replies = self.begin_each_kind(client)
        self.until("several rounds", lambda: len(learner.paths) > 3 * len(replies))
        learner.error = None
        for reply in replies:
            reply()

    def test_a_keepalive_stream_that_may_be_held_is_replaced(self):
        m = self.mock(SENT_AWAY)
        stream = self.stream(self.in_front_of(m).LeaseKeepAlive, b"")
        self.until("a second try", lambda: len(m.paths) > 1)
        m.error = None
        next(stream)
        self.assertFalse(m.early[-1])
        stream.send(b"")
        next(stream)
        self.assertTrue(m.early[-1])

    def test_a_write_with_an_unknown_result_is_sent_once(self):
        error = UNAVAILABLE, "etcdserver: request timed out"
        members = self.mock(error), self.mock(error)
        client = self.in_front_of(*members)
        self.assert_code(*error, client.put, b"k", b"v")
        self.assertEqual(sum(len(m.paths) for m in members), 1)

    def test_no_leader_is_passed_on_only_if_all_members_say_it(self):
        members = self.mock(NO_LEADER), self.mock()
        client = self.in_front_of(*members)
        for _ in members:
            next(client.RangeStream(api.RangeRequest(key=b"k"), timeout=SECONDS))
        members[1].error = NO_LEADER
        self.assert_code(*NO_LEADER, next, self.stream(client.Watch, WATCH, REQUIRE_LEADER))
        self.assertEqual([m.paths.count("/etcdserverpb.Watch/Watch") for m in members], [1, 1])

    def test_a_promotion_is_sent_once_although_its_member_has_no_leader(self):
        members = self.mock(NO_LEADER), self.mock(NO_LEADER)
        promote = self.in_front_of(*members).MemberPromote
        self.assert_code(*NO_LEADER, promote, b"", timeout=SECONDS)
        self.assertEqual(sum(len(m.paths) for m in members), 1)

    def test_a_request_above_the_send_limit_gets_the_text_that_kubernetes_knows(self):
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED,
                         "trying to send message larger than max",
                         self.in_front_of(self.mock()).put, b"k", bytes(1_700_000))

    def test_a_short_keepalive_time_is_raised_once_a_member_refuses_it(self):
        self.front = self.proxy(self.member().start().endpoint, "grpc-proxy",
                                "--dial-keepalive-time=10ms")
        next(self.stream(self.enterContext(api.Client(self.front.address)).Watch, WATCH))
        self.await_connections(2)
        time.sleep(1)
        self.assertEqual(self.front.log_text().count("raise --dial-keepalive-time"), 1)

    # --- a member hangs

    def test_new_clients_leave_out_a_member_that_does_not_answer_watches(self):
        members = self.mock(), self.mock()
        client = self.in_front_of(*members)
        self.assertTrue(next(self.stream(client.Watch, WATCH)).created)
        silent, serving = members if members[0].paths else reversed(members)
        silent.answers_watches = False
        client.put(b"k", b"")  # so the silent member is next in turn

        def new_watch_has_left():
            self.stream(client.Watch, WATCH)
            return "/etcdserverpb.Watch/Watch" in serving.paths

        self.until("a new watch goes to the other member", new_watch_has_left)
        self.assertTrue(next(self.stream(client.Watch, WATCH)).created)
        self.assertEqual([m.paths.count("/etcdserverpb.Watch/Watch") for m in members], [1, 1])
        for number in range(2):  # a stream of its own for each token
            self.stream(client.Watch, WATCH, (("token", str(number)),))
        self.until("both streams arrive", lambda: 4 == sum(
            m.paths.count("/etcdserverpb.Watch/Watch") for m in members))
        self.assertEqual(silent.paths.count("/etcdserverpb.Watch/Watch"), 1)

    # --- a member loses its leader

    def leader_lost_at_first_member(self, second_answers, error=NO_LEADER):
        """Returns a watch that requires a leader, after its member has ended it with `error`."""
        lost = threading.Event()
        self.addCleanup(lost.set)

        def watch(requests, context):
            is_first = not lost.is_set()
            for request in requests:
                if not request.HasField("create_request") or not (is_first or second_answers):
                    continue
                created = request.create_request
                yield api.message("WatchResponse")(
                    header={"revision": 7}, created=True, watch_id=created.watch_id)
                if is_first:
                    lost.wait()
                    context.abort(*error)
                yield api.message("WatchResponse")(
                    header={"revision": 8}, watch_id=created.watch_id,
                    events=[{"kv": {"key": b"k", "mod_revision": 8}}])

        handler = grpc.stream_stream_rpc_method_handler(watch, api.WatchRequest.FromString,
                                                        api.serialized)
        mock = self.mock()
        mock.service = lambda _details: handler
        stream = self.stream(self.in_front_of(mock).Watch, WATCH, REQUIRE_LEADER)
        self.assertTrue(next(stream).created)
        lost.set()
        return stream

    def test_a_watch_that_requires_a_leader_goes_on_where_there_is_one(self):
        stream = self.leader_lost_at_first_member(second_answers=True)
        self.assertEqual(next(stream).events[0].kv.mod_revision, 8)

    def test_a_watch_goes_on_if_its_member_begins_to_refuse_as_a_learner(self):
        stream = self.leader_lost_at_first_member(second_answers=True, error=LEARNER)
        self.assertEqual(next(stream).events[0].kv.mod_revision, 8)

    def test_a_stream_without_watches_goes_on_where_there_is_a_leader(self):
        alone, *others = self.started(3).members
        serving = self.mock(SENT_AWAY)
        client = self.in_front_of(alone, serving)
        idle = self.stream(client.Watch, WATCH, REQUIRE_LEADER)
        idle.send(api.WatchRequest(cancel_request={"watch_id": next(idle).watch_id}))
        self.assertTrue(next(idle).canceled)
        serving.error = None
        serving.paths.clear()
        for m in others:
            m.kill()
        self.until("the stream moves", lambda: serving.paths)
        # This one takes as long as the proxy waits for a member that does not answer.
        self.assert_code(*NO_LEADER, next, self.leader_lost_at_first_member(second_answers=False))
        idle.send(WATCH)
        self.assertTrue(next(idle).created)

    def test_a_watch_that_requires_a_leader_ends_if_the_next_member_hangs(self):
        self.assert_code(*NO_LEADER, next, self.leader_lost_at_first_member(second_answers=False))

    def test_a_watch_that_requires_a_leader_ends_with_the_quorum(self):
        first, *others = self.started(3).members
        stream = self.stream(self.in_front_of(first, *others).Watch, WATCH, REQUIRE_LEADER)
        self.assertTrue(next(stream).created)
        for m in others:
            m.kill()
        self.assert_code(*NO_LEADER, next, stream)

    def without_quorum(self, *mocks):
        """A client of a proxy in front of `mocks` and of a member that has lost its leader."""
        alone, *others = self.started(3).members
        client = self.in_front_of(alone, *mocks)
        self.until("a write", lambda: self.clients[alone].put(b"k", b""))
        before = alone.log_text().count("cannot serve")
        for m in others:
            m.kill()
        self.until("the leader is lost", lambda: alone.log_text().count("cannot serve") > before)
        return alone, client

    def test_without_a_quorum_each_client_gets_the_answer_of_the_member(self):
        _, client = self.without_quorum()
        puts = [client.Put.future(api.PutRequest(key=b"k"), timeout=t) for t in (None, SECONDS)]
        keepalive = self.stream(client.LeaseKeepAlive, b"")
        for put in puts:
            self.addCleanup(put.cancel)
            self.assert_code(*NO_LEADER, put.result, member.PATIENCE_SECONDS)
        self.assert_code(*NO_LEADER, next, keepalive)
        self.assertIn("no connected endpoint can serve", self.front.log_text())

    def test_requests_of_any_client_leave_a_member_without_a_leader(self):
        serving = self.mock()
        alone, client = self.without_quorum(serving)
        for metadata in None, None, REQUIRE_LEADER, REQUIRE_LEADER:
            client.Put(api.PutRequest(key=b"k"), timeout=SECONDS, metadata=metadata)
        self.assertEqual(serving.paths, ["/etcdserverpb.KV/Put"] * 4)
        for _ in range(2):
            next(client.RangeStream(api.RangeRequest(key=b"k"), timeout=SECONDS))
        self.assertTrue(all(serving.early))
        # The member refuses such a list. One that it holds ends with `no leader`.
        with self.assertRaises(grpc.RpcError) as refused:
            next(self.clients[alone].RangeStream(api.RangeRequest(key=b"k"), timeout=SECONDS,
                                                 metadata=(("client-api-version", "unknown"),)))
        self.assertNotIn("no leader", refused.exception.details())
        for number in range(2):  # a stream of its own for each token
            next(self.stream(client.LeaseKeepAlive, b"", (("token", str(number)),)))

    def test_streams_begin_at_a_member_without_a_leader_only_if_no_other_serves(self):
        serving = self.mock()
        _, client = self.without_quorum(serving)
        for number in range(2):  # a stream of its own for each token
            next(self.stream(client.Watch, WATCH, (("token", str(number)),)))
        self.assertEqual(len(serving.paths), 2)
        serving.error = SENT_AWAY
        self.assertGreater(next(self.stream(client.Watch, WATCH)).header.revision, 0)

    def test_a_member_without_a_leader_does_not_judge_the_token_of_a_later_login(self):
        alone, _ = self.without_quorum()
        token = ("token", "a" * 16 + ".9999")
        stream = self.stream(self.clients[alone].Watch, WATCH, (*GO_CLIENT, token))
        self.assert_code(*SENT_AWAY, next, stream)

    def test_a_login_of_the_go_client_does_not_time_out_when_the_quorum_is_lost(self):
        alone, *others = self.started(3).members
        self.until("a write", lambda: self.clients[alone].put(b"k", b""))
        for m in others:
            m.kill()
        self.assert_code(*SENT_AWAY, self.clients[alone].Authenticate, b"", timeout=SECONDS,
                         metadata=GO_CLIENT)

    def test_new_clients_leave_out_a_member_that_lags(self):
        m = self.member().start()
        ahead = self.mock(SENT_AWAY)
        client = self.in_front_of(m, ahead)
        self.assertTrue(next(self.stream(client.Watch, WATCH)).created)
        ahead.reply = api.serialized(api.message("PutResponse")(header={"revision": 100}))
        ahead.error = None
        ahead.paths.clear()
        self.until("a later revision", lambda: client.put(b"other", b"").header.revision == 100)

        def new_watch_has_left():
            next(self.stream(client.Watch, WATCH))
            return "/etcdserverpb.Watch/Watch" in ahead.paths

        self.until("a new watch goes to the other member", new_watch_has_left)

    def test_a_snapshot_comes_from_a_starting_member_only_if_no_other_serves(self):
        alone, *others = self.started(3).members
        self.until("a write", lambda: self.clients[alone].put(b"k", b""))
        self.until("a version", lambda: '"etcdcluster":"3' in fetch(alone.port, "/version")[2])
        for m in alone, *others:
            m.terminate()
        alone.launch()
        serving = self.mock()
        client = self.in_front_of(alone, serving)
        for _ in range(2):
            list(client.Snapshot(b"", timeout=SECONDS))
        self.assertEqual(len(serving.paths), 2)
        serving.error = SENT_AWAY
        self.assertTrue(list(client.Snapshot(b"", timeout=SECONDS))[0].blob)

    def test_the_proxy_takes_no_endpoints_from_a_member_without_a_leader(self):
        alone, _ = self.without_quorum()
        self.front = self.proxy(alone.endpoint, "grpc-proxy", "--endpoints-auto-sync-interval=10ms")
        self.until("a warning", lambda: "Auto sync endpoints failed" in self.front.log_text())
        self.assertNotIn("cannot reach an endpoint", self.front.log_text())

    # --- no member is there

    def test_the_go_client_is_sent_away_while_no_member_takes_its_requests(self):
        refusing, gone = self.mock(SENT_AWAY), self.mock()
        clients = self.in_front_of(refusing), self.in_front_of(gone)
        gone.server.stop(0).wait()
        self.until("the proxy notices", lambda: "cannot reach" in self.front.log_text())
        for client in clients:
            self.assert_code(*SENT_AWAY, client.Put, b"", timeout=SECONDS, metadata=GO_CLIENT)
            for stream in (self.stream(client.Watch, WATCH, GO_CLIENT),
                           self.stream(client.LeaseKeepAlive, b"", GO_CLIENT),
                           client.Snapshot(b"", timeout=SECONDS, metadata=GO_CLIENT)):
                self.assert_code(*SENT_AWAY, next, stream)

    def test_an_open_watch_of_the_go_client_is_sent_away_only_if_it_requires_a_leader(self):
        m = self.member().start()
        client = self.in_front_of(m)
        stays = self.stream(client.Watch, WATCH, GO_CLIENT)
        leaves = self.stream(client.Watch, WATCH, GO_CLIENT + REQUIRE_LEADER)
        self.assertTrue(next(stays).created and next(leaves).created)
        self.kill(m)
        self.assert_code(*SENT_AWAY, next, leaves)
        self.assert_code(*SENT_AWAY, next, self.stream(client.Watch, WATCH, GO_CLIENT))
        m.start()
        client.put(b"k", b"")
        self.assertTrue(next(stays).events)

    def test_a_proxy_without_members_leaves_the_rotation_of_its_clients(self):
        m = self.member().start()
        client = self.in_front_of(m)
        self.kill(m)
        began = time.monotonic()
        for _ in range(2):  # the second needs a new connection, which is delayed
            self.assert_code(*SENT_AWAY, client.Put, b"", timeout=SECONDS, metadata=GO_CLIENT)
        self.assertGreater(time.monotonic() - began, 0.9)

    def test_a_list_of_the_go_client_waits_for_a_restart_but_not_for_good(self):
        m = self.member().start()
        client = self.in_front_of(m)
        self.kill(m)
        stream = client.RangeStream(api.RangeRequest(key=b"k"), timeout=4, metadata=GO_CLIENT)
        self.assert_code(grpc.StatusCode.DEADLINE_EXCEEDED, "", next, stream)
        stream = client.RangeStream(api.RangeRequest(key=b"k"), timeout=40, metadata=GO_CLIENT)
        self.assert_code(UNAVAILABLE, "", next, stream)

    def test_an_endpoint_that_chooses_its_own_watch_ids_is_refused(self):
        mock = self.mock()
        mock.keeps_watch_ids = False
        stream = self.stream(self.in_front_of(mock).Watch, WATCH)
        self.assert_code(grpc.StatusCode.FAILED_PRECONDITION, "watch ID", next, stream)

    def test_a_proxy_without_members_does_not_call_itself_the_only_one(self):
        m = self.member().start()
        client = self.in_front_of(m, flags=("--resolver-prefix=proxies", "--resolver-ttl=60"))
        self.kill(m)
        self.assertRaises(grpc.RpcError, client.MemberList, b"", timeout=SECONDS)

    def test_the_tries_of_the_go_client_last_until_its_deadline(self):
        m = self.member().start()
        client = self.in_front_of(m)
        self.kill(m)
        tries, end = 0, time.monotonic() + 4
        while (left := end - time.monotonic()) > 0.5:
            with self.assertRaises(grpc.RpcError):
                client.Put(b"", timeout=left, metadata=GO_CLIENT)
            tries += 1
            time.sleep(0.025)  # as that client does
        self.assertLess(tries, 100)

    def test_each_kind_of_request_waits_for_a_restart(self):
        m = self.member().start()
        client = self.in_front_of(m)
        lease = client.grant(600).ID
        client.Campaign(api.CampaignRequest(name=b"election", lease=lease), timeout=SECONDS)
        earlier = self.stream(client.Watch, api.WatchRequest(create_request={"key": b"put"}),
                              REQUIRE_LEADER)
        self.assertTrue(next(earlier).created)
        self.kill(m)
        replies = self.begin_each_kind(client, lease)
        self.await_waiting(len(replies))  # `earlier` shares its stream with a new watch
        status, _, text = self.page("/health")
        self.assertEqual(status, 503, text)
        m.start()
        for reply in replies:
            reply()
        self.assertEqual(next(earlier).events[0].kv.version, 1)
        self.assertEqual(client.get(b"put").kvs[0].version, 1)

    def test_a_write_whose_client_has_left_is_not_carried_out(self):
        m = self.member().start()
        client = self.in_front_of(m)
        self.kill(m)
        self.assert_code(grpc.StatusCode.DEADLINE_EXCEEDED, "", client.put, b"late", b"",
                         timeout=0.2)
        self.await_waiting(0)
        cancelled = client.Put.future(api.PutRequest(key=b"cancelled"), timeout=SECONDS)
        self.await_waiting(1)
        cancelled.cancel()
        self.await_waiting(0)
        m.start()
        self.assertEqual(client.put(b"k", b"").header.revision, 2)

    def test_calls_beyond_the_bound_are_refused_and_the_others_succeed(self):
        for method, request in (("Range", api.RangeRequest(key=bytes(100_000))),
                                ("DeleteRange", api.DeleteRangeRequest(key=bytes(100_000)))):
            with self.subTest(method):
                self.exceed_the_bound(method, request)

    def exceed_the_bound(self, method, request):
        m = self.member().start()
        self.in_front_of(m)
        self.kill(m)
        # Flow control would hold back longer requests, and more than 16 MiB of one connection.
        clients = [self.enterContext(api.Client(self.front.address)) for _ in range(7)]
        idle = status_bytes(self.front.process.pid, "RssAnon")
        calls = [getattr(each, method).future(request, timeout=SECONDS) for each in clients * 100]
        self.until("each waits or has failed",
                   lambda: sum(call.done() for call in calls) + self.waiting() == len(calls))
        waiting = self.waiting()
        self.assertAlmostEqual(waiting, (64 << 20) / (100_000 + 4096), delta=5)
        # Each request is there as it has arrived, and as it will be sent.
        self.assertLess(status_bytes(self.front.process.pid, "RssAnon") - idle, 2.6 * (64 << 20))
        self.until("a warning", lambda: "too many requests wait" in self.front.log_text())
        m.start()
        self.assertEqual([call.code() for call in calls if call.exception()],
                         [UNAVAILABLE] * (len(calls) - waiting))

    def test_an_endpoint_that_closes_each_connection_is_reported(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(SECONDS)
        self.front = self.proxy(f"127.0.0.1:{listener.getsockname()[1]}", "grpc-proxy")
        listener.accept()[0].close()
        self.until("a warning", lambda: "cannot reach an endpoint" in self.front.log_text())


if __name__ == "__main__":
    unittest.main()
