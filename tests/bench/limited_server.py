"""A server, etcd or etcdd, that lives in a memory cgroup and can be killed and started again."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))),
                                "e2e"))

import memory_group  # noqa: E402 pylint: disable=wrong-import-position

MIB = 1 << 20
_SAMPLE_S = 0.1
_PORTS = range(23000, 23100)  # below those of outgoing connections
_next_port = iter(_PORTS)


def free_port():
    """A port on which nothing listens."""
    for port in _next_port:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                pass
    raise RuntimeError(f"no port of {_PORTS} is left")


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


class LimitedServer:
    """One member with its group, ports and data directory. Use as a context."""

    def __init__(self, name, binary, directory, limit, keep_free):
        self.binary = binary
        self.data = os.path.join(directory, name)
        self.log = self.data + ".log"
        self.name = name
        self.endpoint = f"127.0.0.1:{free_port()}"
        self.peer_url = f"http://127.0.0.1:{free_port()}"
        self.peak_anonymous = 0
        self.out_of_disk = False
        self._keep_free = keep_free
        self._process = None
        self._group = memory_group.MemoryGroup(f"etcdd-bench-{name}", limit)
        self._closing = threading.Event()
        self._sampler = threading.Thread(target=self._sample)
        self._sampler.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)
        self._closing.set()
        self._sampler.join()
        self._group.remove()
        shutil.rmtree(self.data, ignore_errors=True)
        os.remove(self.log)

    def _sample(self):
        """Notes the peak; ends the server before it fills the disk that others use too."""
        while not self._closing.wait(_SAMPLE_S):
            self.peak_anonymous = max(self.peak_anonymous, self._group.anonymous_bytes())
            if shutil.disk_usage(os.path.dirname(self.data)).free < self._keep_free:
                self.out_of_disk = True
                if self.alive():
                    self._process.kill()

    def start(self, cluster=None, flags=()):
        """Starts the server, in an existing cluster or its own; returns the time of the start."""
        url = f"http://{self.endpoint}"
        arguments = [
            self.binary, "--name", self.name, "--data-dir", self.data,
            "--listen-client-urls", url, "--advertise-client-urls", url,
            "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url,
            "--initial-cluster", cluster or f"{self.name}={self.peer_url}",
            "--initial-cluster-state", "existing" if cluster else "new",
            "--quota-backend-bytes", str(64 << 30), "--logger", "zap", "--log-level", "warn",
            *flags]
        with open(self.log, "ab") as log:
            began = time.time_ns()
            self._process = subprocess.Popen([*self._group.prefix(), *arguments], stdout=log,
                                             stderr=log)
        return began

    def stop(self, how=signal.SIGTERM):
        """Ends the server and waits for its end."""
        if self._process is None:
            return
        self._process.send_signal(how)
        self._process.wait()

    def alive(self):
        """The server runs."""
        return self._process is not None and self._process.poll() is None

    def ends(self, within_s):
        """The server does not run, or ends within this time."""
        try:
            self._process.wait(within_s)
        except subprocess.TimeoutExpired:
            return False
        return True

    @property
    def pid(self):
        """Of the server's process."""
        return self._process.pid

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

    def total_memory(self):
        """MiB with page cache."""
        return self._group.total_bytes() / MIB

    def log_end(self, lines=3):
        """The last words of the server."""
        with open(self.log, "rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - 4096))
            return b"\n".join(file.read().splitlines()[-lines:]).decode(errors="replace")
