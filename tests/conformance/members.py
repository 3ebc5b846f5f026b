"""The two servers that are compared: Debian's etcd as the reference, and etcdd."""

import atexit
import os
import shutil
import subprocess
import sys
import time

import wire
import member
import seeds

# ctest counts this exit code as skipped.
EXIT_SKIPPED = 77
_REFERENCE_VERSION = "3.4.23"


def seeds_of_run(count):
    return range(seeds.choose(), seeds.choose() + count)


def reference_or_skip():
    """Path of the reference etcd. Ends the process as skipped where it is not installed."""
    path = member.installed("etcd")
    if path is None:
        print("SKIPPED: no etcd on PATH to compare with (Debian package etcd-server)")
        sys.exit(EXIT_SKIPPED)
    version = subprocess.run([path, "--version"], capture_output=True, text=True, check=True).stdout
    if _REFERENCE_VERSION not in version:
        print(f"SKIPPED: the answers are known for etcd {_REFERENCE_VERSION}, found: {version!r}")
        sys.exit(EXIT_SKIPPED)
    return path


def folder_of_memory():
    """A file system in memory, where there is one with room; else None. Servers wait for their disk
    at every write, and no answer depends on it."""
    shared = "/dev/shm"
    return shared if os.path.isdir(shared) and shutil.disk_usage(shared).free > 4 << 30 else None


class Server(member.Member):
    """One of the two, with a client while it runs. Its data are gone when the test ends, whatever
    happened."""

    is_standby = False

    def __init__(self, name, binary, flags=()):
        """`name`: etcd or etcdd."""
        if name == "etcd":
            flags = ["--logger=zap", *flags]
            self.ready = member.StockEtcd.ready
        super().__init__(*flags, program=binary, scratch_in=folder_of_memory())
        self.name = name
        self.started_at = 0.0  # When it began to serve, on the monotonic clock.
        self.client = None
        atexit.register(self.stop)

    def start(self, **popen):
        super().start(**popen)
        self.started_at = time.monotonic()
        if self.client is not None:
            self.client.close()
        self.client = wire.Client(self.endpoint)
        return self

    def log_tail(self, lines=15):
        return "\n".join(line[:400] for line in self.log_text().splitlines()[-lines:])


class Standby(Server):
    """An etcdd whose client talks to a standby. Its only voter starts and ends with it."""

    is_standby = True

    def __init__(self, name, binary, flags=()):
        flags = [*flags, "--initial-cluster-state=auto", "--initial-cluster-token=conformance"]
        self._voter = Server(name, binary, flags)
        super().__init__(name, binary, [*flags, "--standby", "--name=standby"])
        listed = []
        for its_name, server in ("default", self._voter), ("standby", self):
            url = f"http://localhost:{server.peer_port}"
            listed.append(f"{its_name}={url}")
            server.args += ["--initial-advertise-peer-urls", url,
                            "--initial-cluster", ",".join(listed)]

    def start(self, **popen):
        self._voter.start(**popen)
        super().start(**popen)
        self.started_at = self._voter.started_at  # The leader counts the time of leases.
        return self

    def kill(self):
        super().kill()
        self._voter.kill()

    def stop(self):
        super().stop()
        self._voter.stop()


def add_standby_option(parser):
    """The parsed arguments get `kind`: the class of the etcdd under test."""
    parser.add_argument("--standby", dest="kind", action="store_const", const=Standby,
                        default=Server, help="send etcdd's requests through a standby")
