"""A member that starts without a majority tells what it holds, and refuses the rest (SRV-002)."""

import signal
import unittest
import urllib.error
import urllib.request

import grpc

import api
import logins
import member
from case import ProcessesTest

LETS_IN = "not ready without a leader; clients get only status, member list and probes"
MemberListRequest = api.message("MemberListRequest")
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
        return cluster.members[0], self.client(cluster.members[0])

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

        self.assert_no_leader(client.put, b"refused", b"v")
        self.assert_no_leader(client.get, b"k")
        self.assert_no_leader(client.get, b"k", serializable=True)
        self.assert_no_leader(client.MemberList, MemberListRequest(linearizable=True), timeout=20)
        self.assert_no_leader(next, client.Watch(iter([WATCH]), timeout=20))
        self.assertNotIn(alone.ready, alone.messages())

        cluster.members[1].start()
        alone.wait_for_log(alone.ready)
        self.assertEqual((client.value(b"k"), client.value(b"refused")), (b"v", None))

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
        self.assert_no_leader(self.client(joiner).MemberList, MemberListRequest(), timeout=20)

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
