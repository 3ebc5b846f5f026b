"""Writes through real members while the leader moves, stops, is removed or is killed."""

import signal
import unittest

import api
from case import ProcessesTest
from counted_writes import CountedWrites

REQUIRE_LEADER = [("hasleader", "true")]
GONE = "is gone at term"


class LeaderChangeTest(ProcessesTest):

    def start(self, *flags):
        self.members = self.started(3, *flags).members
        self.leader = self.leader_among(self.members)
        self.others = [m for m in self.members if m is not self.leader]

    def id_of(self, one):
        return self.clients[one].status().header.member_id

    def write_through(self, members, metadata=None):
        self.writes = CountedWrites([self.clients[m] for m in members] * 3, 1000, metadata)
        self.addCleanup(self.writes.stop)
        self.await_writes()

    def await_writes(self):
        before = len(self.writes.seconds)
        self.until("writes", lambda: len(self.writes.seconds) > before + 30)

    def expect_each_write_once(self):
        self.await_writes()
        self.writes.stop()
        self.assertEqual(self.writes.failures, [])
        self.assertEqual(self.writes.versions(self.clients[self.others[0]]),
                         [1] * len(self.writes.seconds))

    def test_moves_fail_no_write(self):
        self.start()
        self.write_through(self.members, REQUIRE_LEADER)
        for _ in range(10):
            leader = self.leader_among(self.members)
            target = self.members[self.members.index(leader) - 1]
            self.clients[leader].MoveLeader(
                api.message("MoveLeaderRequest")(targetID=self.id_of(target)), timeout=30)
            self.await_writes()
        self.expect_each_write_once()

    def test_a_stop_of_the_leader_fails_no_write(self):
        self.start()
        self.write_through(self.others, REQUIRE_LEADER)
        self.assertEqual(self.leader.terminate(), 0)
        self.expect_each_write_once()

    def test_the_removal_of_the_leader_fails_no_write(self):
        self.start("--strict-reconfig-check=false")
        self.write_through(self.others, REQUIRE_LEADER)
        self.clients[self.leader].MemberRemove(
            api.message("MemberRemoveRequest")(ID=self.id_of(self.leader)), timeout=30)
        self.assertIn("leadership transfer finished", self.leader.messages())
        self.assertEqual(self.leader.wait(), 0)
        self.expect_each_write_once()

    def test_a_killed_leader_is_replaced_at_once_and_no_write_fails(self):
        self.start()
        self.write_through(self.others)
        self.leader.kill()
        self.expect_each_write_once()
        for other in self.others:
            self.assertIn(GONE, other.log_text())

    def test_a_silent_leader_is_not_taken_for_gone_and_no_write_fails(self):
        self.start()
        self.write_through(self.others)
        self.leader.signal(signal.SIGSTOP)
        self.expect_each_write_once()
        for other in self.others:
            self.assertNotIn(GONE, other.log_text())


if __name__ == "__main__":
    unittest.main()
