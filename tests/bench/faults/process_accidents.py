"""Members that die, hang, restart or run out of memory."""

import contextlib
import os
import signal
import time
import uuid
from pathlib import Path

import grpc

import api
import loop_disk
import memory_group
from accident import FOLLOWER, Accident
from scene import call, require, until


def is_paused(pid):
    return "State:\tT" in Path(f"/proc/{pid}/status").read_text()


class Nothing(Accident):
    """No accident. A failure here means that the machine is too busy."""

    roles = (FOLLOWER,)

    def strike(self):
        pass

    def verify(self):
        require(all(m.alive() for m in self.scene.members), "all members run")


class Kill(Accident):
    """SIGKILL."""

    def targets(self):
        return [self.victim]

    def strike(self):
        self.scene.kill(*self.targets())

    def verify(self):
        require(not any(m.alive() for m in self.targets()), "the process has ended")


class Stop(Kill):
    """SIGTERM. The duration counts from the exit, which etcd delays while watches are open."""

    def strike(self):
        self.victim.terminate()
        self.prelude_seconds = time.time() - self.began


class Pause(Kill):
    """SIGSTOP."""

    def strike(self):
        for m in self.targets():
            m.signal(signal.SIGSTOP)

    def verify(self):
        require(all(is_paused(m.process.pid) for m in self.targets()), "the process is paused")

    def remove_cause(self):
        for m in self.targets():
            m.signal(signal.SIGCONT)


class QuorumKilled(Kill):
    """The two other members are killed."""

    breaks_one_member = False

    def targets(self):
        return self.scene.others


class QuorumPaused(QuorumKilled, Pause):
    """The two other members are paused."""


class StaggeredRestart(Accident):
    """All are killed. The victim starts at once, and the others at the repair."""

    breaks_one_member = False

    def strike(self):
        self.scene.kill(*self.scene.members)
        self.victim.launch()

    def verify(self):
        until("the victim listens",
              lambda: self.victim.endpoint in self.scene.inside(self.victim, "ss -ltn"))
        require(not any(m.alive() for m in self.scene.others), "the victim is alone")


class FullMemory(Accident):
    """A client opens watches until the victim refuses them, or dies at its limit of 128 MiB."""

    def configure(self):
        # Files in a tmpfs would count as the member's memory.
        self.victim.data_dir = str(loop_disk.LoopDisk(self.scene, 1 << 30).path / "data")
        self.group = memory_group.MemoryGroup(f"etcdd-faults-{uuid.uuid4().hex}", 128 << 20)
        self.scene.addCleanup(self.group.remove)
        self.victim.prefix[:0] = self.group.prefix()

    def strike(self):
        self.greedy = self.scene.enterContext(api.Client(self.victim.endpoint))
        self.stream = api.Stream(self.greedy.Watch)
        self.refusal = ""
        try:
            for key_bytes in 256 << 10, 8 << 10, 256, 8:
                self.refusal = self._watch_until_refused(key_bytes)
        except grpc.RpcError as error:
            self.refusal += error.details()

    def _watch_until_refused(self, key_bytes):
        while True:
            self.stream.send(api.WatchRequest(create_request={"key": os.urandom(key_bytes)}))
            reply = next(self.stream)
            self.began = time.time()
            if reply.canceled:
                return reply.cancel_reason

    def verify(self):
        require("memory" in self.refusal or self.group.kills(),
                f"the memory is full, but the answer was {self.refusal!r}")

    def remove_cause(self):
        self.stream.cancel()
        self.greedy.close()


class StalledLog(Accident):
    """Nobody reads the pipe of the server log, and a compaction makes the victim log a line."""

    def configure(self):
        path = os.path.join(self.victim.scratch, "pipe")
        os.mkfifo(path)
        self.pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
        self.reader = self.scene.spawn(["dd", f"if={path}", "of=/dev/null"])
        self.victim.args.append(f"--log-outputs=stderr,{path}")

    def _fill(self):
        written = 0
        for size in 4096, 1:
            with contextlib.suppress(BlockingIOError):
                while True:
                    written += os.write(self.pipe, bytes(size))
        return written

    def strike(self):
        self.reader.send_signal(signal.SIGSTOP)
        until("the reader is paused", lambda: is_paused(self.reader.pid))
        self._fill()
        compacted = self.scene.ask("HashKV").compact_revision
        call(self.scene.others[0], "Compact", revision=compacted + 1)

    def verify(self):
        require(self._fill() == 0, "the pipe is full")

    def remove_cause(self):
        self.reader.send_signal(signal.SIGCONT)
