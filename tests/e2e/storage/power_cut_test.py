"""Power cuts on real file systems, during writes, compactions, snapshots and starts, and after
failed syncs.

After each cut the members start by themselves, report no damage, and have every acknowledged write.
The seed fixes the choices, not the timing.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import random
import re
import signal
import sys
import threading
import time
import unittest
import zlib

import grpc

import api
import loop_disk
import seeds
from case import ProcessesTest
from doctor_case import utl

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--rounds", type=int, default=10, help="of each case")
parser.add_argument("--seed", type=int, default=seeds.choose())
OPTIONS, sys.argv[1:] = parser.parse_known_args()

# With little memory, a small database stores its index too.
FLAGS = ["--snapshot-count=50", "--snapshot-catchup-entries=10", "--max-wals=1",
         f"--memory-limit-bytes={128 << 20}"]
VALUE_BYTES = [100] * 10 + [3000] * 5 + [30_000] * 4 + [1_000_000]


class KeyModel:
    """Overwrites and deletes keys of its own, and knows which states each of them may have.
    A state is the checksum of a value, or None."""

    def __init__(self, prefix, seed):
        self.rng = random.Random(seed)
        self.possible = {prefix + b"%d" % n: {None} for n in range(80)}
        self.unanswered = {key: set() for key in self.possible}  # may take effect at any time
        self.revision = 0

    def write(self, client, is_cut):
        key = self.rng.choice(list(self.possible))
        value = self.rng.random() > 0.1 and self.rng.randbytes(self.rng.choice(VALUE_BYTES))
        state = zlib.crc32(value) if value else None
        before = set(self.unanswered[key])
        self.unanswered[key].add(state)
        reply = client.put(key, value) if value else client.delete(key)
        # A sync that the shutdown of its file system interrupts can report success.
        if not is_cut.is_set():
            self.possible[key], self.unanswered[key] = {state}, before
            self.revision = reply.header.revision

    def lost(self, client):
        """The keys whose state no write explains."""
        wrong = []
        for key in self.possible:
            reply = client.get(key)
            state = zlib.crc32(reply.kvs[0].value) if reply.kvs else None
            if (state not in self.possible[key] | self.unanswered[key]
                    or reply.header.revision < self.revision):
                wrong.append(key)
            self.possible[key] = {state}
        return wrong


def clean_up(client, is_cut):
    is_cut.wait(0.1)
    client.compact(client.status().header.revision)
    client.Defragment(api.message("DefragmentRequest")(), timeout=10)


def repeat(action, client, is_cut):
    while not is_cut.wait(0.003):
        try:
            action(client, is_cut)
        except grpc.RpcError:
            is_cut.wait(0.05)


class PowerCutTest(ProcessesTest):

    def begin(self, kind, size, separate_wal, *flags, is_thin=False):
        self.rng = random.Random(f"{OPTIONS.seed} {self.id()}")
        make, room = (loop_disk.ThinDisk, 400 << 20) if is_thin else (loop_disk.LoopDisk, 1 << 30)
        disks = [[make(self, room, kind) for _ in range(1 + separate_wal)]
                 for _ in range(size)]
        cluster = self.cluster(size, *FLAGS, *flags,
                               places=[{"data_dir": str(own[0].path / "data")} for own in disks])
        self.members = cluster.members
        self.disks = dict(zip(self.members, disks))
        self.wal_flags = {m: [f"--wal-dir={own[1].path}/wal"] if separate_wal else []
                          for m, own in self.disks.items()}
        for m in self.members:
            m.args += self.wal_flags[m]
        cluster.start()
        self.clients = {m: self.client(m) for m in self.members}
        self.models = [KeyModel(b"/%d/" % n, self.rng.random()) for n in range(3)]

    def cut(self, members):
        disks = [disk for m in members for disk in self.disks[m]]
        for m in members:
            self.assertTrue(m.alive(), m.log_text())
            self.assertNotIn("damaged", m.log_text())
            m.signal(signal.SIGSTOP)  # or it would see one disk fail, and note that on the other
        for disk in disks:
            disk.cut_power()
        for m in members:
            m.kill()
        for disk in disks:
            disk.restore_power()

    def cut_under_load(self, members, *more_actions):
        is_cut = threading.Event()
        revision = self.models[0].revision
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            running = [
                threads.submit(repeat, action, self.clients[self.rng.choice(self.members)], is_cut)
                for action in (*(model.write for model in self.models), *more_actions)]
            try:
                self.until("a write", lambda: self.models[0].revision > revision)
                time.sleep(self.rng.uniform(0, 1))
            finally:
                is_cut.set()
            self.cut(members)
        for thread in running:
            thread.result()

    def recover(self, members):
        for m in members:
            m.launch()
        for m in members:
            m.wait_for_log(m.ready)
            self.assertNotIn("damaged", m.log_text())
        self.leader_among(self.members)
        for model in self.models:
            self.assertEqual(model.lost(self.clients[members[0]]), [])
        self.same_hashes(self.members)

    def survive(self, kind, size, separate_wal):
        self.begin(kind, size, separate_wal)
        for _ in range(OPTIONS.rounds):
            hit = self.rng.sample(self.members, self.rng.choice([1, size]))
            self.cut_under_load(hit, *self.rng.choice([[], [clean_up], [clean_up]]))
            if running := [m for m in self.members if m.alive()]:
                for _ in range(120):  # the member will need a snapshot
                    self.put_somewhere(running, b"tick", b"")
            if self.rng.random() < 0.5:
                for m in hit:
                    m.launch()
                time.sleep(self.rng.uniform(0, 0.4))
                self.cut(hit)
            self.recover(hit)
        self.cut(self.members)
        for m in self.members:
            checked = utl("check", m.data_dir, *self.wal_flags[m])
            self.assertEqual(checked.returncode, 0, checked)

    def survive_failed_syncs(self, kind, separate_wal):
        """With a separate WAL, only the database and the other files fail."""
        self.begin(kind, 1, separate_wal, is_thin=True)
        [m] = self.members

        def has_failed():
            with contextlib.suppress(grpc.RpcError):
                self.models[0].write(self.clients[m], threading.Event())
            return re.search(r"(fdatasync|fsync|sync_file_range) /", m.log_text())

        for _ in range(OPTIONS.rounds):
            with self.disks[m][0].full_pool():
                self.until("a failed sync", has_failed)
                m.kill()
            self.recover([m])
            self.cut_under_load([m])
            self.recover([m])

    def test_a_member_that_does_not_sync_fails(self):
        self.begin("ext4", 1, False, "--unsafe-no-fsync")
        self.cut_under_load(self.members)
        self.assertRaises(AssertionError, self.recover, self.members)


for case in itertools.product(loop_disk.KINDS, (1, 3), (False, True)):
    setattr(PowerCutTest, f"test_{case[0]}_{case[1]}{'_wal_dir' * case[2]}",
            functools.partialmethod(PowerCutTest.survive, *case))
for case in itertools.product(loop_disk.KINDS, (False, True)):
    setattr(PowerCutTest, f"test_failed_syncs_{case[0]}{'_wal_dir' * case[1]}",
            functools.partialmethod(PowerCutTest.survive_failed_syncs, *case))

if __name__ == "__main__":
    unittest.main()
