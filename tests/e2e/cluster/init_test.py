#!/usr/bin/env python3
"""The files that `etcddutl init` writes, what it refuses, and interrupted runs. No member is
started; tls_cluster_page_test does that."""

import fcntl
import itertools
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

import backup_case
import released

THREE = "m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3"
DAY_SECONDS = 86400


class InitTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.dir = self.home / "cluster"

    def execute(self, *words):
        return subprocess.run(words, cwd=self.home, capture_output=True, text=True, umask=0,
                              check=False)

    def output(self, *words):
        ran = self.execute(*words)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    @staticmethod
    def command(arguments):
        return [os.path.abspath(backup_case.utl_binary()), "init", *shlex.split(arguments)]

    def init(self, arguments):
        return self.output(*self.command(arguments))

    def files(self):
        return {path: path.is_file() and path.read_bytes() for path in self.home.rglob("*")}

    def secrets(self):
        return {text for path, text in self.files().items() if path.suffix in (".key", ".secret")}

    def variables(self, file):
        lines = self.output("env", "-i", "bash", "--norc", "-ec", 'set -a; . "$1"; env', "bash",
                            self.dir / file)
        return dict(line.split("=", 1) for line in lines.splitlines())

    def listed(self, name):
        members = self.variables(f"{name}/etcdd.env")["ETCD_INITIAL_CLUSTER"]
        return [each.split("=")[0] for each in members.split(",")]

    def verify(self, file, *checks):
        self.output("openssl", "verify", "-x509_strict", "-CAfile", self.dir / "ca/ca.crt", *checks,
                    self.dir / file)

    def x509(self, file, *words):
        return self.execute("openssl", "x509", "-noout", "-in", self.dir / file, *words).stdout

    def assert_refused(self, arguments, cause):
        with self.subTest(arguments):
            before = self.files()
            ran = self.execute(*self.command(arguments))
            self.assertGreater(ran.returncode, 0)
            self.assertIn(cause, ran.stderr)
            self.assertEqual(self.files(), before)

    def test_secrets_are_private_and_new(self):
        printed = self.init(THREE + " --backup-url file:///mnt/etcd")
        for path in self.files():
            self.assertEqual(path.stat().st_mode & 0o077, 0, path)
        self.assertEqual(list(self.dir.rglob("ca.key")), [self.dir / "ca/ca.key"])
        self.assertEqual(len(self.secrets()), 7)  # five TLS keys, and two that the members share
        self.assertNotRegex(printed, "[0-9a-f]{32}")
        self.init(THREE + " --backup-url file:///mnt/etcd --dir=other/")
        self.assertEqual(len(self.secrets()), 14)
        self.assertNotEqual(self.variables("m1/etcdd.env")["ETCD_INITIAL_CLUSTER_TOKEN"],
                            self.variables("../other/m1/etcdd.env")["ETCD_INITIAL_CLUSTER_TOKEN"])

    def test_bad_input_writes_nothing(self):
        one = "m1=10.0.0.1 "
        for cause, cases in {
            "members are missing": [""],
            "not NAME=ADDRESS": ["m1", "m1=a,m2=b"],
            "not a valid name": ["../x=a", "..=a", "=a", "'a b=a'", "'a\nb=a'", "$x=a", "é=a",
                                 "n" * 64 + "=a"],
            "folder of its own": ["ca=a", "Admin=a"],
            "not an IP address": ["m1=", "m1=10.0.0.256", "m1=10.0.0.01", "m1=a:2379", "m1=-a",
                                  "m1=https://a", "m1=[::1]:2379", "m1=fe80::1%eth0", "m1=a;b",
                                  one + "--san a,DNS:b", "m1=*.a", one + "--san a.*.b"],
            "does not identify": ["m1=0.0.0.0", "m1=::", "m1=224.0.0.1", "m1=fe80::1"],
            "have the name": ["m1=a M1=b"],
            "same address": ["m1=a m2=A", "a=fd00::1 b=[FD00:0::1]", one + "b=::ffff:10.0.0.1"],
            "loopback": [one + "m2=localhost"],
            "no voter": [one + "--standby m1"],
            "no member named": [one + "--standby m2", one + "--priority m2=1"],
            "not NAME=NUMBER": [one + "--priority m1=-1", one + "--priority 2"],
            "two priorities": [one + "--priority m1=1 --priority m1=2"],
            "cannot lead": [THREE + " --standby m3 --priority m3=1"],
            "a number from 1": [one + "--days 0", one + "--peer-port 65536"],
            "same port": [one + "--client-port 2380", one + "--peer-port 2381"],
            "--backup-url": [one + "--backup-url " + url for url in ("/mnt", "''", "'file:///\n'")],
            "only for S3": [one + "--backup-credentials-file x"],
            "regular file": [one + "--backup-url s3://bucket/a --backup-credentials-file x"],
            "VARIABLE=VALUE": [one + "--set log-level=warn"],
            "control character": [one + "--set 'A=1\nB=2'"],
            "chooses this variable": [one + "--set ETCD_NAME=x"],
            "unrecognized": [one + "--set ETCD_ELECTON_TIMEOUT=2000"],
            "would not start": [one + "--set ETCD_ELECTION_TIMEOUT=" + ms for ms in ("1", "x")],
            "ignore all other": [one + "--set ETCD_CONFIG_FILE=x"],
            "--dir": [one + "--dir ''", one + "--dir 'a\nb'", "renew", "renew --dir ."],
            "cannot create a folder": [one + "--dir a/b"],
        }.items():
            for arguments in cases:
                self.assert_refused(arguments, cause)

    def test_a_bad_change_writes_nothing(self):
        self.init(THREE)
        for arguments in THREE, "add m1=10.0.0.9", "client M1":
            self.assert_refused(arguments, "overwrites no secret")
        self.assert_refused("add m4=10.0.0.1", "same address")
        self.assert_refused("add m4=a m5=b", "takes one member")
        self.assert_refused("add m4=a --peer-port 9", "does not take --peer-port")
        self.assert_refused("client app web", "web")
        self.assert_refused("client ../app", "not a valid name")
        self.assert_refused("remove m9", "no member m9")
        self.assert_refused("renew --only m9", "no member or client")
        (self.dir / "m2/peer.secret").write_text("rotated")
        self.assert_refused("add m4=a", "differ")
        self.init("m3=a --dir other")
        shutil.copy(self.home / "other/m3/server.crt", self.dir / "m3")
        self.assert_refused("renew", "did not sign")
        shutil.copy(self.home / "other/ca/ca.key", self.dir / "ca")
        self.assert_refused("client app", "cannot load the CA")
        shutil.copytree(self.dir / "m1", self.dir / "m1.old")
        self.assert_refused("remove m2", "holds the settings of m1")
        lock = os.open(self.dir, os.O_RDONLY)
        self.addCleanup(os.close, lock)
        fcntl.flock(lock, fcntl.LOCK_EX)
        self.assert_refused("renew", "another `etcddutl init`")

    def test_a_new_member_gets_shared_settings_and_edits_stay(self):
        (self.home / "aws").write_text("[default]\n")
        url, note = "s3://bucket/a?region=eu-1&style=path", "it's $HOME `id` \\ \"#"
        self.init(f"--priority m1=2 {THREE} --backup-url {url} --backup-credentials-file aws "
                  f"--set NOTE={shlex.quote(note)}")
        edit = "# mine\nETCD_LISTEN_METRICS_URLS=http://10.0.0.1:9000\n"
        with (self.dir / "m1/etcdd.env").open("a") as file:
            file.write(edit)
        self.init("add m4=fd00::4")
        self.assertIn(edit, (self.dir / "m1/etcdd.env").read_text())
        added = self.variables("m4/etcdd.env")
        self.assertEqual((added["ETCD_BACKUP_URL"], added["NOTE"]), (url, note))
        self.assertEqual(added["ETCD_LISTEN_METRICS_URLS"], "http://[fd00::4]:9000")
        self.assertNotIn("ETCD_LEADER_PRIORITY", added)
        self.assertEqual((self.dir / "m4/backup.credentials").read_text(), "[default]\n")
        self.assertIn("[fd00::4]:2379", self.variables("admin/etcdctl.env")["ETCDCTL_ENDPOINTS"])

    def test_a_missing_folder_does_not_shorten_the_list(self):
        self.init(THREE)
        for name in "m2", "m3":
            shutil.rmtree(self.dir / name)
        self.assert_refused("add m4=a", "its folder is missing")
        self.init("remove m2")
        self.assertEqual(self.listed("m1"), ["m1", "m3"])
        self.init("remove m3")
        self.assert_refused("remove m1", "no voter")

    def test_clients(self):
        self.init(THREE + " --standby m3")
        self.init("client patroni --no-common-name")
        self.assertNotIn("CN", self.x509("patroni/client.crt", "-subject"))
        self.assertRegex(self.x509("admin/client.crt", "-subject"), "CN ?= ?root$")
        for name in "backup", "renew", "alice@example.com", "system:a":  # two are also commands
            self.init(f"client {name}")
            self.assertRegex(self.x509(f"{name}/client.crt", "-subject"), f"CN ?= ?{name}$")
            self.verify(f"{name}/client.crt", "-purpose", "sslclient")
        moved = (self.dir / "backup").rename(self.home / "a b").resolve()
        variables = self.variables(moved / "etcdctl.env")
        self.assertEqual(variables["ETCDCTL_KEY"], str(moved / "client.key"))
        self.assertEqual(variables["ETCDCTL_ENDPOINTS"],
                         "https://10.0.0.1:2379,https://10.0.0.2:2379")

    def test_a_renewal_changes_only_certificates(self):
        self.init(THREE + " --days 1 --san etcd.example --san fd00::9")
        before, identity = self.files(), self.x509("m1/server.crt", "-subject", "-pubkey")
        self.init("renew --only m1 --only admin --days 30")
        self.assertEqual({path for path, text in self.files().items() if text != before[path]},
                         {self.dir / "m1/server.crt", self.dir / "admin/client.crt",
                          self.dir / "ca/issued.pem"})
        self.assertEqual(self.x509("m1/server.crt", "-subject", "-pubkey"), identity)
        self.verify("m1/server.crt", "-purpose", "sslserver", "-verify_hostname", "etcd.example",
                    "-verify_ip", "fd00::9")
        for days, text in (29, "will not expire"), (31, "will expire"):
            self.assertIn(text, self.x509("m1/server.crt", "-checkend", str(days * DAY_SECONDS)))

    def test_added_names_stay_in_the_certificates(self):
        self.init("m1=a --san *.etcd.example")
        self.init("renew --san 10.0.0.9")
        self.init("add m2=b")
        self.rotate()
        self.assertEqual(self.x509("m2/server.crt", "-ext", "subjectAltName").split(None, 4)[4],
                         "DNS:*.etcd.example, DNS:b, IP Address:10.0.0.9\n")
        self.verify("m1/server.crt", "-verify_hostname", "x.etcd.example", "-verify_ip", "10.0.0.9")
        self.assert_refused("renew --only admin --san c", "certificates of members")

    def test_lines_that_systemd_would_misread_are_refused(self):
        self.init("m1=a")
        file = self.dir / "m1/etcdd.env"
        good = "A='b # c\nexport d'\nB=e#f\\\n g\n"
        text = file.read_text()
        for line in "export C=1", "C=1 # d", 'C="1"\t# d', "C: 1", "--log-level=warn", "C='1":
            file.write_text(f"{good}{line}\n{text}")
            self.assert_refused("renew", "etcdd.env: line 5")
        file.write_text(good + text)
        self.init("renew")

    def serial(self, client):
        return self.x509(f"{client}/client.crt", "-serial").strip().removeprefix("serial=")

    def revoked(self, name="m1"):
        text = self.output("openssl", "crl", "-text", "-in", self.dir / name / "clients.crl")
        return set(re.findall(r"Serial Number: (\w+)", text))

    def rotate(self):
        for step in "trust", "issue", "finish":
            self.init(f"rotate {step}")

    def test_a_revocation_covers_every_certificate_of_the_name(self):
        self.init("m1=a")
        serials = set()
        for _ in range(2):
            shutil.rmtree(self.dir / "app", ignore_errors=True)
            for arguments in "client app --no-common-name", "renew":
                self.init(arguments)
                serials.add(self.serial("app"))
        (self.dir / "app").rename(self.dir / "moved")
        self.init("renew")
        serials.add(self.serial("moved"))
        self.assertNotIn("Warning", self.init("revoke app"))
        self.assertIn("revoked clients: moved", self.init("renew"))
        self.rotate()
        self.assertIn(self.serial("moved"), serials)
        self.assert_refused("renew --only moved", "is revoked")
        self.assert_refused("revoke ap", "knows no certificate")
        self.assert_refused("revoke m1", "peer secret")
        self.init("client moved")
        self.init("add m2=b")
        self.assertEqual((len(serials), self.revoked(), self.revoked("m2")), (5, serials, serials))
        self.verify("moved/client.crt", "-crl_check", "-CRLfile", self.dir / "m2/clients.crl")
        os.truncate(self.dir / "ca/issued.pem", 99)
        self.assert_refused("revoke moved", "is damaged")

    def test_a_list_from_a_newer_copy_revokes_the_renewals_of_an_older_one(self):
        for arguments in "m1=a", "client app":
            self.init(arguments)
        shutil.copytree(self.dir, self.home / "newer")
        self.init("revoke app --dir newer")
        self.init("renew")
        shutil.copy(self.home / "newer/ca/clients.crl", self.dir / "ca/earlier.crl")
        self.assertIn("revoked clients: app", self.init("renew"))
        self.assertIn(self.serial("app"), self.revoked())
        self.assertNotIn(self.serial("admin"), self.revoked())

    def test_verify_refuses_unusable_secrets(self):
        keys = "aws_access_key_id=a\naws_secret_access_key=b\n"
        (self.home / "aws").write_text("[default]\n" + keys)
        self.init("m1=a --backup-url s3://bucket/a --backup-credentials-file aws")
        for name, texts in {"peer.secret": ["", "\n", "# none\n"], "backup.key": ["", "\n" * 65],
                            "backup.credentials": ["", "[default]\naws_access_key_id=a\n"]}.items():
            file = self.dir / "m1" / name
            good = file.read_text()
            for text in texts:
                file.write_text(text)
                self.assert_refused("verify --dir cluster/m1", name)
            file.write_text(good)
        self.init("verify --dir cluster/m1")
        for text in "[default]\nregion=eu-west-1\n", "[other]\n" + keys:
            (self.dir / "m1/backup.credentials").write_text(text)
            self.assertIn("needs a role", self.init("verify --dir cluster/m1"))

    def test_the_script_gets_the_values_that_systemd_reads(self):
        self.init("m1=a")
        with (self.dir / "m1/etcdd.env").open("a") as file:
            file.write('#A=1,\\\n# 2\n  ETCD_BACKUP_URL = "file:///mnt/\\\netcd"\r\n')
        self.assertIn("etcdd.env ETCD_BACKUP_URL file:///mnt/etcd\n",
                      self.init("verify --values --dir cluster/m1"))

    def test_only_a_new_cluster_compacts_early(self):
        name = "ETCD_AUTO_COMPACTION_MIN_RETENTION"
        self.init("m1=a")
        self.assertEqual(self.variables("m1/etcdd.env")[name], "5m")
        settings = self.dir / "m1/etcdd.env"
        settings.write_text(settings.read_text().replace(name + "=5m\n", ""))
        for arguments in "renew", "add m2=b":
            self.init(arguments)
        for member_name in "m1", "m2":
            self.assertNotIn(name, self.variables(member_name + "/etcdd.env"))

    def test_a_directory_of_1_2_0(self):
        for arguments in "m1=a --set ETCD_CLIENT_CRL_FILE=", "client app", "client gone":
            self.init(arguments)
        for file in "ca/issued.pem", "ca/clients.crl", "m1/clients.crl", "m1/install.sh":
            (self.dir / file).unlink()
        serials = {self.serial("app"), self.serial("gone")}
        self.init("renew")
        self.assertNotIn("ETCD_CLIENT_CRL_FILE", self.variables("m1/etcdd.env"))
        self.assertTrue((self.dir / "m1/install.sh").exists())
        serials |= {self.serial("app"), self.serial("gone")}
        (self.dir / "ca/revoked.txt").write_text(
            f"R\t290101000000Z\t270101000000Z\t{self.serial('gone')}\tunknown\t/CN=gone\n"
            "R\t290101000000Z\t270101000000Z\t9A\tunknown\t/O=etcdd/CN=root\n")
        serials.add("9A")
        self.assertIn("init revoke admin", self.init("renew --only admin"))
        self.assert_refused("renew --only gone", "is revoked")
        self.assert_refused("revoke deleted", "rotate the CA")
        self.assertIn("rotate the CA", self.init("revoke app"))
        self.assertEqual(self.revoked(), serials)
        self.assertIn("ETCD_CLIENT_CRL_FILE", self.variables("m1/etcdd.env"))
        self.rotate()
        self.assertNotIn("Warning", self.init("revoke app"))

    def test_the_stored_directories_of_earlier_releases(self):
        """Their certificates lasted one day. Their CAs last until January 2047."""
        for commit in "dd0a5ec8", "1bfefc37", "74b16e77":
            with self.subTest(commit):
                shutil.rmtree(self.dir, ignore_errors=True)
                facts = released.unpack(f"{commit}-init", self.home)
                ca, secrets = self.x509("ca/ca.crt", "-fingerprint"), self.secrets()
                serials = {*facts["revoked"], self.serial("app")}
                self.init("verify --dir cluster/m1")
                self.init("renew --days 1")
                serials.add(self.serial("app"))
                self.init("add m4=10.0.0.4 --days 1")
                self.init("revoke app")
                self.assertEqual(len(serials), len(facts["revoked"]) + 2)
                for name in "m1", "m4":
                    self.init(f"verify --dir cluster/{name}")
                    self.verify(f"{name}/server.crt", "-purpose", "sslserver")
                    self.assertEqual(self.listed(name), ["m1", "m2", "m3", "m4"])
                    self.assertEqual(self.revoked(name), serials)
                    self.assertIn("ETCD_CLIENT_CRL_FILE", self.variables(f"{name}/etcdd.env"))
                for file in "peer.secret", "install.sh":
                    self.output("cmp", self.dir / "m1" / file, self.dir / "m4" / file)
                self.assertEqual(self.x509("m4/ca.crt", "-fingerprint"), ca)
                self.assertLess(secrets, self.secrets())

    def test_a_rotation_keeps_its_order_and_replaces_all_keys(self):
        self.init("m1=a")
        before = self.secrets()
        self.assert_refused("rebuild", "needs no rebuild")
        self.assert_refused("rotate issue", "no rotation")
        self.init("rotate trust")
        self.init("renew")
        self.assert_refused("rotate finish", "old CA")
        self.rotate()
        self.assertEqual(before & self.secrets(), {(self.dir / "m1/peer.secret").read_bytes()})
        self.assertEqual(len({path.read_text() for path in self.dir.rglob("ca.crt")}), 1)

    def test_a_member_that_is_added_during_a_rotation_needs_the_new_ca(self):
        self.init("m1=a")
        self.assertNotIn("Warning", self.init("add m2=b"))
        self.init("rotate trust")
        self.assertIn("m3 has a certificate of the new CA", self.init("add m3=c"))
        self.rotate()
        self.assertNotIn("Warning", self.init("add m4=d"))
        shutil.rmtree(self.dir / "ca")
        self.init("rebuild")
        self.assertIn("m5 has a certificate of the new CA", self.init("add m5=e"))

    def test_a_run_that_is_killed_at_any_rename_can_be_repeated(self):
        if not shutil.which("strace") or self.execute("strace", "true").returncode != 0:
            self.skipTest("strace does not work here")
        for arguments, names in (("m1=a", ["m1"]), ("add m2=b", ["m1", "m2"]),
                                 ("renew", ["m1", "m2"]), ("remove m1", ["m2"]),
                                 ("revoke admin", ["m2"]), ("client admin", ["m2"]),
                                 ("rotate trust", ["m2"]), ("rotate issue", []),
                                 ("rotate finish", ["m2"])):
            before = set() if arguments.endswith(("issue", "finish")) else self.secrets()
            for call in itertools.count(1):
                ran = self.execute("strace", "-f", "-e", "trace=/^rename", "-e",
                                   f"inject=/^rename:signal=KILL:when={call}",
                                   "-E", "ASAN_OPTIONS=detect_leaks=0", *self.command(arguments))
                self.assertLessEqual(before, self.secrets())
                if "killed by SIGKILL" not in ran.stderr:
                    break
            self.assertEqual(ran.returncode, 0, ran.stderr)
            self.assertGreater(call, 1)
            for name in names:
                self.assertEqual(self.listed(name), names)
                self.verify(f"{name}/server.crt")
                self.assertEqual(self.x509(f"{name}/server.crt", "-pubkey"), self.output(
                    "openssl", "pkey", "-pubout", "-in", self.dir / name / "server.key"))

    def write_adopted_directory(self):
        """As `cluster adopt` leaves it: the certificates are the operator's, on the machines."""
        listed = ",".join(f"m{n}=https://10.0.0.{n}:7001" for n in (1, 2, 3))
        files = {"admin/etcdctl.env": "ETCDCTL_ENDPOINTS=https://10.0.0.1:4001\n"
                                      "ETCDCTL_USER=root:secret\n"}
        for n in 1, 2, 3:
            settings = {"NAME": f"m{n}", "INITIAL_CLUSTER": listed, "INITIAL_CLUSTER_STATE": "auto",
                        "INITIAL_CLUSTER_TOKEN": "token", "TAKE_OVER_ETCD_DATA": "true",
                        "JOIN_SECRET_FILE": "/etc/etcdd/peer.secret"}
            for name in "LISTEN_CLIENT_URLS", "ADVERTISE_CLIENT_URLS":
                settings[name] = f"https://10.0.0.{n}:4001"
            for name in "LISTEN_PEER_URLS", "INITIAL_ADVERTISE_PEER_URLS":
                settings[name] = f"https://10.0.0.{n}:7001"
            for side in "", "PEER_":
                settings[side + "CERT_FILE"] = f"/pki/m{n}.pem"
                settings[side + "KEY_FILE"] = f"/pki/m{n}-key.pem"
            files[f"m{n}/etcdd.env"] = "".join(f"ETCD_{k}={v}\n" for k, v in settings.items())
            files[f"m{n}/adopted.env"] = "UNIT=etcd.service\nSETTINGS_HASH=0\n"
            files[f"m{n}/peer.secret"] = "ab" * 32 + "\n"
            files[f"m{n}/install.sh"] = ""
        for name, text in files.items():
            (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / name).write_text(text)

    def test_an_adopted_directory_says_what_replaces_each_command_of_the_ca(self):
        self.write_adopted_directory()
        for arguments, instead in {
            "client app": "your own CA. Issue the client's certificate with it",
            "revoke app": "your own CA. Revoke the certificate with it",
            "renew": "your own CA. Renew them with it",
            "rotate trust": "your own CA. To replace it",
            "rebuild": "`etcddutl cluster adopt` again",
            "add m4=10.0.0.4 --san db.example": "in the certificate from your own CA",
        }.items():
            self.assert_refused(arguments, instead)

    def test_an_adopted_directory_gains_and_loses_members(self):
        self.write_adopted_directory()
        self.assertIn("on its machine first: /pki/m4-key.pem, /pki/m4.pem\n",
                      self.init("add m4=10.0.0.4"))
        self.assertEqual(self.secrets(), {b"ab" * 32 + b"\n"})
        self.assertEqual(self.variables("m4/adopted.env")["UNIT"], "")
        self.assertNotIn("ETCD_TAKE_OVER_ETCD_DATA", self.variables("m4/etcdd.env"))
        self.init("remove m1")
        for name in "m2", "m3", "m4":
            self.assertEqual(self.listed(name), ["m2", "m3", "m4"])
            self.assertRegex((self.dir / name / "membership.log").read_text(),
                             "add m4 .*\nremove m1 ")
        admin = self.variables("admin/etcdctl.env")
        self.assertEqual(admin["ETCDCTL_ENDPOINTS"],
                         ",".join(f"https://10.0.0.{n}:4001" for n in (2, 3, 4)))
        self.assertEqual(admin["ETCDCTL_USER"], "root:secret")

    def test_i_still_abbreviates_import(self):
        self.assertIn("--to-wal-dir", self.output(self.command("")[0], "i", "--help"))


if __name__ == "__main__":
    unittest.main()
