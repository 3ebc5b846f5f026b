#!/usr/bin/python3
"""etcd and etcdd with more data than memory, side by side.

Each server lives in a memory cgroup of its own and goes through the steps of --steps, one server
after the other; the result is a Markdown table. README.md has the cases that are worth running.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time

from limited_server import MIB, LimitedServer, disk_bytes

_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
_STEPS = ["load", "get", "page", "put", "compact", "defrag", "backup", "restart", "join",
          "together", "verify"]
_START_TIMEOUT_S = 600
_CALL_TIMEOUT_S = 900
_REMOVE_TIMEOUT_S = 300


class Failed(Exception):
    """A step could not be done; the reason is for the table."""


def _say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


class Life:
    """One server on its way through the steps. `rows` has what was measured."""

    def __init__(self, args, name, binary, directory):
        self.args = args
        self.rows = {}
        self.prefix = ""  # tells the rows of a step that is repeated
        self.directory = directory
        self.journal = os.path.join(directory, name + ".journal")
        limit = args.limit_mib * MIB if args.limit_mib else None
        self.make_server = lambda role: LimitedServer(name + role, binary, directory, limit,
                                                      args.keep_free_gb << 30)
        self.server = self.make_server("")

    def note(self, row, value):
        """One figure of the table."""
        row = self.prefix + row
        decimals = 0 if isinstance(value, str) or value >= 100 else 2
        self.rows[row] = value if isinstance(value, str) else f"{value:,.{decimals}f}"
        _say(f"  {self.server.name}: {row}: {self.rows[row]}")

    def etcdctl(self, *arguments, timeout=_CALL_TIMEOUT_S):
        """Runs etcdctl against the server; its output."""
        done = subprocess.run(
            ["etcdctl", "--endpoints", self.server.endpoint, "--dial-timeout", "10s",
             "--command-timeout", f"{timeout}s", *arguments],
            env=dict(os.environ, ETCDCTL_API="3"), capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failed(f"FAILED: etcdctl {arguments[0]}: {done.stderr.splitlines()[-1][:200]}")
        return done.stdout

    def begin_bench(self, *arguments, size=True, background=False):
        """Starts the load generator."""
        command = [self.args.bench, *map(str, arguments), "--json", "--endpoint",
                   self.server.endpoint, "--server-pid", str(self.server.pid)]
        if size:
            command += ["--keys", str(self.args.keys), "--value-size", self.args.value_size]
        if background:
            command += ["--stop-with-pid", str(background)]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def end_bench(self, process):
        """Waits for the generator; its report."""
        out, err = process.communicate()
        if process.returncode != 0:
            reason = json.loads(out).get("first_error", out) if out else err.strip()
            raise Failed(f"FAILED: {reason[:200]}")
        return json.loads(out)

    def bench(self, *arguments, **options):
        """Runs the load generator to its end."""
        return self.end_bench(self.begin_bench(*arguments, **options))

    def note_load(self, what, report):
        """Rate and cost of a run, and the memory of the time."""
        self.note(f"{what}, /s", report["rate"])
        self.note(f"{what}, server CPU us each", report["server_cpu_us_per_op"])
        self.note(f"{what}, p99 ms", report["p99_us"] / 1000)
        self.note_memory(what)

    def note_memory(self, what):
        """The most that the server could not give back."""
        self.note(f"{what}, anonymous MiB at most", self.server.memory()[1])

    def wait_ready(self, server, began):
        """Waits for the first linearizable get; seconds since `began`."""
        probe = subprocess.Popen(
            [self.args.bench, "restart-probe", "--endpoint", server.endpoint, "--since", str(began),
             "--timeout", str(_START_TIMEOUT_S), "--json"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        while probe.poll() is None:
            if not server.alive():
                probe.kill()
                probe.communicate()
                reason = "killed by the kernel" if server.kills() else server.last_log_line()
                raise Failed(f"FAILED: does not start: {reason}")
            time.sleep(0.01)
        out, err = probe.communicate()
        if probe.returncode != 0:
            raise Failed(f"FAILED: {err.strip()[:200]}")
        return json.loads(out)["elapsed_ms"] / 1000

    # The steps, in the order in which --steps names them.

    def load(self):
        """Puts all keys."""
        order = [] if self.args.in_order else ["--random"]
        report = self.bench("load", "--outstanding", self.args.outstanding, "--journal",
                            self.journal, "--times", self.args.times, *order)
        self.note("load, s", report["seconds"])
        self.note_load("load", report)
        self.note("disk after load, MiB", disk_bytes(self.server.data_dir) / MIB)

    def measure(self, what, *arguments):
        """A step that does one thing for a while."""
        self.note_load(what, self.bench(*arguments, "--seconds", self.args.seconds))

    def get(self):
        """Random linearizable gets."""
        self.measure("get", "--op", "range", "--outstanding", self.args.outstanding)

    def page(self):
        """Pages from random places."""
        self.measure("page", "--op", "page", "--page-keys", self.args.page_keys,
                     "--outstanding", self.args.pages)

    def put(self):
        """Random overwrites."""
        self.measure("put", "--op", "put", "--outstanding", self.args.outstanding, "--journal",
                     self.journal)

    def compact(self):
        """Physical compaction of everything before the present revision."""
        report = self.bench("compact", "--timeout", _CALL_TIMEOUT_S, size=False)
        self.note("compact, s", report["elapsed_ms"] / 1000)
        self.note("compact, server CPU s", report["server_cpu_s"])
        self.note_memory("compact")
        self.note("disk after compaction, MiB", disk_bytes(self.server.data_dir) / MIB)

    def defrag(self):
        """etcdctl defrag."""
        began = time.monotonic()
        self.etcdctl("defrag")
        self.note("defrag, s", time.monotonic() - began)
        self.note_memory("defrag")

    def backup(self):
        """etcdctl snapshot save."""
        path = os.path.join(self.directory, "backup.db")
        began = time.monotonic()
        try:
            self.etcdctl("snapshot", "save", path)
            self.note("backup, s", time.monotonic() - began)
            self.note("backup, MiB", os.path.getsize(path) / MIB)
        finally:
            for leftover in (path, path + ".part"):
                if os.path.exists(leftover):
                    os.remove(leftover)
        self.note_memory("backup")

    def restart(self):
        """kill -9 and start again."""
        self.server.kill()
        self.server.memory()
        seconds = self.wait_ready(self.server, self.server.launch_in())
        self.note("kill -9 to first get, s", seconds)
        self.note("kill -9 to first get, server CPU s", self.server.cpu_seconds())
        present, peak = self.server.memory()
        self.note("after restart, anonymous MiB", present)
        self.note("restart, anonymous MiB at most", peak)

    def join(self):
        """A learner joins, catches up and becomes a voter; then it leaves."""
        with self.make_server("-joiner") as joiner:
            began = time.monotonic()
            listed = self.etcdctl("member", "add", joiner.name, "--learner", "--peer-urls",
                                  joiner.peer_url)
            member = listed.split()[1]
            cluster = f"{self.server.name}={self.server.peer_url},{joiner.name}={joiner.peer_url}"
            joiner.launch_in(cluster)
            try:
                self.promote(member, joiner)
                self.note("joining to voter, s", time.monotonic() - began)
                self.note("joining member, anonymous MiB at most", joiner.memory()[1])
                self.note_memory("sender of the image")
            finally:
                self.remove(member)

    def remove(self, member):
        """Removes a member. Servers want it to have been connected for a while first."""
        deadline = time.monotonic() + _REMOVE_TIMEOUT_S
        while True:
            try:
                self.etcdctl("member", "remove", member, timeout=10)
                return
            except Failed as error:
                if "not found" in str(error):  # an earlier try did it
                    return
                if time.monotonic() > deadline or not self.server.alive():
                    raise
            time.sleep(0.2)

    def promote(self, member, joiner):
        """Waits until the learner has everything, which is when it may be promoted."""
        deadline = time.monotonic() + _CALL_TIMEOUT_S
        while True:
            if not joiner.alive():
                reason = "killed by the kernel" if joiner.kills() else joiner.last_log_line()
                raise Failed(f"FAILED: the joining member ended: {reason}")
            try:
                self.etcdctl("member", "promote", member, timeout=10)
                return
            except Failed as error:
                if time.monotonic() > deadline or not self.server.alive():
                    raise
                if "in sync" not in str(error):
                    _say(f"  {error}")
            time.sleep(0.2)

    def together(self):
        """Everything at once, and kill -9 in the midst of puts."""
        self.prefix += "together: "
        seconds = ["--seconds", 3600, "--warmup", 0]
        loads = {
            "get": ["--op", "range", "--outstanding", 16],
            # More writers fill the disk before the joining member has its image.
            "put": ["--op", "put", "--outstanding", 2, "--journal", self.journal],
            "page": ["--op", "page", "--page-keys", self.args.page_keys, "--outstanding", 1]}
        clock = subprocess.Popen(["sleep", "infinity"])
        running = {name: self.begin_bench(*load, *seconds, background=clock.pid)
                   for name, load in loads.items()}
        try:
            time.sleep(1)  # a compaction needs a revision later than the last one's
            self.compact()
            self.defrag()
            self.backup()
            self.join()
        finally:
            clock.kill()
            clock.wait()
            reports = {}
            for name, process in running.items():
                try:
                    reports[name] = self.end_bench(process)
                except Failed as error:
                    self.note(f"{name}, /s", str(error))
        for name, report in reports.items():
            self.note(f"{name}, /s", report["rate"])
            self.note(f"{name}, p99 ms", report["p99_us"] / 1000)
        puts = self.begin_bench(*loads["put"], *seconds)
        time.sleep(2)
        self.restart()
        puts.communicate()

    def verify(self):
        """Nothing acknowledged is lost."""
        report = self.bench("verify", "--journal", self.journal, "--page-keys",
                            self.args.page_keys, "--timeout", _CALL_TIMEOUT_S)
        self.note("acknowledged puts lost", "none")
        self.note("reading everything, s", report["seconds"])
        self.note_memory("reading everything")

    def run(self):
        """The whole life."""
        with self.server:
            try:
                self.wait_ready(self.server, self.server.launch_in())
                for number, step in enumerate(self.args.steps):
                    before = self.args.steps[:number].count(step)
                    self.prefix = f"{before + 1}. " if before else ""
                    if not self.run_step(step):
                        return
            finally:
                self.prefix = ""
                if self.server.out_of_disk:
                    self.note("disk", "stopped: too little disk was left")
                self.note("killed by the kernel", f"{self.server.kills()} times")
                if os.path.exists(self.journal):
                    os.remove(self.journal)

    def run_step(self, step):
        """False: the server cannot go on."""
        try:
            getattr(self, step)()
            return True
        except Failed as error:
            self.note(step, str(error))
        if not self.server.ends(within_s=2):  # its connections close before it is gone
            return True
        self.note(f"{step}, then", "the server has ended; " + (
            "the kernel killed it" if self.server.kills() else self.server.last_log_line()))
        try:
            self.note(f"{step}, started again in s",
                      self.wait_ready(self.server, self.server.launch_in()))
            return step != "load"
        except Failed as error:
            self.note(f"{step}, started again", str(error))
            return False


def _parse(arguments):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--limit-mib", type=int, default=0, help="memory of a server; 0: no limit")
    parser.add_argument("--gb", type=float, default=1, help="data, in 10^9 bytes of values")
    parser.add_argument("--value-size", default="10000", help="as etcdd-bench takes it")
    parser.add_argument("--keys", type=int, help="instead of --gb")
    parser.add_argument("--times", type=int, default=1, help="puts of each key while loading")
    parser.add_argument("--in-order", action="store_true", help="load keys in ascending order")
    parser.add_argument("--steps", default="load,get,page,put,compact,backup,restart,verify",
                        help="any of " + ",".join(_STEPS))
    parser.add_argument("--seconds", type=float, default=10, help="of a measured step")
    parser.add_argument("--outstanding", type=int, default=64)
    parser.add_argument("--page-keys", type=int, default=500)
    parser.add_argument("--pages", type=int, default=4, help="at a time, in the step 'page'")
    parser.add_argument("--server", action="append", metavar="NAME=PROGRAM",
                        help="one to measure; can be repeated [etcd of the PATH, etcdd of"
                             " build/release]")
    parser.add_argument("--bench",
                        default=os.path.join(_ROOT, "build/release/cmd/etcdd-bench/etcdd-bench"))
    parser.add_argument("--dir", default="/var/tmp", help="for data; must be a disk")
    parser.add_argument("--keep-free-gb", type=int, default=25, help="of the disk, at any time")
    args = parser.parse_args(arguments)
    args.server = args.server or [
        "etcd=etcd", "etcdd=" + os.path.join(_ROOT, "build/release/cmd/etcdd/etcdd")]
    args.steps = args.steps.split(",")
    unknown = set(args.steps) - set(_STEPS)
    if unknown:
        parser.error(f"no such step: {', '.join(sorted(unknown))}")
    if args.keys is None:
        shares = [item.split(":") for item in args.value_size.split(",")]
        weights = [int(share[1]) if len(share) > 1 else 1 for share in shares]
        mean = sum(int(share[0]) * weight for share, weight in zip(shares, weights)) / sum(weights)
        args.keys = int(args.gb * 1e9 / mean)
    return args


def _table(args, lives):
    rows = []
    for life in lives.values():
        rows += [row for row in life.rows if row not in rows]
    print(f"{args.keys:,} keys, values of {args.value_size} bytes, each put {args.times} times; "
          f"memory: {str(args.limit_mib) + ' MiB' if args.limit_mib else 'no limit'}\n")
    print(f"| | {' | '.join(lives)} |\n|---|{'---|' * len(lives)}")
    for row in rows:
        print(f"| {row} | {' | '.join(life.rows.get(row, '') for life in lives.values())} |")


def main():
    args = _parse(sys.argv[1:])
    lives = {}
    directory = tempfile.mkdtemp(prefix="etcdd-memory.", dir=args.dir)
    try:
        for server in args.server:
            name, _, program = server.partition("=")
            binary = shutil.which(program)
            if binary is None:
                sys.exit(f"memory_limit.py: no such program: {program}")
            _say(f"{name}: {binary}")
            lives[name] = Life(args, name, binary, directory)
            lives[name].run()
    finally:
        shutil.rmtree(directory, ignore_errors=True)
        _table(args, lives)


if __name__ == "__main__":
    main()
