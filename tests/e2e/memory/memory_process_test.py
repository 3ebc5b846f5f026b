"""Memory that is locked, freed by a delete or a large lease, or used on a large machine."""

import os
import pathlib
import random
import re
import subprocess
import tempfile
import unittest

import grpc

import api
from case import ProcessesTest
from memory_case import LEASE, TXN_KEYS, key, puts
from process_memory import MIB, anonymous_bytes, may_lock, status_bytes

LIMIT = 128 * MIB
LITTLE = ["--memory-limit-bytes", str(LIMIT)]
DIVISION = "memory that this member may use"


def peak_bytes(running):
    pid = running.process.pid
    return status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile")


def looks_at_memory(pid):
    """How often the member's thread for that has waited."""
    statuses = (each.read_text() for each in pathlib.Path(f"/proc/{pid}/task").glob("*/status"))
    status = next(text for text in statuses if text.startswith("Name:\tetcdd-memory"))
    return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.MULTILINE)[1])


class LockedMemoryTest(ProcessesTest):
    @unittest.skipUnless(may_lock(), "needs CAP_IPC_LOCK or an unlimited RLIMIT_MEMLOCK")
    def test_freed_memory_goes_back_and_the_rest_stays_locked(self):
        running = self.member("--memory-limit-bytes", str(1024 * MIB), "--memory-mlock").start()
        client = self.client(running)
        pid = running.process.pid
        stream = api.Stream(client.Watch)
        for number in range(500):
            stream.send(api.WatchRequest(create_request={"key": key(number, 100_000)}))
            self.assertFalse(next(stream).canceled)
        # The member looks once a second, and gives memory back when it has seen the use fall.
        looks = looks_at_memory(pid)
        self.until("the watches are seen", lambda: looks_at_memory(pid) >= looks + 3)
        full = anonymous_bytes(pid)
        stream.cancel()
        self.until("the memory is back", lambda: anonymous_bytes(pid) < full - 70 * MIB)
        self.until("all is locked", lambda: status_bytes(pid, "VmSize") - status_bytes(
            pid, "VmLck") < MIB)
        value = random.Random(1).randbytes(1_000_000)
        client.put(b"k", value)
        self.assertEqual(client.value(b"k"), value)


class HugePagesTest(ProcessesTest):
    def test_a_serving_member_gets_none_whatever_the_host_s_setting(self):
        running = self.member().start()
        self.client(running).put(b"k", b"v")
        running.terminate()
        status = pathlib.Path(f"/proc/{running.start().process.pid}/status").read_text("ascii")
        self.assertRegex(status, r"THP_enabled:\s+0")


class DeletedValuesTest(ProcessesTest):
    def test_their_memory_goes_back_without_further_requests(self):
        running = self.member("--memory-limit-bytes", str(4096 * MIB)).start()
        client = self.client(running)
        for number in range(200):
            client.put(b"k%d" % number, bytes(1_000_000))
        full = anonymous_bytes(running.process.pid)
        client.DeleteRange(api.DeleteRangeRequest(key=b"k", range_end=b"l"))
        self.until("the memory is back",
                   lambda: anonymous_bytes(running.process.pid) < full - 170 * MIB)


def _may_mount():
    return subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode == 0


@unittest.skipUnless(_may_mount(), "needs a mount namespace")
class ProcessorsTest(ProcessesTest):
    def started_with(self, files, *before):
        """Processors and threads for ranges of a member that sees 192 online, and these cgroups."""
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        folder = pathlib.Path(scratch.name)
        (folder / "groups").mkdir()
        for name, content in {"online": "0-191\n", **files}.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(content)
        script = ('mount --bind "$0/online" /sys/devices/system/cpu/online && '
                  'mount --bind "$0/groups" /sys/fs/cgroup && exec "$@"')
        running = self.member(prefix=[*before, "unshare", "-m", "sh", "-c", script, scratch.name])
        running.start()
        names = [each.read_text() for each in
                 pathlib.Path(f"/proc/{running.process.pid}/task").glob("*/comm")]
        # One is kept for each of three other classes: Txns, JSON and hashes.
        return running.wait_for_log(DIVISION)["processors"], names.count("etcdd-reader\n") - 3

    def test_threads_follow_the_affinity(self):
        one = str(min(os.sched_getaffinity(0)))
        self.assertEqual(self.started_with({}, "taskset", "-c", one), (1, 2))

    @unittest.skipIf(len(os.sched_getaffinity(0)) < 2, "needs two processors")
    def test_threads_follow_the_quota(self):
        self.assertEqual(self.started_with({})[0], len(os.sched_getaffinity(0)))
        files = {"groups/cpu.max": "50000 100000\n"}
        for mount in ("cpu", "cpu,cpuacct"):
            files[f"groups/{mount}/cpu.cfs_quota_us"] = "50000\n"
            files[f"groups/{mount}/cpu.cfs_period_us"] = "100000\n"
        self.assertEqual(self.started_with(files), (1, 2))


