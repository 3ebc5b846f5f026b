"""A full disk: the member uses its preallocated WAL and then refuses puts. The process stays, and
the member goes on once there is space."""

import concurrent.futures
import os
import subprocess
import unittest

import grpc

import api
import http_pages
import loop_disk
import small_disk
from directories import IS_ROOT
from doctor_case import DoctorCase, SideBySide, names, utl

WAITS = "this member waits for free disk space"
FULL = "the disk is full; this member refuses puts until it has free space"
GOES_ON = "the disk is full; this member goes on in its preallocated WAL"
NO_SPACE = "database space exceeded"
SMALL_MEMTABLE = f"--memory-limit-bytes={128 << 20}"  # of 2 MiB
IN_USER_NAMESPACE = ["setpriv", "--reuid=54321", "--regid=54321", "--clear-groups",
                     "unshare", "--map-root-user"]


@unittest.skipUnless(IS_ROOT, "mounts file systems")
class FullDiskTest(DoctorCase):

    def mount(self, directory, megabytes):
        if not small_disk.mount(directory, megabytes):
            self.skipTest("mount is not allowed here")
        self.addCleanup(subprocess.run, ["umount", "--lazy", directory], check=True)

    def enlarge(self, directory):
        subprocess.run(["mount", "-o", "remount,size=2g", directory], check=True)

    def put_until_refused(self, client, value_bytes, key_bytes=8, error=NO_SPACE):
        """Returns the number of acknowledged puts, all to new keys."""
        def write(_):
            count, value = 0, os.urandom(value_bytes)
            with self.assertRaisesRegex(grpc.RpcError, error):
                while True:
                    client.put(b"k" + os.urandom(key_bytes), value)
                    count += 1
            return count
        with concurrent.futures.ThreadPoolExecutor(16) as writers:
            return sum(writers.map(write, range(16)))

    def count(self, client):
        return client.get(b"k", range_end=b"l", count_only=True).count

    def test_the_check_of_a_read_only_disk_names_the_way_on(self):
        m = self.member()
        self.mount(m.data_dir, 250)
        m.start().terminate()
        subprocess.run(["mount", "-o", "remount,ro", m.data_dir], check=True)
        self.assertRegex(utl("check", m.data_dir).stderr, "Read-only.*copy the directory")

    def test_fast_writers_are_refused_and_a_delete_frees_space(self):
        m = self.member()
        self.mount(m.data_dir, 250)
        client = self.client(m.start())
        taken = []

        # A slow snapshot may free WAL files after the first refusal.
        def is_full():
            taken.append(self.put_until_refused(client, 1 << 20))
            return (names(self.doctor(m))[:2] == ["disk_full", "nospace_alarm"] and sum(taken) > 90
                    and "etcdd_disk_full 1\n" in http_pages.fetch(m.port, "/metrics")[-1])
        self.until("the full disk", is_full)
        self.assertEqual(self.count(client), sum(taken))
        client.compact(client.delete(b"k", range_end=b"l").header.revision)
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def test_a_delete_of_long_keys_fits_on_the_full_disk(self):
        m = self.member()
        self.mount(m.data_dir, 250)
        client = self.client(m.start())
        self.put_until_refused(client, 0, key_bytes=20_000)
        client.compact(client.delete(b"k", range_end=b"l").header.revision)
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def test_equal_disks_fill_and_a_delete_frees_all(self):
        cluster = self.cluster(3)
        for m in cluster.members:
            self.mount(m.data_dir, 250)
        clients = [self.client(m) for m in cluster.start().members]
        client = clients[0]

        def is_alarm_raised():
            # A leader that is full before the others sends its clients away.
            self.put_until_refused(self.client(self.leader_of(cluster)), 1 << 20,
                                   error=NO_SPACE + "|StatusCode.(UNAVAILABLE|DEADLINE_EXCEEDED)")
            return client.alarm().alarms
        self.clients = dict(zip(cluster.members, clients))
        self.until("the alarm", is_alarm_raised)
        deleted = self.until("the delete", lambda: client.delete(b"k", range_end=b"l"))
        client.compact(deleted.header.revision)
        for each in clients:
            self.until("a put", lambda: each.put(b"k", b"v"))
        self.no_errors(cluster)

    def test_a_separate_wal_disk(self):
        m = self.member()
        disk = os.path.join(m.scratch, "disk")
        self.mount(disk, 40)
        m.args += ["--wal-dir", os.path.join(disk, "wal")]
        client = self.client(m.start())
        self.put_until_refused(client, 100_000)
        self.assertIn("WAL", m.wait_for_log(FULL)["error"])
        self.enlarge(disk)
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def test_a_start_without_a_free_byte(self):
        m = self.member()
        self.mount(m.data_dir, 200)
        client = self.client(m.start())
        for number, stop in enumerate([m.kill, m.terminate]):
            client.put(b"k%d" % number, os.urandom(1 << 20))
            stop()
            ballast = small_disk.fill(m.data_dir, 0)
            m.start()
            self.assertEqual(self.count(client), number + 1)
            os.remove(ballast)
            m.terminate()
            m.start()

    def test_a_leader_resigns_and_serves_on_a_disk_that_others_have_filled(self):
        cluster = self.cluster(3)
        for m in cluster.members:
            m.args.append("--snapshot-count=20")
            self.mount(m.data_dir, 200)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        full = self.leader_of(cluster)
        ballast = small_disk.fill(full.data_dir, 0)
        full.wait_for_log(GOES_ON)
        self.until("another leader", lambda: self.leader_of(cluster) is not full)
        for number in range(100):
            self.clients[full].put(b"k%d" % number, os.urandom(10_000))
        self.assertEqual(self.count(self.clients[full]), 100)
        report = self.report_where(lambda report: "disk_out_of_space" in names(report), full)
        self.assertEqual(report["status"], "warning")
        self.assertEqual(http_pages.fetch(full.port, "/readyz")[0], 200)

        other = self.clients[self.leader_of(cluster)]
        self.until("the refusal",
                   lambda: other.put(b"large", os.urandom(1 << 20)) and FULL in full.messages())
        os.remove(ballast)
        self.until("a put", lambda: self.clients[full].put(b"k", b"v"))
        self.same_hashes(cluster.members)
        self.no_errors(cluster)

    def test_puts_go_on_if_other_files_leave_less_than_the_memtable(self):
        m = self.member()
        self.mount(m.data_dir, 600)
        client = self.client(m.start())
        for number in range(35):
            if number == 20:
                small_disk.fill(m.data_dir, 16 << 10)
            self.until("a put", lambda: client.put(b"k", bytes(1_000_000)))
        self.assertEqual(m.errors(), [])

    def test_puts_on_a_full_disk_survive_a_kill_and_a_stop(self):
        m = self.member("--snapshot-count=20")
        self.mount(m.data_dir, 600)
        client = self.client(m.start())
        for _ in range(55):  # so that the first WAL file ends while the disk is full
            client.put(b"other", bytes(1 << 20))
        client.Defragment(api.message("DefragmentRequest")())  # empties the memtable
        taken = 0
        for stop in m.kill, lambda: self.assertEqual(m.terminate(), 0):
            ballast = small_disk.fill(m.data_dir, 0)
            # The member may free a WAL file after the disk was filled.
            self.until("the warning", lambda: small_disk.grow(ballast) or GOES_ON in m.messages())
            before, taken = taken, taken + self.put_until_refused(client, 50_000)
            self.assertGreater((taken - before) * 50_000, 10 << 20)
            self.assertEqual(m.errors(), [])
            stop()
            m.start()
            self.assertEqual(self.count(client), taken)
            os.remove(ballast)
            self.until("a put", lambda: client.put(b"other", b"v"))
            m.terminate()
            m.start()

    def test_a_first_start_waits_for_space(self):
        m = self.member()
        self.mount(m.data_dir, 8)
        small_disk.fill(m.data_dir, 0)
        self.assertIn("No space left on device", m.launch().wait_for_log(WAITS)["error"])
        self.assertEqual(m.terminate(), 0)
        self.report_where(lambda report: WAITS in str(report), m.launch())
        self.enlarge(m.data_dir)
        m.wait_for_log(m.ready)
        self.client(m).put(b"k", b"v")

    def test_doctor_advises_no_failover_while_the_quorum_waits_for_space(self):
        cluster = self.cluster(3)
        for m in cluster.members[1:]:
            m.args += ["--wal-dir", os.path.join(m.scratch, "wal")]
            self.mount(m.data_dir, 8)
        for m in cluster.start().members[1:]:
            m.terminate()
            small_disk.fill(m.data_dir, 0)
            m.launch().wait_for_log(WAITS)
        report = self.report_where(
            lambda report: {"no_quorum", "member_waits"} <= set(names(report)), cluster.members)
        remedies = {each["name"]: each["remedy"] for each in report["conditions"]}
        self.assertTrue(remedies["no_quorum"].startswith("Do not fail over."), report)
        self.assertNotIn("etcddutl failover", str(remedies))

    def test_a_delete_and_a_compaction_that_overfill_the_memtable_wait_for_space(self):
        m = self.member(SMALL_MEMTABLE)
        self.mount(m.data_dir, 200)
        client = self.client(m.start())
        # The delete takes more than one memtable, and the compaction more than the other two.
        for number in range(1000):
            client.txn([api.RequestOp(request_put={"key": b"h%d" % n}) for n in range(128)])
            client.put(b"x%d" % number + bytes(3000), b"")
        client.Defragment(api.message("DefragmentRequest")())
        ballast = small_disk.fill(m.data_dir, 0)
        self.until("the warning", lambda: small_disk.grow(ballast) or GOES_ON in m.messages())
        revision = client.delete(b"x", range_end=b"y").header.revision
        compaction = client.Compact.future(api.CompactionRequest(revision=revision, physical=True))

        def is_compacted():
            try:
                return not client.get(b"h0", revision=revision - 1)
            except grpc.RpcError as error:
                return "compacted" in error.details()
        self.until("the compaction's entry", is_compacted)
        self.assertEqual(client.delete(b"h0").deleted, 1)
        self.assertEqual(client.get(b"h", range_end=b"y", count_only=True).count, 127)
        self.assertFalse(compaction.done())
        os.remove(ballast)
        compaction.result()
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def test_the_root_of_a_user_namespace_has_no_reserved_blocks(self):
        disk = loop_disk.LoopDisk(self, 400 << 20, "ext4-reserved")
        m = self.member(data_dir=str(disk.path / "data"), prefix=IN_USER_NAMESPACE)
        if subprocess.run([*m.prefix, m.program, "--version"], capture_output=True).returncode:
            self.skipTest("another user cannot run etcdd in a user namespace")
        disk.path.parent.chmod(0o755)
        disk.path.chmod(0o777)
        client = self.client(m.start())
        self.put_until_refused(client, 1 << 20)
        client.compact(client.delete(b"k", range_end=b"l").header.revision)
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def overfill_memtables(self, m, free_kib):
        """Returns the ballast, and a delete that waits. Deletes are never refused."""
        client = self.client(m)
        keys = [b"x%d" % n + os.urandom(1 << 20) for n in range(10)]
        for key in keys:
            self.until("a put", lambda key=key: client.put(key, b""))
        client.Defragment(api.message("DefragmentRequest")())  # no flush is under way then
        ballast = small_disk.fill(m.data_dir, free_kib)
        return ballast, [client.DeleteRange.future(api.DeleteRangeRequest(key=key)) for key in keys]

    def test_a_member_with_full_memtables_begins_no_flush_that_does_not_fit(self):
        m = self.member("--snapshot-count=30", SMALL_MEMTABLE)
        m.args += ["--wal-dir", os.path.join(m.scratch, "wal")]
        self.mount(m.data_dir, 300)
        client = self.client(m.start())
        for free_kib in [0, 12, 1100]:
            refusals = m.messages().count(FULL)
            ballast, deletes = self.overfill_memtables(m, free_kib)
            self.until("the refusal", lambda refusals=refusals: m.messages().count(FULL) > refusals)
            os.remove(ballast)
            for each in deletes:
                each.exception()
            self.until("a delete", lambda: client.delete(b"x", range_end=b"y"))
            self.clients = {m: client}
            self.truncate_log(m)
        self.assertEqual(m.errors(), [])

    def test_a_member_with_full_memtables_restarts_to_use_the_space_of_its_wal(self):
        m = self.member(SMALL_MEMTABLE)
        self.mount(m.data_dir, 600)
        client = self.client(m.start())
        _, _deletes = self.overfill_memtables(m, 0)
        self.assertIn("memtables are full", m.wait_for_log(WAITS)["error"])
        self.until("a delete", lambda: client.delete(b"x", range_end=b"y"))
        self.assertEqual(m.messages().count(WAITS), 1)

    def test_the_cluster_writes_until_its_quorum_is_full(self):
        cluster = self.cluster(3)
        first, second, large = cluster.members
        self.mount(first.data_dir, 30)
        self.mount(second.data_dir, 150)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        client = self.clients[large]
        self.assertGreater(self.put_until_refused(client, 20_000) * 20_000, 30 << 20)
        self.assertEqual([alarm.memberID for alarm in client.alarm().alarms],
                         [self.clients[second].status().header.member_id])
        client.delete(b"none")
        for m in first, second:
            self.enlarge(m.data_dir)
        self.until("a put", lambda: self.clients[first].put(b"k", b"v"))
        self.same_hashes(cluster.members)
        self.no_errors(cluster)


def load_tests(_loader, tests, _pattern):
    return SideBySide(tests, jobs=3)


if __name__ == "__main__":
    unittest.main()
