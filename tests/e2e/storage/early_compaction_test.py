"""Early compaction protects the memory for keys, and knows the age of history after a restart."""

import os
import pathlib
import shutil
import unittest

import grpc

import api
import case
import wal_file
from doctor_case import utl

QUOTA = 8 << 20
VALUE_BYTES = 100_000
LITTLE_MEMORY = f"--memory-limit-bytes={128 << 20}"
LONG_NAME = b"k" * 100_000
# So many long names take about 80 % of what LITTLE_MEMORY accepts for keys.
MANY_LONG_NAMES = 260
HOUR_MS = 3_600_000
RETENTION_MS = 120_000
FOR_QUOTA = "compacting early, because history fills the quota of a member"
FOR_MEMORY = "compacting early, because history fills a member's memory for keys"


class AgesFile:
    """A member's etcdd.ages. No test can wait for an hour, so it adds that time to the ages."""

    def __init__(self, m):
        self.path = pathlib.Path(m.data_dir, "member/snap/etcdd.ages")

    def read(self):
        """Returns the ids, and the samples as [age in ms, revision, bytes, bytes in memory]."""
        try:
            text = self.path.read_text("ascii")
        except FileNotFoundError:  # a member may remove it at any moment
            return None, []
        ids, *lines = text.split(" ", 1)[1].splitlines()
        return ids, [[int(word) for word in line.split()] for line in lines]

    def age_of(self, revision):
        return next((age for age, recorded, *_ in self.read()[1] if recorded >= revision), None)

    def add_an_hour(self):
        ids, samples = self.read()
        lines = [" ".join(map(str, [age + HOUR_MS, *rest])) for age, *rest in samples]
        text = "\n".join([ids, *lines, ""])
        self.path.write_text(f"{wal_file.crc32c(text.encode()):08x} {text}", "ascii")


