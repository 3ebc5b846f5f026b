"""A server, etcd or etcdd, that lives in a memory cgroup and can be killed and started again."""

import os
import shutil
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))),
                                "e2e/harness"))

import member  # noqa: E402 pylint: disable=wrong-import-position
import memory_group  # noqa: E402 pylint: disable=wrong-import-position

MIB = 1 << 20
_SAMPLE_S = 0.1


def disk_bytes(path):
    """What the files below `path` take on disk."""
    total = 0
    for folder, _, names in os.walk(path):
        for name in names:
            try:
                total += os.lstat(os.path.join(folder, name)).st_blocks * 512
            except FileNotFoundError:
                pass
    return total


class LimitedServer(member.Member):
    """A member in a memory cgroup of its own, with its data below `directory`. Use as a context."""

    def __init__(self, name, binary, directory, limit, keep_free):
        self._group = memory_group.MemoryGroup(f"etcdd-bench-{name}", limit)
        super().__init__(program=binary, prefix=self._group.prefix(), scratch_in=directory)
        self.name = name
        self.peer_url = f"http://{self.host}:{self.peer_port}"
        self.peak_anonymous = 0
        self.out_of_disk = False
        self._keep_free = keep_free
        self._closing = threading.Event()
        self._sampler = threading.Thread(target=self._sample)
        self._sampler.start()

    def stop(self):
        self._closing.set()
        self._sampler.join()
        super().stop()
        self._group.remove()

    def _sample(self):
        """Notes the peak; ends the server before it fills the disk that others use too."""
        while not self._closing.wait(_SAMPLE_S):
            self.peak_anonymous = max(self.peak_anonymous, self._group.anonymous_bytes())
            if shutil.disk_usage(self.scratch).free < self._keep_free:
                self.out_of_disk = True
                if self.alive():
                    self.process.kill()

    def launch_in(self, cluster=None):
        """Starts the server, in an existing cluster or its own; returns the time of the start."""
        self.args = [
            "--name", self.name, "--initial-advertise-peer-urls", self.peer_url,
            "--initial-cluster", cluster or f"{self.name}={self.peer_url}",
            "--initial-cluster-state", "existing" if cluster else "new",
            "--quota-backend-bytes", str(64 << 30), "--logger", "zap", "--log-level", "warn"]
        began = time.time_ns()
        self.launch()
        return began

    def ends(self, within_s):
        """The server does not run, or ends within this time."""
        try:
            self.wait(within_s)
        except subprocess.TimeoutExpired:
            return False
        return True

    @property
    def pid(self):
        """Of the server's process."""
        return self.process.pid

    def cpu_seconds(self):
        """Used by the server since its start."""
        with open(f"/proc/{self.pid}/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def kills(self):
        """How often the kernel has killed the server."""
        return self._group.kills()

    def memory(self):
        """MiB that cannot be given back: at present, and the most since the last call."""
        present = self._group.anonymous_bytes()
        peak = max(self.peak_anonymous, present)
        self.peak_anonymous = 0
        return present / MIB, peak / MIB

    def last_log_line(self):
        """The end of it, for a table."""
        return self.log_text().rstrip().rpartition("\n")[2][-200:]
