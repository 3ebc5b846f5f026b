"""A member in a memory cgroup is filled until it refuses: the kernel does not kill it, and it
refuses nothing before it uses half of its limit.

Argument: the limit in MiB.
"""

import contextlib
import pathlib
import random
import subprocess
import sys
import unittest

import fill
import member
import memory_group
import seeds
from case import ProcessesTest
from process_memory import MIB, anonymous_bytes

LIMIT = int(sys.argv.pop(1)) * MIB if sys.argv[1:2] and sys.argv[1].isdigit() else 256 * MIB
# The kernel charges the cgroup so much for a connection; the process does not show it.
SOCKET_BYTES = 4096
FLAGS = ("--unsafe-no-fsync", "--quota-backend-bytes", str(64 << 30))


class GroupTest(ProcessesTest):
    def setUp(self):
        super().setUp()
        try:
            self.group = memory_group.MemoryGroup("etcdd-e2e", LIMIT)
        except memory_group.GroupError as error:
            self.skipTest(str(error))
        self.addCleanup(self.group.remove)


class SnapshotTest(GroupTest):
    def test_a_full_member_installs_a_snapshot(self):
        cluster = self.started(
            3, *FLAGS, "--memory-limit-bytes", str(LIMIT), "--snapshot-count", "100",
            "--snapshot-catchup-entries", "50", places=[{}, {}, {"prefix": self.group.prefix()}])
        first, second, limited = cluster.members
        with contextlib.closing(fill.Filler(first.port)) as filler:
            filler.fill("keys")
        self.same_hashes(cluster.members)
        limited.kill()
        start = len(first.log_text()), len(second.log_text())
        self.until("shorter logs", lambda: self.put_somewhere([first], b"0" * 60, b"v") and all(
            m.log_text()[at:].count("saved snapshot") > 2
            for m, at in zip((first, second), start)))
        limited.launch()
        limited.wait_for_log("this member restarts")
        self.same_hashes(cluster.members)
        self.assertEqual(self.group.kills(), 0)
        self.assertEqual(limited.errors(), [])


class FillTest(GroupTest):
    def setUp(self):
        super().setUp()
        self.most_connections = fill.most_connections()
        self.running = self.member(*FLAGS, prefix=self.group.prefix()).start()
        self.early = self.client(self.running, timeout_seconds=60)
        self.early.put(b"early", b"v")
        self.filler = fill.Filler(self.running.port)
        self.addCleanup(self.filler.close)

    def assert_half_is_used(self):
        used = (anonymous_bytes(self.running.process.pid)
                + SOCKET_BYTES * self.filler.taken["connections"])
        print(f"{self.id()}: {dict(self.filler.taken)} take {used // MIB} MiB", file=sys.stderr)
        self.assertGreater(used, LIMIT // 2, self.filler.taken)

    def assert_serves(self):
        self.early.put(b"early", b"w")
        self.assertEqual(self.early.value(b"early"), b"w")
        self.assertFalse(self.early.alarm().alarms)
        self.assertEqual(self.group.kills(), 0)

    def test_keys(self):
        keys = self.filler.fill("keys")
        self.assert_half_is_used()
        self.assert_serves()
        self.running.kill()
        self.running.start()
        self.assertEqual(self.early.get(b"0", range_end=b"1", count_only=True).count, keys)
        self.assert_serves()

    def test_keys_and_large_puts_of_many_connections(self):
        bench = [pathlib.Path(member.etcdd_binary()).parents[1] / "etcdd-bench/etcdd-bench",
                 "--endpoint", self.running.endpoint, "--keys", "100"]
        subprocess.run([*bench, "load"], capture_output=True, check=True)
        self.filler.fill("keys")
        subprocess.run([*bench, "--connections", "500", "--outstanding", "500", "--value-size",
                        "1000000", "--seconds", "5"], check=True)
        self.assert_serves()

    def test_watches(self):
        self.filler.fill("watches")
        self.assert_half_is_used()
        self.assert_serves()

    def test_connections(self):
        """Watches take what is left when the open files run out first."""
        if self.filler.fill("connections", self.most_connections) >= self.most_connections:
            self.filler.fill("watches")
        self.assert_half_is_used()
        self.assert_serves()

    def test_a_random_mix(self):
        seed = seeds.choose()
        print("seed", seed, file=sys.stderr)
        chance = random.Random(seed)
        steps = [lambda: self.filler.keys(chance.choice([20, 60, 500]), chance.choice([0, 2000])),
                 self.filler.leases, self.filler.watches,
                 lambda: (self.filler.taken["connections"] >= self.most_connections
                          or self.filler.connections())]
        weights = [0.2 + chance.random() for _ in steps]
        with contextlib.suppress(ConnectionError):
            while chance.choices(steps, weights)[0]():
                pass
        self.assert_half_is_used()
        # Keys go on, and take the memory of the clients that hold most.
        while "no memory for new keys" not in self.running.log_text():
            with contextlib.suppress(ConnectionError):  # the writer may be one of them
                self.filler.fill("keys", key_bytes=500)
            self.filler.reconnect()
        self.assertEqual(self.group.kills(), 0)


if __name__ == "__main__":
    unittest.main()
