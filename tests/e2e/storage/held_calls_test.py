"""Each system call of each background thread is held until a put has been answered (ADR 0036).

A call is held once for each place that makes it: the same thread, stack depth and kind of file.
"""

import fnmatch
import os
import tempfile
import unittest

import api
from case import ClusterTest
from held_calls import Tracer
from http_pages import fetch

# A put needs these threads: the loop, its sockets and the WAL.
FOREGROUND = {"etcdd", "etcdd-standin", "io", "etcdd-wal", "etcdd-walnext"}
# Mutexes, clocks and the allocator make these calls under any lock. None waits for a device.
# Abseil blocks signals and reads the priority when a thread first waits, also under a lock.
NOT_HELD = {"futex", "sched_yield", "rt_sigprocmask", "sched_getparam", "sched_getscheduler",
            "clock_nanosleep", "restart_syscall",
            "clock_gettime", "gettimeofday", "getcpu", "getpid", "gettid",
            "mmap", "munmap", "madvise", "mprotect", "brk"}
# The first wakes the loop. Abseil reads the second once, at the first contended mutex.
NOT_HELD_FILES = ("anon_inode:[eventfd]", "/sys/devices/system/cpu")
# With this election timeout, a held call does not count as a stalled disk.
PATIENT = ("--heartbeat-interval", "100", "--election-timeout", "30000")
WORK_SECONDS = 120


class HeldCallsTest(ClusterTest):

    def start(self, *flags):
        # The test writes less than one memtable of this limit holds.
        self.one = self.member("--memory-limit-bytes", str(4 << 30), *PATIENT, *flags).start()
        self.worker = self.client(self.one, timeout_seconds=WORK_SECONDS)
        self.writer = self.client(self.one)
        self.writer.put(b"probe", b"")
        self.passed = set()
        self.held = []
        self.tracer = Tracer(self.one.process.pid, lambda name: name not in FOREGROUND, self.hold)
        self.addCleanup(self.tracer.join)
        self.addCleanup(self.one.kill)
        self.tracer.attach()

    def hold(self, call):
        if call in self.passed or call.name in NOT_HELD or call.file.startswith(NOT_HELD_FILES):
            return
        self.held.append(call)
        try:
            # Only some puts take RocksDB's mutex. The loop always takes it for the metrics.
            self.assertEqual(fetch(self.one.port, "/metrics")[0], 200)
            self.writer.put(b"probe", b"")
        except Exception as error:
            # The cause can be any of them, not only the one whose request timed out first.
            raise AssertionError(f"no answer during {self.held}: {error}") from error
        self.held.remove(call)
        self.passed.add(call)

    def expect(self, what, condition):
        def has_ended():
            self.tracer.attach()
            return self.tracer.errors or condition()
        self.until(what, has_ended, WORK_SECONDS)
        if self.tracer.errors:
            self.fail("\n".join(map(repr, self.tracer.errors)))

    def expect_held(self, *patterns):
        for pattern in patterns:
            self.expect(f"a held call {pattern}", lambda pattern=pattern: fnmatch.filter(
                [" ".join(call[:3]) for call in self.passed.copy()], pattern))

    def write_values(self, count):
        for number in range(count):
            revision = self.worker.put(b"%d" % number, os.urandom(10_000)).header.revision
        return revision

    def defragment(self):
        self.worker.Defragment(api.message("DefragmentRequest")(), timeout=WORK_SECONDS)

    def test_flushes_compactions_and_readers(self):
        self.start()
        self.write_values(8)
        self.defragment()
        self.worker.hash_kv()
        list(self.worker.Snapshot(api.message("SnapshotRequest")(), timeout=WORK_SECONDS))
        self.worker.compact(self.write_values(4))
        self.defragment()
        self.expect_held("rocksdb:high fdatasync *.blob", "rocksdb:low fdatasync *.sst",
                         "etcdd-compact pread64 *.blob", "etcdd-reader pread64 *",
                         "* unlinkat *.blob", "* fdatasync *MANIFEST-N", "etcdd-log write* *",
                         "etcdd-memory openat *", "etcdd-detached *statfs *")

    def test_raft_snapshots_backups_and_the_audit_log(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.start("--snapshot-count", "200", "--audit-log-path", f"{folder}/audit.log",
                   "--backup-url", f"file://{folder}/archive", "--backup-base-interval", "1s",
                   "--backup-proof-interval", "1s")
        self.write_values(200)
        self.expect_held("* rename* *.snap*", "etcdd-audit f*sync *", "etcdd-ship f*sync *",
                         "etcdd-proof unlinkat *")


if __name__ == "__main__":
    unittest.main()
