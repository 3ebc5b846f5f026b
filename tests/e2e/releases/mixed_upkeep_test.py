"""Beside etcd and the previous release: they catch up from the log that a member keeps by default,
and the hashes of compactions of a large store are theirs.

Exit code 77: etcd cannot be built here (build_etcd.sh).
"""

import os

import api
import member
import mixed_case
import released
from chaos_case import STEADY_TICKS
from mixed_case import LONG_LOG_ENTRIES, MixedCase

_LARGE_KEYS = 200  # of 100 KB: more than a compaction hashes whole
_CHECK = ("--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms")


class MixedUpkeepTest(MixedCase):
    def filled(self, programs, *flags):
        """A cluster of these programs, whose first member leads. Only that one has the flags."""
        cluster = self.cluster(len(programs), *STEADY_TICKS, "--snapshot-count", "300")
        for m, program in zip(cluster.members, programs):
            m.program = program
        first = cluster.members[0]
        first.args += flags
        cluster.start()
        self.clients = {m: self.client(m, timeout_seconds=20) for m in cluster.members}
        move = api.message("MoveLeaderRequest")(
            targetID=self.clients[first].status().header.member_id)
        self.until("the first member leads", lambda: self.leader_of(cluster) is first or not (
            self.clients[self.leader_of(cluster)].MoveLeader(move, timeout=20)))
        for key in range(_LARGE_KEYS):
            self.clients[first].put(b"large%d" % key, os.urandom(100_000))
        return cluster

    def gets_a_snapshot(self, program, *flags):
        """Whether it does after it has missed more entries than are kept by count."""
        ours = member.etcdd_binary()
        cluster = self.filled([ours, ours, program], *flags)
        leader, _, away = cluster.members
        self.compare(cluster.members)
        away.kill()
        client = self.clients[leader]
        for _ in range(0, LONG_LOG_ENTRIES + 1000, 200):
            request = api.PutRequest(key=b"small", value=b"v")
            for put in [client.Put.future(request) for _ in range(200)]:
                put.result(60)
        snapshots = leader.messages().count("saved snapshot")
        self.until("one more snapshot", lambda: client.put(b"small", b"v") and (
            leader.messages().count("saved snapshot") > snapshots + 1), seconds=120)
        away.start()
        self.clients[away] = self.client(away)
        self.until("its answer", lambda: self.clients[away].get(b"small"))
        self.compare(cluster.members)
        for m in cluster.members:
            m.kill()
        return "applied snapshot" in away.messages()

    def test_every_release_catches_up_from_the_log(self):
        for program in member.etcdd_binary(), mixed_case.program(self.release), released.program():
            with self.subTest(program):
                self.assertFalse(self.gets_a_snapshot(program))

    def test_a_given_count_is_all_that_stays(self):
        self.assertTrue(
            self.gets_a_snapshot(member.etcdd_binary(), "--snapshot-catchup-entries", "5000"))

    def test_a_leader_that_checks_compactions_gets_their_hashes(self):
        for program in mixed_case.program(self.release), released.program(), member.etcdd_binary():
            with self.subTest(program):
                self.check_compactions(self.filled([program, member.etcdd_binary()], *_CHECK))

    def check_compactions(self, cluster):
        leader, follower = cluster.members
        client = self.clients[leader]
        for turn in range(3):
            for key in (0, 1, 1, 3, 50, 51, 50, 199):
                client.put(b"large%d" % key, os.urandom(1000))
            client.delete(b"large%d" % (100 + turn))
            revision = client.put(b"large%d" % (100 + turn), b"again").header.revision
            client.put(b"large1", b"behind the compaction")
            client.compact(revision)
            self.until("a check", lambda revision=revision: any(
                line["msg"] == "successfully checked hash on whole cluster"
                and line["revision"] == revision for line in leader.log()))
            self.assertEqual(self.hash_at(follower, revision), self.hash_at(leader, revision))
        for m in cluster.members:
            m.kill()


if __name__ == "__main__":
    mixed_case.main(MixedUpkeepTest)