class LargestLeaseTest(ProcessesTest):
    def attach(self, client, keys, length=1000):
        client.grant(3600, LEASE)
        for first in range(0, keys, TXN_KEYS):
            client.txn(puts(first, length, lease=LEASE))

    def watch(self, client):
        stream = api.Stream(client.Watch, timeout=200)
        self.addCleanup(stream.cancel)
        stream.send(api.WatchRequest(create_request={
            "key": b"k", "range_end": b"l", "prev_kv": True, "fragment": True,
            "filters": ["NOPUT"]}))
        self.assertFalse(next(stream).canceled)
        return stream

    def revoke(self, client, *watches):
        keys = client.get(b"k", range_end=b"l", count_only=True).count
        client.LeaseRevoke(api.LeaseRevokeRequest(ID=LEASE), timeout=60)
        for stream in watches:
            events = 0
            while events < keys:
                reply = next(stream)
                self.assertFalse(reply.canceled, reply.cancel_reason)
                events += len(reply.events)
        self.assertEqual(client.get(b"k", range_end=b"l", count_only=True).count, 0)

    def check_a_start_with_less(self, keys, length, stop):
        """It is refused, and the limit that the refusal names is enough."""
        running = self.member().start()
        client = self.client(running)
        self.attach(client, keys, length)
        stop(running)
        running.args += LITTLE
        self.assertEqual(running.run_to_end(), 1)
        remedy = re.search(r"the end of the largest lease deletes .* give it (\d+) or more",
                           running.log_text())
        self.assertIsNotNone(remedy, running.log_text())
        # A start that ends within the log has not seen all keys yet.
        while remedy:
            limit = int(remedy.group(1))
            running.args += ["--memory-limit-bytes", str(limit)]
            running.launch()
            self.until("the end of the start", lambda: not running.alive()
                       or running.ready in running.messages())
            remedy = re.search(r"give it (\d+) or more", running.log_text())
            if remedy:
                running.wait()
        self.revoke(self.client(running))
        self.assertLess(peak_bytes(running), limit)

    def test_long_keys_in_the_storage(self):
        self.check_a_start_with_less(30_000, 1000, lambda running: running.terminate())

    def test_long_keys_in_the_log_alone(self):
        self.check_a_start_with_less(28_000, 1000, lambda running: running.kill())

    def test_the_largest_lease_with_which_a_member_starts(self):
        for keys, length in ((20_000, 1000), (200_000, 20)):
            running = self.member().start()
            self.attach(self.client(running), keys, length)
            running.terminate()
            running.args += LITTLE
            self.revoke(self.client(running.start()))
            self.assertIn("too little memory for a lease", running.log_text())
            self.assertLess(peak_bytes(running), LIMIT)

    def test_a_follower_with_less_memory_stops_the_lease_from_growing(self):
        cluster = self.cluster(3)
        small = cluster.members[2]
        small.args += LITTLE
        cluster.start()
        client, beside = self.client(cluster.members[0]), self.client(small)
        watches = [self.watch(beside) for _ in range(4)]
        with self.assertRaises(grpc.RpcError) as refused:
            client.grant(3600, LEASE)
            for first in range(0, 46_000, TXN_KEYS):
                client.txn(puts(first, 1000, lease=LEASE))
                beside.get(b"k")  # it keeps up
        self.assertIn("database space exceeded", refused.exception.details())
        self.revoke(beside, *watches)
        self.assertLess(peak_bytes(small), LIMIT)


if __name__ == "__main__":
    unittest.main()
