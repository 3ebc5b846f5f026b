#!/usr/bin/env python3
"""The commands of docs/backup.md do what it says."""

import json
import re
import subprocess

import relay
import s3_mock
import s3_servers
from archived import await_archived, listed_on
from manual import page, reader

URL = "file:///mnt/backups/etcd"
DATA = "/var/lib/etcdd"
SETTINGS = "--env-file /etc/default/etcdd"
KEY_FILE = "/etc/etcdd/backup.key"
NAMES = "m1", "m2", "m3"
BUMPED = 2_000_000_000


def timelines(m):
    code, output = m.run(f"etcddutl backup list {SETTINGS} -w json")
    return json.loads(output)["timelines"] if code == 0 else []


def change_settings(desk, lines):
    variables = tuple(re.findall(r"^\w+=", lines, re.MULTILINE))
    for name in NAMES:
        file = desk.path(f"cluster/{name}/etcdd.env")
        kept = [line for line in file.read_text("utf-8").splitlines(keepends=True)
                if not line.startswith(variables)]
        file.write_text("".join(kept) + lines, "utf-8")
    desk.do("etcddutl cluster apply")


class BackupPageTest(reader.PageTest):
    page = "docs/backup.md"

    def restore(self, target):
        return self.changed("Restore a cluster", "--time -10m", target)[0]

    def assert_changes_nothing(self, desk, target, reason):
        before = [m.servers() for m in self._machines]
        code, output = desk.run(self.restore(target).text)
        self.assertNotEqual(code, 0)
        self.assertIn(reason, output)
        self.assertEqual([m.servers() for m in self._machines], before)

    def assert_restored(self, desk):
        for number in 1, 2, 3:
            self.assert_value(desk, "greeting", "hello", f"https://10.0.0.{number}:2379")
        self.assertIn(f'"revision":{BUMPED},', desk.do("etcdctl get greeting -w json"))

    def check_archive(self, desk):
        look, = self.below("Check the archive")
        desk.insist(f"{look.text} | grep 'proved at'")
        self.follow([look, *self.below("Test the backup")], desk)

    def start_s3(self) -> str:
        """Starts S3 on the machines' bridge; returns the URL of an archive there."""
        subprocess.run("ip link set lo up && ip address replace 10.0.0.200/24 dev hub", shell=True,
                       check=True)
        s3 = s3_mock.S3Mock()
        self.addCleanup(s3.stop)
        self.addCleanup(relay.Relay(9000, s3.port, host="10.0.0.200").close)
        return f"{s3.url()}?endpoint=http://10.0.0.200:9000&style=path"

    def test_a_new_archive_and_test_systems(self):
        desk, m1, _, _ = self.init_cluster(options="")
        *prepare, settings, _ = self.below("Keep an archive")
        self.follow(prepare, desk)
        change_settings(desk, self.content(settings))
        self.check_archive(desk)
        self.assertIn("missing key", desk.run(f"etcddutl backup verify {URL}")[1])

        # What the page leaves to docs/reference/recovery.md.
        self.assertIn("nothing has expired",
                      m1.do(f"etcddutl backup prune {SETTINGS} --retention 1d --dry-run"))
        key = "cluster/m1/backup.key"
        desk.do(f"unset ${{!ETCDCTL_*}}; etcddutl restore {URL} --key-file {key} --data-dir copy")
        rehearsal = (f"--initial-cluster-state=auto --backup-url {URL} --backup-key-file {key} "
                     "--backup-restore-if-empty --backup-read-only")
        for flags in "--data-dir copy", rehearsal:
            desk.serve(f"etcdd {flags}")
            self.assert_value(desk, "greeting", "hello", "127.0.0.1:2379")
            desk.end()

    def test_ten_minutes_ago(self):
        desk, m1, *_ = self.init_cluster()
        await_archived(listed_on(m1, SETTINGS), 2)
        before = m1.do("date -u +%FT%T.%NZ").strip()
        desk.do("etcdctl put greeting mistake")
        await_archived(listed_on(m1, SETTINGS), 3)
        self.assert_changes_nothing(desk, "--time -10m", "nearest moment")
        self.follow(self.restore(f"--time {before}"), desk)
        self.assert_restored(desk)
        await_archived(listed_on(m1, SETTINGS), BUMPED)
        self.follow(self.below("Accept a loss"), desk)
        m1.do(f"test -d {DATA}/member.replaced.1")

    def test_new_machines_from_s3(self):
        desk, m1, m2, m3 = self.init_cluster(options="")
        *make_key, settings, for_s3 = self.below("Keep an archive")
        self.follow(make_key, desk)
        for name in NAMES:
            desk.write(f"cluster/{name}/backup.credentials",
                       f"[default]\naws_access_key_id={s3_servers.ACCESS_KEY}\n"
                       f"aws_secret_access_key={s3_servers.SECRET_KEY}\n", 0o600)
        lines = self.content(for_s3).replace("s3://BUCKET/PREFIX", self.start_s3())
        change_settings(desk, lines + self.content(settings).partition("\n")[2])
        self.check_archive(desk)

        m1, m3 = self.replace(m1), self.replace(m3)
        m1.do(f"mkdir -p {DATA} disk/lost+found && chown etcdd disk && mount -n --bind disk {DATA}")
        m2.do("systemctl stop etcdd")
        m2.do(f"mount -n --bind {DATA} {DATA} && mkdir disk && mv {DATA}/member/wal/* disk"
              f" && mount -n --bind disk {DATA}/member/wal")
        # m2 may not write to that disk. The restore still needs m3, which comes after it.
        self.assertIn("m2 exited at its start",
                      desk.run("etcddutl cluster apply --package etcdd_1.deb")[1])
        m3.do(f"cp {KEY_FILE} key && openssl rand -hex 32 >{KEY_FILE}")
        self.assert_changes_nothing(desk, "", "wrong key")
        m3.do(f"cat key >{KEY_FILE}")

        m1.do(f"systemctl stop etcdd && chown root {DATA}")  # as on a new volume
        self.follow(self.restore(""), desk)
        self.assert_restored(desk)
        for m in m1, m2, m3:
            m.do("systemctl stop etcdd")  # a running member deletes files while find reads them
            self.assertEqual(m.do(f"find {DATA} ! -user etcdd ! -name lost+found"), "")
        m2.do(f"test -d {DATA}/member.replaced.1/wal")

    def test_a_snapshot_file(self):
        desk, m1, *_ = self.init_cluster()
        *save, export, copy = self.below("Snapshot files")
        self.assert_value(desk, "greeting", "hello", "https://10.0.0.1:2379")
        self.follow(save, desk)
        desk.do("etcdctl put greeting later")
        self.assert_value(desk, "greeting", "later", "https://10.0.0.1:2379")
        m1.do("systemctl stop etcdd")
        desk.do("mv backup.db earlier.db")
        self.follow([export, copy], desk)
        self.assertIn("revision 3", desk.do("etcddutl check backup.db"))
        desk.do("mv earlier.db backup.db")

        desk.do("head -c 9000 backup.db >part.db")
        self.assert_changes_nothing(desk, "part.db", "snapshot.db")
        said = desk.do(self.restore("backup.db").text)
        self.assertIn("Set a new ETCD_BACKUP_URL", said)
        self.assertNotIn("before you start them", said)
        change_settings(desk, "ETCD_BACKUP_URL=file:///mnt/backups/new\n")
        self.assert_restored(desk)
        await_archived(listed_on(m1, SETTINGS), BUMPED)

    def test_without_an_operator(self):
        desk, *members = self.init_cluster()
        await_archived(listed_on(members[0], SETTINGS), 2)
        change_settings(desk, "ETCD_BACKUP_RESTORE_IF_EMPTY=true\n")
        for command in f"systemctl stop etcdd && rm -r {DATA}", "systemctl start --no-block etcdd":
            for m in members:
                m.do(command)
        self.assert_restored(desk)

    def test_a_cluster_that_has_started_empty(self):
        self.mount_share()
        m = self.machine("m1")
        m.write("/etc/default/etcdd", f"ETCD_BACKUP_URL={URL}\n")
        m.do("systemctl start etcdd && etcdctl put greeting hello")
        await_archived(listed_on(m, SETTINGS), 2)
        m.do(f"systemctl stop etcdd && rm -r {DATA} && systemctl start etcdd")
        m.do("etcdctl put other 1 && etcdctl put other 2")
        await_archived(listed_on(m, SETTINGS), 3)
        self.assertIn("holds", m.do(f"etcddutl backup list {SETTINGS}"))
        old, empty = sorted(one["name"] for one in timelines(m))
        _, stop, restore, _ = (command.text.replace("--time -10m", f"--timeline {old}")
                               for command in page.parse(page.read("docs/reference/by-hand.md"))
                               if command.heading == "Restore")
        m.do(f"{stop} && {restore}")
        self.assert_value(m, "greeting", "hello")
        self.follow(self.changed("Delete a timeline", "TIMELINE", empty), m)


if __name__ == "__main__":
    reader.main(BackupPageTest)
