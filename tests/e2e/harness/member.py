"""A member as a real process: start it, wait until it serves, stop it, kill it, read its log.

Every member has a fresh temporary directory and a free port of its own, both gone after stop().
"""

import contextlib
import fcntl
import functools
import itertools
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import zlib

import evidence
from out_of_time import NoAnswer

# The machine that runs the tests may be busy; nothing that is right takes this long.
PATIENCE_SECONDS = 60

# A shell that runs a test in the background has it ignore Ctrl-C, and with it all that it starts.
signal.signal(signal.SIGINT, signal.default_int_handler)

_rng = random.SystemRandom()
_CRASHES = (-signal.SIGABRT, -signal.SIGBUS, -signal.SIGFPE, -signal.SIGILL, -signal.SIGSEGV)
# The members with such an end in the present test. A timeout that follows is no mere delay.
surprising_ends = set()


@functools.lru_cache(maxsize=20000)
def _parse_line(text):
    """Tests that wait for a line read the whole log again and again."""
    return json.loads(text)


def etcdd_binary():
    """The binary under test: CMake names it in the environment."""
    return os.environ["ETCDD_BINARY"]


def installed(name):
    """The path of a stock tool (etcd, etcdctl), or None."""
    return shutil.which(name)


# Tests that run at the same time must not take the port of a member that is down for a moment: a
# test locks the byte of this file that has the port's number.
_port_locks = os.open(os.path.join(tempfile.gettempdir(), f"etcdd-e2e-ports-{os.getuid()}"),
                      os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
_ports_given = set()


def free_port():
    """A free TCP port of the loopback interface, which no other test gets while this one runs."""
    while True:
        port = _rng.randrange(10000, 32000)
        if port in _ports_given:
            continue
        _ports_given.add(port)
        with socket.socket() as probe:
            try:
                fcntl.lockf(_port_locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue


def deadline(seconds=PATIENCE_SECONDS):
    """A function that is true once this time is over."""
    end = time.monotonic() + seconds
    return lambda: time.monotonic() > end


def sockets_of(pid):
    """The names of a process's sockets. A mere count would mix them up with those that it closes
    meanwhile, and with its files."""
    names = set()
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            names.add(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return {name for name in names if name.startswith("socket:")}


def await_log_threads(pid):
    """Waits until the threads that write the process's log have nothing to do. Then the log has all
    lines from before the last answer, however busy the machine is."""
    def is_busy(thread):
        with open(f"/proc/{pid}/task/{thread}/stat", "rb") as stat:
            return stat.read().split()[1:3] in ([b"(etcdd-log)", b"R"], [b"(etcdd-log)", b"D"])

    over = deadline(2)
    with contextlib.suppress(OSError):  # the process has ended
        # They are among its first threads.
        threads = os.listdir(f"/proc/{pid}/task")[:8]
        while any(map(is_busy, threads)) and not over():
            time.sleep(0.001)


_io_threads = itertools.repeat(False)


def alternate_io_threads(test_name):
    """From here on, every other member has an I/O thread, which is the default from four CPUs on.
    The name decides whether the first one has, so a test gets the same when it runs alone."""
    global _io_threads
    first = zlib.crc32(test_name.encode()) % 2 == 0
    _io_threads = itertools.cycle((first, not first))


class Member:
    """One etcdd process and its data directory.

    `data_dir`: an existing directory to run on, not removed by stop(). `args`: more flags; a flag
    of the standard ones given again wins. `program`: another binary with the same flags.
    `prefix`: words before the program, such as setpriv and its arguments. `host`: the address it
    listens on and is reached at. `scratch_in`: where its temporary directory is made.
    """

    ready = "ready to serve client requests"

    def __init__(self, *args, data_dir=None, port=None, program=None, prefix=(),
                 host="127.0.0.1", scratch_in=None):
        self.scratch = tempfile.mkdtemp(prefix="etcdd-e2e-", dir=scratch_in)
        self.data_dir = data_dir or os.path.join(self.scratch, "data")
        self.port = port or free_port()
        self.host = host
        self.endpoint = f"{host}:{self.port}"
        # Not advertised unless the test says so: ids stay those of a member with default flags.
        self.peer_port = free_port()
        self.peer_scheme = "http"
        self.client_scheme = "http"
        self.args = list(args)
        self.program = program or etcdd_binary()
        self.prefix = list(prefix)
        self.environment = {}  # more variables
        self.has_io_thread = next(_io_threads)
        self.process = None
        self.clients = []  # api.Client; they connect anew when a restarted member serves
        self._served_by = None
        self._awaited = None
        self.planned_crash = None  # the process that a test has made crash
        self.log_path = os.path.join(self.scratch, "log")

    # --- processes

    def command(self):
        url = f"{self.client_scheme}://{self.endpoint}"
        is_ours = os.path.basename(self.program) == "etcdd"
        threads = ["--io-threads=1"] if self.has_io_thread and is_ours else []
        return self.prefix + [self.program, "--data-dir", self.data_dir, *threads,
                              "--listen-client-urls", url, "--advertise-client-urls", url,
                              "--listen-peer-urls",
                              f"{self.peer_scheme}://{self.host}:{self.peer_port}",
                              *self.args]

    def launch(self, **popen):
        """Starts the process without waiting for anything. Its log begins anew."""
        assert not self.alive(), "runs already"
        self.note_surprising_end()
        popen.setdefault("env", {**os.environ, **self.environment})
        evidence.save_log(self)
        evidence.members.add(self)
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, **popen)
        return self

    def start(self, **popen):
        """Starts the process and waits until it serves."""
        self.launch(**popen)
        self.wait_for_log(self.ready)
        return self

    def wait_for_log(self, message, seconds=PATIENCE_SECONDS):
        """Waits for a log line with this message and returns it; fails if the process ends."""
        deadline = time.monotonic() + seconds
        size = 0
        while time.monotonic() < deadline:
            ended = self.process.poll() is not None
            previous, size = size, os.path.getsize(self.log_path)
            for line in self.log() if size != previous else ():
                if line.get("msg") == message:
                    if message == self.ready:
                        self._reconnect_clients()
                    return line
            if ended:
                raise AssertionError(f"exit {self.process.returncode} before {message!r}:\n"
                                     + self.log_text())
            time.sleep(0.01)
        kind = NoAnswer if message == self.ready else AssertionError
        raise kind(f"no {message!r} within {seconds} s:\n" + self.log_text())

    def _reconnect_clients(self):
        previous, self._served_by = self._served_by, self.process
        if previous not in (None, self.process):
            for client in self.clients:
                client.reconnect()

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def note_surprising_end(self):
        """An unplanned crash is one, and so is any end that the test has not caused or awaited."""
        if self.process in (None, self.planned_crash):
            return
        code = self.process.poll()
        if code in _CRASHES or (code is not None and self.process is not self._awaited):
            surprising_ends.add(self)

    def kill(self):
        """SIGKILL, as a crash of the process."""
        self.note_surprising_end()
        self.process.kill()
        self.wait(None)

    def signal(self, number):
        self.process.send_signal(number)

    def wait(self, seconds=PATIENCE_SECONDS):
        """Waits for the process to end by itself; returns its exit code."""
        self._awaited = self.process
        return self.process.wait(timeout=seconds)

    def terminate(self, seconds=PATIENCE_SECONDS):
        """SIGTERM and the exit code that follows it; 0 if the signal itself ended the process, as
        it does after an orderly stop."""
        self.note_surprising_end()
        self.signal(signal.SIGTERM)
        code = self.wait(seconds)
        return 0 if code == -signal.SIGTERM else code

    def run_to_end(self, **popen):
        """For starts that must be refused: runs until the process ends; returns its exit code."""
        return self.launch(**popen).wait()

    def stop(self):
        """Ends the process in any state and removes the scratch directory."""
        self.note_surprising_end()
        if self.alive():
            self.process.send_signal(signal.SIGCONT)
            self.kill()
        if self in evidence.members:
            evidence.members.discard(self)
            evidence.save_log(self)
            if sys.exc_info()[0]:  # a failure is leaving the member's `with` block
                evidence.save_data(self)
        shutil.rmtree(self.scratch, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    # --- log

    def log_text(self):
        if self.process is not None and self.process.returncode is None:
            await_log_threads(self.process.pid)
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def log(self):
        """The log's JSON lines as dictionaries; lines in other forms are left out."""
        lines = []
        for text in self.log_text().splitlines():
            if text.startswith("{") and text.endswith("}"):
                try:
                    lines.append(_parse_line(text))
                except ValueError:
                    pass
        return lines

    def messages(self):
        return [line["msg"] for line in self.log()]

    def errors(self):
        """Lines at level error and above."""
        return [line for line in self.log() if line["level"] not in ("debug", "info", "warn")]

    # --- data

    def wal_dir(self):
        return os.path.join(self.data_dir, "member", "wal")

    def wal_end_file(self):
        return os.path.join(self.data_dir, "member", "snap", "wal-end")

    def backend_dir(self):
        return os.path.join(self.data_dir, "member", "snap", "etcdd.db")

    def wal_segments(self):
        """Paths of the WAL's segments, oldest first."""
        return [os.path.join(self.wal_dir(), name) for name in sorted(os.listdir(self.wal_dir()))
                if name.endswith(".wal")]


class StockEtcd(Member):
    """A member of the installed etcd (3.4 or later), for comparisons. Its ids equal those of an
    etcdd with default flags."""

    ready = "serving client traffic insecurely; this is strongly discouraged!"

    def __init__(self, *args, **options):
        super().__init__("--logger", "zap", *args, program=installed("etcd"), **options)

    @staticmethod
    def may_have_dropped_change(error):
        """etcd's leader drops a membership change that comes just after another one, and gives no
        answer. The text of the error depends on who times out first: the client or a member."""
        return "request timed out" in error or "deadline exceeded" in error.lower()


class Cluster:
    """Members that know each other: cluster.members[0] and so on, all with the flags `args`.

    `places`: for each of the first members, in turn, options of its Member (host, prefix, ...).
    `kind`: the class of the members.
    """

    def __init__(self, size, *args, token="e2e", places=None, scheme="http", kind=Member):
        self.kind = kind
        self.token = token
        self.scheme = scheme  # of the peer URLs
        self.args = args
        self.members = []
        self.made = 0
        for i in range(size):
            self._make(**(places[i] if places else {}))
        listed = self.initial_cluster()
        for member in self.members:
            member.args += ["--initial-cluster", listed]

    def _make(self, **options):
        made = self.kind(**options)
        made.name = f"m{self.made}"
        self.made += 1
        made.peer_scheme = self.scheme
        made.peer_url = f"{self.scheme}://{made.host}:{made.peer_port}"
        made.args += ["--name", made.name, "--initial-advertise-peer-urls", made.peer_url,
                      "--initial-cluster-token", self.token, *self.args]
        self.members.append(made)
        return made

    def initial_cluster(self, members=None):
        return ",".join(f"{member.name}={member.peer_url}" for member in members or self.members)

    def start(self):
        for member in self.members:
            member.launch()
        for member in self.members:
            member.wait_for_log(member.ready)
        return self

    def joiner(self, **options):
        """One more member, to be added and then started; it knows those that are there now."""
        made = self._make(**options)
        made.args += ["--initial-cluster", self.initial_cluster(),
                      "--initial-cluster-state", "existing"]
        return made

    def forget(self, member):
        """The member was removed: it is stopped, and later joiners do not know it."""
        self.members.remove(member)
        member.stop()

    def endpoints(self):
        return ",".join(member.endpoint for member in self.members)

    def stop(self):
        for member in self.members:
            member.stop()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
