"""A member is killed, loses power, finds the disk full or gets an I/O error at a chosen call on its
files, RocksDB's included. It must go on or say why it ends, and the next start must have every
acknowledged write once, without a repair.

A first run without a fault lists the sites: each kind of call on each kind of file.

  disk_faults_test.py                 30 faults in each test
  disk_faults_test.py --faults 0      every fault at every site, each at its first and last call and
                                      at one between them that --seed chooses
  disk_faults_test.py --only 'full sync .*MANIFEST'    those that match
"""

import argparse
import collections
import contextlib
import json
import os
import random
import re
import signal
import subprocess
import sys
import unittest

import grpc

import api
import case
import faulty_disk
import member
import seeds
from doctor_case import utl
from faulty_disk import Fault, FaultyDisk

_FLAGS = ("--snapshot-count", "10", "--snapshot-catchup-entries", "2", "--max-snapshots", "1",
          "--heartbeat-interval", "10", "--election-timeout", "50", "--strict-reconfig-check=false")
_KEYS = 7
_CAUSES = {faulty_disk.FULL: "No space left on device", faulty_disk.ERROR: "Input/output error"}


def pair_at(revision):
    """The put that makes this revision. Every third value goes to a blob file."""
    return (b"k%d" % (revision % _KEYS),
            random.Random(revision).randbytes(5000 if revision % 3 == 0 else 100))


