"""The previous release continues a directory that the program under test has left, and
the program continues that release's. The member is alone, so no peer can repair what it
cannot read."""

import itertools
import pathlib
import unittest

import api
import member
import released
import sample
from backup_case import live_through
from usage_case import UsageCase

# Only the tables of a received snapshot have properties with this name.
_RECEIVED = b"external_sst_file."


class RollbackTest(UsageCase):

    def test_back_and_forth(self):
        old = released.program()
        self.seeds = itertools.count()
        m = self.alone_with_a_snapshot()
        for leave in self.received, self.compacted, self.killed, self.recovered:
            state = leave(m)
            self.resume(m, old, state, f"the older release, {leave.__name__}")
            self.write(m)
            state = self.stopped(m)
            self.resume(m, member.etcdd_binary(), state, f"upgraded again, {leave.__name__}")

    def alone_with_a_snapshot(self):
        cluster = self.started(1, *sample.FLAGS, "--strict-reconfig-check=false")
        first = cluster.members[0]
        # At a feature level above 0, a received table replaces a record of the empty database.
        self.set_quota(first, "/limited/", "--keys", "10", "--yes")
        self.write(first)
        self.truncate_log(first)
        m = cluster.joiner()
        self.clients[first].MemberAdd(api.message("MemberAddRequest")(peerURLs=[m.peer_url]))
        self.clients[m] = self.client(m.start())
        m.wait_for_log("applied snapshot")
        removal = api.message("MemberRemoveRequest")(
            ID=self.clients[first].status().header.member_id)
        self.until("the removal", lambda: self.clients[m].MemberRemove(removal, timeout=10))
        cluster.forget(first)
        self.leader_among([m])
        return m

    def write(self, m):
        sample.fill(self.clients[m], rounds=2)
        live_through(self.clients[m], next(self.seeds), steps=40)

    def state(self, m):
        return {**self.facts(m), "level": self.level(m)}

    def resume(self, m, program, state, situation):
        m.program = program
        self.assertTrue(self.state(m.start()) == state, f"the data differs: {situation}")

    def files(self, m, suffix):
        return list(pathlib.Path(m.backend_dir()).parent.glob(f"etcdd.db*/*{suffix}"))

    # Each of the following ends the running member, and returns the state that it has left.

    def stopped(self, m):
        state = self.state(m)
        self.assertEqual((m.terminate(), m.errors()), (0, []))
        return state

    def received(self, m):
        state = self.stopped(m)
        self.assertGreater(state["level"], 0)
        self.assertTrue(any(_RECEIVED in table.read_bytes() for table in self.files(m, ".sst")))
        return state

    def compacted(self, m):
        self.write(m)
        self.clients[m].Defragment(api.message("DefragmentRequest")(),
                                   timeout=member.PATIENCE_SECONDS)
        state = self.stopped(m)
        self.assertTrue(self.files(m, ".blob"))
        return state

    def killed(self, m):
        self.write(m)
        state = self.state(m)
        m.kill()
        return state

    def recovered(self, m):
        self.resume(m, m.program, self.killed(m), "after the kill")
        return self.stopped(m)


if __name__ == "__main__":
    unittest.main()
