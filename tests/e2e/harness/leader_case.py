"""What the tests of changes of leader share: three members, and writes that are checked."""

import api
from case import ProcessesTest
from checked_writer import CheckedWriter


class LeaderCase(ProcessesTest):

    def start(self, *flags, **options):
        self.members = self.started(3, *flags, **options).members
        self.leader = self.leader_among(self.members)
        self.others = [m for m in self.members if m is not self.leader]

    def id_of(self, one):
        return self.clients[one].status().header.member_id

    def write_through(self, members, metadata=None):
        clients = [self.client(m, timeout_seconds=30, metadata=metadata) for m in members]
        self.writer = self.enterContext(CheckedWriter.through(clients * 3, 1000))
        self.await_writes()

    def await_writes(self):
        self.writer.wait_for(31)

    def expect_each_write_once(self):
        self.await_writes()
        self.writer.stop()
        self.writer.check_no_failure()
        self.writer.check(self.clients[self.others[-1]])

    def move_to(self, target):
        self.clients[self.leader_among(self.members)].MoveLeader(
            api.message("MoveLeaderRequest")(targetID=self.id_of(target)), timeout=30)
        self.leader = target
        self.others = [m for m in self.members if m is not target]

    def move_round(self, times):
        for _ in range(times):
            self.move_to(self.members[self.members.index(self.leader) - 1])
            self.await_writes()
