"""Three members on small disks and with little memory, and what happens to them over the years."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import os
import random
import shutil
import time
from pathlib import Path
from typing import Iterable, Iterator

import grpc

import api
import http_pages
import member
import memory_group
import process_memory
import small_disk
from doctor_case import DoctorCase
from loop_disk import LoopDisk

MIB = 1 << 20
_OUTSTANDING_TXNS = 12
_TXN_BYTES = 256 << 10
_BUSY_ERRORS = ("request timed out", "too many requests")
pb = api.package("etcdserverpb")


@dataclasses.dataclass
class Load:
    key_bytes: int
    value_bytes: int
    compression: float = 1  # a value has so many times as many bytes as its random part
    share: float = 0.7  # of the quota that the keys take before compression
    hot: float = 1.0  # the share of the keys that change


def database_files(of):
    """The sizes of the member's database files, by path."""
    sizes = {}
    for folder, _, names in os.walk(Path(of.data_dir, "member", "snap")):
        for path in (Path(folder, name) for name in names):
            with contextlib.suppress(FileNotFoundError):
                sizes[path] = path.stat().st_size
    return sizes


def database_bytes(of: member.Member) -> int:
    return sum(database_files(of).values())


def _transactions(pairs: Iterable[tuple], lease: int) -> Iterator:
    txn, size = pb.TxnRequest(), 0
    for key, value in pairs:
        put = txn.success.add().request_put
        put.key, put.value, put.lease = key, value, lease
        size += len(key) + len(value)
        if size > _TXN_BYTES or len(txn.success) == 128:
            yield txn
            txn, size = pb.TxnRequest(), 0
    yield txn


