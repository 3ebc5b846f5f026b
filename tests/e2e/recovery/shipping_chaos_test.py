"""The continuous backup of three members under kills, changes of leader and a failing store; and
after the loss of all of them.

    shipping_chaos_test.py [--kills 4] [--revisions 8] [--seed N]
"""

import argparse
import contextlib
import os
import random
import shutil
import sys
import time
import unittest
from unittest import mock

import grpc

import api
import logins
import s3_mock
import seeds
from archive_case import ArchiveTest
from archived import await_archived, uploaded_by, verified_by
from backup_case import KEYS
from checked_writer import CheckedWriter

ARGS = argparse.Namespace()


class ShippingChaosTest(ArchiveTest):

    def write_through(self, clients, per_second):
        return self.enterContext(CheckedWriter.through(
            clients, per_second, pair=lambda _: (os.urandom(8), bytes(256))))

    def random_request(self, client, rng):
        key, other = rng.sample(KEYS, 2)
        kind = rng.randrange(10)
        if kind < 3:
            client.txn([api.RequestOp(request_put=api.PutRequest(key=key, value=b"txn"))],
                       [api.RequestOp(request_delete_range=api.DeleteRangeRequest(key=other))],
                       [api.Compare(key=other, target="VERSION", result="LESS", version=3)])
        elif kind < 5:
            client.put(key, b"leased", lease=client.grant(rng.choice([2, 5000])).ID)
        elif kind < 6:
            client.delete(key, range_end=api.prefix_end(key[:2]))
        elif kind < 7:
            logins.add_user(client, f"user{rng.getrandbits(32)}")
        else:
            client.put(key, rng.randbytes(rng.randrange(5000)))

    def work(self, cluster, rng, hashes):
        """Random requests through all members that run; notes the live hash of some revisions. A
        hash depends on the last compaction, so each of those is awaited."""
        client = self.clients[self.leader_of(cluster)]
        old = self.until("a read", lambda: client.hash_kv())
        if rng.randrange(3) == 0 and old.hash_revision - 10 > max(old.compact_revision, 0):
            def compacted():
                with contextlib.suppress(grpc.RpcError):
                    client.compact(old.hash_revision - 10)
                client.get(b"linearizable")
                return client.hash_kv().compact_revision == old.hash_revision - 10
            self.until("a compaction", compacted)
        for _ in range(12):
            client = self.clients[rng.choice([m for m in cluster.members if m.alive()])]
            with contextlib.suppress(grpc.RpcError):
                self.random_request(client, rng)
                revision = client.put(b"sample", b"").header.revision
                hashes[revision] = client.hash_kv(revision).hash
        self.put_somewhere(cluster.members, b"between", b"")

    def test_revisions_restore_with_the_live_hash(self):
        rng = random.Random(ARGS.seed)
        store = s3_mock.S3Mock()
        self.addCleanup(store.stop)
        self.enterContext(mock.patch.dict(os.environ, store.environment()))
        self.url = store.url()
        cluster = self.started(3, "--backup-url", self.url, "--backup-base-interval", "10s",
                               "--backup-proof-interval", "5s", "--snapshot-count", "100",
                               "--snapshot-catchup-entries", "100", "--bcrypt-cost", "4")
        await_archived(verified_by(self.leader_of(cluster)), 1)
        faults = [s3_mock.DROP, s3_mock.LOSE_ANSWER, s3_mock.CUT, s3_mock.error(403, "Denied"),
                  s3_mock.error(503, "SlowDown")]
        dice = random.Random(ARGS.seed)
        store.choose = lambda request: dice.choice(faults) if dice.random() < 0.1 else None
        writer = self.write_through(self.clients.values(), per_second=30)
        hashes = {}
        for _ in range(ARGS.kills):
            self.work(cluster, rng, hashes)
            leader = self.leader_of(cluster)
            victim = rng.choice([leader, *cluster.members])
            victim.kill()
            self.work(cluster, rng, hashes)
            self.assertNotIn("the backup does not restore", victim.log_text())
            target = self.until("a status", self.clients[victim.start()].status).header.member_id
            with contextlib.suppress(grpc.RpcError):
                self.clients[self.leader_of(cluster)].MoveLeader(
                    api.message("MoveLeaderRequest")(targetID=target), timeout=10)
        writer.wait_for(1)
        writer.stop()
        store.choose = lambda request: None
        last = self.put_somewhere(cluster.members, b"last", b"").header.revision
        await_archived(uploaded_by(*cluster.members), last)
        for m in cluster.members:
            self.assertNotIn("the backup does not restore", m.log_text())
            m.kill()
        [timeline] = self.timelines()
        self.assertEqual(timeline["gaps"], [])
        for revision in rng.sample(sorted(hashes), ARGS.revisions):
            path = self.restore_file("--revision", str(revision))
            self.assertEqual(self.hash_of(path), (hashes[revision], revision))
        etcd = self.client(self.from_backup(path, "etcd", stock=True))
        self.assertEqual(etcd.hash_kv(revision).hash, hashes[revision])

    def test_the_loss_of_all_members_loses_a_moment(self):
        cluster = self.started(3, "--backup-url", self.url)
        leader = self.leader_of(cluster)
        await_archived(verified_by(leader), 1)
        writer = self.write_through([self.client(m) for m in cluster.members * 8], per_second=1000)
        writer.wait_for(500 * ARGS.kills + 1, seconds=600)
        killed = time.monotonic()
        for m in cluster.members:
            m.process.kill()
        writer.stop()
        for m in cluster.members:
            m.wait()
            shutil.rmtree(m.data_dir)
        _, restored = self.hash_of(self.restore_file())
        times = [write.time for write in writer.acknowledged()]
        lost = [write.time for write in writer.acknowledged() if write.revision > restored]
        seconds = killed - min(lost, default=killed)
        print(f"{len(times) / (killed - min(times)):.0f} writes a second; the last {len(lost)} "
              f"are missing, of {seconds:.2f} s")
        self.assertLess(len(lost), len(times))
        if ARGS.lost_seconds:
            self.assertLessEqual(seconds, ARGS.lost_seconds)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kills", type=int, default=4)
    parser.add_argument("--revisions", type=int, default=8)
    parser.add_argument("--lost-seconds", type=float, help="the most; for a quiet machine")
    parser.add_argument("--seed", type=int, default=seeds.choose())
    _, rest = parser.parse_known_args(namespace=ARGS)
    print("seed", ARGS.seed, flush=True)
    unittest.main(argv=sys.argv[:1] + rest)
