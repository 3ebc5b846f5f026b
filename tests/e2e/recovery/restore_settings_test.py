#!/usr/bin/env python3
"""Restores that read the member's own settings, and that replace its old data."""

import json
import os
import pathlib
import socket
import unittest

import directories
import restore_case
import s3_mock

ASIDE = "--set-aside-old-data"


class RestoreSettingsTest(restore_case.RestoreTest):
    def setUp(self):
        super().setUp()
        self.data = self.path("data")

    def write(self, name, text):
        pathlib.Path(self.path(name)).write_text(text, "utf-8")
        return self.path(name)

    def env_file(self, more=""):
        return self.write("env", f"ETCD_BACKUP_URL={self.url}\nETCD_DATA_DIR={self.data}\n{more}")

    def restore(self, *flags, **options):
        return self.tool("backup", "restore", *flags, **options)

    def archived(self, *flags):
        """A running member whose archive has k=first at revision 2, and then k=second."""
        m = self.archiving(*flags, data_dir=self.data)
        for value in b"first", b"second":
            self.client(m).put(b"k", value)
        self.shipped(self.client(m))
        return m

    def test_s3_credentials_and_the_key_come_from_the_file(self):
        s3 = s3_mock.S3Mock()
        self.addCleanup(s3.stop)
        key = self.write("the key", os.urandom(32).hex())
        self.url = f"{s3.url()}?endpoint={s3.endpoint}&style=path"
        old = self.member("--backup-url", self.url, "--backup-key-file", key)
        old.environment.update(s3.environment(AWS_EC2_METADATA_DISABLED="true"))
        self.client(old.start()).put(b"k", b"v")
        old.terminate()
        credentials = "".join(f"{name} = '{s3.environment()[name]}'\r\n"
                              for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
        file = self.env_file(f'{credentials}ETCD_BACKUP_KEY_FILE="{key}"\n'
                             "ETCD_JOIN_SECRET_FILE=/gone\nETCD_ROOT_PASSWORD_FILE=/gone\n"
                             f"OTHER=$(touch {self.path('ran')})\nexport ETCD_NAME=ignored\n")
        shell = s3.environment(AWS_ACCESS_KEY_ID="other", AWS_SESSION_TOKEN="other",
                               AWS_EC2_METADATA_DISABLED="true", ETCD_DATA_DIR=self.path("other"))
        for command in "list", "verify", "restore":
            said = self.tool("backup", command, "--env-file", file, variables=shell)
        self.assertIn(f"the members are {socket.gethostname()}=http://localhost:2380", said)
        self.assertIn('"export ETCD_NAME" is no variable\'s name', said)
        self.assertFalse(os.path.exists(self.path("ran")))
        self.assertEqual(self.client(self.member(data_dir=self.data).start()).value(b"k"), b"v")

    def test_yaml_means_what_the_flags_mean_and_flags_win(self):
        self.archived().terminate()
        settings = {"name": "b", "initial-advertise-peer-urls": "http://127.0.0.1:2",
                    "initial-cluster": "a=http://127.0.0.1:1,b=http://127.0.0.1:2",
                    "initial-cluster-token": "token"}
        yaml = self.write("yaml", json.dumps({**settings, "backup-url": self.url,
                                              "data-dir": self.data}))
        named = self.write("env", f"ETCD_CONFIG_FILE={yaml}\nETCD_NAME=ignored\n")

        def log_of(name, *flags):
            self.restore("--data-dir", self.path(name), *flags)
            return self.tool("wal", "dump", self.path(name)).replace(self.path(name), "")
        by_flags = log_of("flags", self.url, *(f"--{k}={v}" for k, v in settings.items()))
        self.assertEqual(log_of("file", "--config-file", yaml), by_flags)
        self.assertEqual(log_of("named", "--env-file", named), by_flags)
        self.assertNotEqual(log_of("token", "--config-file", yaml, "--initial-cluster-token=x"),
                            by_flags)
        self.assertIn("/absent", self.restore("file:///absent", "--config-file", yaml, code=1))

    def test_settings_that_cannot_be_followed_are_refused(self):
        self.archived().terminate()
        for line, reason in (("ETCD_BACKUP_URL=", "URL is required"),
                             ("ETCD_DATA_DIR=relative", "Give --data-dir"),
                             ("ETCD_WAL_DIR=relative", "Give --wal-dir"),
                             ("ETCD_DISCOVERY_SRV=example.invalid", "Give --initial-cluster"),
                             ("ETCD_INITIAL_CLUSTER=a", "would not start with these settings: --"),
                             ("ETCD_NAME='a", "close the quote")):
            self.assertIn(reason, self.restore("--env-file", self.env_file(line), ASIDE, code=1))
        os.mkfifo(self.path("pipe"))
        for name in "absent", "pipe":
            self.assertIn(self.path(name), self.restore("--env-file", self.path(name), code=1))
        self.assertIn("URL is required", self.restore(code=1))
        self.restore("--env-file", self.env_file("ETCD_DATA_DIR=relative"), "--to-file",
                     self.path("file"))

    def test_settings_do_not_lead_a_restore_astray(self):
        self.archived().terminate()
        with_wal = self.env_file(f"ETCD_WAL_DIR={self.path('wal')}\n")
        self.assertIn("Give --wal-dir", self.restore(
            "--env-file", with_wal, "--data-dir", self.path("drill"), code=1))
        yaml = self.write("yaml", f"data-dir: {self.data}\n")
        self.assertIn("with --config-file", self.restore(self.url, "--env-file", yaml, code=1))
        self.assertIn("becomes a cluster of one",
                      self.restore("--env-file", self.env_file(), "--data-dir", self.path("one")))

    def test_old_data_moves_only_on_request_and_after_success(self):
        wal = self.path("wal")
        m = self.archived("--wal-dir", wal)
        own = self.write("wal/notes", "the operator's")
        flags = ("--env-file", self.env_file(f"ETCD_WAL_DIR={wal}"))
        self.assertIn("stop the member first", self.restore(*flags, ASIDE, code=1))
        m.terminate()
        before = directories.digest(self.data), directories.digest(wal)
        self.assertIn(ASIDE, self.restore(*flags, code=1))
        self.assertIn("must be above", self.restore(*flags, ASIDE, "--raise-to", 2, code=128))
        self.assertEqual((directories.digest(self.data), directories.digest(wal)), before)

        first = self.restore(*flags, ASIDE, "-w", "json")["oldData"]
        self.assertIn(f"the old data is in {self.data}/member.replaced.2\n",
                      self.restore(*flags, ASIDE, "--revision", 2))
        self.assertTrue(os.path.exists(own))
        self.assertEqual(self.client(m.start()).value(b"k"), b"first")
        os.mkdir(self.path("copy"))
        os.rename(first, self.path("copy/member"))
        old = self.client(self.member(data_dir=self.path("copy")).start())
        self.assertEqual((old.value(b"k"), restore_case.revision_of(old)), (b"second", 3))

    def test_a_member_that_runs_on_the_wal_directory_is_refused(self):
        m = self.archived()
        self.assertIn("stop the member first", self.restore(
            self.url, "--data-dir", self.path("new"), "--wal-dir", m.wal_dir(), ASIDE, code=1))

    def test_the_flag_does_not_take_a_directory_with_other_files(self):
        self.archived().terminate()
        self.assertIn("not empty",
                      self.restore(self.url, "--data-dir", self.archive, ASIDE, code=1))


if __name__ == "__main__":
    unittest.main()
