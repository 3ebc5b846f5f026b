#!/usr/bin/env python3
"""Who may join a cluster with --initial-cluster-state=auto. Each member that is refused gets in
once the cause is gone, so the refusal had no other cause."""

import base64
import contextlib
import unittest

import certificates
import logins
import released
from auto_case import AUTO, SECRET, TOKEN, AutoCase, give_secret, kill, launch, side_by_side, wipe
from member import free_port
from relay import RecordingRelay

DIFFERS = "has another --initial-cluster-token or join secret"
UNPROVEN = "nothing shows that the new member belongs here"


class Recorder(RecordingRelay):
    """Stands at a member's peer URL."""

    def __init__(self, m):
        advertised, m.peer_port = m.peer_port, free_port()
        super().__init__(advertised, m.peer_port)


def spellings(text):
    """The text as it is, in hex, and in base64 at each of the three offsets."""
    raw = text.encode()
    return [raw, raw.hex().encode(), raw.hex().upper().encode(),
            *(base64.b64encode(raw[skip:])[:-4] for skip in range(3))]


class AdmissionTest(AutoCase):
    def assert_kept_out(self, m, reason, through):
        """Starts the member with an empty disk. The cluster's list does not change."""
        before = self.listed(through)
        wipe(m)
        m.launch()
        self.assert_waits(m, reason)
        self.assertEqual(self.listed(through), before)
        m.kill()

    def turn_authentication_on(self, m):
        with contextlib.closing(self.client(m)) as client:
            logins.turn_on(client)

    def log_in(self, members):
        """A token is known only to members that have applied its login."""
        for m in members:
            self.await_ready(m)
        self.login = None
        self.login = self.ask(members[0], lambda client: logins.log_in(client, "root"))

    def test_another_token_neither_joins_nor_replaces_a_member(self):
        members = self.found(self.planned(3))
        new, = self.newcomers(1)
        for m in members[2], new:
            m.args += ["--initial-cluster-token", "another"]
            self.assert_kept_out(m, DIFFERS, members[0])
            m.args += ["--initial-cluster-token", TOKEN]
        launch(members[2], new)
        self.assert_whole([*members, new])

    def test_a_shared_secret_does_not_make_up_for_the_default_token(self):
        first, = self.planned(1, "--initial-cluster-token=etcd-cluster")
        new, = self.newcomers(1)
        give_secret(first, new)
        self.found([first])
        new.args.append(f"--initial-cluster={new.name}={new.peer_url},other={first.peer_url}")
        self.assert_kept_out(new, "does not name its members", first)
        new.args.pop()
        self.assert_whole([first, new.launch()])
        said = new.messages()
        self.assertLess(said.index("saved the bootstrap ID"), said.index("starting local member"))

    def test_members_of_the_previous_release_and_of_this_one_found_a_cluster_together(self):
        old = {"program": released.program()}
        for places in [old, {}], [{}, old]:  # the first one is the founder
            self.assert_whole(self.found(self.planned(2, places=places)))

    def test_doctor_says_why_an_unreachable_member_waits(self):
        members = self.found(self.planned(3))
        wipe(members[2])
        members[2].args += ["--initial-cluster-token", "another"]
        members[2].launch()
        self.report_where(lambda report: ["member_unreachable"] == [
            each["name"] for each in report["conditions"] if DIFFERS in each["detail"]], members)

    def test_members_with_different_tokens_found_no_cluster(self):
        members = self.planned(2)
        members[1].args += ["--initial-cluster-token", "another"]
        launch(*members)
        for m in members:
            self.assert_waits(m, "has another --name, --initial-cluster, token or join secret")
        members[1].kill()
        members[1].args += ["--initial-cluster-token", TOKEN]
        self.found(members[1:])
        self.assert_whole(members)

    def test_a_cluster_without_auto_admits_nobody(self):
        first, = self.found(self.planned(1, state="new"))
        new, = self.newcomers(1)
        self.assert_kept_out(new, "does not run with --initial-cluster-state=auto", first)
        first.terminate()
        first.args += AUTO
        launch(first, new)
        self.assert_whole([first, new])

    def test_with_authentication_a_joiner_needs_the_secret(self):
        first, = self.found(self.planned(1, "--bcrypt-cost", "4"))
        self.turn_authentication_on(first)
        self.log_in([first])
        new, = self.newcomers(1)
        self.assert_kept_out(new, UNPROVEN, first)

        first.terminate()
        give_secret(first)
        first.launch()
        self.log_in([first])
        self.assert_kept_out(new, DIFFERS, first)
        give_secret(new, secret="another secret of enough bytes")
        self.assert_kept_out(new, DIFFERS, first)
        give_secret(new)
        new.launch()
        self.log_in([first, new])
        self.assert_whole([first, new])

    def test_with_peer_tls_a_joiner_needs_a_certificate_and_no_secret(self):
        first, = self.planned(1, "--bcrypt-cost", "4", scheme="https")
        ours, theirs = (certificates.Authority(first.scratch, name) for name in ("ours", "theirs"))

        def flags(authority, name):
            certificate, key = authority.issue(name)
            return ["--peer-cert-file", certificate, "--peer-key-file", key,
                    "--peer-trusted-ca-file", ours.ca, "--peer-client-cert-auth"]

        first.args += flags(ours, "first")
        self.found([first])
        self.turn_authentication_on(first)
        self.log_in([first])
        new, = self.newcomers(1, *flags(theirs, "new"))
        self.assert_kept_out(new, "remote error: tls", first)
        new.args += flags(ours, "new")
        new.launch()
        self.log_in([first, new])
        self.assert_whole([first, new])

    def test_with_self_signed_peer_certificates_a_joiner_needs_the_secret(self):
        members = self.found(self.planned(3, "--peer-auto-tls", scheme="https"))
        self.assert_kept_out(members[2], UNPROVEN, members[0])
        kill(*members)
        give_secret(*members)
        launch(*members)
        self.assert_whole(members)

    def test_neither_secret_nor_token_crosses_the_wire(self):
        members = self.planned(3)
        give_secret(*members)
        recorders = [Recorder(m) for m in members]
        for recorder in recorders:
            self.addCleanup(recorder.close)
        self.found(members)
        self.ask(members[0], lambda client: client.put(b"plain", b"a value that is replicated"))
        logs = members[2].log_text()
        self.assert_returns(members[2], members)
        kill(*members)
        wire = b"\n".join(stream for recorder in recorders for stream in recorder.streams)
        self.assertTrue(b"a value that is replicated" in wire)
        for spelling in spellings(SECRET) + spellings(TOKEN):
            self.assertFalse(spelling in wire, spelling)
        self.assertFalse(SECRET in logs + "".join(m.log_text() for m in members))


def load_tests(loader, *_):
    return side_by_side(loader, AdmissionTest)


if __name__ == "__main__":
    unittest.main()