class AgeingCase(DoctorCase):
    """Every request must succeed, unless a method says otherwise."""

    maxDiff = None

    def begin(self, load, quota, memory, seed=0, size=3, flags=(), speed=None):
        self.load, self.quota, self.memory, self.rng = load, quota, memory, random.Random(seed)
        self.groups, places = [], []
        for number in range(size):
            disk = LoopDisk(self, 3 * quota + 1024 * MIB, speed=speed)  # as docs/operations.md says
            try:
                group = memory_group.MemoryGroup(f"etcdd-ageing-{number}", memory)
            except memory_group.GroupError as error:
                self.skipTest(str(error))
            self.addCleanup(group.remove)
            self.groups.append(group)
            places.append({"data_dir": str(disk.path / "data"), "prefix": group.prefix()})
        cluster = self.cluster(size, f"--quota-backend-bytes={quota}", "--snapshot-count=200",
                               "--election-timeout=3000", "--strict-reconfig-check=false",
                               *flags, places=places).start()
        self.members = cluster.members
        self.addCleanup(self.no_errors, cluster)
        self.clients = {m: self.client(m, timeout_seconds=120) for m in self.members}
        # This one never restarts, so that whatever grows with uptime shows there.
        self.oldest = self.leader_of(cluster)
        self.others = [m for m in self.members if m is not self.oldest]
        self.kv = self.clients[self.oldest]
        self.pair_bytes = load.key_bytes + load.value_bytes + 64
        count = min(int(quota * load.share) // self.pair_bytes,
                    memory // 16 // (load.key_bytes + 200))
        self.keys = [self.name(b"/kept/", load.key_bytes) for _ in range(count)]
        self.write((key, self.value()) for key in self.keys)

    def name(self, prefix, size):
        return prefix + self.rng.randbytes(size - len(prefix))

    def value(self):
        size = self.load.value_bytes
        return self.rng.randbytes(int(size / self.load.compression)).ljust(size, b".")

    def patiently(self, call, *args, **fields):
        """Repeats a call that a busy machine has made time out."""
        for _ in range(5):
            try:
                return call(*args, **fields)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                self.assertTrue(self.oldest.alive(), self.oldest.errors())
                time.sleep(1)
        return call(*args, **fields)

    def write(self, pairs, lease=0):
        for txn in _transactions(pairs, lease):
            self.patiently(self.kv.Txn, txn, timeout=60)

    def write_at_once(self, pairs: Iterable[tuple]) -> None:
        """Keeps the disk busy. A member that slows its writers may let some of them time out."""
        calls = collections.deque()

        def await_oldest() -> None:
            error = calls.popleft().exception()
            if error and not any(text in error.details() for text in _BUSY_ERRORS):
                raise error

        for txn in _transactions(pairs, lease=0):
            calls.append(self.kv.Txn.future(txn, timeout=60))
            if len(calls) == _OUTSTANDING_TXNS:
                await_oldest()
        while calls:
            await_oldest()

    def size(self) -> int:
        """The largest size that a member counts against its quota."""
        return max(self.clients[m].status().dbSizeInUse for m in self.members)

    def delete(self, prefix, compacts=False):
        """In portions, which fit a member's memory."""
        for end in [*(prefix + bytes([n]) for n in range(16, 256, 16)), api.prefix_end(prefix)]:
            self.patiently(self.kv.delete, prefix, range_end=end)
            if compacts:
                self.compact()

    def compact(self):
        def to_newest():
            try:
                self.kv.compact(self.kv.get(b"any").header.revision)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.OUT_OF_RANGE:  # an earlier attempt did it
                    raise
        self.patiently(to_newest)

    def defragment(self, of):
        self.clients[of].Defragment(pb.DefragmentRequest(), timeout=300)

    # --- What happens

    def churn(self, rounds=8):
        """Overwrites hot keys, and compacts after each twentieth of all keys."""
        hot = self.keys[:max(1, int(len(self.keys) * self.load.hot))]
        for _ in range(rounds):
            chosen = self.rng.sample(hot, max(1, len(self.keys) // 20))
            self.write((key, self.value()) for key in chosen)
            self.compact()

    def overwrite_at_disk_speed(self, round_bytes: int, rounds: int, seconds: float = 0) -> int:
        """Compacts each round during the next, so the history has two rounds at most. Runs for
        `rounds` and for `seconds` at least. Returns the most bytes that a member's files took."""
        count = max(1, min(len(self.keys), round_bytes // self.pair_bytes))
        over, peak_bytes, compaction = member.deadline(seconds), 0, None
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            while (rounds := rounds - 1) >= 0 or not over():
                revision = self.kv.status().header.revision
                self.write_at_once((key, self.value()) for key in self.rng.sample(self.keys, count))
                self.assertGreater(self.kv.status().header.revision, revision, "no put succeeded")
                if compaction:
                    compaction.result()
                compaction = thread.submit(self.compact)
                peak_bytes = max(peak_bytes, *map(database_bytes, self.members))
                self.assertLessEqual(peak_bytes, self.files_bytes_max(), "the files are too large")
            compaction.result()
        return peak_bytes

    def full_store_is_overwritten(self, fill: float, rounds: int) -> None:
        """Random values first fill the store to this share of the quota, after compression."""
        wanted = min(int(fill * self.quota), self.quota - 4 * self.pair_bytes)
        self.compact()
        self.same_hashes(self.members)
        while (count := (wanted - self.size()) // 21_000) > 0:
            self.write((self.name(b"/fill/", 20), self.rng.randbytes(20_000)) for _ in range(count))
            self.same_hashes(self.members)
        self.overwrite_at_disk_speed((self.quota - self.size()) // 4, rounds)
        self.assertEqual(list(self.patiently(self.kv.alarm).alarms), [])
        self.delete(b"/fill/")
        self.compact()

    def leases_end(self):
        for _ in range(10):
            lease = self.patiently(self.kv.grant, 600).ID
            self.write(((self.name(b"/leased/", 40), b"v") for _ in range(200)), lease)
            self.kv.LeaseRevoke(pb.LeaseRevokeRequest(ID=lease), timeout=60)
            self.patiently(self.kv.grant, 1)
        self.compact()

    def all_keys_are_replaced(self):
        self.delete(b"/kept/")
        self.compact()
        self.keys = [self.name(b"/kept/", self.load.key_bytes) for _ in self.keys]
        self.write((key, self.value()) for key in self.keys)

    def client_fills_quota(self, key_bytes=100, value_bytes=20_000):
        """Writes are refused, and work again after a delete and a compaction."""
        pairs = ((self.name(b"/wild/", key_bytes), self.rng.randbytes(value_bytes))
                 for _ in range(2 * self.quota // (key_bytes + value_bytes)))
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "space exceeded", self.write, pairs)
        count = self.kv.get(b"/wild/", range_end=b"/wild0", count_only=True).count
        stored = count * (key_bytes + value_bytes + 64) + len(self.keys) * self.pair_bytes
        self.delete(b"/wild/", compacts=True)
        self.until("a put", lambda: self.kv.put(b"tick", b""))
        self.assertGreater(stored, self.quota - MIB, "refused before the quota was full")

    @contextlib.contextmanager
    def disk_with(self, of, free_bytes):
        self.until("the next WAL file", lambda: any(Path(of.wal_dir()).glob("*.tmp")))
        ballast = small_disk.fill(os.path.dirname(of.data_dir), free_bytes >> 10)
        yield
        os.remove(ballast)

    def restart(self, of=None):
        of = of or self.rng.choice(self.others)
        self.assertEqual(of.terminate(), 0)
        of.start()

    def move_wal_away(self, of):
        """Then only the database is short of space on a full disk."""
        of.kill()
        os.symlink(shutil.move(of.wal_dir(), of.scratch), of.wal_dir())
        self.defragment(of.start())

    def keys_come_and_go(self, rounds, keys):
        for _ in range(rounds):
            self.write((self.name(b"/jobs/", 1000), b"v") for _ in range(keys))
            self.delete(b"/jobs/")
            self.compact()

    def disk_is_nearly_full(self):
        """Some keys of each file are deleted, so all files have to be rewritten."""
        tight = self.rng.choice(self.others)
        self.same_hashes(self.members)
        self.restart(tight)  # its memtables would need the room
        gone = self.keys[::10][:4 * MIB // self.load.key_bytes]
        with self.disk_with(tight, 24 * MIB):
            self.delete_keys(gone)
            self.compact()
            for _ in range(10):
                time.sleep(0.2)
                self.assertTrue(tight.alive(), tight.errors())
                self.patiently(self.clients[tight].put, b"tick", b"")
        self.write((key, self.value()) for key in gone)

    def delete_keys(self, keys):
        step = max(1, min(128, MIB // self.load.key_bytes))
        for at in range(0, len(keys), step):
            self.patiently(self.kv.txn, [pb.RequestOp(request_delete_range={"key": key})
                                         for key in keys[at:at + step]])

    def member_is_away(self, rounds=3, keys=None):
        """It crashes, and misses keys that come and go. Returns that member."""
        away = self.rng.choice(self.others)
        self.same_hashes(self.members)
        away.kill()
        self.keys_come_and_go(rounds, keys or min(2000, self.quota // 16_000))
        away.start()
        self.assertEqual([text for text in away.messages() if "no memory" in text], [])
        return away

    def learner_comes_and_goes(self):
        # Its URL leads to a member of this test that does not serve peers there.
        request = pb.MemberAddRequest(peerURLs=[f"http://{self.oldest.endpoint}"], isLearner=True)
        added = self.kv.MemberAdd(request, timeout=60).member.ID
        self.kv.MemberRemove(pb.MemberRemoveRequest(ID=added), timeout=60)

    # --- What must hold

    def index_bytes_max(self) -> int:
        """The stored index has the names of the keys too."""
        return 3 * len(self.keys) * (self.load.key_bytes + 100)

    def files_bytes_max(self) -> int:
        """At any time. Beside the garbage, the files hold the output of a running cleanup step."""
        return max(2 * self.quota, self.quota + 96 * MIB) + self.index_bytes_max()

    def await_cleanup(self, of: member.Member, live_bytes: int) -> None:
        """An idle member keeps about as much garbage as live data, at most."""
        bytes_max = 2 * live_bytes + self.index_bytes_max() + 8 * MIB
        self.until(f"files of {bytes_max} bytes at most", lambda: database_bytes(of) <= bytes_max)

    def check(self):
        for m, group in zip(self.members, self.groups):
            self.assertEqual(group.kills(), 0, m.name)
            self.assertTrue(m.alive(), m.errors())
        self.assertEqual(list(self.patiently(self.kv.alarm).alarms), [])
        kept = self.patiently(self.kv.get, b"/kept/", range_end=b"/kept0", count_only=True)
        self.assertEqual(kept.count, len(self.keys))
        for m in self.members:
            self.until("a size below etcd's alert",
                       lambda: self.clients[m].status().dbSize < 0.95 * self.quota)
            self.await_cleanup(m, len(self.keys) * self.pair_bytes)
            for path, size in database_files(m).items():
                self.assertFalse(path.name.startswith("MANIFEST") and size > 2 * MIB, path)

    def measure(self):
        """What must level off, at the member that never restarts."""
        pid = self.oldest.process.pid
        page = http_pages.fetch(self.oldest.port, "/metrics")[-1]
        return {"memory_mib": process_memory.anonymous_bytes(pid) // MIB,
                "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
                "database_files": len(database_files(self.oldest)),
                "wal_files": len(os.listdir(self.oldest.wal_dir())),
                "series": len(page.splitlines())}
