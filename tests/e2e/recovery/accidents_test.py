#!/usr/bin/env python3
"""The archive after accidents: a missing key, an empty restart, copies, a full volume, damage.
tests/sim/backup plays the same accidents, and clock steps, in random order."""

import datetime
import glob
import os
import pathlib
import shutil
import signal
import unittest

import restore_case
import s3_mock
import small_disk
from archive_case import backup_metric
from archived import await_archived, uploaded_by
from restore_case import pairs

STORE_FAILS = "the backup store fails; writes go on, but are not backed up"
SHORT = ("--backup-retention", "1s", "--backup-base-interval", "1s")


class AccidentsTest(restore_case.RestoreTest):
    def files(self, kind="*", timeline="*"):
        return sorted(glob.glob(f"{self.archive}/{timeline}/*/{kind}/*"))

    def restore(self, *flags, code=0):
        target = self.path("restored")
        shutil.rmtree(target, ignore_errors=True)
        return self.tool("backup", "restore", self.url, "--data-dir", target, *flags, code=code)

    def restored_pairs(self, *flags):
        self.restore(*flags)
        restored = self.member(data_dir=self.path("restored")).start()
        found = {key: value for key, (value, _) in pairs(self.client(restored)).items()}
        restored.kill()
        return found

    def put(self, of, key, value=b"v"):
        revision = self.client(of).put(key, value).header.revision
        await_archived(uploaded_by(of), revision)
        return revision

    def write_until(self, of, what, condition):
        self.until(what, lambda: self.put(of, b"tick") and condition())

    def test_a_member_with_another_encryption_uploads_nothing(self):
        for name in "key", "other":
            pathlib.Path(self.path(name)).write_text(os.urandom(32).hex(), "ascii")
        self.reading = ["--key-file", self.path("key")]
        one = self.archiving("--backup-key-file", self.path("key"))
        one.terminate()
        before = self.files()
        for flags in [], ["--backup-key-file", self.path("other")]:
            for data_dir in one.data_dir, self.path(f"empty{len(flags)}"):
                wrong = self.member("--backup-url", self.url, *flags, data_dir=data_dir).start()
                self.client(wrong).put(b"secret", b"hush")
                line = wrong.wait_for_log(STORE_FAILS)
                self.assertIn("This member uploads nothing", line["error"])
                self.assertGreater(backup_metric(wrong, "lag_seconds"), 0)
                wrong.terminate()
                self.assertEqual(self.files(), before)
        self.assertIn("missing key", self.tool("backup", "list", self.url))
        self.put(one.start(), b"after")
        self.assertEqual(self.restored_pairs(*self.reading), {b"secret": b"hush", b"after": b"v"})

    def test_a_member_that_has_lost_its_url_warns_until_a_person_confirms_it(self):
        m = self.archiving()
        m.terminate()

        def warns(*flags, data_dir=m.data_dir):
            with self.member(*flags, data_dir=data_dir).start() as started:
                said = self.launch("doctor", "--endpoints", started.endpoint, "-w", "json")
                by_doctor = "backup_ended" in said.communicate()[0]
                self.assertEqual("runs without a backup" in started.log_text(), by_doctor)
                return by_doctor

        self.assertEqual([warns(), warns(), warns("--backup-url", self.url), warns()],
                         [True, True, False, True])
        self.assertEqual([warns("--confirm-no-backup"), warns()], [False, False])
        self.assertFalse(warns(data_dir=self.path("never")))

    def test_damage_in_the_timeline_before_a_forced_cluster_is_found(self):
        one = self.archiving()
        self.put(one, b"k")
        one.terminate()
        victim = pathlib.Path(self.files("log")[0])
        os.truncate(victim, victim.stat().st_size - 3)
        forced = self.archiving("--force-new-cluster", data_dir=one.data_dir)
        self.assertIn(victim.name, forced.wait_for_log("a file of the backup is damaged")["error"])

    def test_an_empty_restart_hides_no_backup(self):
        one = self.archiving()
        self.put(one, b"a")
        self.put(one, b"b")
        one.kill()
        shutil.rmtree(one.data_dir)
        one.start()
        self.until("a second base", lambda: len(self.files("base")) == 2)
        one.terminate()
        lost, empty = self.timelines()
        self.assertNotEqual(lost["bootstrapId"], empty["bootstrapId"])
        for moment in [], ["--time", "-1ms"]:
            said = self.restore(*moment, code=1)
            self.assertIn("Choose with --timeline", said)
            self.assertIn(f"{lost['name']}: 2 keys at revision 3; written from ", said)
            self.assertIn(f"{empty['name']}: 0 keys at revision 1; written from ", said)
        self.assertEqual(len(self.restored_pairs("--timeline", lost["name"])), 2)

        prune = "backup", "prune", self.url
        before = self.files()
        self.assertIn(f"{empty['name']}: 0 keys", self.tool(*prune))
        self.assertIn("would delete", self.tool(*prune, "--timeline", empty["name"], "--dry-run"))
        said = self.tool(*prune, "--timeline", lost["name"], code=1)
        self.assertRegex(said, "add --yes:\n.*: 2 keys")
        self.assertEqual(self.files(), before)
        self.tool(*prune, "--timeline", empty["name"], "--yes")
        self.assertIn("stays", self.tool(*prune, "--timeline", lost["name"], code=1))
        self.assertEqual(len(self.restored_pairs()), 2)

    def test_copies_and_restores_beside_the_original_delete_nothing_of_it(self):
        original = self.archiving()
        self.put(original, b"owner", b"original")
        self.until("a restore test", lambda: self.files("proof"))
        [own] = self.timelines()
        original.signal(signal.SIGSTOP)
        shutil.copytree(original.data_dir, self.path("copy"))
        original.signal(signal.SIGCONT)
        self.restore()
        before = self.files()
        for reason, data_dir in ("copy", self.path("copy")), ("restore", self.path("restored")):
            known = {each["name"] for each in self.timelines()}
            test = self.archiving(*SHORT, data_dir=data_dir)
            [new] = [each for each in self.timelines() if each["name"] not in known]
            self.assertEqual([(origin["reason"], origin["parent"], origin["branchRevision"])
                              for origin in new["origins"]], [(reason, own["name"], 2)])
            first = self.files("base", new["name"])[0]
            self.write_until(test, "it deletes its own", lambda: not os.path.exists(first))
            test.terminate()
            self.assertLessEqual(set(before), set(self.files()))
        self.assertIn("Choose with --timeline", self.restore(code=1))
        self.assertEqual(self.restored_pairs("--revision", 2), {b"owner": b"original"})

    def test_the_timeline_before_a_forced_cluster_expires(self):
        one = self.archiving(*SHORT)
        one.terminate()
        [old] = self.timelines()
        forced = self.member("--backup-url", self.url, *SHORT, "--force-new-cluster",
                             data_dir=one.data_dir).start()
        self.write_until(forced, "the old timeline is gone",
                         lambda: not self.files(timeline=old["name"]))
        [new] = self.timelines()
        self.assertEqual(new["origins"][0]["parent"], old["name"])

    def test_prune_deletes_what_a_tested_base_has_replaced(self):
        one = self.archiving("--backup-base-interval", "1s")
        self.write_until(one, "three tested bases", lambda: len(self.files("proof")) > 2)
        last = self.put(one, b"last")
        one.terminate()
        prune = "backup", "prune", self.url
        self.assertIn("nothing has expired", self.tool(*prune))
        *_, kept, damaged = (base for base in self.timelines()[0]["bases"] if base["proof"])
        os.truncate(f"{self.archive}/{damaged['name']}", 100)
        [deletion] = self.tool(*prune, "--retention", "1ms", "-w", "json")["deletions"]
        self.assertEqual(deletion["keptFrom"], kept["at"])
        [span] = self.timelines()[0]["restorable"]
        self.assertEqual((span["from"], span["to"]["revision"]), (kept["at"], last))
        self.assertIn("such as", self.tool(*prune, "--retention", "7", code=1))

    def test_a_clock_that_was_behind_makes_no_backup_old(self):
        one = self.archiving()
        self.put(one, b"early")
        one.terminate()
        [parent] = self.timelines()
        one.environment = {"LD_PRELOAD": os.environ["SLOW_CLOCK_LIBRARY"],
                           "SLOW_CLOCK_SECONDS": str(30 * 86400)}
        one.start()
        self.until("a tested base in a new timeline",
                   lambda: self.files("proof", parent["name"]) != self.files("proof"))
        one.terminate()
        self.assertIn("nothing has expired", self.tool("backup", "prune", self.url))

    def test_a_full_volume_is_pruned_and_the_backup_goes_on(self):
        os.mkdir(self.archive)
        if not small_disk.mount(self.archive, 8):
            self.skipTest("mount is not allowed here")
        self.addCleanup(small_disk.unmount, self.archive)
        one = self.archiving("--backup-base-interval", "1s")
        self.write_until(one, "three tested bases", lambda: len(self.files("proof")) > 2)
        one.terminate()
        with self.assertRaises(OSError), open(f"{self.archive}/.ballast", "wb", 0) as ballast:
            while True:
                ballast.write(bytes(4096))
        oldest = self.files("base")[0]
        one.args += ["--backup-retention", "1s"]
        self.put(one.start(), b"late")
        self.assertFalse(os.path.exists(oldest))
        one.terminate()

    def test_damage_before_the_newest_base_is_found(self):
        one = self.archiving("--backup-base-interval", "1s", "--backup-proof-interval", "1s")
        self.put(one, b"long", os.urandom(1_200_000))
        victim = pathlib.Path(max(self.files("log"), key=os.path.getsize))
        bases = len(self.files("base"))
        self.write_until(one, "two more bases", lambda: len(self.files("base")) > bases + 1)
        since = backup_metric(one, "restorable_from_timestamp_seconds")
        whole = victim.read_bytes()
        victim.write_bytes(whole[:5000] + bytes(4096) + whole[9096:])
        self.assertIn(victim.name, one.wait_for_log("a file of the backup is damaged")["error"])
        self.until("the metrics tell", lambda: backup_metric(one, "damaged_files") == 1
                   and backup_metric(one, "gaps_total") > 0
                   and backup_metric(one, "restorable_from_timestamp_seconds") > since)
        victim.write_bytes(whole)
        self.until("it is whole again", lambda: not backup_metric(one, "damaged_files"))

    def test_an_idle_cluster_is_told_from_a_silent_one(self):
        one = self.archiving("--backup-retention", "4s")
        self.put(one, b"k")
        idle = datetime.datetime.now(datetime.timezone.utc)
        self.until("a heartbeat", lambda: idle < datetime.datetime.fromisoformat(
            self.timelines()[0]["lastSeen"]))
        one.kill()
        self.assertNotIn("Warning", self.restore("--time", idle.isoformat()))
        self.assertIn("did not reach the archive", self.restore("--time", "-1ms"))

    def test_a_restore_that_waits_for_the_store_can_be_interrupted(self):
        store = s3_mock.S3Mock()
        self.addCleanup(store.stop)
        one = self.member("--backup-url", store.url())
        one.environment.update(store.environment())
        self.put(one.start(), b"k")
        one.terminate()
        store.fail("get", s3_mock.error(503, "SlowDown"), times=10_000)
        reads = store.counts["get"]
        restore = self.launch("backup", "restore", store.url(), "--data-dir", self.path("new"),
                              variables=store.environment())
        self.until("it tries again", lambda: store.counts["get"] > reads + 1)
        restore.send_signal(signal.SIGINT)
        self.assertEqual(restore.wait(timeout=60), 1)
        self.assertFalse(os.path.exists(self.path("new")))

    def test_times_as_programs_print_them(self):
        self.archiving().kill()
        for text in ("2020-03-04 05:06:00+00:00", "2020-03-04 07:06:00.000+02:00",
                     "2020-03-04 05:06:00Z", "2020-03-04T05:06Z", "2020-03-04 05:06:00 UTC",
                     "Wed 2020-03-04 05:06:00 UTC", "2020-03-04 05:06:00 +0000 UTC",
                     "2020-03-04 00:06:00 -0500", "Wed Mar  4 05:06:00 UTC 2020", "@1583298360"):
            self.assertIn("the state at 2020-03-04T05:06:00.000000Z cannot",
                          self.restore("--time", text, code=1))
        for text in "2020-03-04 05:06:00", "2020-03-04", "2020-03-04 05:06:00 CST":
            self.assertIn("with its zone", self.restore("--time", text, code=128))


if __name__ == "__main__":
    unittest.main()
