"""Members of a cluster of three are killed under load, while they take snapshots, compact, and send
or install images. Every acknowledged write is there once (accounts.py), and the hashes are equal.

  cluster_kill_test.py [--kills N] [--seed S]
"""

import argparse
import collections
import random
import sys
import time
import unittest

import accounts
import api
import case
from chaos_case import TICKS

_FLAGS = (*TICKS, "--snapshot-count", "20", "--snapshot-catchup-entries", "5")
_COUNTED = ("saved snapshot", "finished scheduled compaction", "applying snapshot",
            "applied snapshot")


class ClusterKillTest(case.ProcessesTest):
    options = None

    def kill(self, m):
        self.assertTrue(m.alive(), m.log_text()[-4000:])
        m.kill()
        messages = m.messages()
        self.assertEqual([text for text in messages if "damaged" in text], [], m.log_text())
        self.seen.update(["kills", *(text for text in messages if text in _COUNTED)])

    def round(self, cluster):
        """A follower falls behind the log. While it catches up, one, two or all members die."""
        leader = self.leader_of(cluster)
        behind = self.rng.choice([m for m in cluster.members if m is not leader])
        endpoints = [m.endpoint for m in cluster.members if m is not behind]
        load = accounts.Load(endpoints, self.slots)
        try:
            self.kill(behind)
            # The clients end at their first error, which an election may cause.
            self.until("writes", lambda: load.acknowledged > 80 or
                       not any(thread.is_alive() for thread in load.threads))
            behind.launch()
            compaction = self.clients[leader].Compact.future(
                api.CompactionRequest(revision=self.history.last()), timeout=10)
            self.until("it catches up", lambda: {"applying snapshot", behind.ready} &
                       set(behind.messages()))
            victims = self.rng.sample(cluster.members, self.rng.randint(1, 3))
            for m in victims:
                self.kill(m)
                time.sleep(self.rng.random() * 0.02)
            compaction.cancel()
        finally:
            load.leave(endpoints)
            load.join()
        for m in victims:
            m.launch()

    def check(self, cluster):
        for m in cluster.members:
            m.wait_for_log(m.ready)
            self.clients[m].close()
            self.clients[m] = self.client(m, timeout_seconds=10)
            # Requests that clients left behind are decided before this one, which changes nothing.
            self.until("an answer", lambda m=m: self.clients[m].delete(b"nothing"))
        self.same_hashes(cluster.members)
        accounts.check_round(self.clients[self.rng.choice(cluster.members)], self.history,
                             self.slots, serializable=True)

    def test_kills(self):
        print(f"seed {self.options.seed}", flush=True)
        self.rng = random.Random(self.options.seed)
        self.slots = accounts.new_slots(self.rng)
        self.history = accounts.History()
        self.seen = collections.Counter()
        cluster = self.started(3, *_FLAGS)
        while self.seen["kills"] < self.options.kills or set(_COUNTED) - set(self.seen):
            self.assertLess(self.seen["kills"], self.options.kills + 100, self.seen)
            self.round(cluster)
            self.check(cluster)
        print(f"revision {self.history.last()}, {dict(self.seen)}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 20))
    ClusterKillTest.options, rest = parser.parse_known_args()
    unittest.main(argv=[sys.argv[0], *rest])
