"""A member with damaged files heals itself: three members under load, and again and again a file of
one of them is damaged. Nothing acknowledged is lost, and all hold the same again without a hand.

The long form is `--rounds 50 --seed S` for many seeds: rounds get slower as the data grows.
"""

import argparse
import collections
import glob
import os
import random
import sys
import time

import grpc

import api
import case
import damaged_files
import seeds
import wal_file
from checked_writer import CheckedWriter
from http_pages import fetch

_TICKS = ("--heartbeat-interval", "50", "--election-timeout", "500")
_FLAGS = (*_TICKS, "--snapshot-count", "300", "--snapshot-catchup-entries", "100")
_WAITS_TO_JOIN = "the other members cannot add this member again now; trying again"
_WRITERS = 4
_PUTS_PER_SECOND = 40
_HURRIED_PUTS_PER_SECOND = 600
_LARGE = 5000  # goes to a blob file
_COMPACT_EVERY = 5  # rounds


def value_of(number):
    """What is written under a number's key: to be recognised, and of different lengths."""
    text = b"%d." % (number * 7919)
    return text * (_LARGE // len(text) if number % 10 == 0 else 20)


def key_of(number):
    return b"n%09d" % number


class HealingTest(case.ProcessesTest):
    rounds = len(damaged_files.PARTS)
    seed = None

    def setUp(self):
        self.seed = self.seed or seeds.choose()
        self.rng = random.Random(self.seed)
        self.outcomes = collections.Counter()
        self.parts = []  # to be damaged next
        self.took = {}  # seconds until all was well again
        self.cluster_ = self.started(3, *_FLAGS)
        self.copies = {}
        for m in self.cluster_.members:
            directory = os.path.join(m.data_dir, "member")
            self.copies[m] = damaged_files.Copies(directory, os.path.join(m.scratch, "copies"))
        self.writer = self.enterContext(CheckedWriter(
            [self.cluster_.members] * _WRITERS, _PUTS_PER_SECOND,
            pair=lambda number: (key_of(number), value_of(number))))
        self.await_writes(700)
        for m in self.cluster_.members:
            self.until("a snapshot", lambda m=m: {"saved snapshot", "applied snapshot"}
                       & set(m.messages()))

    def await_writes(self, count):
        self.writer.per_second = _HURRIED_PUTS_PER_SECOND
        self.writer.wait_for(count)
        self.writer.per_second = _PUTS_PER_SECOND

    def renew(self, m):
        self.clients[m].close()
        self.clients[m] = self.client(m, timeout_seconds=10)

    def damage_some_file(self, m):
        """Damages one file of a member that does not run; the parts take turns."""
        directory = os.path.join(m.data_dir, "member")
        while True:
            if not self.parts:
                self.parts = sorted(damaged_files.PARTS)
                self.rng.shuffle(self.parts)
            part = self.parts.pop()
            paths = damaged_files.files_of(directory).get(part)
            if not paths:
                continue
            kind = self.rng.choice(damaged_files.KINDS)
            if (part, kind) == ("version", damaged_files.FLIP):
                kind = damaged_files.CUT  # one bit can name a newer format, which is refused
            if (part, kind, len(paths)) == ("wal", damaged_files.REMOVE, 1):
                kind = damaged_files.CUT  # without any segment the disk may not be mounted
            done = damaged_files.damage(directory, kind, self.rng.choice(paths), self.rng,
                                        self.copies[m])
            if done:
                return part, kind, done

    def same_hashes_under_load(self):
        """All members hold the same as of a revision that all have."""
        revision = self.until("a revision", lambda: self.clients[self.rng.choice(
            self.cluster_.members)].get(b"n").header.revision)

        def comparable():
            replies = [self.clients[m].hash_kv(revision) for m in self.cluster_.members]
            return len({reply.compact_revision for reply in replies}) == 1 and replies
        replies = self.until("hashes after the same compaction", comparable)
        self.assertEqual(len({reply.hash for reply in replies}), 1, replies)

    def outcome(self, m):
        """What the member did about it, from its log."""
        told = "\n".join(m.messages())
        for text, name in (("joins it again", "joined again"),
                           ("replaced by the state of another", "took an image"),
                           ("rebuilt from the log", "rebuilt from the log"),
                           ("applying snapshot", "was sent a snapshot")):
            if text in told:
                return name
        return "went on"

    def round(self, number):
        m = self.rng.choice(self.cluster_.members)
        if self.rng.random() < 0.5:
            m.kill()
        else:
            m.terminate()
        part, kind, done = self.damage_some_file(m)
        begin = time.monotonic()
        try:
            m.launch()
            m.wait_for_log(m.ready)
            self.renew(m)
            self.await_writes(50)
            self.same_hashes_under_load()
            self.until("a vote for all", lambda: not any(
                self.clients[one].status().isLearner for one in self.cluster_.members))
        except BaseException:
            print(f"seed {self.seed}, round {number}: {m.name}, {done}", file=sys.stderr)
            for one in self.cluster_.members:
                lines = [line for line in one.log_text().splitlines()
                         if one is m or '"level":"info"' not in line]
                print(f"--- {one.name}", *lines[-60:], sep="\n", file=sys.stderr)
            raise
        outcome = self.outcome(m)
        if outcome == "joined again":
            self.copies[m].take()  # it has a new ID, and refuses the log of another member
        self.outcomes[part, kind, outcome] += 1
        self.took.setdefault(outcome, []).append(time.monotonic() - begin)
        if number % _COMPACT_EVERY == 0:
            client = self.clients[self.rng.choice(self.cluster_.members)]
            client.compact(client.get(b"n").header.revision - 100)
            self.copies[self.rng.choice(self.cluster_.members)].take()

    def test_damaged_while_stopped(self):
        begin = time.monotonic()
        for one in self.copies.values():
            one.take()
        for number in range(1, self.rounds + 1):
            self.round(number)
            if number % 50 == 0:
                print(f"{number} rounds, {time.monotonic() - begin:.0f} s, "
                      f"{self.writer.count()} writes", flush=True)
        self.writer.stop()
        self.same_hashes(self.cluster_.members)
        for m in self.cluster_.members:
            self.writer.check(self.clients[m], serializable=True)
        for (part, kind, outcome), count in sorted(self.outcomes.items()):
            print(f"{count:4} {part:8} {kind}: {outcome}")
        for outcome, seconds in sorted(self.took.items()):
            print(f"{outcome}: {sum(seconds) / len(seconds):.1f} s, {max(seconds):.1f} s at most")
        print(f"seed {self.seed}: {self.rounds} places, {self.writer.count()} "
              f"acknowledged writes, none lost, {time.monotonic() - begin:.0f} s", flush=True)

    def test_snapshots_damaged_too(self):
        """Only the flags still say who the others are."""
        m = self.cluster_.members[0]
        m.kill()
        directory = os.path.join(m.data_dir, "member")
        files = damaged_files.files_of(directory)
        for path in files["snap"] + files["sst"]:
            damaged_files.damage(directory, damaged_files.CUT, path, self.rng, None)
        m.start()
        self.renew(m)
        self.assertEqual(self.outcome(m), "took an image")
        self.same_hashes_under_load()

    def test_a_learner_with_a_damaged_log_stays_a_learner(self):
        voter = self.clients[self.cluster_.members[0]]
        m = self.cluster_.joiner()
        self.until("member add", lambda: voter.MemberAdd(api.message("MemberAddRequest")(
            peerURLs=[m.peer_url], isLearner=True), timeout=20))
        self.assertEqual(m.start().terminate(), 0)
        os.truncate(m.wal_segments()[0], 200)
        m.start()
        self.assertEqual(self.outcome(m), "joined again")
        note = os.path.join(m.data_dir, "member", "etcdd.damaged")
        self.until("the end of the repair", lambda: not os.path.exists(note))
        self.assertTrue(self.client(m).status().isLearner)

    def test_damaged_while_running(self):
        """Twice the one that leads: it gives its place away. The damage is found when the place is
        read, and the process stays."""
        for _ in range(2):
            m = self.leader_of(self.cluster_)
            directory = os.path.join(m.data_dir, "member")
            tables = [os.path.join(directory, path)
                      for path in damaged_files.files_of(directory)["sst"]]
            for path in tables:
                with open(path, "r+b") as file:  # the first block of each
                    file.seek(self.rng.randrange(10, 100))
                    file.write(b"damaged")
            with self.assertRaises(grpc.RpcError):
                while True:
                    self.clients[m].hash_kv()
            m.wait_for_log("transferring leadership before the storage is repaired")
            m.wait_for_log("received the state of another member; the damaged storage is removed")
            self.until("it serves", lambda: m.messages().count(m.ready) == 2)
            self.renew(m)
            self.same_hashes_under_load()
            self.await_writes(50)
            self.assertIn('etcdd_healed_total{part="storage"} 1', fetch(m.port, "/metrics")[2])
        self.writer.stop()
        self.same_hashes(self.cluster_.members)
        for m in self.cluster_.members:
            self.writer.check(self.clients[m], serializable=True)


class WithoutSnapshotsTest(case.ProcessesTest):
    """Young clusters: all that a killed member has is in its log."""

    def fill(self, m, count=200):
        for number in range(count):
            self.until("a put", lambda n=number: self.clients[m].put(key_of(n), value_of(n)))

    def assert_all_there(self, members, count=200):
        self.same_hashes(members)
        self.assertEqual(self.clients[members[0]].get(b"n", range_end=b"o").count, count)

    def zero_a_block(self, m):
        path = m.wal_segments()[-1]
        wal_file.overwrite(path, damaged_files.data_end(path) // 2 // 4096 * 4096, bytes(4096))

    def test_a_member_with_a_hole_in_its_log_elects_no_leader_that_is_behind(self):
        damaged, whole, behind = members = self.started(3, *_TICKS).members
        behind.terminate()
        self.fill(whole)
        damaged.kill()
        whole.kill()
        self.zero_a_block(damaged)
        behind.launch()
        damaged.launch().wait_for_log(_WAITS_TO_JOIN)
        whole.launch()
        for m in members:
            m.wait_for_log(m.ready)
        self.assert_all_there(members)

    def test_an_emptied_log(self):
        members = self.started(3, *_TICKS).members
        self.fill(members[1])
        members[0].kill()
        os.truncate(members[0].wal_segments()[0], 0)
        members[0].start()
        self.assert_all_there(members)

    def test_a_member_whose_flags_name_the_peer_url_of_another(self):
        """As the flag's default does on a machine with several members."""
        damaged, other, _ = members = self.started(3, *_TICKS).members
        self.fill(other)
        other_id = self.clients[other].status().header.member_id
        damaged.kill()
        self.zero_a_block(damaged)
        damaged.args += ["--initial-advertise-peer-urls", other.peer_url,
                         "--initial-cluster", f"{damaged.name}={other.peer_url}"]
        damaged.start()
        self.assert_all_there(members)
        self.assertEqual(self.clients[other].status().header.member_id, other_id)

    def test_all_logs_are_away_for_one_start(self):
        cluster = self.started(3, *_TICKS)
        self.fill(cluster.members[0])
        for m in cluster.members:
            m.kill()
            os.rename(m.wal_dir(), m.wal_dir() + ".away")
        for m in cluster.members:
            self.assertEqual(m.run_to_end(), 1)
            os.rename(m.wal_dir() + ".away", m.wal_dir())
        self.assert_all_there(cluster.start().members)

    def test_the_first_member_of_a_cluster_that_has_grown(self):
        cluster = self.started(1, *_TICKS, "--strict-reconfig-check=false")
        first = cluster.members[0]
        for m in (cluster.joiner() for _ in range(2)):
            self.until("member add", lambda m=m: self.clients[first].MemberAdd(
                api.message("MemberAddRequest")(peerURLs=[m.peer_url]), timeout=20))
            self.clients[m] = self.client(m.start())
        self.fill(first)
        first.kill()
        self.zero_a_block(first)
        first.start()
        self.assert_all_there(cluster.members)

    def test_a_member_that_was_forced_to_be_alone_does_not_wait_for_the_former_others(self):
        m, *others = self.started(3, *_TICKS, "--snapshot-count", "50").members
        for one in (m, *others):
            one.kill()
        m.args.append("--force-new-cluster")
        m.start().terminate()
        m.args.pop()
        self.fill(m.start())
        m.terminate()
        for path in glob.glob(os.path.join(m.backend_dir(), "*.sst")):
            os.truncate(path, 10)
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("etcddutl salvage", m.log()[-1]["error"])
        self.zero_a_block(m)
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("etcddutl salvage", m.log()[-1]["error"])


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=HealingTest.rounds)
    parser.add_argument("--seed", type=int)
    args, rest = parser.parse_known_args()
    HealingTest.rounds, HealingTest.seed = args.rounds, args.seed
    case.unittest.main(argv=[sys.argv[0], *rest])
