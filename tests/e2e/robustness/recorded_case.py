"""Three members under the traffic of etcd's robustness tests, and the verdict on its history."""

import functools
import http.client
import json
import pathlib
import random
import re
import subprocess
import tempfile

import member
import mixed_case
import netns
import proxies
import released
import repair_case
from failpoints import Failpoints
from faulty_disk import FaultyDisk
from loop_disk import LoopDisk

HERE = pathlib.Path(__file__).resolve().parent
OUTPUT = HERE.parents[2] / "build" / "robustness"
_ETCD_RELEASE = "3.7.4"
# The checker reads the WALs from their first entry on, so the members keep all files.
_FLAGS = (*repair_case.FLAGS, "--snapshot-count=50", "--snapshot-catchup-entries=100",
          "--max-wals=0", "--compaction-batch-limit=10", "--watch-progress-notify-interval=100ms")
# Some of Kubernetes' requests have no deadline. Without pings they stay at a paused member, until
# no client is left to write.
_PROXY_FLAGS = ("--dial-keepalive-time=10s", "--dial-keepalive-timeout=2s")
# So many writes are committed before, during and after each fault.
WRITES = 40
_ANSWERED = re.compile(r'^grpc_server_handled_total\{grpc_code="OK",grpc_method="Range".* (\S+)$',
                       re.MULTILINE)


@functools.cache
def checker():
    return subprocess.run([HERE / "checker/build.sh"], stdout=subprocess.PIPE, text=True,
                          check=True).stdout.strip()


def program_of(server):
    return mixed_case.program(_ETCD_RELEASE) if server == "etcd" else member.etcdd_binary()


def metrics_of(m):
    connection = http.client.HTTPConnection(m.host, m.port, timeout=member.PATIENCE_SECONDS)
    try:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()
    finally:
        connection.close()


class RecordedCase(repair_case.RepairCase, proxies.ProxyTest):
    """Call `begin`, `record`, `end` and `judge`. `folder` has the history until a test removes
    it, also after a failure."""

    folder = None

    def begin(self, plan, parent, server="etcdd"):
        """Makes `folder` in `parent` and starts the members. Returns the traffic's endpoints."""
        self.plan, self.server, self.program = plan, server, program_of(server)
        self.seed, self.rng = plan.seed, random.Random(plan.seed)
        checker()
        parent.mkdir(parents=True, exist_ok=True)
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=f"seed-{plan.seed}-", dir=parent))
        (self.folder / "plan.txt").write_text(f"{server}, seed {plan.seed}: {plan}\n")
        threads = [f"--io-threads={int(plan.io_threads)}"] if server == "etcdd" else []
        self.group = self.cluster(3, *_FLAGS, *threads, places=self._places())
        self.members = self.group.members
        if plan.needs("failpoints"):
            self.failpoints = {m: Failpoints(m) for m in self.members}
        self.faulty_disks = {m: FaultyDisk(m) for m in self.members if plan.needs("faulty disks")}
        self.clients = {m: self.client(m, timeout_seconds=2) for m in self.members}
        self.start(*self.members)
        for m in self.members if threads else ():
            self.assertEqual("etcdd_io_threads_connections" in metrics_of(m), plan.io_threads)
        endpoints = [m.endpoint for m in self.members]
        if not plan.through_proxy:
            return endpoints
        return [self.proxy(",".join(endpoints), "grpc-proxy", *_PROXY_FLAGS).address
                for _ in endpoints]

    def _places(self):
        program = released.program() if self.plan.needs("release") else None
        places = [{"program": program or self.program} for _ in range(3)]
        if self.plan.needs("network"):
            if reason := netns.usable():
                self.skipTest(reason)
            self.network = netns.Network(len(places))
            self.addCleanup(self.network.close)
            places = [place | own for place, own in zip(places, self.network.places)]
        if self.plan.needs("loop disks"):
            self.loop_disks = [LoopDisk(self, 1 << 30) for _ in places]
            places = [place | {"data_dir": str(disk.path / "data")}
                      for place, disk in zip(places, self.loop_disks)]
        return places

    def check_log(self, m):
        """A repair would hide that a crash has corrupted a file."""
        if self.server != "etcdd":
            return
        if not any(kind.corrupts for kind, _ in self.plan.faults):
            self.assertEqual([text for text in m.messages() if "damaged" in text], [], m.name)
        if not any(kind.logs_errors for kind, _ in self.plan.faults):
            # The test itself causes the panic of a failpoint.
            self.assertEqual([line for line in m.errors()
                              if not line.get("error", "").startswith("failpoint panic: ")],
                             [], m.name)

    def start(self, *members):
        for m in members:
            if m.process:
                self.check_log(m)  # a start begins a new one
            if m in self.faulty_disks:
                self.faulty_disks[m].launch(None)
            else:
                m.launch()
        for m in members:
            m.wait_for_log(m.ready)

    def record(self, endpoints):
        self.recorder = subprocess.Popen(
            [checker(), "record", self.folder / "clients", self.plan.traffic,
             json.dumps(self.plan.compacts), *endpoints],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.addCleanup(self._keep_history)
        self.assertEqual(self.recorder.stdout.readline(), "started\n")
        self.await_writes(self.members)

    def revision(self, m):
        """The test only reads: the checker must know each write."""
        return self.until(f"the status of {m.name}", self.clients[m].status).header.revision

    def await_writes(self, members, count=WRITES):
        """Waits until each of the members has applied more writes than any of them has now. The
        traffic is slow while a proxy sends every third request to a faulty member, so only the
        wait for the next write has a limit."""
        wanted, reached = max(map(self.revision, members)) + count, 0
        while reached < wanted:
            self.until("a write", lambda: min(map(self.revision, members)) > reached)
            reached = min(map(self.revision, members))

    def await_recovery(self):
        """Clients reconnect after a pause, and a member without clients shows no stale data."""
        def reads(m):
            return sum(map(float, _ANSWERED.findall(metrics_of(m))))

        before = {m: reads(m) for m in self.members if not self.plan.through_proxy}
        self.await_writes(self.members)
        over = member.deadline()
        while any(reads(m) <= count for m, count in before.items()):
            self.assertFalse(over(), "a member answers no read of the traffic")
            self.await_writes(self.members, WRITES // 2)

    def keep_wal(self, m, name=None):
        """Requires: the member has ended."""
        to = self.folder / f"server-{name or m.name}" / "member"
        to.mkdir(parents=True)
        subprocess.run(["cp", "-r", "--sparse=always", m.wal_dir(), to], check=True)

    def end(self):
        """Ends the traffic and the members, which must all run and have the same data."""
        self.assertEqual(self._stop_traffic(), 0, "the traffic did not end in order")
        self.same_hashes(self.members)
        self._keep_history()
        for m in self.members:
            self.check_log(m)

    def _stop_traffic(self):
        recorder, self.recorder = self.recorder, None
        with recorder:
            recorder.stdin.close()
            return recorder.wait()

    def _keep_history(self):
        if self.recorder:
            self._stop_traffic()
        for m in self.members:
            if m.alive():
                m.kill()
            if self.folder.exists() and not (self.folder / f"server-{m.name}").exists():
                self.keep_wal(m)

    def judge(self, timeout="1m"):
        """Returns the judgement of checker/judge.go as a dictionary."""
        log = self.folder / "checker.log"
        with log.open("w") as output:
            code = subprocess.run([checker(), "judge", self.folder, timeout], stdout=output,
                                  stderr=output, check=False).returncode
        self.assertEqual(code, 0, log.read_text()[-4000:])
        return json.loads(log.read_text().splitlines()[-1])
