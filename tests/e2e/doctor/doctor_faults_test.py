"""Real faults: `etcddutl doctor` names each one first, and is silent after the remedy it prints."""

import contextlib
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import time
import unittest

import grpc

import damage
import fill
import member
import small_disk
from certificates import Authority
from doctor_case import DoctorCase, SideBySide, names, utl
from faulty_disk import FaultyDisk
from relay import Relay

SLOW = "--slow" in sys.argv
SMALL_MEMORY = ("--memory-limit-bytes", str(128 << 20))
SMALL_QUOTA = ("--quota-backend-bytes", str(16 << 20))
MEGABYTE = random.Random(1).randbytes(1 << 20)
DISARM = 2


def is_refused(call, *arguments, **options):
    try:
        call(*arguments, **options)
        return False
    except grpc.RpcError:
        return True


class Firewall(Relay):
    """Before a peer port. It drops the connections whose first request has the text `blocked`."""

    blocked = None

    def block(self, text):
        self.blocked = text
        for connection, head in self._open:
            if text in head:
                with contextlib.suppress(OSError):  # it may have ended
                    connection.shutdown(socket.SHUT_RDWR)

    def __init__(self, port, to):
        self._open = []
        super().__init__(port, to)

    def _serve(self, near):
        entry = (near, near.recv(1 << 16, socket.MSG_PEEK).lower())
        self._open.append(entry)  # before the check, so that block() cannot miss it
        if self.blocked and self.blocked in entry[1]:
            near.close()
            return
        super()._serve(near)


