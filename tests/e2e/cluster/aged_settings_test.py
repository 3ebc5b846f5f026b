#!/usr/bin/env python3
"""Settings and their files get out of date. Doctor says so, and a restore still works."""

import json
import pathlib
import re
import unittest

import api
import certificates
import member
from archived import await_archived, restorable_by
from auto_case import TOKEN, AutoCase, file_of, launch, side_by_side, url_of, wipe
from doctor_case import names, utl

OLD, NEW = "a" * 32, "b" * 32


class RestoreTest(AutoCase):
    def archiving(self, size, **options):
        self.url = f"file://{self.other_disk()}/archive"
        members = self.found(self.planned(size, "--backup-url", self.url, **options))
        self.put_and_archive(members)  # so only the log has later changes of members
        return members

    def move(self, m):
        """Gives it another peer URL, and updates only its own settings."""
        own_id = self.listed(m)[m.peer_url][0]
        m.peer_port = member.free_port()
        m.peer_url = f"http://{m.host}:{m.peer_port}"
        request = api.message("MemberUpdateRequest")(ID=own_id, peerURLs=[m.peer_url])
        self.ask(m, lambda client: client.MemberUpdate(request, timeout=5))
        m.terminate()
        m.args += ["--initial-advertise-peer-urls", m.peer_url,
                   "--initial-cluster", self.shop.initial_cluster()]
        m.start()

    def put_and_archive(self, members):
        revision = self.ask(members[0], lambda client: client.put(b"k", b"v")).header.revision
        await_archived(restorable_by(*members), revision)

    def lose_all(self, members):
        self.put_and_archive(members)
        wipe(*members)

    def restore(self, m, *flags, is_refused=False):
        """From its own settings. Returns the flags for the other members, or the refusal."""
        listed = dict(zip(m.args, m.args[1:]))["--initial-cluster"]
        done = utl("backup", "restore", *flags, "--config-file", file_of(m, "yaml", json.dumps({
            "name": m.name, "data-dir": m.data_dir, "initial-advertise-peer-urls": m.peer_url,
            "initial-cluster": listed, "initial-cluster-token": TOKEN, "backup-url": self.url})))
        self.assertEqual(done.returncode != 0, is_refused, done.stderr)
        if is_refused:
            return done.stderr
        return re.search("other members with: (.*)", done.stdout)[1].split()

    def test_the_backup_corrects_a_former_address(self):
        members = self.archiving(3, state="new")
        self.move(members[2])
        self.report_where(lambda report: report["restore"]["answer"] == "yes"
                          and self.shop.initial_cluster() in str(report["member_notes"]), members)
        self.lose_all(members)
        for m in members:
            self.restore(m)
        launch(*members)
        self.assert_whole(members)

    def test_an_address_that_the_backup_cannot_correct(self):
        *others, moved = members = self.archiving(3)
        self.move(moved)
        self.report_where(lambda report: report["restore"]["answer"] == "no"
                          and self.shop.initial_cluster() in str(report["conditions"]), members)
        self.lose_all(members)
        flags = self.restore(moved)
        for m in others:
            self.restore(m, *flags)
        launch(*members)
        self.assert_whole(members)

    def test_members_that_a_failover_has_removed_start_no_second_cluster(self):
        survivor, *removed = members = self.archiving(3, state="new")
        wipe(*removed)
        survivor.terminate()
        survivor.args += ["--force-new-cluster"]
        self.lose_all([survivor.start()])
        survivor.args.pop()
        self.assertIn("second cluster", self.restore(removed[0], is_refused=True))
        self.restore(removed[0], *self.restore(survivor), is_refused=True)
        flags = self.restore(removed[0], "--initial-cluster", self.shop.initial_cluster())
        for m in survivor, removed[1]:
            self.restore(m, "--set-aside-old-data", *flags)
        launch(*members)
        self.assert_whole(members)

    def test_a_list_with_a_former_machine_of_another_name(self):
        first, _ = members = self.archiving(2, state="new")
        former = f"former=http://127.0.0.1:{member.free_port()}"
        first.terminate()
        first.args += ["--initial-cluster", f"{first.name}={first.peer_url},{former}"]
        first.start()
        self.report_where(lambda report: report["restore"]["answer"] == "no"
                          and self.shop.initial_cluster() in str(report["conditions"]), members)

    def test_a_standby_stays_one(self):
        voter, = self.archiving(1)
        standby, = self.newcomers(1, "--standby")
        self.await_ready(standby.launch())
        self.lose_all([voter, standby])
        self.restore(standby, *self.restore(voter))
        self.await_ready(voter.launch())
        listed = self.listed(voter)
        self.assertTrue(listed[standby.peer_url][1])
        self.await_ready(standby.launch())
        self.report_where(lambda report: report["standbys"], voter)
        self.assertEqual(self.listed(voter), listed)


