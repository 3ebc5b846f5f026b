"""The faults of plans.py. Each fails unless it has had its effect, and leaves all members running.

A `role` says whether the fault strikes the leader or a follower.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import time

import grpc

import api
import member
import repair_case
import small_disk
from recorded_case import WRITES, RecordedCase

_APPLIED_SNAPSHOT = "applied snapshot"
# A member logs the second one if its database writes a file before it has noticed the full disk.
_DISK_FULL = {"the disk is full; this member goes on in its preallocated WAL",
              "this member waits for free disk space"}
# More than a leader keeps in its log, by the flags in recorded_case.py.
_WRITES_BEYOND_LOG = 200
_FLAPS = 8


class Faults(RecordedCase):

    def victim(self, role=None):
        leader = self.leader_among(self.members)
        if (role or self.rng.choice(["leader", "follower"])) == "leader":
            return leader
        return self.rng.choice(self.others(leader))

    def others(self, m):
        return [other for other in self.members if other is not m]

    def go_on_without(self, m, writes=WRITES):
        """The others have a leader among themselves, and commit writes."""
        self.leader_among(self.others(m))
        self.await_writes(self.others(m), writes)

    def await_lag(self, m):
        """The member still answers, but lacks writes that the others have applied."""
        self.go_on_without(m)
        self.until("a member that lags",
                   lambda: self.revision(self.others(m)[0]) >= self.revision(m) + WRITES)

    # --- processes

    def kill(self, role):
        m = self.victim(role)
        self._kill([m])
        self.go_on_without(m)
        self.start(m)

    def kill_all(self, _):
        self._kill(self.members)
        self.start(*self.members)

    def _kill(self, members):
        for m in members:
            m.signal(signal.SIGKILL)
        for m in members:
            self.assertEqual(m.wait(), -signal.SIGKILL, m.log_text()[-4000:])

    def pause(self, role):
        m = self.victim(role)
        m.signal(signal.SIGSTOP)
        try:
            self.go_on_without(m)
            stat = pathlib.Path(f"/proc/{m.process.pid}/stat")
            self.until("a stopped process", lambda: stat.read_text().split()[2] == "T")
        finally:
            m.signal(signal.SIGCONT)

    # --- the network between the members; clients reach all of them

    @contextlib.contextmanager
    def _cut(self, m, incoming=True, outgoing=True):
        place = self.members.index(m)
        try:
            for other in map(self.members.index, self.others(m)):
                if incoming:
                    self.network.cut(other, place)
                if outgoing:
                    self.network.cut(place, other)
            self.await_lag(m)
            yield
        finally:
            self.network.heal()

    def isolate(self, role):
        with self._cut(self.victim(role)):
            pass

    def cut_incoming(self, role):
        with self._cut(self.victim(role), outgoing=False):
            pass

    def cut_outgoing(self, role):
        with self._cut(self.victim(role), incoming=False):
            pass

    def cut_until_snapshot(self, role):
        """The member installs a snapshot while it has clients and watchers. It needs none if the
        missed entries still wait in a connection, so the next cut is longer."""
        for writes in _WRITES_BEYOND_LOG, 3 * _WRITES_BEYOND_LOG, 6 * _WRITES_BEYOND_LOG:
            m = self.victim(role)
            before = m.messages().count(_APPLIED_SNAPSHOT)
            with self._cut(m):
                for _ in range(writes // WRITES):
                    self.await_writes(self.others(m))
            self.await_writes(self.members)
            if m.messages().count(_APPLIED_SNAPSHOT) > before:
                return
        self.fail("the member has caught up without a snapshot")

    def flap(self, role):
        """After one full cut, links come and go around the election timeout."""
        self.isolate(role)
        for _ in range(_FLAPS):
            time.sleep(self.rng.uniform(0, 0.2))
            self.network.isolate(self.rng.randrange(len(self.members)))
            time.sleep(self.rng.uniform(0, 0.8))
            self.network.heal()

    # --- failpoints

    def crash_at(self, point):
        m = self.victim()
        self.failpoints[m].arm(point, "panic")
        self.failpoints[m].wait_for_crash(point)
        self.go_on_without(m)
        self.start(m)

    def sleep_at(self, point):
        """Each sleep is longer than a request of the traffic waits."""
        points = self.failpoints[self.victim()]
        points.arm(point, '3*sleep("300ms")->off')
        self.until(f"three sleeps at {point}", lambda: points.hits(point) >= 3)

    def crash_in_snapshot_at(self, point):
        m = self.victim()
        self._kill([m])
        for _ in range(_WRITES_BEYOND_LOG // WRITES):
            self.go_on_without(m)
        m.environment["GOFAIL_FAILPOINTS"] = f"{point}=panic"
        m.launch()
        self.failpoints[m].wait_for_crash(point)
        del m.environment["GOFAIL_FAILPOINTS"]
        self.start(m)

    # --- disks

    def stall_syncs(self, role):
        self._stall(self.victim(role), "sync *.wal")

    def stall_disk(self, role):
        self._stall(self.victim(role), "*")

    def _stall(self, m, calls):
        with self.faulty_disks[m].stall(calls) as hung:
            self.until("a call that hangs", hung)
            m.wait_for_log("disk is stalled; this member is not ready until it answers")
            self.go_on_without(m)

    def fill_disk(self, role):
        """The member's WAL has room for the whole history, so the cluster raises no alarm."""
        m = self.victim(role)
        ballast = small_disk.fill(self.loop_disks[self.members.index(m)].path, 0)
        try:
            # The member may free a file after the disk was filled.
            self.until("a full disk",
                       lambda: small_disk.grow(ballast) or _DISK_FULL.intersection(m.messages()))
            self.go_on_without(m, 2 * WRITES)
        finally:
            os.remove(ballast)

    def cut_power(self, role):
        m = self.victim(role)
        self._cut_power([m])
        self.go_on_without(m)
        self.start(m)

    def cut_power_of_all(self, _):
        self._cut_power(self.members)
        self.start(*self.members)

    def _cut_power(self, members):
        """The members end first: a sync that the cut interrupts can report success."""
        disks = [self.loop_disks[self.members.index(m)] for m in members]
        self._kill(members)
        for disk in disks:
            (disk.path / "unsynced").write_text("written")
            disk.cut_power()
        for disk in disks:
            disk.restore_power()
            with contextlib.suppress(FileNotFoundError):
                self.assertNotEqual((disk.path / "unsynced").read_text(), "written")

    # --- members

    def _change_members(self, through, method, is_done, **fields):
        """A request without an answer may have had its effect, so the list of members decides."""
        request = api.message(f"{method}Request")(**fields)

        def change():
            with contextlib.suppress(grpc.RpcError):
                getattr(self.clients[through], method)(request, timeout=10)
            return is_done(self.listed(through))
        self.until(method, change)

    def replace(self, role):
        """The new member gets the client port of the old one, and with it the old one's clients."""
        old = self.victim(role)
        other, old_id = self.others(old)[0], self.until("the ID", lambda: self.id_of(old))
        self._change_members(other, "MemberRemove", lambda ids: old_id not in ids, ID=old_id)
        self.go_on_without(old)
        old.kill()
        self.check_log(old)
        self.keep_wal(old)
        self.group.forget(old)
        new = self.group.joiner(port=old.port, program=self.program)
        self.clients[new] = self.client(new, timeout_seconds=2)
        self._change_members(other, "MemberAdd", lambda ids: new.peer_url in ids.values(),
                             peerURLs=[new.peer_url])
        self.start(new)
        self.assertNotEqual(self.until("the new ID", lambda: self.id_of(new)), old_id)

    def repair_wal(self, role):
        m = self.victim(role)
        old_id = self.until("the ID", lambda: self.id_of(m))
        self.until("the owner's file", lambda: os.path.exists(repair_case.owner_file_of(m)))
        self._kill([m])
        self.keep_wal(m, f"{m.name}-before-repair")
        repair_case.damage_log(m)
        self.start(m)
        m.wait_for_log("this member has its vote again")
        self.assertNotEqual(self.until("the new ID", lambda: self.id_of(m)), old_id)

    def repair_database(self, role):
        m = self.victim(role)
        self.until("a raft snapshot", lambda: "saved snapshot" in m.messages())
        self._kill([m])
        shutil.rmtree(m.backend_dir())
        self.start(m)
        self.assertTrue(any(text.startswith("the storage is damaged") for text in m.messages()),
                        m.log_text()[-4000:])

    def upgrade(self, order):
        leader = self.victim("leader")
        for m in sorted(self.members, key=lambda m: (m is leader) != (order == "leader first")):
            self.assertFalse(os.path.samefile(f"/proc/{m.process.pid}/exe", member.etcdd_binary()))
            self.assertEqual(m.terminate(), 0)
            m.program = member.etcdd_binary()
            self.start(m)
            self.assertTrue(os.path.samefile(f"/proc/{m.process.pid}/exe", m.program))
            self.await_recovery()