class FaultsTest(DoctorCase):

    def names_first(self, name, remedy, at, *flags, of=None, meanwhile=lambda: None):
        """Call it when the fault has begun. `remedy`: words for what the test does next."""
        began = time.monotonic()

        def is_first(report):
            meanwhile()
            return names(report)[:1] == [name] and (
                of is None or report["conditions"][0]["member"] == of.name)
        report = self.report_where(is_first, at, *flags)
        took = time.monotonic() - began
        print(f"\n{self.id().split('.')[-1]}: {name} after {took:.1f} s", flush=True)
        if SLOW:
            self.assertLess(took, 10)
        self.assertIn(remedy, report["conditions"][0]["remedy"])
        return report

    def three(self, *flags):
        """The leader first."""
        cluster = self.started(3, *flags)
        leader = self.leader_of(cluster)
        self.assertEqual(self.is_silent(leader)["failures_tolerated"], 1)
        return sorted(cluster.members, key=lambda m: m is not leader)

    def one(self, *flags):
        m = self.member(*flags).start()
        self.is_silent(m)
        return m, self.client(m)

    @staticmethod
    def restart(m, *flags):
        m.terminate()
        m.args += flags
        m.start()

    @staticmethod
    def clear(client):
        client.compact(client.delete(b"\0", range_end=b"\0").header.revision)

    # --- members and links

    def test_a_killed_leader(self):
        leader, follower, _ = self.three()
        leader.kill()
        report = self.names_first("member_unreachable", "start it", follower, of=leader)
        self.assertEqual(report["failures_tolerated"], 0)
        leader.start()
        self.is_silent(follower)

    def test_repeated_crashes(self):
        m, _ = self.one()
        for _ in range(3):
            m.kill()
            m.start()
        self.names_first("crashes_repeat", "with a restart", m)
        self.restart(m)
        hour, = self.is_silent(m)["last_hour"]
        self.assertEqual((hour["restarts"], hour["crashes"]), (4, 3))
        m.kill()
        pathlib.Path(m.data_dir, "member/etcdd.lock").write_bytes(b"\xff running c1")
        self.assertEqual(self.is_silent(m.start())["last_hour"][0]["restarts"], 0)

    def test_a_paused_follower(self):
        leader, follower, _ = self.three()
        follower.signal(signal.SIGSTOP)
        self.names_first("member_unreachable", "start it", leader, of=follower)
        follower.signal(signal.SIGCONT)
        self.is_silent(leader)

    def test_a_lost_quorum(self):
        left, *others = self.three()
        for m in others:
            m.kill()
        report = self.names_first("member_unreachable", "start it", left)
        self.assertEqual((report["status"], names(report)[2]), ("critical", "no_quorum"))
        for m in others:
            m.launch()
        self.is_silent(left)

    def test_a_cut_between_the_leader_and_one_follower(self):
        cluster = self.cluster(3)
        walls = {}
        for m in cluster.members:
            public, m.peer_port = m.peer_port, member.free_port()
            walls[m] = Firewall(public, m.peer_port)
            self.addCleanup(walls[m].close)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        leader = self.leader_of(cluster)
        lost, third = (m for m in cluster.members if m is not leader)
        self.is_silent(third)
        for sender, to in ((leader, lost), (lost, leader)):
            walls[to].block(b"x-server-from: %x" % self.clients[sender].status().header.member_id)
        report = self.names_first("peer_link_down", "Check the network", third)
        self.assertEqual(report["failures_tolerated"], 0)
        self.report_where(lambda report: report["status"] == "critical", third)
        for wall in walls.values():
            wall.blocked = None
        self.is_silent(third)

    def test_a_wrong_clock(self):
        leader, odd, _ = self.three()
        odd.environment = {"LD_PRELOAD": os.environ["SLOW_CLOCK_LIBRARY"]}
        self.restart(odd)
        for asked in (leader, odd):
            report = self.names_first("clock_skew", "time service", asked, of=odd)
            self.assertRegex(report["conditions"][0]["detail"], r"^it is (8\d|90) s slow$")
        odd.environment = {}
        self.restart(odd)
        self.is_silent(leader)

    def test_a_flag_that_differs(self):
        leader, odd, _ = self.three()
        self.restart(odd, "--max-txn-ops", "64")
        report = self.names_first("settings_differ", "Give all members the same", leader)
        self.assertRegex(report["conditions"][0]["detail"],
                         f"^--max-txn-ops is 128 on m., m. and 64 on {odd.name}$")
        self.restart(odd, "--max-txn-ops", "128")
        self.is_silent(leader)

    def test_corrupt_data(self):
        leader, follower, _ = members = self.three("--corrupt-check-time", "1s")
        self.clients[leader].put(b"key", b"value")
        self.same_hashes(members)
        member_id = self.clients[follower].status().header.member_id
        follower.terminate()
        self.assertEqual(damage.change_value(follower.backend_dir(), b"value", b"other"), 1)
        follower.start()
        self.names_first("corruption_alarm", "alarm disarm", leader, of=follower)
        self.until("its removal", lambda: subprocess.run(
            ["etcdctl", "--endpoints", leader.endpoint, "member", "remove", f"{member_id:x}"],
            capture_output=True, check=False).returncode == 0)
        self.clients[leader].alarm(DISARM, member_id, 2)
        self.is_silent(leader)

    # --- disks

    def test_a_stalled_disk(self):
        cluster = self.cluster(3)
        healthy, _, stalled = cluster.members
        disk = FaultyDisk(stalled)
        disk.launch(None)
        for m in cluster.members[:2]:
            m.launch()
        self.is_silent(healthy)
        with disk.stall("sync *.wal"):
            client = self.client(healthy)
            self.names_first("disk_stalled", "Repair the disk", healthy, of=stalled,
                             meanwhile=lambda: is_refused(client.put, b"k", b"v", timeout=1))
        self.is_silent(healthy)

    def test_stalls_that_are_over(self):
        self.counts_stalls = True
        m = self.member()
        disk = FaultyDisk(m)
        disk.launch(None)
        m.wait_for_log(m.ready)
        client = self.client(m)

        def has_three_or_stalls(report):
            if report["last_hour"] and report["last_hour"][0]["disk_stalls"] >= 3:
                return True
            with disk.stall("sync *.wal"):
                is_refused(client.put, b"k", b"v", timeout=1.5)
            return False
        self.report_where(has_three_or_stalls, m)
        report = self.names_first("disk_stalls_repeat", "faster disk", m)
        self.assertGreater(report["last_hour"][0]["slowest_sync_seconds"], 1)

    def test_a_slow_disk(self):
        m = self.member(prefix=["strace", "-Dfo", os.devnull, "--seccomp-bpf", "-e", "fdatasync",
                                "-e", "inject=fdatasync:delay_exit=300000"]).start()
        client = self.client(m)
        self.names_first("disk_slow", "faster disk", m, meanwhile=lambda: client.put(b"k", b"v"))
        m.prefix = []
        self.restart(m)
        client.put(b"k", b"v")
        self.is_silent(m)

    def test_a_disk_that_fills_up(self):
        m = self.member()
        disk = os.path.join(m.scratch, "disk")
        if not small_disk.mount(disk, 400):
            self.skipTest("cannot mount a file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
        m.data_dir = os.path.join(disk, "data")
        self.is_silent(m.start())
        ballast = small_disk.fill(disk, 200 << 10)
        self.names_first("disk_almost_full", "Make room", m)
        os.remove(ballast)
        self.is_silent(m)

    # --- space and memory

    def test_a_full_database(self):
        m, client = self.one(*SMALL_QUOTA)
        self.assertTrue(any(is_refused(client.put, b"%d" % i, MEGABYTE) for i in range(99)))
        self.names_first("nospace_alarm", "delete keys and compact", m)
        self.clear(client)
        self.is_silent(m)

    def test_a_database_near_its_quota(self):
        m, client = self.one(*SMALL_QUOTA)
        while client.status().dbSizeInUse < 13.5 * len(MEGABYTE):
            client.put(random.randbytes(8), MEGABYTE[:50_000])
        self.names_first("database_almost_full", "delete keys and compact", m)
        self.clear(client)
        self.is_silent(m)

    def test_a_history_that_nobody_compacts(self):
        m, client = self.one(*SMALL_QUOTA)
        for _ in range(6):
            client.put(b"key", MEGABYTE)
        report = self.names_first("no_compaction", "the command in the detail", m)
        subprocess.run(report["conditions"][0]["detail"].split("`")[1], shell=True, check=True)
        self.is_silent(m)

    def test_a_prefix_at_its_quota(self):
        m, client = self.one()

        def set_quota(keys):
            return utl("quota", "set", "--yes", "/app/", "--keys", keys, "--endpoints", m.endpoint)
        client.put(b"/app/1", b"v")
        self.until("a quota", lambda: set_quota("1").returncode == 0)
        self.assertTrue(is_refused(client.put, b"/app/2", b"v"))
        report = self.names_first("quota_exceeded", "set the quota again", m)
        self.assertIn("/app/", report["conditions"][0]["detail"])
        self.assertEqual(set_quota("9").returncode, 0)
        self.is_silent(m)

    def test_keys_that_fill_the_memory(self):
        m, _ = self.one(*SMALL_MEMORY)
        filler = fill.Filler(m.port)
        self.addCleanup(filler.close)
        filler.fill("keys", key_bytes=4000, txns=2)
        report = self.names_first("key_memory_full", "Raise the memory limit", m)
        self.assertIn("keys and their history take the most", report["conditions"][0]["detail"])
        self.restart(m, "--memory-limit-bytes", str(512 << 20))
        self.is_silent(m)

    def test_watches_that_fill_the_memory(self):
        m, _ = self.one(*SMALL_MEMORY)
        filler = fill.Filler(m.port)
        filler.fill("watches")
        report = self.names_first("client_memory_full", "Stop the client", m,
                                  meanwhile=lambda: filler.watches(10))
        self.assertIn("the client at 127.0.0.1:", report["conditions"][0]["detail"])
        filler.close()
        self.is_silent(m)

    def test_connections_near_the_limit_of_open_files(self):
        m = self.member(prefix=["prlimit", "--nofile=1024"]).start()
        filler = fill.Filler(m.port)
        self.addCleanup(filler.close)
        while self.doctor(m)["status"] == "ok":
            filler.connections(20)
        self.names_first("too_many_connections", "Close connections", m)
        filler.close()
        self.is_silent(m)

    # --- audit log and backup

    def lose_audit_volume(self, mode, name):
        m = self.member("--audit-log-when-slow", mode)
        folder = os.path.join(m.scratch, "audit")
        os.mkdir(folder)
        m.args += ["--audit-log-path", folder + "/audit.log", "--audit-log-max-bytes", "65536"]
        client = self.client(m.start())
        self.is_silent(m)
        shutil.rmtree(folder)
        os.symlink("/nonexistent", folder)
        any(is_refused(client.put, b"k" * 1000, b"", timeout=1) for _ in range(100))
        self.names_first(name, "repair its disk", m)
        os.remove(folder)
        os.mkdir(folder)
        self.is_silent(m)

    def test_an_audit_log_that_delays_requests(self):
        self.lose_audit_volume("delay", "audit_log_refuses_requests")

    def test_an_audit_log_that_drops_lines(self):
        self.lose_audit_volume("drop", "audit_log_loses_lines")

    def test_an_audit_log_whose_disk_hangs(self):
        m = self.member()
        disk = FaultyDisk(m)
        m.args += ["--audit-log-path", disk.root + "/audit.log"]
        disk.launch(None)
        self.is_silent(m)
        with disk.stall("write *audit.log"):
            self.client(m).put(b"k", b"v")
            self.names_first("audit_log_loses_lines", "repair its disk", m)
        self.is_silent(m)

    def test_a_backup_whose_volume_is_gone(self):
        m = self.member()
        store = os.path.join(m.scratch, "store")
        os.mkdir(store)
        m.args += ["--backup-url", f"file://{store}"]
        client = self.client(m.start())
        self.until("a base", lambda: utl("backup", "verify", f"file://{store}").returncode == 0)
        self.is_silent(m)
        os.rename(store, store + ".away")
        os.symlink("/dev/null", store)
        client.put(b"k", b"v")
        self.names_first("backup_fails", "Check the permissions", m)
        os.remove(store)
        os.rename(store + ".away", store)
        self.is_silent(m)

    # --- certificates

    def spoil_certificate(self, name, spoil):
        """That of the peer port, so that clients get in. A handshake makes the member read it."""
        m = self.member()
        authority = Authority(m.scratch)
        certificate, key = authority.issue("peer")
        m.peer_scheme = "https"
        m.args += ["--peer-cert-file", certificate, "--peer-key-file", key]
        self.is_silent(m.start())
        spoil(authority, certificate)
        subprocess.run(["curl", "-ks", "--noproxy", "*", f"https://127.0.0.1:{m.peer_port}"],
                       capture_output=True, check=False)
        report = self.names_first(name, "Replace the file", m)
        self.assertIn(certificate, report["conditions"][0]["detail"])
        authority.issue("peer")
        self.is_silent(m)

    def test_a_certificate_that_has_expired(self):
        self.spoil_certificate("certificate_expired", lambda ca, _: ca.issue("peer", hours_ago=49))

    def test_a_certificate_that_expires_in_an_hour(self):
        self.spoil_certificate("certificate_expires_soon",
                               lambda ca, _: ca.issue("peer", hours_ago=47))

    def test_a_certificate_that_was_cut_short(self):
        self.spoil_certificate("certificate_unreadable", lambda _, path: os.truncate(path, 100))

    def test_an_issuer_that_expires_beside_other_authorities(self):
        m = self.member()
        old, present, future = (Authority(m.scratch, f"ca{hours}", hours) for hours in (47, 0, -9))
        bundle = pathlib.Path(m.scratch, "bundle")
        bundle.write_text("".join(pathlib.Path(ca.ca).read_text() for ca in (old, present, future)))
        certificate, key = old.issue("peer")
        m.args += ["--peer-cert-file", certificate, "--peer-key-file", key,
                   "--peer-trusted-ca-file", str(bundle)]
        report = self.names_first("certificate_expires_soon", "Replace the file", m.start())
        self.assertIn(str(bundle), report["conditions"][0]["detail"])
        for new, path in zip(present.issue("peer"), (certificate, key)):
            os.replace(new, path)
        self.is_silent(m)


def load_tests(loader, _tests, _pattern):
    faults = loader.loadTestsFromTestCase(FaultsTest)
    return faults if SLOW else SideBySide([faults])


if __name__ == "__main__":
    unittest.main(argv=[word for word in sys.argv if word != "--slow"])
