"""Requests of operators and other clients that can disturb a member."""

import time

import grpc

import api
from accident import FOLLOWER, LEADER, Accident
from scene import call, leads, require, until


class Removal(Accident):
    """The victim is removed from the cluster. There is no repair."""

    def _is_listed(self):
        return self.scene.ids[self.victim] in [m.ID for m in self.scene.ask("MemberList").members]

    def strike(self):
        def remove():
            if not self._is_listed():
                return True
            # A cluster refuses this until its members have been connected for five seconds.
            self.began = time.time()
            return call(self.scene.others[0], "MemberRemove", ID=self.scene.ids[self.victim])
        until("the removal succeeds", remove)

    def verify(self):
        require(not self._is_listed(), "the victim is no member")

    def repair(self):
        pass


class MoveLeader(Accident):
    """The victim transfers its leadership."""

    roles = (LEADER,)

    def strike(self):
        self.scene.make_leader(self.scene.others[0])

    def verify(self):
        require(not leads(self.victim), "the victim follows")


class Defragment(Accident):
    """The victim defragments 8 MiB."""

    roles = (LEADER,)

    def prepare(self):
        until("the cluster takes writes", lambda: self.scene.write(32, 256 << 10))

    def strike(self):
        self.reply = call(self.victim, "Defragment", timeout=15)

    def verify(self):
        require(self.reply is not None, "the victim has answered")


class HungSnapshot(Defragment):
    """A client asks for a snapshot of 8 MiB, and stops reading."""

    def strike(self):
        # Without the probe, the window stays far smaller than the snapshot.
        channel = self.scene.enterContext(
            grpc.insecure_channel(self.victim.endpoint, [("grpc.http2.bdp_probe", 0)]))
        self.stream = channel.unary_stream(api.METHODS["Snapshot"].path)(b"", timeout=60)
        self.reply = api.METHODS["Snapshot"].reply.FromString(next(self.stream))

    def verify(self):
        require(self.reply.remaining_bytes > 7 << 20, "most of the snapshot is unread")

    def remove_cause(self):
        self.stream.cancel()


class FullQuota(Accident):
    """Puts fill the quota of 8 MiB. The repair deletes, compacts, defragments and disarms."""

    roles = (FOLLOWER,)
    breaks_one_member = False

    def configure(self):
        for m in self.scene.members:
            m.args.append(f"--quota-backend-bytes={8 << 20}")

    def strike(self):
        until("a put is refused", lambda: not self.scene.write(64, 256 << 10))
        self.began = time.time()

    def verify(self):
        require(self.scene.ask("Alarm").alarms, "there is an alarm")

    def remove_cause(self):
        # A compaction frees a deleted key only after another write.
        for end in b"/bulk/9", b"/bulk0":
            reply = self.scene.ask("DeleteRange", key=b"/bulk/", range_end=end)
        self.scene.ask("Compact", revision=reply.header.revision, physical=True)
        for m in self.scene.members:
            call(m, "Defragment", timeout=15)
        for alarm in self.scene.ask("Alarm").alarms:
            self.scene.ask("Alarm", action="DEACTIVATE", memberID=alarm.memberID, alarm=alarm.alarm)
