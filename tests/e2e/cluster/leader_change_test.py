"""Writes through real members while the leader moves, stops, is removed or is killed."""

import signal
import unittest

import api
from leader_case import LeaderCase

REQUIRE_LEADER = [("hasleader", "true")]
GONE = "is gone at term"


class LeaderChangeTest(LeaderCase):

    def test_moves_fail_no_write(self):
        self.start()
        self.write_through(self.members, REQUIRE_LEADER)
        self.move_round(10)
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
        self.write_through(self.others, REQUIRE_LEADER)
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
