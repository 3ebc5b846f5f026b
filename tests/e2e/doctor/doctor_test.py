"""What `etcddutl doctor` prints, to whom, and about which servers."""

import pathlib
import re
import unittest

import grpc

import api
import logins
import member
import released
from doctor_case import DoctorCase, SideBySide, names, utl
from http_pages import fetch

ROOT = pathlib.Path(__file__).resolve().parents[3]
ACTIVATE, NOSPACE = 1, 1


class DoctorTest(DoctorCase):

    def test_the_text_and_the_metric_have_the_same_list(self):
        asked, _, lost = self.started(3).members
        self.is_silent(asked)
        done = utl("doctor", "--endpoints", asked.endpoint)
        self.assertEqual(done.returncode, 0)
        self.assertRegex(done.stdout, "^All is well; 1 member may fail.\netcdd versions: .*\n$")
        lost.kill()
        report = self.report_where(lambda report: names(report) == ["member_unreachable"], asked)
        condition = report["conditions"][0]
        line = ('etcdd_condition_since_timestamp_seconds{condition="member_unreachable",'
                f'member="{condition["member_id"]}",name="m2",severity="warning"}}')
        self.until("the metric", lambda: line in fetch(asked.port, "/metrics")[2])
        self.assertIn("\netcdd_failures_tolerated 0\n", fetch(asked.port, "/metrics")[2])
        done = utl("doctor", "--endpoints", f"{lost.endpoint},{asked.endpoint}")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, "^The cluster needs attention; no member may fail.\n"
                         "etcdd versions: m[01] [^ ]+, m[01] [^ ]+\n\n"
                         f"WARNING member_unreachable on m2 since {condition['since']}\n"
                         "  Cause:  .*\n  Detail: .*refused\n  Remedy: .*\n$")

    def test_a_quota_that_only_one_member_has_seen_refuse(self):
        members = self.started(3).members
        for limits in (("/trial/", "--keys", "1", "--warn-only"), ("/t/", "--bytes", "100")):
            self.until("a quota", lambda: utl("quota", "set", *limits, "--endpoints",
                                              members[0].endpoint).returncode == 0)
        self.clients[members[0]].put(b"/trial/a", b"")
        for number, m in enumerate(members):
            def names_the_refusal(report):
                self.assertRaises(grpc.RpcError, self.clients[m].put, b"/t/a", b"x" * 200)
                return any('"/t/"' in each["detail"] for each in report["conditions"])
            self.report_where(names_the_refusal, members[0])
            utl("quota", "set", "/t/", "--bytes", str(101 + number), "--endpoints", m.endpoint)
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

    def check_older_cluster(self, **options):
        cluster = self.started(3, **options)
        asked, second, third = cluster.members
        report = self.is_silent(asked)
        self.assertNotIn("All is well", report["summary"])
        self.assertIn("were not checked", report["note"])
        self.clients[asked].alarm(ACTIVATE, self.clients[third].status().header.member_id, NOSPACE)
        third.kill()
        report = self.report_where(
            lambda report: names(report) == ["nospace_alarm", "member_unreachable"], asked)
        self.assertEqual([each["member"] for each in report["conditions"]], ["m2", "m2"])
        second.kill()
        self.report_where(lambda report: names(report)[-2:] == ["no_quorum", "no_leader"], asked)

    def test_etcd(self):
        self.check_older_cluster(kind=member.StockEtcd)

    def test_an_earlier_release(self):
        self.check_older_cluster(places=[{"program": released.program("d82ae20")}] * 3)

    def test_a_member_of_an_earlier_release_is_unknown(self):
        older = {"program": released.program("d82ae20")}
        asked = self.started(3, places=[{}, {}, older]).members[0]
        report = self.report_where(lambda report: names(report) == ["member_unknown"], asked)
        self.assertEqual((report["status"], report["failures_tolerated"]), ("unknown", 0))

    def test_the_manual_lists_each_condition(self):
        kinds = re.findall(r'\{"(\w+)",\s+k(\w+),', (ROOT / "server/base/condition.cc").read_text())
        listed = re.findall(r"^\| `(\w+)` \| (critical|warning|unknown) \|",
                            (ROOT / "docs/troubleshooting.md").read_text(), re.MULTILINE)
        self.assertGreater(len(kinds), 20)
        self.assertEqual(listed, [(name, severity.lower()) for name, severity in kinds])


def load_tests(loader, _tests, _pattern):
    return SideBySide([loader.loadTestsFromTestCase(DoctorTest)])


if __name__ == "__main__":
    unittest.main()
