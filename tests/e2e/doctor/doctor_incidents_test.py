"""Common incidents end by doctor's first remedy, on one cluster from `etcddutl init`.

The operator knows no manual. Commands run as they are printed, with only PREFIX, KEY and N filled
in. Each incident leaves the cluster healthy for the next one.
"""

import json
import os
import re
import signal
import subprocess
import unittest

import member
import polling
from archived import await_archived, listed_on
from doctor_case import names, without_machine_noise
from manual import machine, reader

SETTINGS = {"ETCD_QUOTA_BACKEND_BYTES": 32 << 20, "ETCD_MEMORY_LIMIT_BYTES": 128 << 20,
            "LD_PRELOAD": "/usr/local/bin/slow_clock.so", "SLOW_CLOCK_FILE": "/run/clock"}
# Five new keys of 60 kB, which take little space on disk.
LEAK = ("{ echo; for i in 1 2 3 4 5; do printf 'put /leak/%s/%s%060000d v\\n' "
        "$((++leaked % 4)) $SRANDOM 0; done; echo; echo; } | etcdctl txn")


def commands_in(text, beginning=""):
    return [one for one in re.findall("`([^`]+)`", text) if one.startswith(beginning)]


class IncidentsTest(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        subprocess.run(["mount", "-n", "-t", "tmpfs", "share", "/mnt"], check=True)
        programs = {**reader.PageTest.programs(), "slow_clock.so": os.environ["SLOW_CLOCK_LIBRARY"]}
        cls.desk, *cls.members = [machine.Machine(name, programs)
                                  for name in ("desk", "m1", "m2", "m3")]
        for m in cls.desk, *cls.members:
            cls.addClassCleanup(m.switch_off)
            m.write("/run/clock", "0")
        cls.desk.write("etcdd_1.deb", "")
        cls.desk.do("install -d -m 700 -o etcdd /mnt/backup")
        cls.run_steps("etcddutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --dir 'the shop' "
                      "--backup-url file:///mnt/backup"
                      + "".join(f" --set {name}={value}" for name, value in SETTINGS.items()))
        cls.desk.do(". */admin/etcdctl.env && export ETCDCTL_COMMAND_TIMEOUT=20s")
        cls.desk.insist("etcdctl put /app/greeting hello")

    @classmethod
    def run_steps(cls, command):
        """Runs it, and then the command that it prints."""
        cls.desk.do(*re.findall(r"(?m)^  (.*)", cls.desk.do(command)))

    def report_where(self, holds):
        def report():
            output = self.desk.run("etcddutl doctor -w json 2>/dev/null")[1]
            self.assertNotRegex(output, "--yes|--force |defrag")
            return without_machine_noise(json.loads(output.splitlines()[-1]))
        return polling.until("another report of doctor", report, 2 * member.PATIENCE_SECONDS,
                             holds=holds, pause_seconds=0.3)

    def first(self, name, words=""):
        """Waits until the first condition has this name and these words. Returns its remedy."""
        report = self.report_where(
            lambda said: names(said)[:1] == [name] and words in str(said["conditions"][0]))
        return report["conditions"][0]["remedy"]

    def assert_healthy(self):
        self.report_where(lambda report: report["status"] == "ok" and all(
            report[question]["answer"] == "yes" for question in ("failure", "rejoin", "restore")))

    def setUp(self):
        self.assert_healthy()

    def assert_over(self):
        self.desk.insist(f"etcdctl put /after/{self.id()} v")
        self.assert_healthy()
        self.desk.insist("etcdctl get /app/greeting >greeting")
        self.desk.do("grep -x hello greeting")

    def revision(self):
        return json.loads(self.desk.do("etcdctl get any -w json 2>/dev/null"))["header"]["revision"]

    def repeat_until_refused(self, command, error):
        self.desk.insist(f"while {command} >said 2>&1; do :; done; grep -E '{error}' said")

    @staticmethod
    def lose_disk(m):
        m.end(by=signal.SIGKILL)
        m.do("rm -r /var/lib/etcdd/*")

    def test_01_a_deleted_prefix(self):
        self.desk.insist("etcdctl del --prefix /app/")
        look, undo, *_ = re.findall(r"(?m)^ +(etcddutl undo --prefix .*)",
                                    self.desk.do("etcddutl undo --help"))
        found = re.search(r"--revision \d+", self.desk.run(look)[1])[0]
        self.desk.do(re.sub(r"--revision \S+", found, undo))
        self.assert_over()

    def test_02_a_bad_restore(self):
        """It undoes a mistaken delete, but one member gets the newest state instead."""
        good = self.revision()
        self.desk.insist("etcdctl del --prefix /app/")
        self.desk.insist("etcdctl put /orders/1 v")
        m1, m2, m3 = self.members
        settings = "--env-file /etc/default/etcdd"
        await_archived(listed_on(m1, settings), self.revision(), exactly=True)
        for m in self.members:
            m.do("systemctl stop etcdd")
        restore = f"etcddutl backup restore {settings} --set-aside-old-data "
        said = m1.do(f"{restore} --revision {good}")
        m2.do(restore + re.search("restore the other members with: (.*)", said)[1])
        m3.do(restore)
        for m in self.members:
            m.do("systemctl start --no-block etcdd")
        # While m3 starts, doctor reads only its metrics, which tell neither origin nor setup.
        for command in commands_in(self.first("two_clusters", f"{m3.ip}:2379 has no quorum; at ")):
            m3.do(command)
        remedy = self.first("backup_left_behind")
        self.assertNotIn("--put-back", remedy)
        look, accept = commands_in(remedy)
        self.desk.insist(look + " | grep /orders/1")
        m1.do(accept)
        self.assert_over()

    def test_03_expired_certificates(self):
        def expire(path):
            self.desk.do(
                f"openssl x509 -x509toreq -copy_extensions copy -in '{path}.crt' -key '{path}.key' "
                "| faketime '3 days ago' openssl x509 -req -copy_extensions copy -days 1 -CA "
                f"*/ca/ca.crt -CAkey */ca/ca.key -out old.crt && cat old.crt >'{path}.crt'")
        expire("the shop/admin/client")
        self.first("certificate_expired", "client certificate")
        for m in self.members:
            expire(m.path("/etc/etcdd/server"))
        self.run_steps(*commands_in(self.first("certificate_expired", "its certificate")))
        self.assert_over()

    def test_04_a_firewall(self):
        m = self.members[2]
        reject = "-p tcp --dport 2380 -j REJECT --reject-with tcp-reset"
        m.do(f"iptables -A INPUT {reject} --syn")
        self.assertNotEqual(self.report_where(bool)["rejoin"]["answer"], "yes")
        m.do(*commands_in(self.first("peer_connect_fails", "from m1")))
        self.assert_over()
        m.do(f"iptables -I INPUT {reject}")  # this one cuts the open connections too
        m.do(*commands_in(self.first("peer_link_down", f"firewall on {m.ip}")))
        self.assert_over()

    def test_06_a_lost_quorum(self):
        survivor, *lost = self.members
        for m in lost:
            self.lose_disk(m)
        start, = commands_in(self.first("member_unreachable", "follow the remedy of no_quorum"))
        for m in lost:
            m.do(start)
        report = self.report_where(lambda said: "`etcddutl failover " in str(said))
        remedy = report["conditions"][names(report).index("no_quorum")]["remedy"]
        for command in commands_in(remedy):
            survivor.do(command)
        self.assert_over()

    def test_08_a_full_database(self):
        self.repeat_until_refused("head -c 1400000 /dev/urandom | etcdctl put /large",
                                  "space exceeded")
        remedy = self.first("nospace_alarm")
        self.assertRegex(remedy, r"^9\d % of the data is history")
        self.desk.do(commands_in(remedy)[0])
        self.assert_over()

    def test_09_full_memory(self):
        self.repeat_until_refused(LEAK, "no memory for new keys")
        find, delete, *_ = commands_in(self.first("key_memory_full"))
        self.assertIn("/leak/", self.desk.do(find))
        self.desk.do(delete.replace("PREFIX", "/leak/0/"))
        self.desk.do(*commands_in(self.first("key_memory_full", "Free them"), "etcdctl compact"))
        remedy = self.first("key_memory_full", "compact again")
        for command in commands_in(remedy, ("etcdctl put", "etcdctl compact")):
            self.desk.do(command.replace("KEY", "/app/greeting"))
        self.assert_over()

    def test_10_a_clock_jump(self):
        m = self.members[2]
        m.write("/usr/local/bin/timedatectl",
                '#!/bin/sh\n[ "$*" = "set-ntp true" ] && mv /run/right /run/clock\n', 0o755)
        m.write("/run/right", "0")
        m.write("/run/wrong", "-20")
        m.do("mv /run/wrong /run/clock")
        m.do(*commands_in(self.first("clock_skew", "'m3'")))
        self.assert_over()


if __name__ == "__main__":
    reader.PageTest.programs()  # builds them while there is a network
    machine.enter_namespaces()
    unittest.main(module="__main__", failfast=True)
