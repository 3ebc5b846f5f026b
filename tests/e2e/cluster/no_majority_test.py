"""A member that starts without a majority tells what it holds, and refuses the rest (SRV-002)."""

import signal
import unittest
import urllib.error
import urllib.request

import grpc

import api
import logins
import member
import polling
from case import ProcessesTest

LETS_IN = "not ready without a leader; clients get only status, member list and probes"
MemberListRequest = api.message("MemberListRequest")
WANTS_REASON = [("etcdd-wants-reason", "true")]
WATCH = api.WatchRequest(create_request={"key": b"k"})


def page(m, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://{m.endpoint}{path}", timeout=member.PATIENCE_SECONDS) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


class NoMajorityTest(ProcessesTest):

    def restart_alone(self, cluster):
        for m in cluster.members:
            m.kill()
        cluster.members[0].launch().wait_for_log(LETS_IN)
        return cluster.members[0], self.operator(cluster.members[0])

    def operator(self, m):
        """A client that asks for the cause of a refusal, as etcddutl does."""
        return self.enterContext(api.Client(m.endpoint, metadata=WANTS_REASON))

    def assert_no_leader(self, call, *args, **fields):
        self.assert_code(grpc.StatusCode.UNAVAILABLE, "no leader", call, *args, **fields)

    def test_it_tells_what_it_holds(self):
        cluster = self.started(3)
        revision = self.clients[cluster.members[0]].put(b"k", b"v").header.revision
        self.clients[cluster.members[0]].grant(600)  # its record has the put's commit index
        alone, client = self.restart_alone(cluster)
        status = client.status()
        self.assertEqual((status.leader, list(status.errors)), (0, ["etcdserver: no leader"]))
        self.assertEqual(status.header.revision, revision)
        self.assertEqual(len(client.MemberList(MemberListRequest(), timeout=20).members), 3)
        self.assertEqual(page(alone, "/livez"), (200, "ok\n"))
        code, text = page(alone, "/readyz")
        self.assertEqual(code, 503)
        self.assertIn("linearizable_read failed: etcdserver: no leader", text)
        self.assertEqual(page(alone, "/readyz/serializable_read")[0], 503)
        with self.assertRaises(ConnectionError):  # APISIX uses each endpoint that answers here
            page(alone, "/version")

        self.assert_no_leader(client.put, b"refused", b"v")
        self.assert_no_leader(client.get, b"k")
        self.assert_no_leader(client.get, b"k", serializable=True)
        self.assert_no_leader(client.MemberList, MemberListRequest(linearizable=True), timeout=20)
        self.assert_no_leader(next, client.Watch(iter([WATCH]), timeout=20))
        self.assertNotIn(alone.ready, alone.messages())

        cluster.members[1].start()
        alone.wait_for_log(alone.ready)
        self.assertEqual((client.value(b"k"), client.value(b"refused")), (b"v", None))
        self.assertEqual(page(alone, "/version")[0], 200)

    def test_grpc_clients_use_another_endpoint(self):
        alone, operator = self.restart_alone(self.started(3))
        other = self.member().start()
        channel = self.enterContext(grpc.insecure_channel(
            f"ipv4:{alone.endpoint},{other.endpoint}",
            [("grpc.lb_policy_name", "round_robin"), ("grpc.enable_http_proxy", 0)]))
        put = channel.unary_unary("/etcdserverpb.KV/Put", api.PutRequest.SerializeToString)
        status = channel.unary_unary("/etcdserverpb.Maintenance/Status")
        for metadata in [], [("hasleader", "true")]:
            self.until("both endpoints are in use", lambda: sum(
                b"no leader" in status(b"", timeout=20) for _ in range(2)) == 1)
            for _ in range(10):
                put(api.PutRequest(key=b"k"), timeout=20, metadata=metadata)
            self.assertEqual(operator.status().leader, 0)
            self.assertEqual(self.client(alone).status().leader, 0)
            self.assertEqual(page(alone, "/livez")[0], 200)
        self.assertEqual(self.client(other).get(b"k").kvs[0].version, 20)

    def test_the_login_for_a_keepalive_moves_from_a_cut_off_member(self):
        alone, *others = self.started(3).members
        client = self.client(alone)
        for m in others:
            m.kill()
        strict = [("hasleader", "true")]

        def refusal(metadata):
            with self.assertRaises(grpc.RpcError) as raised:
                client.Authenticate(api.message("AuthenticateRequest")(name="u"), timeout=2,
                                    metadata=metadata)
            return raised.exception.details()
        self.until("no leader", lambda: "no leader" in refusal(strict))
        go_client = [*strict, ("client-api-version", "3.7")]
        answers = []
        # One that returns three times within 10 s has no better endpoint.
        polling.until("no leader", lambda: answers.append(refusal(go_client)) or
                      "no leader" in answers[-1], pause_seconds=0.5)
        self.assertEqual(answers[0], "there is no connection available")

    def test_it_tells_only_those_who_may_know(self):
        cluster = self.started(3)
        logins.turn_on(self.clients[cluster.members[0]])
        logins.log_in(self.clients[cluster.members[0]], "root")
        alone, client = self.restart_alone(cluster)
        invalid = grpc.StatusCode.INVALID_ARGUMENT
        self.assert_code(invalid, "user name is empty", client.status)
        self.assert_code(invalid, "user name is empty", client.MemberList, MemberListRequest())
        self.assert_no_leader(logins.log_in, client, "root")
        self.assertEqual(alone.terminate(), 0)

    def test_a_member_that_joins_tells_no_empty_list(self):
        cluster = self.started(2, "--strict-reconfig-check=false")
        founder, other = cluster.members
        joiner = cluster.joiner()
        self.clients[founder].MemberAdd(
            api.message("MemberAddRequest")(peerURLs=[joiner.peer_url]), timeout=20)
        self.clients[founder].grant(600)  # its record has the addition's commit index
        other.kill()
        founder.kill()
        # With this timeout it does not campaign, and so sends the joiner nothing.
        founder.args += ["--election-timeout", "50000", "--initial-election-tick-advance=false"]
        founder.launch().wait_for_log("serving peer traffic")
        joiner.launch().wait_for_log(LETS_IN)
        self.assert_no_leader(self.operator(joiner).MemberList, MemberListRequest(), timeout=20)

    def test_clients_of_an_ordinary_start_wait(self):
        cluster = self.cluster(2, "--election-timeout", "3000")
        first, second = cluster.members
        second.launch().wait_for_log("starting etcd server")
        second.signal(signal.SIGSTOP)
        first.launch().wait_for_log("starting etcd server")
        put = self.client(first).Put.future(api.PutRequest(key=b"k"), member.PATIENCE_SECONDS)
        second.signal(signal.SIGCONT)
        self.assertEqual(put.result().header.revision, 2)


if __name__ == "__main__":
    unittest.main()
