"""Members with --backup-url: what reaches the archive, in which timeline, and what a bad store
does to them."""

import datetime
import os
import shutil
import signal
import subprocess
import time
import unittest
from unittest import mock

import s3_mock
from archive_case import ArchiveTest, backup_metric
from archived import await_archived, verified_by
from backup_case import live_through

STORE_FAILS = "the backup store fails; writes go on, but are not backed up"


class ShippingTest(ArchiveTest):

    def backed_up(self, *args, **options):
        """A member that has shipped one write, and its client."""
        one = self.member("--backup-url", self.url, *args, **options).start()
        client = self.client(one)
        await_archived(verified_by(one), client.put(b"key", os.urandom(8)).header.revision)
        return one, client

    def test_a_stop_ships_the_rest_and_a_base_is_a_backup(self):
        one, client = self.backed_up("--backup-retention", "1d12h")
        live_through(client, seed=1, steps=60)
        live = client.hash_kv(client.put(b"last", b"").header.revision)
        self.assertEqual(one.terminate(), 0)
        self.assertEqual(one.errors(), [])
        self.assertIn('"backup-retention":"36h0m0s"', one.log_text())
        self.assertEqual(self.hash_of(self.restore_file()), (live.hash, live.hash_revision))
        [base] = self.folder.rglob("*.db.zst")
        subprocess.run(["zstd", "-q", "-d", base, "-o", self.path("base.db")], check=True)
        self.utl("snapshot", "restore", self.path("base.db"), "--data-dir", self.path("from-base"))

    def test_each_other_history_has_its_own_timeline(self):
        one, client = self.backed_up()
        one.terminate()
        shutil.copytree(one.data_dir, self.path("copy"))
        await_archived(verified_by(one.start()), client.put(b"after the copy", b"").header.revision)
        one.terminate()
        self.assertEqual(len(self.timelines()), 1)
        # With the default token and URL it has the cluster id of its ancestor.
        self.utl("snapshot", "restore", self.restore_file(), "--data-dir", self.path("restored"))
        for cause, directory, flags in (("forced", one.data_dir, ["--force-new-cluster"]),
                                        ("fork", self.path("copy"), []),
                                        ("fork", self.path("restored"), [])):
            with self.subTest(directory=directory):
                before, known = self.files(), {each["name"] for each in self.timelines()}
                self.backed_up(*flags, data_dir=directory)[0].terminate()
                new = [each["cause"] for each in self.timelines() if each["name"] not in known]
                self.assertEqual(new, [cause])
                self.assertLessEqual(before.items(), self.files().items())

    def test_a_wrong_unit_gets_the_valid_form(self):
        for flag, form in (("--backup-retention=7", "such as 7d"),
                           ("--backup-retention=1w", "such as 7d"),
                           ("--backup-backlog-bytes=1GiB", "without a unit: 1073741824"),
                           ("--audit-log-max-bytes=100MiB", "without a unit: 104857600")):
            one = self.member(flag)
            self.assertEqual(one.run_to_end(), 2)
            self.assertIn(form, one.log_text())

    def test_a_bad_url_is_refused_without_its_secret(self):
        one = self.member("--backup-url", "s3://key:hush@bucket/etcd")
        self.assertEqual(one.run_to_end(), 1)
        self.assertIn("cannot use --backup-url", one.log_text())
        self.assertNotIn("hush", one.log_text())

    def test_a_store_that_refuses_or_hangs_holds_up_no_write_and_no_stop(self):
        store = s3_mock.S3Mock()
        self.addCleanup(store.stop)
        self.enterContext(mock.patch.dict(os.environ, store.environment()))
        self.url = store.url()
        store.choose = lambda request: s3_mock.error(403, "AccessDenied")
        one = self.member("--backup-url", self.url).start()
        self.assertIn("AccessDenied", one.wait_for_log(STORE_FAILS)["error"])
        client = self.client(one)
        revision = client.put(b"refused", b"").header.revision
        self.assertGreater(backup_metric(one, "lag_seconds"), 0)
        store.choose = lambda request: None
        await_archived(verified_by(one), revision)
        store.choose = lambda request: s3_mock.HANG
        revision = client.put(b"hangs", b"").header.revision
        self.assertEqual(one.terminate(), 0)
        self.assertIn("this member stops before the backup has all of its writes", one.messages())
        store.choose = lambda request: None
        await_archived(verified_by(one.start()), revision)
        [timeline] = self.timelines()
        self.assertEqual(timeline["gaps"], [])

    def test_a_long_outage_is_a_gap_and_a_base_follows(self):
        one, client = self.backed_up("--backup-backlog-bytes", "1048576", "--snapshot-count", "5",
                                     "--snapshot-catchup-entries", "1")
        os.rename(self.folder, self.path("away"))

        def snapshot_follows_the_limit():
            client.put(b"long", bytes(100_000))
            messages = one.messages()
            given_up = [i for i, text in enumerate(messages) if text.startswith("too much log")]
            return given_up and messages[given_up[0]:].count("saved snapshot") > 1
        self.until("log is dropped", snapshot_follows_the_limit)
        os.rename(self.path("away"), self.folder)
        one.wait_for_log("the backup has a gap; a new base follows")
        await_archived(verified_by(one), client.put(b"later", b"").header.revision)
        [timeline] = self.timelines()
        self.assertEqual([gap["cause"] for gap in timeline["gaps"]], ["not shipped"])
        self.assertEqual(len(timeline["restorable"]), 2)

    def test_a_member_that_was_paused_does_not_know_when_entries_were_committed(self):
        cluster = self.cluster(3)
        paused, *others = cluster.members
        paused.args = [*paused.args, "--backup-url", self.url]
        cluster.start()
        self.clients = {one: self.client(one, timeout_seconds=10) for one in others}
        self.put_somewhere(others, b"key", b"before")
        await_archived(verified_by(paused), 2)
        paused.signal(signal.SIGSTOP)
        revision = self.put_somewhere(others, b"key", b"during").header.revision
        moment = datetime.datetime.now(datetime.timezone.utc).isoformat()
        time.sleep(3)  # the shortest pause that counts
        paused.signal(signal.SIGCONT)
        await_archived(verified_by(paused), revision)
        self.assertIn("did not see when it was committed", self.utl(
            "backup", "restore", self.url, "--to-file", self.path("db"), "--time", moment, code=1))

    def test_a_proof_finds_a_damaged_base_and_another_one_follows(self):
        one, _ = self.backed_up("--backup-proof-interval", "1s")
        [base] = self.folder.rglob("*.db.zst")
        base.write_bytes(base.read_bytes()[:-9])
        line = one.wait_for_log(
            "the backup does not restore; a new base follows, and nothing is deleted")
        self.assertIn(base.name, line["error"])
        self.until("a second proof", lambda: len(list(self.folder.rglob("*.proof"))) > 1)
        self.until("no alert", lambda: not backup_metric(one, "proof_failed"))


if __name__ == "__main__":
    unittest.main()
