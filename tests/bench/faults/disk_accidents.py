"""Disks that fill, stall, fail or lose data. The faults lie in the kernel, because etcd's calls
bypass a preloaded library."""

import contextlib
import errno
import os
import shutil
import signal
import time
from pathlib import Path

import grpc

import loop_disk
import slow_device
import small_disk
from accident import FOLLOWER, LEADER, Accident
from background import Background
from held_syncs import HeldSyncs
from scene import call, eventually, leads, require, until


class _GrowingFile(Background):
    """Like a runaway log, it also takes the space that a member frees."""

    def __init__(self, disk):
        super().__init__()
        self.path = small_disk.fill(disk, 0)
        self._start(self._grow)

    def _grow(self):
        with open(self.path, "ab") as file:
            while not self._over.wait(0.1):
                if free := shutil.disk_usage(self.path).free:
                    with contextlib.suppress(OSError):  # the member was quicker
                        os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), free)


class _NoFreeSpace(Accident):
    flags = ()

    def configure(self):
        self.disk = os.path.join(self.victim.scratch, "disk")
        require(small_disk.mount(self.disk, 512), "a tmpfs can be mounted")
        self.victim.data_dir = os.path.join(self.disk, "data")
        self.victim.args += self.flags

    def strike(self):
        self.ballast = self.scene.enterContext(_GrowingFile(self.disk))
        self.began = time.time()

    def verify(self):
        until("the disk is full", lambda: shutil.disk_usage(self.disk).free == 0)

    def remove_cause(self):
        self.ballast.stop()
        os.remove(self.ballast.path)


class FilledDisk(_NoFreeSpace):
    """Another file keeps taking all free space. The cluster gets only the clients' small writes."""

    def prepare(self):
        # The clients' compaction frees these pages of etcd's file, as in a cluster that is in use.
        until("the cluster takes writes", lambda: self.scene.write(100, 10_000))
        self.scene.ask("DeleteRange", key=b"/bulk/", range_end=b"/bulk0")


class FullDisk(_NoFreeSpace):
    """The same without free pages in etcd's file, and the cluster gets 600 kB of puts."""

    def strike(self):
        super().strike()
        self.scene.write(60, 10_000)


class ExhaustedDisk(_NoFreeSpace):
    """The same with 5 MB of puts, which is more than the victim can store."""

    seconds = (6, 40)

    def configure(self):
        super().configure()
        # With its default memtables, etcdd would store some 25 MB. etcd ignores the variable.
        self.victim.environment["ETCD_MEMORY_LIMIT_BYTES"] = str(128 << 20)

    def strike(self):
        super().strike()
        for _ in range(20):
            self.scene.ask("Put", key=b"/bulk", value=os.urandom(250_000))

    def verify(self):
        until("the victim has given up",
              lambda: not self.victim.alive() or "refuses puts" in self.victim.log_text())
        require("waits for free disk" not in self.victim.log_text(), "the victim keeps serving")


class FullDiskAtSnapshot(FullDisk):
    """The same as full-disk, and a raft snapshot is due at once."""

    flags = ("--snapshot-count=20",)


class FullDiskElected(_NoFreeSpace):
    """The disk fills, and three seconds later the leader is asked to hand over to the victim."""

    roles = (LEADER,)
    seconds = (7, 40)

    def strike(self):
        super().strike()
        time.sleep(3)
        for m in self.scene.others:
            with contextlib.suppress(grpc.RpcError):  # the leader may refuse
                if self.victim.alive() and leads(m):
                    call(m, "MoveLeader", targetID=self.scene.ids[self.victim])


class StalledDisk(Accident):
    """The block device below ext4 answers no request."""

    def configure(self):
        disk = loop_disk.LoopDisk(self.scene, 1 << 30, speed=slow_device.Speed(0))
        self.victim.data_dir = str(disk.path / "data")
        device = disk.path.stat().st_dev
        self.device = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
        # The device's server is the only child so far.
        self.server = int(Path("/proc/thread-self/children").read_text())

    def strike(self):
        self.scene.addCleanup(self.remove_cause)
        os.kill(self.server, signal.SIGSTOP)

    def verify(self):
        until("a write hangs", lambda: int((self.device / "inflight").read_text().split()[1]))

    def remove_cause(self):
        os.kill(self.server, signal.SIGCONT)


class FailedSyncs(Accident):
    """Each sync fails with EIO."""

    def configure(self):
        self.syncs = HeldSyncs(self.victim.scratch)
        self.victim.prefix += self.syncs.prefix

    def strike(self):
        self.syncs.errno = errno.EIO

    def verify(self):
        require(self.syncs.changed, "the fault has hit a sync")

    def remove_cause(self):
        self.syncs.errno = self.syncs.delay_seconds = 0


def slow_syncs(milliseconds):
    class SlowSyncs(FailedSyncs):
        __doc__ = f"Each sync takes {milliseconds} ms."

        def strike(self):
            self.syncs.delay_seconds = milliseconds / 1000

    return SlowSyncs


class CorruptWal(Accident):
    """The victim is killed, and starts with changed bytes in the middle of its WAL."""

    seconds = (5, 40)  # the victim has given up, or has repaired itself

    def prepare(self):
        self.marker = os.urandom(64)
        self.scene.ask("Put", key=b"/marker", value=self.marker)

    def locate(self):
        """The file, the offset and the number of bytes to change."""
        path = self.victim.wal_segments()[0]
        with open(path, "rb") as file:
            return path, file.read(1 << 20).index(self.marker), len(self.marker)

    def _invert(self):
        path, offset, size = self.place
        with open(path, "r+b") as file:
            old = os.pread(file.fileno(), size, offset)
            os.pwrite(file.fileno(), bytes(byte ^ 0xff for byte in old), offset)

    def strike(self):
        self.victim.kill()
        self.place = self.locate()
        self._invert()
        self.victim.launch()

    def verify(self):
        until("the victim logs the corruption", lambda: any(
            text in self.victim.log_text()
            for text in ("is damaged", "crc mismatch", "invalid database")))

    def remove_cause(self):
        if not self.victim.alive():  # one that runs has repaired itself
            self._invert()


class CorruptDatabase(CorruptWal):
    """The same with the first 8 KiB of bbolt's file or RocksDB's manifest."""

    def locate(self):
        snap = Path(self.victim.data_dir, "member", "snap")
        return max(snap.glob("etcdd.db/MANIFEST-*"), default=snap / "db"), 0, 8192


class LostData(Accident):
    """The victim is killed, and starts without its volume as an existing member."""

    roles = (FOLLOWER,)
    seconds = (10, 40)  # the victim has given up

    def strike(self):
        self.victim.kill()
        self.kept = shutil.move(self.victim.data_dir, self.victim.data_dir + ".kept")
        self.victim.args.append("--initial-cluster-state=existing")
        self.victim.launch()

    def verify(self):
        require(eventually(lambda: not self.victim.alive(), 1), "the victim has given up")

    def remove_cause(self):
        shutil.rmtree(self.victim.data_dir, ignore_errors=True)
        shutil.move(self.kept, self.victim.data_dir)