class RestartTest(case.ProcessesTest):
    """A member with an hour of history that nearly fills its quota."""

    def setUp(self):
        self.m = self.member("--unsafe-no-fsync", "--auto-compaction-min-retention=1s")
        self.ages = AgesFile(self.m)
        self.kv = self.client(self.m.start())
        self.revision = self.rewrite(QUOTA * 8 // 10 // VALUE_BYTES)

    def rewrite(self, puts):
        for _ in range(puts):
            revision = self.kv.put(b"k", os.urandom(VALUE_BYTES)).header.revision
        self.until("a sample", lambda: self.ages.age_of(revision) is not None)
        return revision

    def kill_for_an_hour(self):
        self.m.kill()
        self.ages.add_an_hour()

    def start(self, *args):
        self.m.args = [f"--quota-backend-bytes={QUOTA}",
                       f"--auto-compaction-min-retention={RETENTION_MS}ms", *args]
        self.m.start()

    def assert_history_counts_as_new(self):
        self.until("new ages", lambda: max(
            (age for age, *_ in self.ages.read()[1]), default=HOUR_MS) < RETENTION_MS)

    def test_it_goes_on_after_a_kill(self):
        self.kill_for_an_hour()
        self.start()
        self.assertRegex(self.m.wait_for_log(FOR_QUOTA)["retained-history"], "^1h")

    def test_it_goes_on_while_the_ages_cannot_be_written(self):
        self.kill_for_an_hour()
        draft = self.ages.path.with_suffix(".ages.tmp")
        draft.unlink(missing_ok=True)
        draft.mkdir()
        self.start()
        self.m.wait_for_log(FOR_QUOTA)
        self.until("a warning", lambda: "failed to record the age" in self.m.log_text())
        draft.rmdir()
        self.rewrite(1)
        self.assertEqual(self.m.log_text().count("failed to record the age"), 1)

    def test_a_forced_cluster_has_another_history(self):
        self.kill_for_an_hour()
        self.start("--force-new-cluster")
        self.assert_history_counts_as_new()

    def test_a_corrupt_file_counts_as_none(self):
        self.kill_for_an_hour()
        self.ages.path.write_bytes(b"0" + self.ages.path.read_bytes())
        self.start()
        self.assert_history_counts_as_new()

    def test_ages_do_not_count_for_an_earlier_copy_of_the_data(self):
        self.m.terminate()
        copy = shutil.copytree(self.m.data_dir, os.path.join(self.m.scratch, "copy"))
        self.m.start()
        self.rewrite(1)
        self.kill_for_an_hour()
        later = self.ages.path.read_bytes()
        shutil.rmtree(self.m.data_dir)
        os.rename(copy, self.m.data_dir)
        self.ages.path.write_bytes(later)
        self.start()
        self.assert_history_counts_as_new()


class MemoryTest(case.ProcessesTest):

    def test_the_leader_compacts_for_a_follower_with_less_memory(self):
        cluster = self.cluster(2, "--unsafe-no-fsync")
        small, leader = cluster.members
        small.args.append(LITTLE_MEMORY)
        leader.args.append("--auto-compaction-min-retention=1s")
        self.clients = {m: self.client(m) for m in cluster.start().members}
        kv = self.clients[small]
        if self.leader_of(cluster) is small:
            target = self.clients[leader].status().header.member_id
            self.until("a transfer", lambda: self.leader_of(cluster) is leader or not kv.MoveLeader(
                api.message("MoveLeaderRequest")(targetID=target), timeout=20))
        for number in range((64 << 20) // len(LONG_NAME)):
            key = b"%d%s" % (number, LONG_NAME)
            self.until("a new key", lambda key=key: kv.put(key, b"v"))
            self.until("its deletion", lambda key=key: kv.delete(key))
        line = leader.wait_for_log(FOR_MEMORY)
        self.assertEqual(int(line["member-id"], 16), kv.status().header.member_id)
        self.assertIn("history filled the memory for keys",
                      utl("doctor", "--endpoints", leader.endpoint).stdout)


class OneMemberMemoryTest(case.ProcessesTest):

    def start(self, retention="1s"):
        self.m = self.member("--unsafe-no-fsync", LITTLE_MEMORY,
                             f"--auto-compaction-min-retention={retention}")
        self.kv = self.client(self.m.start())

    def put_long_names(self, count):
        for number in range(count):
            self.kv.put(b"%d%s" % (number, LONG_NAME), b"v")

    def put_together(self, keys):
        self.kv.txn([api.message("RequestOp")(request_put=api.PutRequest(key=key)) for key in keys])

    def fill_and_delete_a_tenth(self):
        with self.assertRaisesRegex(grpc.RpcError, "no memory for new keys"):
            self.put_long_names(2 * MANY_LONG_NAMES)
        return self.kv.delete(b"10", range_end=b"13").header.revision

    def test_a_member_that_refuses_keys_recovers_after_one_delete(self):
        self.start()
        self.fill_and_delete_a_tenth()
        self.kv.put(b"at once", b"v")
        self.until("a new key", lambda: self.kv.put(b"second", b"v"))
        self.put_together(b"new%d%s" % (number, LONG_NAME) for number in range(10))

    def test_only_one_small_write_follows_the_delete(self):
        self.start(retention="0s")
        self.kv.compact(self.fill_and_delete_a_tenth())
        with self.assertRaisesRegex(grpc.RpcError, "no memory for new keys"):
            self.put_together(b"new%d%s" % (number, LONG_NAME) for number in range(10))
        calls = [self.kv.Put.future(api.PutRequest(key=b"new%d" % number), timeout=60)
                 for number in range(64)]
        self.assertEqual(sum(call.exception() is None for call in calls), 1)

    def test_small_history_stays_beside_many_live_keys(self):
        self.start()
        self.put_long_names(MANY_LONG_NAMES)
        first = self.kv.put(b"hot", b"first").header.revision
        for _ in range(50):
            last = self.kv.put(b"hot", b"later").header.revision
        ages = AgesFile(self.m)
        self.until("old history", lambda: self.kv.put(b"hot", b"later")
                   and (ages.age_of(last) or 0) > 3000)
        self.assertEqual(self.kv.get(b"hot", revision=first).kvs[0].value, b"first")

    def test_long_deleted_names_count_beside_many_short_ones(self):
        self.start()
        for txn in range(300):
            self.put_together(b"short/%d/%d" % (txn, number) for number in range(128))
        for number in range(MANY_LONG_NAMES - 20):
            self.kv.put(b"%d%s" % (number, LONG_NAME), b"v")
            self.kv.delete(b"%d%s" % (number, LONG_NAME))
        self.m.wait_for_log(FOR_MEMORY)


if __name__ == "__main__":
    unittest.main()
