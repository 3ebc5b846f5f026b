"""Leases of real processes across changes of leader. Times are judged in tests/sim."""

import http.client
import json
import signal
import unittest

import api
import case

_TTL = 600


class LeaseTest(case.ProcessesTest):

    def left(self, through, lease):
        request = api.LeaseTimeToLiveRequest(ID=lease)
        return self.clients[through].LeaseTimeToLive(request, timeout=30).TTL

    def test_each_planned_handover_carries_the_remaining_time(self):
        members = self.started(3).members
        first = self.leader_among(members)
        second, third = (m for m in members if m is not first)
        lease = self.clients[first].grant(_TTL).ID
        self.until("the lease has aged", lambda: self.left(first, lease) <= _TTL - 3)
        target = self.clients[second].status().header.member_id
        self.clients[first].MoveLeader(api.message("MoveLeaderRequest")(targetID=target),
                                       timeout=30)
        self.assertLessEqual(self.left(third, lease), _TTL - 3)
        self.assertEqual(second.terminate(), 0)
        self.assertLessEqual(self.left(third, lease), _TTL - 3)

    def test_renewals_leave_a_paused_leader_in_order(self):
        members = self.started(3).members
        leader = self.leader_among(members)
        client = self.clients[next(m for m in members if m is not leader)]
        leases = [client.grant(_TTL).ID for _ in range(100)]
        leader.signal(signal.SIGSTOP)
        replies = client.LeaseKeepAlive(
            (api.LeaseKeepAliveRequest(ID=lease) for lease in leases), timeout=60)
        self.assertEqual([(reply.ID, reply.TTL) for reply in replies],
                         [(lease, _TTL) for lease in leases])

    def test_the_gateway_of_a_follower_answers_many_keepalives_in_order(self):
        members = self.started(3).members
        leader = self.leader_among(members)
        follower = next(m for m in members if m is not leader)
        self.clients[leader].grant(_TTL, 7)
        leases = [str(1 + number % 10) for number in range(30_000)]
        connection = http.client.HTTPConnection(follower.endpoint, timeout=60)
        self.addCleanup(connection.close)
        connection.request("POST", "/v3/lease/keepalive",
                           "".join(json.dumps({"ID": lease}) for lease in leases))
        replies = [json.loads(line)["result"] for line in connection.getresponse()]
        self.assertTrue([(reply["ID"], "TTL" in reply) for reply in replies]
                        == [(lease, lease == "7") for lease in leases])

    def test_times_that_are_malformed_or_of_another_cluster_are_refused(self):
        only, = self.started(1).members
        for body, status in ((b"", 400), (bytes(25), 400), (bytes(32) + b"\xff" * 8, 400),
                             (bytes(40), 412)):
            connection = http.client.HTTPConnection(only.host, only.peer_port, timeout=30)
            self.addCleanup(connection.close)
            connection.request("POST", "/etcdd/lease-times", body)
            self.assertEqual(connection.getresponse().status, status, body)


if __name__ == "__main__":
    unittest.main()
