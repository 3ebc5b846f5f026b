"""What the tests of changes of leader share: three members, and writes that are counted."""

import api
from case import ProcessesTest
from counted_writes import CountedWrites


class LeaderCase(ProcessesTest):

    def start(self, *flags, **options):
        self.members = self.started(3, *flags, **options).members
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
        self.assertEqual(self.writes.versions(self.clients[self.others[-1]]),
                         [1] * len(self.writes.seconds))

    def move_to(self, target):
        self.clients[self.leader_among(self.members)].MoveLeader(
            api.message("MoveLeaderRequest")(targetID=self.id_of(target)), timeout=30)
        self.leader = target
        self.others = [m for m in self.members if m is not target]

    def move_round(self, times):
        for _ in range(times):
            self.move_to(self.members[self.members.index(self.leader) - 1])
            self.await_writes()
