"""What members can still do once other files have filled their disks, at whichever moment."""

import concurrent.futures
import os
import re
import subprocess
import unittest
from pathlib import Path

import grpc

import api
import loop_disk
import small_disk
from directories import IS_ROOT
from doctor_case import DoctorCase, SideBySide, names

GOES_ON = "the disk is full; this member goes on in its preallocated WAL"
NO_SPACE = "database space exceeded"
MEMORY_LIMIT = 256 << 20
MEMTABLE_BYTES = MEMORY_LIMIT // 64
ALLOWANCE = MEMORY_LIMIT // 100
VALUE_BYTES = 50_000


@unittest.skipUnless(IS_ROOT, "mounts file systems")
class AllowanceTest(DoctorCase):

    def member_on(self, kind):
        disk = loop_disk.LoopDisk(self, 700 << 20, kind)
        m = self.member(f"--memory-limit-bytes={MEMORY_LIMIT}", data_dir=str(disk.path / "data"))
        return m, str(disk.path)

    def mount(self, directory):
        if not small_disk.mount(directory, 600):
            self.skipTest("mount is not allowed here")
        self.addCleanup(subprocess.run, ["umount", "--lazy", directory], check=True)

    def fill(self, m, directory):
        """Returns the file that has taken the space, once the member has warned."""
        warnings = m.messages().count(GOES_ON)
        ballast = small_disk.fill(directory, 0)
        self.until("the warning",
                   lambda: small_disk.grow(ballast) or m.messages().count(GOES_ON) > warnings)
        return ballast

    def put_bytes(self, client, size):
        for _ in range(-(-size // VALUE_BYTES)):
            client.put(b"k", os.urandom(VALUE_BYTES))

    def put_until_refused(self, client):
        with self.assertRaisesRegex(grpc.RpcError, NO_SPACE):
            self.put_bytes(client, 100 << 20)

    def take_allowance_at_ten_moments(self, kind):
        m, disk = self.member_on(kind)
        client = self.client(m.start())
        for tenths in range(10):
            client.Defragment(api.message("DefragmentRequest")())  # empties the memtable
            self.put_bytes(client, MEMTABLE_BYTES * (tenths + 1) // 10 - 4 * VALUE_BYTES)
            ballast = self.fill(m, disk)
            self.put_bytes(client, ALLOWANCE)
            os.remove(ballast)
            self.until("free space", lambda tenths=tenths: m.messages().count(
                "the disk has free space again") > tenths)
        self.assertEqual(m.errors(), [])

    def test_the_allowance_on_ext4(self):
        self.take_allowance_at_ten_moments("ext4")

    def test_the_allowance_on_xfs(self):
        self.take_allowance_at_ten_moments("xfs")

    def fill_during_a_flush(self, *flags):
        m = self.member(*flags)
        self.mount(m.data_dir)
        client = self.client(m.start())
        while not list(Path(m.data_dir, "member", "snap", "etcdd.db").glob("*.blob")):
            self.put_bytes(client, VALUE_BYTES)
        ballast = self.fill(m, m.data_dir)
        self.put_bytes(client, ALLOWANCE)
        os.remove(ballast)
        self.until("the flush", lambda: client.Defragment(api.message("DefragmentRequest")()))
        hash_kv = api.message("HashKVRequest")()
        before = client.HashKV(hash_kv).hash
        self.assertEqual(m.errors(), [])
        m.kill()
        m.start()
        self.assertEqual(self.until("the hash", lambda: client.HashKV(hash_kv)).hash, before)

    def test_the_disk_fills_during_the_flush_of_a_full_memtable(self):
        self.fill_during_a_flush()

    def test_the_disk_fills_during_the_flush_of_a_snapshot(self):
        self.fill_during_a_flush("--snapshot-count=300")

    def test_the_disk_fills_at_the_end_of_a_wal_file(self):
        m = self.member()
        self.mount(m.data_dir)
        client = self.client(m.start())
        put = api.PutRequest(key=b"k", value=os.urandom(1_000_000))
        for _ in range(62):
            client.Put(put)
        client.Defragment(api.message("DefragmentRequest")())
        small_disk.fill(m.data_dir, 0)  # the member has not measured that yet
        for each in [client.Put.future(put) for _ in range(12)]:
            each.result()
        self.assertEqual(m.errors(), [])

    def test_a_copy_on_xfs_does_not_take_the_allowance(self):
        m, disk = self.member_on("xfs")
        client = self.client(m.start())
        self.put_bytes(client, 3 << 20)
        subprocess.run(["cp", "-a", "--reflink=always", m.data_dir, disk + "/saved"], check=True)
        wal = os.path.join(m.data_dir, "member", "wal")

        def shared_bytes():
            files = [os.path.join(wal, name) for name in os.listdir(wal)]
            extents = subprocess.check_output(["filefrag", "-v", "-b1", *files], text=True)
            return sum(int(line.split(":")[3]) for line in extents.splitlines() if "shared" in line)
        self.until("the WAL's own blocks", lambda: shared_bytes() < (3 << 20) + 2 * VALUE_BYTES)
        self.assertGreater(shared_bytes(), 3 << 20)  # the records take no more space
        self.fill(m, disk)
        self.put_bytes(client, ALLOWANCE)
        self.assertEqual(m.errors(), [])

    def test_a_start_on_a_full_xfs(self):
        m, disk = self.member_on("xfs")
        client = self.client(m.start())
        self.put_bytes(client, 50 << 20)  # more than the rest of the WAL file can free
        for number, stop in enumerate([m.kill, m.terminate]):
            client.put(b"k", b"%d" % number)
            stop()
            ballast = small_disk.fill(disk, 0)
            small_disk.use_up_inodes(disk)
            m.start()
            self.assertEqual(client.get(b"k").kvs[0].value, b"%d" % number)
            os.remove(ballast)
            m.terminate()
            m.start()

    def test_a_little_free_space_does_no_harm_and_doctor_says_how_much_is_needed(self):
        m = self.member()
        m.args += ["--wal-dir", os.path.join(m.scratch, "wal")]
        self.mount(m.data_dir)
        client = self.client(m.start())
        self.put_bytes(client, 20 << 20)
        ballast = self.fill(m, m.data_dir)
        self.put_until_refused(client)

        def free(size):
            os.truncate(ballast, os.path.getsize(ballast) - size)

        def detail_with(text):
            report = self.report_where(lambda report: text in str(report), m)
            self.assertEqual(names(report), ["disk_full", "nospace_alarm"])
            return report["conditions"][0]["detail"]
        free(8_000_000)
        detail = detail_with("the disk of the data directory has 8.0 MB free")
        self.assertNotIn("WAL", detail)
        self.assertRegex(detail, r"until `df` shows \d+ MB available")
        client.compact(client.delete(b"k").header.revision)
        free(int(re.search(r"free at least (\d+) MB on it", detail)[1]) * 1_000_000)
        self.until("a put", lambda: client.put(b"k", b"v"))
        self.assertEqual(m.errors(), [])

    def test_a_member_with_its_own_wal_disk_restarts_on_a_full_data_disk(self):
        for kind in "ext4", "xfs":
            m, disk = self.member_on(kind)
            m.args += ["--wal-dir", os.path.join(m.scratch, "wal")]
            self.client(m.start()).put(b"k", b"v")
            self.fill(m, disk)
            m.kill()
            self.assertEqual(self.client(m.start()).value(b"k"), b"v")

    def member_with_volume(self, place):
        m = self.member(f"--memory-limit-bytes={MEMORY_LIMIT}")
        disk = os.path.join(m.data_dir, place)
        os.makedirs(disk)
        self.mount(disk)
        self.client(m.start()).put(b"k", b"v")
        return m, disk

    def test_each_full_disk_of_the_database_allows_a_restart(self):
        m, disk = self.member_with_volume("member/snap")
        for _ in range(2):
            ballast = self.fill(m, disk)
            m.kill()
            self.assertEqual(self.client(m.start()).value(b"k"), b"v")
            os.remove(ballast)
            self.until("the reserve", Path(disk, "etcdd.start-space").read_bytes)

    def test_a_volume_of_the_database_is_measured_and_gets_no_other_file(self):
        m, disk = self.member_with_volume("member/snap/etcdd.db")
        self.assertEqual(os.listdir(disk), ["etcdd.db"])
        self.fill(m, disk)

    def test_doctor_invents_no_free_space_without_inodes(self):
        m = self.member(f"--memory-limit-bytes={MEMORY_LIMIT}")
        self.mount(m.data_dir)
        client = self.client(m.start())
        subprocess.run(["mount", "-o", "remount,nr_inodes=200", m.data_dir], check=True)
        small_disk.use_up_inodes(m.data_dir)
        self.put_until_refused(client)
        self.report_where(lambda report: "`df -i`" in str(report), m)

    def fill_under_large_puts(self, with_leader):
        cluster = self.cluster(3)
        for m in cluster.members:
            self.mount(m.data_dir)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        leader = self.leader_of(cluster)
        client = self.clients[leader]
        lease = client.LeaseGrant(api.message("LeaseGrantRequest")(TTL=600)).ID
        self.put_bytes(client, 26 << 20)
        client.Defragment(api.message("DefragmentRequest")())  # its memtable differs from theirs
        for m in [m for m in cluster.members if m is not leader] + [leader] * with_leader:
            self.fill(m, m.data_dir)

        def put_until_alarm(each):
            def is_refused():
                try:
                    each.put(b"large", os.urandom(1_000_000))
                except grpc.RpcError as error:
                    return NO_SPACE in error.details()
                return False
            self.until("the alarm", is_refused)
        with concurrent.futures.ThreadPoolExecutor(45) as writers:
            list(writers.map(put_until_alarm, 15 * list(self.clients.values())))
        for each in self.clients.values():
            self.until("a delete", lambda each=each: each.delete(b"k"))
        client.LeaseRevoke(api.message("LeaseRevokeRequest")(ID=lease))
        client.compact(client.get(b"k").header.revision)
        report = self.report_where(lambda report: "nospace_alarm" in names(report), leader)
        self.assertNotIn("failover", str(report["conditions"]))
        self.no_errors(cluster)

    def test_all_disks_fill_under_large_puts(self):
        self.fill_under_large_puts(with_leader=True)

    def test_the_followers_disks_fill_under_large_puts(self):
        self.fill_under_large_puts(with_leader=False)


def load_tests(_loader, tests, _pattern):
    loop_disk.enter_own_mounts()
    return SideBySide(tests, jobs=3)


if __name__ == "__main__":
    unittest.main()
