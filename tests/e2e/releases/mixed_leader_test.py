"""Changes of leader beside a member of etcd. Writes through etcdd are proposed again, and etcd must
not let their first attempt in as well."""

import unittest

import api
import mixed_case
from leader_case import LeaderCase


class MixedLeaderTest(LeaderCase):

    def renew_through(self, follower):
        """etcd takes no batch of keepalives."""
        client = self.clients[follower]
        expected = [(client.grant(600).ID, 600), (7, 0)] * 300
        replies = client.LeaseKeepAlive(
            (api.LeaseKeepAliveRequest(ID=lease) for lease, _ in expected), timeout=60)
        self.assertEqual([(reply.ID, reply.TTL) for reply in replies], expected)

    def test_beside_etcd(self):
        program = mixed_case.program(mixed_case.MixedCase.release)
        self.start(places=[{"program": program}, {}, {}])
        other, *ours = self.members
        self.write_through(ours)
        self.move_round(9)
        self.move_to(other)
        self.renew_through(ours[0])
        self.await_writes()
        other.kill()
        self.await_writes()
        other.start()
        self.expect_each_write_once()
        # etcd knows no failover, and its vote is needed.
        self.write_through(ours[1:])
        self.move_to(ours[0])
        self.await_writes()
        ours[0].kill()
        self.expect_each_write_once()

    def test_the_leader_is_removed_and_etcd_takes_over(self):
        etcd = {"program": mixed_case.program(mixed_case.MixedCase.release)}
        self.start("--strict-reconfig-check=false", places=[{}, etcd, etcd])
        self.move_to(self.members[0])
        self.write_through(self.members)
        self.clients[self.leader].MemberRemove(
            api.message("MemberRemoveRequest")(ID=self.id_of(self.leader)), timeout=30)
        self.assertEqual(self.leader.wait(), 0)


if __name__ == "__main__":
    unittest.main()
