#!/usr/bin/env python3
"""doctor and verify warn when a recovery would fail or lose something; the remedies end that."""

import datetime
import os
import pathlib
import re
import shutil
import subprocess
import time
import unittest

import api
import backup_case
import doctor_case
import loop_disk
import restore_case
import s3_mock
from archive_case import backup_metric
from archived import await_archived, uploaded_by

RESTORE = ("--initial-cluster-state=auto", "--backup-restore-if-empty")
SMALL_LOG_BYTES = 64 << 10


class DryRunTest(restore_case.RestoreTest, doctor_case.DoctorCase):
    def put(self, of, key, value=b"v"):
        revision = self.client(of).put(key, value).header.revision
        await_archived(uploaded_by(of), revision)

    def keys(self, of):
        return set(restore_case.pairs(self.client(of)))

    def files(self, kind):
        return sorted(pathlib.Path(self.archive).glob(f"*/*/{kind}/*"))

    def warns(self, at, name):
        report = self.report_where(lambda said: name in doctor_case.names(said), at)
        return next(one["detail"] for one in report["conditions"] if one["name"] == name)

    def is_green(self, at):
        self.report_where(lambda said: "backup" not in str(doctor_case.names(said)), at)

    def follow_remedy(self, at, name):
        """Runs its commands in a shell, as printed. Returns their verbs."""
        report = self.report_where(lambda said: name in doctor_case.names(said), at)
        remedy = next(one["remedy"] for one in report["conditions"] if one["name"] == name)
        commands = re.findall("`([^`]+)`", remedy)
        variables = {"PATH": os.path.dirname(backup_case.utl_binary()), "TMPDIR": self.temporary}
        for command in commands:
            if "lost-writes" in command:  # it must not fall back to the default endpoint
                self.assertIn(at.endpoint, command)
            self.assertNotRegex(command, "--yes|--force")
            if "delete-timeline" in command:  # in place of the question, and of two minutes' wait
                command += " --yes --force"
            done = subprocess.run(command, shell=True, cwd=self.path(""), env=variables,
                                  stdin=subprocess.DEVNULL, capture_output=True, check=False)
            self.assertEqual(done.returncode, 0, done)
        return [command.split()[2] for command in commands]

    def in_bucket(self, *args):
        """A bucket, and a member that is not started yet."""
        store = s3_mock.S3Mock()
        self.addCleanup(store.stop)
        one = self.member("--backup-url", store.url(), *args)
        one.environment.update(store.environment())
        return store, one

    def test_a_cluster_that_started_empty_is_led_to_its_real_backup(self):
        key = pathlib.Path(self.path("the site's key"))
        key.write_text("a" * 64, "ascii")
        flags = ("--backup-key-file", str(key))
        real = self.archiving(*flags)
        self.put(real, b"precious")
        real.terminate()
        [old] = self.timelines()
        empty = self.archiving(*flags)
        self.assertEqual(self.follow_remedy(empty, "backup_not_restorable"), ["restore"])
        self.assertIn("revision 2", self.tool("check", self.path(old["name"] + ".db")))
        empty.terminate()
        self.tool("backup", "restore", self.url, "--key-file", key, "--timeline", old["name"],
                  "--data-dir", self.path("back"))
        back = self.archiving(*flags, data_dir=self.path("back"))
        self.assertEqual(self.follow_remedy(back, "backup_not_restorable"),
                         ["restore", "delete-timeline"])
        self.is_green(back)
        self.assertEqual(self.keys(back), {b"precious"})

    def test_a_disk_that_was_rolled_back_gets_its_writes_back(self):
        one = self.archiving()
        self.put(one, b"old")
        one.terminate()
        shutil.copytree(one.data_dir, self.path("image"))
        self.put(one.start(), b"later")
        one.terminate()
        shutil.rmtree(one.data_dir)
        shutil.move(self.path("image"), one.data_dir)
        report = self.report_where(lambda said: "lost-writes" in str(said), one.start())
        self.assertIn("restart all clients", str(report))
        self.assertIn("restart all clients", one.log_text())
        self.tool("backup", "lost-writes", self.url, "--put-back", "--endpoints", one.endpoint)
        self.assertEqual(self.follow_remedy(one, "backup_not_restorable"),
                         ["lost-writes", "accept-loss"])
        self.is_green(one)
        self.assertEqual(self.keys(one), {b"old", b"later"})

    def test_a_new_name_is_no_rollback(self):
        one = self.archiving()
        self.put(one, b"old")
        one.terminate()
        renamed = self.archiving("--name", "renamed", data_dir=one.data_dir)
        self.assertIn("has all writes", self.warns(renamed, "backup_not_restorable"))
        self.assertNotIn("restart all clients", str(self.doctor(renamed)) + renamed.log_text())
        self.assertEqual(self.follow_remedy(renamed, "backup_not_restorable"), ["accept-loss"])
        self.is_green(renamed)

    def test_an_archive_on_the_members_own_disk_is_reported(self):
        one = self.archiving()
        self.assertIn("same disk", str(self.is_silent(one)["member_notes"]))
        self.assertEqual(self.doctor(one)["restore"]["answer"], "no")
        inside = os.path.join(one.data_dir, "backup")
        os.rename(self.archive, inside)
        os.symlink(inside, self.archive)
        self.assertIn("inside this member's", self.warns(one, "backup_not_restorable"))
        self.assertEqual(self.doctor(one)["restore"]["answer"], "no")

    def test_another_subvolume_is_the_same_disk(self):
        disk = loop_disk.LoopDisk(self, 1 << 30, "btrfs")
        subprocess.run(["btrfs", "-q", "subvolume", "create", disk.path / "backup"], check=True)
        os.symlink(disk.path / "backup", self.archive)
        one = self.archiving(data_dir=str(disk.path / "data"))
        self.report_where(lambda said: "same disk" in str(said["member_notes"]), one)

    def test_a_dry_run_downloads_only_headers_and_small_logs(self):
        store, one = self.in_bucket()
        self.is_green(one.start())
        self.until("a restore test", lambda: backup_metric(one, "last_proof_timestamp_seconds"))
        # A dry run is interested in the log file around the last whole second.
        began = time.monotonic()
        while time.monotonic() - began < 1.5:
            self.put(one, b"large", os.urandom(2 * SMALL_LOG_BYTES))
        requests = []
        store.choose = requests.append
        self.doctor(one)
        gets = [each for each in requests if each.kind == "get"]
        self.assertTrue(gets)
        for get in gets:
            size = len(store.objects.get(get.key, b""))
            end = int(get.headers["range"].split("-")[1]) if "range" in get.headers else size
            if "/log/" not in get.key or size > SMALL_LOG_BYTES:
                self.assertLess(end, 2000, (get.key, size))

    def test_an_idle_member_that_may_no_longer_write_is_reported(self):
        store, one = self.in_bucket()
        self.is_green(one.start())
        denied = s3_mock.error(403, "AccessDenied")
        store.choose = lambda request: denied if request.kind == "put" else None
        self.assertIn(".probe", self.warns(one, "backup_fails"))
        store.choose = lambda request: None
        self.is_green(one)

    def test_an_automatic_restore_that_cannot_be_recorded_warns(self):
        store, one = self.in_bucket()
        self.put(one.start(), b"key")
        self.is_green(one)
        one.args += RESTORE
        for kinds in (), ("put", "begin"):
            one.terminate()
            shutil.rmtree(one.data_dir)
            store.choose = lambda request, kinds=kinds: (
                s3_mock.error(403, "AccessDenied") if request.kind in kinds else None)
            self.assertEqual("restart all clients" in one.start().log_text(), bool(kinds))
            if not kinds:
                self.put(one, b"key")
                self.is_green(one)
        self.report_where(lambda said: "restart all clients" in str(said), one)

    def test_a_disabled_kms_key_counts_only_if_a_backup_needs_it(self):
        store, one = self.in_bucket()
        store.versioned = True
        self.is_green(one.start())
        one.terminate()
        disabled = ["/origin/", ".probe"]

        def policy(request):
            is_old = request.kind == "get" and any(part in request.key for part in disabled)
            return s3_mock.error(400, "KMS.DisabledException") if is_old else None
        store.choose = policy
        self.put(one.start(), b"after")
        self.is_green(one)
        disabled.append("/base/")
        self.assertIn("KMS key", self.warns(one, "backup_not_restorable"))

    def test_a_failover_that_misses_only_an_election_leaves_no_gap(self):
        cluster = self.cluster(3)
        for one in cluster.members:
            one.args = [*one.args, "--backup-url", self.url]
        self.is_green(cluster.start().members)
        survivor = next(one for one in cluster.members if backup_metric(one, "shipping"))
        self.put(survivor, b"key")
        survivor.terminate()
        for one in cluster.members:
            if one is not survivor:
                one.terminate()
        # It reaches the archive only after another restart.
        os.rename(self.archive, self.path("away"))
        survivor.args += ["--force-new-cluster", "--force-new-cluster-bump-amount=1000"]
        survivor.start().terminate()
        del survivor.args[-2:]
        os.rename(self.path("away"), self.archive)
        self.put(survivor.start(), b"later")
        self.is_green(survivor)
        self.assertEqual([timeline["gaps"] for timeline in self.timelines()], [[], []])

    def test_a_share_that_is_mounted_late_gets_all_writes(self):
        one = self.archiving()
        one.terminate()
        os.rename(self.archive, self.path("share"))
        os.mkdir(self.archive)
        self.client(one.start()).put(b"unmounted", b"")
        self.assertIn("unmounted", self.warns(one, "backup_fails"))
        os.rename(self.path("share"), self.archive)  # fails unless the mount point is empty
        self.put(one, b"mounted")
        self.is_green(one)
        self.assertEqual([timeline["gaps"] for timeline in self.timelines()], [[]])

    def test_the_key_file_counts_as_it_is_on_disk(self):
        key = pathlib.Path(self.path("key"))
        key.write_text("a" * 64, "ascii")
        one = self.archiving("--backup-key-file", str(key))
        self.is_green(one)
        key.write_text("b" * 64, "ascii")
        self.assertIn("does not hold the key", self.warns(one, "backup_not_restorable"))
        key.write_text("a" * 64 + "\n", "ascii")
        self.is_green(one)
        self.assertIn("missing key",
                      self.tool("backup", "prune", self.url, "--accept-loss", code=1))

    def test_a_rehearsal_that_writes_is_reported_and_a_timeline_can_be_named(self):
        live = self.archiving()
        self.put(live, b"before")
        [own] = self.timelines()
        drill = self.member("--backup-url", self.url, *RESTORE, "--backup-read-only").start()
        self.assertEqual(self.keys(drill), {b"before"})
        drill.terminate()
        self.assertEqual(len(self.timelines()), 1)
        self.archiving(*RESTORE).terminate()
        self.put(live, b"after")
        self.assertIn("several clusters", self.warns(live, "backup_not_restorable"))
        self.assertIn("several clusters", self.tool("backup", "verify", self.url, code=1))
        live.kill()
        back = self.archiving(*RESTORE, "--backup-restore-timeline", own["name"])
        self.assertEqual(self.keys(back), {b"before", b"after"})
        self.until("the flag is outdated",
                   lambda: "Remove the flag" in self.warns(back, "backup_not_restorable"))

    def test_lost_backups_are_reported_until_that_is_accepted(self):
        one = self.archiving("--backup-base-interval", "1s")
        self.until("three bases", lambda: self.put(one, b"k") or len(self.files("base")) > 2)
        self.files("base")[0].unlink()
        self.warns(one, "backup_has_gap")
        self.assertIn("have not expired", self.tool("backup", "verify", self.url, code=1))
        one.terminate()
        owner = os.geteuid() or 1234  # root must leave files that the service can read
        for path in self.archive, *pathlib.Path(self.archive).rglob("*"):
            os.chown(path, owner, -1)
        self.tool("backup", "prune", self.url, "--accept-loss")
        self.assertEqual({path.stat().st_uid for path in pathlib.Path(self.archive).rglob("*")},
                         {owner})
        self.tool("backup", "verify", self.url)

    def test_a_time_that_a_forced_member_never_uploaded_is_refused(self):
        one = self.archiving()
        self.put(one, b"uploaded")
        os.rename(self.archive, self.path("away"))
        self.client(one).put(b"not uploaded", b"")
        moment = datetime.datetime.now(datetime.timezone.utc).isoformat()
        one.kill()
        os.rename(self.path("away"), self.archive)
        self.archiving("--force-new-cluster", "--force-new-cluster-bump-amount=1000",
                       data_dir=one.data_dir)
        self.assertIn("nearest moment", self.tool("backup", "restore", self.url, "--time", moment,
                                                  "--to-file", self.path("db"), code=1))
        forced = self.timelines()[-1]
        self.assertEqual((forced["origins"][0]["branchRevision"], len(forced["gaps"])), (2, 1))
        self.assertIn("nothing is lost", self.tool("backup", "prune", self.url, "--accept-loss"))

    def test_a_stale_survivor_tells_where_it_left_the_archive(self):
        cluster = self.cluster(3)
        for one in cluster.members:
            one.args = [*one.args, "--backup-url", self.url]
        stale, *others = cluster.start().members
        self.put(stale, b"first")
        self.put(stale, b"second")
        stale.terminate()
        self.clients = {one: self.client(one, timeout_seconds=10) for one in others}
        self.put_somewhere(others, b"missed", b"")
        for one in others:
            one.terminate()
        stale.args += ["--force-new-cluster", "--force-new-cluster-bump-amount=1000"]
        self.assertIn("forced at revision 3,", self.warns(stale.start(), "backup_left_behind"))
        self.assertEqual(self.timelines()[-1]["gaps"], [])
        self.assertEqual(self.follow_remedy(stale, "backup_left_behind"),
                         ["lost-writes", "accept-loss"])
        self.is_green(stale)

    def test_a_second_restore_is_reported_with_its_own_revision(self):
        one = self.archiving()
        for key in b"a", b"b", b"c":
            self.put(one, key)
        one.terminate()
        [old] = self.timelines()
        for revision in 2, 3:
            place = self.path(f"at-{revision}")
            self.tool("backup", "restore", self.url, "--timeline", old["name"], "--revision",
                      revision, "--data-dir", place)
            back = self.archiving(data_dir=place)
            self.assertIn(f"restored at revision {revision},",
                          self.warns(back, "backup_left_behind"))
            back.terminate()

    def test_a_restore_passes_an_empty_last_file_and_clears_the_corrupt_alarm(self):
        one = self.archiving()
        self.put(one, b"kept")
        client = self.client(one)
        for member_id in 1, 2:
            client.Alarm(api.AlarmRequest(action=1, memberID=member_id, alarm=2))
            self.shipped(client)
        one.kill()
        last = self.files("log")[-1]
        os.truncate(last, last.stat().st_size - 3)
        drill = self.member("--backup-url", self.url, *RESTORE, "--backup-read-only").start()
        self.assertIn("--backup-read-only", self.warns(drill, "backup_behind"))
        os.truncate(last, 0)
        shutil.rmtree(one.data_dir)
        back = self.archiving(*RESTORE)
        self.put(back, b"new")
        self.assertEqual(self.keys(back), {b"kept", b"new"})
        back.wait_for_log("the backup lacks its newest writes")

    def test_a_bucket_that_demands_encryption_and_has_cold_origins(self):
        def policy(request):
            asked = [request.headers.get("x-amz-server-side-encryption" + more)
                     for more in ("", "-aws-kms-key-id")]
            if (request.kind in ("put", "begin")) != (asked == ["aws:kms", "alias/etcd"]):
                return s3_mock.error(403, "AccessDenied")
            if request.kind == "get" and ("/origin/" in request.key or ".probe" in request.key):
                return s3_mock.error(403, "InvalidObjectState")
            return None
        store = s3_mock.S3Mock()
        self.addCleanup(store.stop)
        store.choose = policy
        one = self.member("--backup-url", store.url() + "?sse=aws:kms&sse-kms-key-id=alias/etcd")
        one.environment.update(store.environment())
        for key in b"first", b"second":
            self.put(one.start(), key)
            self.is_green(one)
            one.terminate()
        for query, text in ("sse=yes", "sse must be"), ("sse-kms-key-id=a", "needs sse=aws:kms"):
            self.assertIn(text, self.tool("backup", "list", f"{store.url()}?{query}", code=128,
                                          variables=store.environment()))


if __name__ == "__main__":
    unittest.main()