class FilesTest(AutoCase):
    def await_conditions(self, m, *expected):
        return str(self.report_where(lambda report: set(names(report)) == set(expected), m))

    def test_a_forgotten_restart_after_a_rotation(self):
        first, last = members = self.planned(2, scheme="https")
        for m, text in (first, f"{OLD}\n{NEW}"), (last, f"# a comment\n{NEW}\n{OLD}\n"):
            m.args += ["--peer-tls-secret-file", file_of(m, "secret", text)]
        self.is_silent(self.found(members))
        for m in members:
            file_of(m, "secret", NEW)
        first.terminate()
        said = self.await_conditions(first.start(), "settings_differ", "settings_file_changed")
        self.assertIn("still opens", said)
        self.assertRegex(said, "fingerprint of --peer-tls-secret-file is [0-9a-f]{4} on")
        last.terminate()
        self.is_silent(last.start())

    def test_token_keys_are_compared(self):
        first, _ = members = self.planned(2)
        for m, key in zip(members, (OLD, NEW)):
            m.args += [f"--auth-token=jwt,sign-method=HS256,priv-key={file_of(m, 'key', key)}"]
        self.found(members)
        self.assertIn("priv-key", self.await_conditions(first, "settings_differ"))
        file_of(first, "key", NEW)
        self.await_conditions(first, "settings_differ", "settings_file_changed")

    def test_trusted_authorities_and_revocations_are_compared(self):
        first, last = members = self.planned(2, scheme="https")
        authority, other = (certificates.Authority(first.scratch, name) for name in "ab")
        texts = [pathlib.Path(one.ca).read_text() for one in (authority, other)]
        for m, bundle in (first, texts), (last, texts[::-1]):
            certificate, key = authority.issue(m.name)
            authority.revoke(f"{m.scratch}/crl")
            m.args += ["--peer-cert-file", certificate, "--peer-key-file", key,
                       "--peer-trusted-ca-file", file_of(m, "ca", "".join(bundle)),
                       "--peer-crl-file", f"{m.scratch}/crl"]
        self.is_silent(self.found(members))
        retired, _ = authority.issue("retired")

        def renew(m):
            file_of(m, "ca", texts[0])
            authority.revoke(f"{m.scratch}/crl", retired)
        renew(first)
        self.report_where(lambda report: re.search(
            "of --peer-crl-file is.* of --peer-trusted-ca-file is", str(report)), first)
        renew(last)
        self.is_silent(members)

    def test_an_edited_configuration_file(self):
        m = self.member()
        text = (f"data-dir: {m.data_dir}\nlisten-client-urls: {url_of(m)}\n"
                f"listen-peer-urls: http://127.0.0.1:{m.peer_port}\n")
        m.args += ["--config-file", file_of(m, "yaml", text)]
        m.start()
        for line, detail in ("max-txn-ops: 9", "another value for max-txn-ops"), ("[", "invalid"):
            file_of(m, "yaml", text + line)
            self.report_where(lambda report: detail in str(report["conditions"]), m)
        file_of(m, "yaml", text + "# a comment")
        self.is_silent(m)

    def test_a_plain_listener_beside_a_peer_secret(self):
        m, = self.planned(1, scheme="https")
        plain = f"http://127.0.0.1:{member.free_port()}"
        m.args += ["--peer-tls-secret-file", file_of(m, "secret", NEW),
                   "--listen-peer-urls", f"{m.peer_url},{plain}"]
        note, = self.is_silent(m.start())["member_notes"]
        self.assertIn(f"{plain}, which admits anyone", note)
        self.assertNotIn(m.peer_url, note)


def load_tests(loader, _tests, _pattern):
    return side_by_side(loader, RestoreTest, FilesTest)


if __name__ == "__main__":
    unittest.main()
