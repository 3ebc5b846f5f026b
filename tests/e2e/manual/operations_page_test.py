#!/usr/bin/env python3
"""The commands of docs/operations.md do what it says."""

import re
import sys

import polling
from manual import page, reader

# It runs on the member's machine, because the page's address is a loopback address.
_COLLECTOR = """
import time
import collectors
collector = collectors.OwnCollector(4317)
while True:
    print("spans:", *(span.name for span in collector.spans()), flush=True)
    time.sleep(0.2)
"""


def add_settings_of_m1(desk, lines):
    with desk.path("cluster/m1/etcdd.env").open("a") as settings:
        settings.write(lines)
    desk.do("etcddutl cluster apply")


class OperationsPageTest(reader.PageTest):
    page = "docs/operations.md"

    def test_monitor_and_trace(self):
        desk, m1, *_ = self.init_cluster()
        m1.write("collect.py", _COLLECTOR)
        log = m1.start(f"PYTHONPATH={page.ROOT}/tests/e2e/harness {sys.executable} collect.py")
        polling.until("the collector", lambda: "spans:" in log.read_text())
        add_settings_of_m1(desk, self.content(*self.below("Trace a request")) +
                           "ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381\n")
        desk.insist("ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 etcdctl put k v")
        polling.until("the span", lambda: "etcdserverpb.KV/Put" in log.read_text())

        self.follow(self.below("Monitor the cluster"), desk)
        desk.insist("curl -sf http://10.0.0.1:2381/readyz")
        metrics = desk.do("curl -s http://10.0.0.1:2381/metrics")
        for name in "bytes", "held_seconds_total":
            self.assertIn(f"\netcdd_write_window_{name} ", metrics)

    def test_the_console_and_top(self):
        desk, *_ = self.init_cluster()
        console, = self.below("The console")
        log = desk.start(console.text)
        polling.until("the code", lambda: not console.fault(0, log.read_text()))
        desk.insist("curl -sf http://127.0.0.1:8080/console/")
        console.used = True

        self.follow(self.below("Find what loads the cluster"), desk)
        desk.do("etcdctl put /app/colour blue")
        self.assertRegex(desk.do("etcddutl top --once -w json"),
                         r'{"window_seconds":.*"sampled":false,.*"prefixes":\[{"prefix":"/app/",')

    def test_usage_and_quotas(self):
        desk, *_ = self.init_cluster()
        for pair in "users/ada admin", "jobs/1 waiting", "jobs/1 running":
            desk.do(f"etcdctl put /app/{pair}")
        self.follow(self.below("Find what fills the database") + self.below("Limit a prefix"), desk)
        desk.do("etcdctl put /app/jobs/2 waiting")

    def test_a_full_database(self):
        desk, *_ = self.init_cluster("--set ETCD_QUOTA_BACKEND_BYTES=16777216")
        put = "head -c 750000 /dev/urandom | base64 | etcdctl put large"
        polling.until("a full database", lambda: "space exceeded" in desk.run(put)[1])
        desk.insist("etcdctl alarm list | grep alarm:NOSPACE")
        doctor, compact = self.below("A full database")
        self.follow(doctor, desk, may_fail=True)  # its exit code reports the alarm
        revision = re.search(r"etcdctl\s+compact\s+(\d+)", desk.run(doctor.text)[1])[1]
        compact.text = compact.text.replace("REVISION", revision)
        self.follow(compact, desk)
        desk.insist("etcdctl endpoint health && etcdctl put greeting hello")

    def test_move_the_wal(self):
        desk, m1, *_ = self.init_cluster()
        members = desk.do("etcdctl member list | cut -d, -f1")
        m1.do("mkdir /mnt/wal /var/lib/disk && mount --bind /var/lib/disk /mnt/wal")
        m1.write("/etc/fstab", "/var/lib/disk /mnt/wal none bind 0 0\n")
        self.follow(self.below("Move the WAL to its own disk"), desk)
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")
        self.assertEqual(desk.do("etcdctl member list | cut -d, -f1"), members)
        m1.do("ls /var/lib/disk/*.wal && ! ls /var/lib/etcdd/member/wal/*.wal")

    def test_tab_completion(self):
        self.machine("desk").do("source <(etcddutl completion bash) && complete -p etcddutl")


if __name__ == "__main__":
    reader.main(OperationsPageTest)