class RevisionModel:
    """Makes the same requests in each run, so that a fault finds its call again. Nobody else
    writes, so the revision tells what a member must hold."""

    def __init__(self, revision=1):
        self.revision = revision  # acknowledged

    def write(self, client, count):
        for _ in range(count):
            made = client.put(*pair_at(self.revision + 1)).header.revision
            assert made == self.revision + 1, f"revision {made} follows {self.revision}"
            self.revision = made

    def check(self, client, **how):
        reply = client.get(b"k", range_end=b"l", **how)
        last = reply.header.revision
        assert last >= self.revision, f"acknowledged writes are lost: {last} < {self.revision}"
        assert last <= self.revision + 1, f"a write was applied twice: {last} > {self.revision}"
        wanted = sorted((*pair_at(revision), revision, (revision - 2) // _KEYS + 1)
                        for revision in range(max(2, last - _KEYS + 1), last + 1))
        found = [(kv.key, kv.value, kv.mod_revision, kv.version) for kv in reply.kvs]
        assert found == wanted, f"other pairs at revision {last}"
        self.revision = last

    def work(self, client):
        """Makes a member read, flush, take snapshots, compact and remove files."""
        self.check(client)
        self.write(client, 25)
        client.compact(self.revision - 3)
        client.Defragment(api.message("DefragmentRequest")(), timeout=client.timeout_seconds)
        client.hash_kv()
        self.write(client, 5)


class DiskFaultsTest(case.ProcessesTest):
    options = None

    def faults_for(self, sites):
        faults = [Fault(kind, site, call) for site, calls in sites.items()
                  for kind in faulty_disk.kinds_at(site)
                  for call in {1, self.chance(kind, site).randint(1, calls), calls}
                  if re.search(self.options.only, f"{kind} {site}")]
        faults.sort(key=lambda fault: self.chance(*fault).random())
        return faults[:self.options.faults or None]

    def chance(self, *about):
        """The same for a fault whatever other sites a run has."""
        return random.Random(repr((self.options.seed, about)))

    def try_all(self, trial):
        """`trial(fault)` returns the sites without a fault, else whether it struck."""
        sites = trial(None)
        self.assertTrue(any(site.endswith(".sst") for site in sites), "RocksDB is not seen")
        faults = self.faults_for(sites)
        struck = collections.Counter()
        for fault in faults:
            with self.subTest(fault):
                struck[fault.kind] += trial(fault)
        print(f"{self._testMethodName}: {len(sites)} sites, {struck.total()} of {len(faults)} "
              f"faults struck: {dict(struck)}", flush=True)
        self.assertGreaterEqual(struck.total(), len(faults) / 2)

    def live_through(self, disk, fault, work):
        """The member starts on the faulty disk, does `work(client)` as far as it can, and ends."""
        m = disk.member
        disk.launch(fault)

        def hit():
            return fault is not None and disk.struck()
        self.until("the start", lambda: not m.alive() or m.ready in m.messages() or
                   (hit() and _CAUSES.get(fault.kind, "\0") in m.log_text()))
        try:
            if m.ready in m.messages():
                with api.Client(m.endpoint) as client:
                    work(client)
        except grpc.RpcError as error:
            self.assertNotEqual(error.code(), grpc.StatusCode.DEADLINE_EXCEEDED, m.log_text())
            self.assertTrue(hit(), error)
        code = m.terminate()
        disk.restore_power()
        said = m.log_text()[-2000:]
        if not hit():
            self.assertEqual(code, 0, said)
        elif fault.kind in faulty_disk.CRASHES:
            self.assertEqual(code, -signal.SIGKILL, said)
        elif code != 0:
            self.assertEqual(code, 1, said)
            # RocksDB blames direct I/O if CURRENT opens only at the second try.
            self.assertRegex(str(m.errors()), _CAUSES[fault.kind] + "|Direct I/O", said)
        return disk.struck() if fault else disk.sites()

    def start_again(self, m, fault):
        before, had_log = m.log(), os.path.exists(m.wal_dir())
        repairs = [line for line in before + m.start().log() if "is damaged" in line["msg"]]
        # An I/O error may count as damage, but one in the storage must not cost the member its log.
        if fault is not None and fault.kind == faulty_disk.ERROR:
            repairs = [line for line in repairs if "log is damaged" in line["msg"] and had_log and
                       not fault.site.endswith(".wal")]
        self.assertFalse(repairs)

    def alone(self, fault, *flags, sample=None, revision=1):
        with member.Member(*_FLAGS, *flags) as m:
            disk = FaultyDisk(m)
            if sample:
                subprocess.run(["cp", "-a", "--sparse=always", sample, m.data_dir], check=True)
            model = RevisionModel(revision)
            result = self.live_through(disk, fault, model.work)
            self.start_again(m, fault)
            with api.Client(m.endpoint) as client:
                model.check(client)
                client.hash_kv()  # reads every record
                model.write(client, 1)
            return result

    def test_a_new_member(self):
        self.try_all(self.alone)

    def test_a_failed_write_of_a_new_table_is_no_damage(self):
        """All members of one storage may get the error, and would wait for each other's state."""
        cluster = self.cluster(3, "--snapshot-count", "10")
        m, other, _ = cluster.members
        disk = FaultyDisk(m)
        cluster.start()
        client = self.client(other)
        # The error of a large file comes before its sync.
        for act, kind, size in [("create", "sst", 1), ("write", "sst", 1), ("sync", "sst", 1),
                                ("writeback", "blob", 1 << 20)]:
            m.terminate()
            disk.launch(Fault(faulty_disk.ERROR, f"{act} ./data/member/snap/etcdd.db/N.{kind}", 3))
            self.until("the fault", lambda: client.put(b"k", os.urandom(size)) and disk.struck())
            self.until("its answer", lambda: not m.alive() or "is damaged" in m.log_text())
            self.assertNotIn("is damaged", m.log_text())

    def test_a_flush_waits_at_a_disk_quota(self):
        m = self.member(*_FLAGS)
        disk = FaultyDisk(m)
        disk.launch(Fault(faulty_disk.QUOTA, "write ./data/member/snap/etcdd.db/N.sst", 2))
        m.wait_for_log(m.ready)
        client = self.client(m)
        self.until("the fault", lambda: client.put(b"k", b"v") and disk.struck())
        saved = m.messages().count("saved snapshot")
        self.until("a flush", lambda: client.put(b"k", b"v") and
                   m.messages().count("saved snapshot") > saved + 1)
        self.assertNotIn("this member restarts", m.messages())

    def test_a_wait_for_space_is_no_crash(self):
        m = self.member()
        disk = FaultyDisk(m)
        disk.launch(Fault(faulty_disk.QUOTA, "sync ./data/member/wal/N-N.wal", 20))
        m.wait_for_log(m.ready)
        client = self.client(m)
        with contextlib.suppress(grpc.RpcError):
            self.until("the fault", lambda: client.put(b"k", b"v") and disk.struck())
        self.until("its restart", lambda: m.messages().count(m.ready) == 2)
        report = json.loads(utl("doctor", "--endpoints", m.endpoint, "-w", "json").stdout)
        self.assertRegex(str(report), r"'restarts': '?1\b")
        self.assertNotRegex(str(report), r"'crashes': '?1\b")

    def test_a_member_that_starts_after_a_crash(self):
        sample = self.member(*_FLAGS).start()
        model = RevisionModel()
        model.work(self.client(sample))
        sample.kill()
        self.try_all(lambda fault: self.alone(fault, sample=sample.data_dir,
                                              revision=model.revision))

    def test_a_member_that_receives_an_image(self):
        """It is a learner, so that the leader goes on without it."""
        cluster = self.started(1, *_FLAGS)
        leader = cluster.members[0]
        learner = cluster.joiner()
        disk = FaultyDisk(learner)
        self.clients[leader].MemberAdd(api.message("MemberAddRequest")(
            peerURLs=[learner.peer_url], isLearner=True), timeout=20)
        learner.start()
        model = RevisionModel()

        def check(client):
            model.check(client, serializable=True)

        def trial(fault):
            learner.kill()
            # A restart makes the leader forget the entries that it kept for the learner.
            leader.kill()
            with api.Client(leader.start().endpoint) as client:
                model.work(client)
            self.until("a short log", lambda: "saved snapshot" in leader.messages())
            result = self.live_through(disk, fault, check)
            if fault is None:
                self.assertIn("applied snapshot", learner.messages())
            self.start_again(learner, fault)
            with api.Client(learner.endpoint) as client:
                check(client)
            return result
        self.try_all(trial)

    def test_a_member_keeps_a_log_that_it_cannot_read_for_a_while(self):
        cluster = self.cluster(3)
        m = cluster.members[0]
        disk = FaultyDisk(m)
        cluster.start()
        model = RevisionModel()
        client = self.client(m)
        model.write(client, 10)
        old_id = client.status().header.member_id
        m.terminate()
        disk.launch(Fault(faulty_disk.ERROR, "read ./data/member/wal/N-N.wal", 1))
        self.assertEqual(m.wait(), 1)
        self.assertRegex(m.log()[-1]["error"], "Input/output error.*start the member again")
        disk.launch(None)
        m.wait_for_log(m.ready)
        self.assertEqual(client.status().header.member_id, old_id)
        model.check(client)

    def test_members_that_all_get_a_read_error_go_on(self):
        cluster = self.cluster(3, *_FLAGS[:6])
        disks = [FaultyDisk(m) for m in cluster.members]
        cluster.start()
        model = RevisionModel()
        client = self.client(cluster.members[0])
        model.write(client, 50)
        for m in cluster.members:
            self.until("a short log", lambda: "saved snapshot" in m.messages())
            m.terminate()
        for disk in disks:
            disk.launch(Fault(faulty_disk.ERROR, "read ./data/member/snap/etcdd.db/N.sst", 1))
        for m in cluster.members:
            m.wait_for_log(m.ready)
            # A member that tries again after another one has gone on may copy that one's state.
            self.assertRegex(m.log_text(), "is not there|received the state of another member")
        self.assertIn("is not there", "".join(m.log_text() for m in cluster.members))
        for m in cluster.members:
            model.check(self.client(m))

    def test_the_disk_loses_what_was_not_synced(self):
        """Otherwise the other tests would prove nothing."""
        fault = Fault(faulty_disk.POWER, "write ./data/member/wal/N-N.wal", 15)
        with self.assertRaisesRegex(AssertionError, "writes are lost|no other member to copy"):
            self.alone(fault, "--unsafe-no-fsync", "--snapshot-count", "1000")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--faults", type=int, default=30)
    parser.add_argument("--seed", type=int, default=seeds.choose())
    parser.add_argument("--only", default="")
    DiskFaultsTest.options, rest = parser.parse_known_args()
    unittest.main(argv=[sys.argv[0], *rest])
