"""What `etcddutl doctor` prints, to whom, and about which servers."""

import contextlib
import pathlib
import re
import shutil
import signal
import time
import unittest

import grpc

import api
import logins
import member
import mixed_case
import released
from archived import await_archived, uploaded_by
from doctor_case import DoctorCase, SideBySide, names, utl
from http_pages import fetch

ACTIVATE, NOSPACE = 1, 1
AUTO = ("--initial-cluster-state", "auto")


def promises_restore(report):
    return report["restore"]["answer"] == "yes"


class DoctorTest(DoctorCase):

    def test_the_text_and_the_metric_have_the_same_list(self):
        asked, _, lost = self.started(3).members
        self.is_silent(asked)
        done = utl("doctor", "--endpoints", asked.endpoint)
        self.assertEqual(done.returncode, 0)
        self.assertRegex(done.stdout, "^All is well; the cluster can lose 1 member. "
                                      "But a member that loses "
                         "its disk does not come back, and there is no restore if all disks .*"
                         "\nMembers that may fail: 1\n  Evidence: 3 of 3 voters .*\n"
                         "A member that loses its disk comes back: no .m0, m1, m2: without .*\n"
                         "Restore if all disks are lost: no .no member uploads .*\n"
                         "etcdd versions: .*\nThe last hour:\n +UPTIME .*\n(.* m[012]\n){3}"
                         "(Note on .* elections .*\n)?$")
        lost.kill()
        report = self.report_where(lambda report: names(report) == ["member_unreachable"], asked)
        condition = report["conditions"][0]
        line = ('etcdd_condition_since_timestamp_seconds{condition="member_unreachable",'
                f'member="{condition["member_id"]}",name="m2",severity="warning"}}')
        self.until("the metric", lambda: line in fetch(asked.port, "/metrics")[2])
        self.assertIn("\netcdd_failures_tolerated 0\n", fetch(asked.port, "/metrics")[2])
        done = utl("doctor", "--endpoints", f"{lost.endpoint},{asked.endpoint}")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, "^The cluster needs attention; "
                                      "it cannot lose a member. A .*\n"
                         "Members that may fail: 0\n  Evidence: at most 2 of 3 .*\n.*\n.*\n"
                         "etcdd versions: m[01] [^ ]+, m[01] [^ ]+\nThe last hour:\n(.+\n)+\n"
                         f"WARNING member_unreachable on m2 since {condition['since']}\n"
                         "  Cause:  .*\n  Detail: .*refused\n  Remedy: .*\n$")

    def test_a_member_that_never_had_a_quorum_tells_why_and_a_shared_fault_stands_once(self):
        asked, second, third = self.cluster(3).members
        asked.args.append(f"--backup-url=file://{asked.scratch}/archive")
        asked.launch()
        self.report_where(lambda report: "no_quorum" in names(report), asked)
        text = utl("doctor", "--endpoints", asked.endpoint).stdout
        self.assertRegex(text.split("\n\n")[1],
                         "^WARNING member_unreachable on m1, m2 since .*\n  Cause: .*\n"
                         f"  Detail: m1: .*:{second.peer_port}.*refused\n"
                         f"  Detail: m2: .*:{third.peer_port}.*refused\n  Remedy: .*$")
        self.assertRegex(text.split("\n\n")[2], "Bring the others back.*`etcddutl failover ")
        self.assertIn("comes back: not checked (", text)

    def test_an_advised_command_has_the_user_and_not_the_password(self):
        m = self.member("--bcrypt-cost=4").start()
        client = self.client(m)
        client.alarm(ACTIVATE, client.status().header.member_id, NOSPACE)
        logins.turn_on(client)
        report = self.doctor(m, "--user", f"root:{logins.PASSWORD}")
        self.assertIn(f"`etcdctl alarm disarm --endpoints=http://{m.endpoint} --user=root`",
                      report["conditions"][0]["remedy"])

    def test_a_quota_that_only_one_member_has_seen_refuse(self):
        members = self.started(3).members
        for limits in (("/trial/", "--keys", "1", "--warn-only"), ("/t/", "--bytes", "100")):
            self.until("a quota", lambda: utl("quota", "set", "--yes", *limits, "--endpoints",
                                              members[0].endpoint).returncode == 0)
        self.clients[members[0]].put(b"/trial/a", b"")
        for number, m in enumerate(members):
            def names_the_refusal(report):
                self.assertRaises(grpc.RpcError, self.clients[m].put, b"/t/a", b"x" * 200)
                return any('"/t/"' in each["detail"] for each in report["conditions"])
            self.report_where(names_the_refusal, members[0])
            utl("quota", "set", "--yes", "/t/", "--bytes", str(101 + number), "--endpoints",
                m.endpoint)
            self.report_where(lambda report: '"/t/"' not in report["conditions"][0]["detail"], m)

    def test_transfers_of_the_leader_are_no_fault(self):
        cluster = self.started(3)
        self.is_silent(cluster.members[0])
        for _ in range(25):
            leader = self.leader_of(cluster)
            for _ in range(20):
                self.clients[leader].grant(2)
            target = next(m for m in cluster.members if m is not leader)
            self.clients[leader].MoveLeader(api.message("MoveLeaderRequest")(
                targetID=self.clients[target].status().header.member_id), timeout=20)
            self.assertNotIn("requests_time_out", names(self.doctor(leader)))
        self.assertIn("more elections", str(self.doctor(leader)["member_notes"]))

    def test_nobody_answers(self):
        report = self.doctor(self.member())
        self.assertEqual((report["status"], names(report)), ("unknown", ["no_answer"]))
        self.assertIn("refused", report["conditions"][0]["detail"])

    def test_a_mistake_is_no_warning(self):
        for flags in (["--bogus"], ["-w", "yaml"], ["--cert", "/missing", "--key", "/missing"]):
            done = utl("doctor", "--endpoints", self.member().endpoint, *flags)
            self.assertEqual((done.returncode, done.stdout), (3, ""), flags)

    def test_only_root_gets_details_and_no_login_is_needed_without_a_quorum(self):
        asked, second, third = self.started(3, "--bcrypt-cost", "4").members
        logins.turn_on(self.clients[asked], "alice")
        root, alice = (("--user", f"{user}:{logins.PASSWORD}") for user in ("root", "alice"))
        third.kill()
        for flags in (root, alice, ()):
            report = self.report_where(
                lambda report: names(report) == ["member_unreachable"], asked, *flags)
            self.assertEqual(bool(report["conditions"][0]["detail"]), flags == root)
        second.kill()
        report = self.report_where(lambda report: "no_quorum" in names(report), asked, *root)
        self.assertEqual((report["status"], names(report)[0]), ("critical", "member_unreachable"))
        self.assertEqual({each["member"] for each in report["conditions"][:2]}, {"m1", "m2"})

    def test_etcd(self):
        cluster = self.cluster(3, kind=member.StockEtcd)
        for m in cluster.members:  # in memory: one slow sync would spoil the mean since the start
            m.data_dir = f"{self.other_disk()}/data"
        self.addCleanup(cluster.stop)  # before those folders go
        asked, second, third = cluster.start().members
        self.clients = {m: self.client(m, timeout_seconds=10) for m in cluster.members}
        report = self.is_silent(asked)
        self.assertNotIn("All is well", report["summary"])
        self.assertIn("were not checked", report["note"])
        self.clients[asked].alarm(ACTIVATE, self.clients[third].status().header.member_id, NOSPACE)
        third.kill()
        report = self.report_where(
            lambda report: names(report) == ["nospace_alarm", "member_unreachable"], asked)
        self.assertEqual([each["member"] for each in report["conditions"]], ["m2", "m2"])
        second.kill()
        last = ["no_quorum", "no_leader", "nospace_alarm"]
        self.report_where(lambda report: names(report)[-3:] == last, asked)

    def test_a_member_that_runs_etcd_is_unknown(self):
        etcd = {"program": mixed_case.program("3.7.4")}
        asked = self.started(3, places=[{}, {}, etcd]).members[0]
        report = self.report_where(lambda report: names(report) == ["member_unknown"], asked)
        self.assertEqual((report["status"], report["failures_tolerated"]), ("unknown", 0))

    def test_equal_flags_do_not_differ_beside_the_previous_release(self):
        older = {"program": released.program()}
        members = self.started(3, *AUTO, "--auto-compaction-retention=1",
                               places=[{}, {}, older]).members
        for m in members:
            self.report_where(lambda report: report["rejoin"]["answer"] == "yes" and all(
                re.fullmatch("the version is [^;]*", each["detail"])
                for each in report["conditions"]), m)

    def test_priorities_and_answers_beside_the_previous_release(self):
        older = {"program": released.program()}
        cluster = self.started(3, *AUTO, places=[{}, older, older])
        preferred = cluster.members[0]
        preferred.kill()
        self.report_where(lambda report: names(report) == ["member_unreachable"], cluster.members)
        preferred.args.append("--leader-priority=1")
        preferred.start()
        self.until("it leads", lambda: "\netcd_server_is_leader 1\n" in fetch(
            preferred.port, "/metrics")[2])
        for m in cluster.members[:2]:
            report = self.report_where(lambda report: report["failure"]["answer"] == "yes", m)
            self.assertIn("3 of 3 voters", report["evidence"]["failure"])
            self.assertIn("no restore", report["summary"])

    def test_an_endpoint_that_does_not_answer(self):
        silent = self.member()
        report = self.report_where(lambda report: names(report) == ["endpoint_unreachable"],
                                   [self.member().start(), silent])
        self.assertIn(silent.endpoint, report["conditions"][0]["detail"])

    def assert_two_clusters(self, *members):
        for order in (list(members), list(reversed(members))):
            report = self.report_where(lambda report: "two_clusters" in names(report), order)
            self.assertEqual((report["status"], report["failures_tolerated"]), ("critical", 0))

    def test_two_clusters_with_the_same_ids(self):
        members = [self.member("--bcrypt-cost=4").start() for _ in range(2)]
        self.assert_two_clusters(*members)
        for m in members:  # doctor has no login, and reads the metrics
            logins.turn_on(self.client(m))
            self.assert_two_clusters(*members)

    def test_a_copy_of_a_member(self):
        original, copy = self.member().start(), self.member()
        original.terminate()
        shutil.copytree(original.data_dir, copy.data_dir)
        self.assert_two_clusters(original.start(), copy.start())

    def test_a_secret_file_that_has_changed(self):
        secret = pathlib.Path(self.member().scratch, "secret")
        for flag, scheme in (("--join-secret-file", "http"), ("--peer-tls-secret-file", "https")):
            secret.write_text("a" * 32)
            cluster = self.started(3, *AUTO, f"{flag}={secret}", scheme=scheme)
            asked = cluster.members[0]
            self.report_where(lambda report: report["rejoin"]["answer"] == "yes", asked)
            secret.write_text("b" * 32)
            self.assertNotEqual(self.doctor(asked)["rejoin"]["answer"], "yes")
            report = self.report_where(
                lambda report: names(report)[:1] == ["cannot_rejoin"], asked)
            self.assertIn(flag, report["conditions"][0]["detail"])
            secret.write_text("a" * 32)
            self.report_where(lambda report: report["rejoin"]["answer"] == "yes", asked)
            cluster.stop()

    def beside_a_learner(self, url):
        """doctor promises no restore from the machine of the only member."""
        m = self.member(f"--backup-url={url}").start()
        report = self.report_where(lambda said: "on its machine" in said["restore"]["reason"], m)
        self.assertEqual(report["restore"]["answer"], "no")
        self.client(m).MemberAdd(api.message("MemberAddRequest")(
            peerURLs=[f"http://127.0.0.1:{member.free_port()}"], isLearner=True), timeout=20)
        return m

    def test_both_ends_of_the_period_restore_around_a_write_of_unknown_time(self):
        share = pathlib.Path(self.other_disk(), "share")
        m = self.beside_a_learner(f"file://{share}")
        self.report_where(promises_restore, m)
        away = share.rename(share.with_name("away"))
        share.symlink_to("/dev/null")
        time.sleep(1)  # so that a whole second lies between the base backup and the write
        revision = self.client(m).put(b"key", b"").header.revision
        m.kill()
        share.unlink()
        away.rename(share)
        m.start()
        await_archived(uploaded_by(m), revision, exactly=True)
        report = self.report_where(promises_restore, m)
        for end, expected in (("from", revision - 1), ("to", revision)):
            done = utl("backup", "restore", f"file://{share}", "--time", report["restore"][end],
                       "--to-file", f"{m.scratch}/{end}.db")
            self.assertIn(f"restored revision {expected} ", done.stdout + done.stderr)
        self.assertIn("near a restart", report["evidence"]["restore"])

    def test_the_period_of_a_busy_member_is_in_whole_seconds(self):
        url = f"file://{self.other_disk()}"
        m = self.beside_a_learner(url)
        client = self.client(m)
        report = self.report_where(lambda report: client.put(b"k", b"") and all(
            re.fullmatch(r"[^.]+Z", report["restore"][end]) for end in ("from", "to")), m)
        for end in "from", "to":
            done = utl("backup", "restore", url, "--time", report["restore"][end],
                       "--to-file", f"{m.scratch}/{end}.db")
            self.assertEqual(done.returncode, 0, done)

    def test_planned_restarts_raise_no_alarm(self):
        m = self.member().start()
        for _ in range(3):
            m.terminate()
            m.start()
        report = self.is_silent(m)
        hour, = report["last_hour"]
        self.assertEqual((hour["restarts"], hour["crashes"], report["member_notes"]), (3, 0, []))

    def test_a_write_that_is_cancelled_before_an_election_is_no_timeout(self):
        cluster = self.started(3)

        def is_not_counted():
            """On a busy machine, the election may outlast the request's own timeout."""
            leader = self.leader_of(cluster)
            m = next(m for m in cluster.members if m is not leader)

            def proposals(kind):
                return re.search(f"\netcd_server_proposals_{kind} (.*)",
                                 fetch(m.port, "/metrics")[2])[1]
            failed = proposals("failed_total")
            leader.signal(signal.SIGSTOP)
            with contextlib.suppress(grpc.RpcError):
                self.clients[m].put(b"k", b"", timeout=0.2)
            leader.kill()
            self.until("the write's end", lambda: proposals("pending") == "0")
            leader.start()
            return proposals("failed_total") == failed
        self.assertTrue(any(is_not_counted() for _ in range(3)))

    def test_the_others_do_not_vouch_for_the_backup_of_a_restarted_member(self):
        share, key = self.other_disk(), pathlib.Path(self.member().scratch, "key")
        key.write_text("a" * 64)
        other_key = key.with_name("other")
        other_key.write_text("b" * 64)
        cluster = self.started(3, f"--backup-url=file://{share}/a", f"--backup-key-file={key}")
        self.report_where(promises_restore, cluster.members)
        leader = self.leader_of(cluster)
        odd = next(m for m in cluster.members if m is not leader)
        usual = odd.args
        for mistake in (f"--backup-key-file={other_key}", f"--backup-url=file://{share}/b"):
            odd.terminate()
            odd.args = [*usual, mistake]
            report = self.doctor(odd.start())
            self.assertFalse(promises_restore(report), report)

    def test_a_cluster_that_was_forced_from_a_live_one(self):
        *others, forced = self.started(3).members
        forced.terminate()
        forced.peer_port = member.free_port()  # the others do not reach it
        forced.args.append("--force-new-cluster")
        self.assert_two_clusters(forced.start(), *others)
        forced.terminate()
        forced.args[-1:] = AUTO
        self.assert_two_clusters(forced.start())

    def test_two_voters_survive_no_disk_loss(self):
        members = self.started(2, *AUTO).members
        self.assertEqual(self.is_silent(members)["rejoin"], {
            "answer": "no", "reason": "m0, m1: the others have no quorum without it"})

    def test_a_standby_has_a_lag_and_no_condition(self):
        cluster = self.started(3, *AUTO)
        standby = cluster.joiner()
        standby.args += [*AUTO, "--standby", "--leader-priority=1"]
        standby.start()
        report = self.report_where(
            lambda report: report["status"] == "ok" and report["rejoin"]["answer"] == "yes"
            and report["standbys"][0]["lag_seconds"] is not None, cluster.members)
        self.assertEqual([each["member"] for each in report["standbys"]], ["m3"])
        self.assertIn("\nStandby m3 lags by at most ",
                      utl("doctor", "--endpoints", standby.endpoint).stdout)

    def test_an_open_peer_port(self):
        m = self.member("--bcrypt-cost=4").start()
        root = ("--user", f"root:{logins.PASSWORD}")
        self.assertEqual(self.is_silent(m)["member_notes"], [])
        logins.turn_on(self.client(m))
        self.assertIn("peer port is open", self.is_silent(m, *root)["member_notes"][0])
        secret = pathlib.Path(m.scratch, "secret")
        secret.write_text("0123456789abcdef" * 4)
        usual = [*m.args, f"--listen-peer-urls=https://0.0.0.0:{m.peer_port}"]
        for flag, found in (("--peer-auto-tls", ["peer_port_open"]),
                            (f"--peer-tls-secret-file={secret}", [])):
            m.terminate()
            m.args = [*usual, flag]
            self.report_where(lambda report: names(report) == found, m.start(), *root)


def load_tests(loader, _tests, _pattern):
    return SideBySide([loader.loadTestsFromTestCase(DoctorTest)])


if __name__ == "__main__":
    unittest.main()
