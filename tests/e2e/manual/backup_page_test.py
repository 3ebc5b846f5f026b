#!/usr/bin/env python3
"""The commands of docs/backup.md do what it says."""

import copy
import json
import os
import re
import subprocess
import tempfile

import relay
import s3_mock
import s3_servers
from manual import machine, reader

URL = "file:///mnt/backups/etcd"
DATA = "/var/lib/etcdd"
SETTINGS = "--env-file /etc/default/etcdd"
KEY_FILE = "/etc/etcdd/backup.key"
KEY = os.urandom(32).hex()


class BackupPageTest(reader.PageTest):
    page = "docs/backup.md"

    def assert_restored(self, m, endpoint="127.0.0.1:2379"):
        self.assert_value(m, "greeting", "hello", endpoint)
        self.assertRegex(m.do(f"etcdctl --endpoints {endpoint} get greeting -w json"),
                         r'"revision":2\d{9},')

    def share_mount(self, *machines):
        shared = tempfile.mkdtemp(dir=machine.scratch())
        os.chmod(shared, 0o777)
        for m in machines:
            m.do(f"mount -n --bind {shared} /mnt")

    def await_archive(self, m, revision, archive=URL):
        def has_it():
            code, output = m.run(f"etcddutl backup list {archive} -w json")
            return code == 0 and any(span["to"]["revision"] >= revision
                                     for one in json.loads(output)["timelines"]
                                     for span in one["restorable"])
        machine.until(f"the archive has revision {revision}", has_it)

    def test_an_archive_and_a_drill(self):
        m = self.machine("m1")
        self.share_mount(m)
        self.follow(self.below("Keep an archive"), m)
        m.do("etcdctl put /registry/secrets/a hush")
        self.await_archive(m, 2)
        for heading in ("A restore drill", "Rehearse the automatic restore",
                        "Make a snapshot file from the archive"):
            self.follow(self.below(heading), m)
        self.assert_value(m, "/registry/secrets/a", "hush", "127.0.0.1:12379")
        self.assert_value(m, "/registry/secrets/a", "hush", "127.0.0.1:22379")
        self.assertIn("revision 2", m.do("etcddutl check restored.db"))

    def test_an_encrypted_archive_on_a_share(self):
        m = self.machine("m1")
        self.share_mount(m)
        m.do("mkdir /mnt/backups && systemctl start etcdd")
        for heading in ("Encrypt the archive", "Keep an archive on a share", "Check the archive",
                        "Delete old backups"):
            self.follow(self.below(heading), m)
        self.assertIn("missing key", m.run(f"etcddutl backup verify {URL}")[1])

    def test_an_archive_in_s3(self):
        m = self.machine("m1")
        file, *commands = self.below("Keep an archive in S3")
        m.write("/etc/default/etcdd", self.content(file)
                .replace("s3://BUCKET/PREFIX", self.start_s3())
                .replace("YOUR_KEY", s3_servers.ACCESS_KEY)
                .replace("YOUR_SECRET", s3_servers.SECRET_KEY))
        self.follow(commands + self.below("Check the archive"), m)

    def timelines(self, m: machine.Machine) -> list[str]:
        """Their names, the oldest first."""
        listed = json.loads(m.do(f"etcddutl backup list {URL} -w json"))
        return sorted(one["name"] for one in listed["timelines"])

    def follow_with_timeline(self, heading: str, timeline: str, m: machine.Machine) -> None:
        for command in self.below(heading):
            command.text = command.text.replace("TIMELINE", timeline)
            self.follow(command, m)

    def test_a_cluster_that_has_started_empty(self):
        m = self.machine("m1")
        self.share_mount(m)
        m.write("/etc/default/etcdd", f"ETCD_BACKUP_URL={URL}\n")
        m.do("systemctl start etcdd && etcdctl put greeting hello")
        self.await_archive(m, 2)
        m.do(f"systemctl stop etcdd && rm -r {DATA} && systemctl start etcdd")
        m.do("etcdctl put other 1 && etcdctl put other 2")
        self.await_archive(m, 3)
        old, empty = self.timelines(m)
        self.follow_with_timeline("A cluster has started empty", old, m)
        m.do(f"systemctl stop etcdd && etcddutl restore {SETTINGS} "
             f"--timeline {old} && systemctl start etcdd")
        self.assert_value(m, "greeting", "hello")
        self.follow_with_timeline("Delete a timeline", empty, m)

    def start_s3(self) -> str:
        """Starts S3 on the machines' bridge; returns the URL of an archive there."""
        subprocess.run("ip link set lo up && ip address replace 10.0.0.200/24 dev hub", shell=True,
                       check=True)
        s3 = s3_mock.S3Mock()
        self.addCleanup(s3.stop)
        self.addCleanup(relay.Relay(9000, s3.port, host="10.0.0.200").close)
        return f"{s3.url()}?endpoint=http://10.0.0.200:9000&style=path"

    def s3_settings(self):
        """Starts S3; returns the lines for /etc/default/etcdd."""
        return (f"ETCD_BACKUP_URL={self.start_s3()}\n"
                f"ETCD_BACKUP_KEY_FILE={KEY_FILE}\nAWS_EC2_METADATA_DISABLED=true\n"
                f"AWS_ACCESS_KEY_ID={s3_servers.ACCESS_KEY}\n"
                f"AWS_SECRET_ACCESS_KEY={s3_servers.SECRET_KEY}\n")

    def replace(self, m):
        """A new machine with the settings of a lost one, and nothing else."""
        settings = m.path("/etc/default/etcdd").read_text("utf-8")
        self._machines.remove(m)
        m.switch_off()
        new = self.machine(m.name)
        new.write("/etc/default/etcdd", settings, 0o600)
        return new

    def assert_fails_and_starts_nothing(self, command, m, reason):
        code, output = m.run(command.text)
        self.assertNotEqual(code, 0)
        self.assertIn(reason, output)
        self.assertEqual(m.servers(), [])

    def make_a_mistake(self, m, endpoint, archive):
        """Overwrites `greeting`; returns a time before that, to stand for ten minutes ago."""
        self.await_archive(m, 2, archive)
        before = m.do("date -u +%FT%T.%NZ").strip()
        m.do(f"etcdctl --endpoints {endpoint} put greeting mistake")
        self.await_archive(m, 3, archive)
        return before

    def steps(self, target="", source=SETTINGS):
        """The commands of a restore, changed as the page says for another target or source."""
        printed = self.below("Restore to ten minutes ago")
        changed = copy.deepcopy(printed)
        for original, command in zip(printed, changed):
            original.used = True
            command.text = command.text.replace("--time -10m", target).replace(SETTINGS, source)
        return changed

    def test_a_cluster_to_ten_minutes_ago(self):
        machines = self.three()
        self.share_mount(*machines)
        self.start_services(machines, more=f"ETCD_BACKUP_URL={URL}\n")
        before = self.make_a_mistake(machines[0], "m1:2379", SETTINGS)
        look, stop, first, others, health = self.steps(f"--time {before}")
        self.follow(look, machines[0])
        self.follow(stop, *machines)
        # As printed, it asks for a time before this cluster existed.
        self.assert_fails_and_starts_nothing(self.steps("--time -10m")[2], machines[0],
                                             "nearest moment")
        self.restore_first_member(first, others, machines[0])
        self.follow(others, *machines[1:])
        self.follow(health, machines[0])
        for m in machines:
            self.assert_value(m, "greeting", "hello", f"{m.ip}:2379")
        self.await_archive(machines[0], 2_000_000_000)
        accept, delete = self.below("After the restore")
        self.follow(accept, machines[0])
        self.follow(delete, *machines)

    def test_one_member_to_ten_minutes_ago(self):
        m = self.machine("m1")
        self.share_mount(m)
        m.serve(f"etcdd --backup-url {URL}")
        self.await_archive(m, 1)
        m.do("etcdctl put greeting hello")
        before = self.make_a_mistake(m, "127.0.0.1:2379", URL)
        m.end()
        m.do(f"etcddutl restore {URL} --data-dir default.etcd --time {before}")
        m.serve(f"etcdd --backup-url {URL}")
        self.assert_value(m, "greeting", "hello")
        self.await_archive(m, 2_000_000_000)
        m.write("/etc/default/etcdd", f"ETCD_BACKUP_URL={URL}\n")
        self.follow_with_timeline("Accept a loss", self.timelines(m)[-1], m)

    def restore_first_member(self, first, others, m):
        """Runs `first`, and writes the flags that it prints into `others`."""
        code, output = m.run(first.text)
        self.assertIsNone(first.fault(code, output), output)
        pinned = re.search("other members with: (.*)", output)[1]
        others.text = others.text.replace("FLAGS", pinned)

    def test_a_cluster_from_its_archive(self):
        machines = self.three()
        for m in machines:
            m.write(KEY_FILE, KEY)
        self.start_services(machines, more=self.s3_settings())
        self.await_archive(machines[0], 2, SETTINGS)
        _, stop, first, others, _ = self.steps()
        self.follow(stop, *machines)
        machines = [self.replace(machines[0]), machines[1], self.replace(machines[2])]
        machines[0].do(f"mkdir -p {DATA} disk/lost+found && mount -n --bind disk {DATA}")
        machines[1].do(f"mount -n --bind {DATA} {DATA} && mkdir disk && mv {DATA}/member/wal/* disk"
                       f" && mount -n --bind disk {DATA}/member/wal")
        for m in machines:
            m.write(KEY_FILE, KEY[::-1])
            self.assert_fails_and_starts_nothing(first, m, "wrong key")
            m.write(KEY_FILE, KEY)

        self.restore_first_member(first, others, machines[0])
        self.follow(others, machines[1])
        # The last machine comes when the archive has a newer timeline.
        self.await_archive(machines[0], 2_000_000_000, SETTINGS)
        self.follow(others, machines[2])
        for m in machines:
            self.assert_value(m, "greeting", "hello", f"{m.ip}:2379")
        for m in machines:
            m.do("systemctl stop etcdd")  # a running member deletes files while find reads them
            self.assertEqual(m.do(f"find {DATA} ! -user etcdd ! -name lost+found"), "")
        machines[1].do(f"test -d {DATA}/member.replaced.1/wal")

    def test_one_member(self):
        m = self.machine("m1")
        m.serve("etcdd")
        m.do("etcdctl put greeting hello")
        *live, export = self.below("Take a snapshot")
        self.follow(live + self.below("Check a snapshot"), m)
        m.do("etcdctl put greeting later")
        m.end()
        m.do("etcddutl restore backup.db --data-dir new.etcd")
        m.serve("etcdd --data-dir new.etcd")
        self.assert_restored(m)
        m.end()
        self.follow(export, m)
        self.assertIn("revision 3", m.do("etcddutl check backup.db"))

    def test_a_cluster(self):
        machines = self.three()
        self.start_services(machines)
        first = machines[0]
        first.do("etcdctl --endpoints m1:2379 snapshot save backup.db && scp backup.db m2: && "
                 "scp backup.db m3: && etcdctl --endpoints m1:2379 put greeting later")
        look, stop, restore, others, health = self.steps(source=f"backup.db {SETTINGS}")
        self.follow(look, first)
        self.follow(stop, *machines)
        first.do("mv backup.db whole.db && head -c 9000 whole.db >backup.db")
        self.assert_fails_and_starts_nothing(restore, first, "backup.db")
        first.do("mv whole.db backup.db")
        self.restore_first_member(restore, others, first)
        self.follow([others, health], *machines[1:])
        for m in machines:
            self.assert_restored(first, f"{m.ip}:2379")


if __name__ == "__main__":
    reader.main(BackupPageTest)
