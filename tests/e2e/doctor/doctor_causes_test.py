"""doctor names members that hold different data or have new addresses, and its remedies work."""

import re
import shlex
import shutil
import unittest

import api
import member
from doctor_case import DoctorCase, SideBySide, names, utl

AUTO = ("--initial-cluster-state", "auto")


def remedies(report):
    return {each["name"]: each["remedy"] for each in report["conditions"]}


def having(report, name):
    return [each["member"] for each in report["conditions"] if each["name"] == name]


class CausesTest(DoctorCase):

    def start_together(self, *members):
        for m in members:
            m.launch()
        for m in members:
            m.wait_for_log(m.ready)

    def fail_over(self, m):
        m.kill()
        done = utl("failover", "--", *m.command()[1:])
        self.assertEqual(done.returncode, 0, done)
        m.start()

    def replace(self, *members):
        for m in members:
            self.assertEqual(utl("set-aside", "--data-dir", m.data_dir).returncode, 0)
        self.start_together(*members)

    def assert_all_have(self, members, value):
        self.report_where(lambda said: set(names(said)) <= {"crashes_repeat"}, members)  # the kills
        for m in members:
            reply = self.until("a read", lambda m=m: self.clients[m].get(b"key"))
            self.assertEqual([pair.value for pair in reply.kvs], [value])

    def diverged(self):
        """Two pairs elect a leader and take one write each, because the member that is in both is
        rolled back. So both logs are likely to end with the same index, term and revision."""
        first, both, last = members = self.started(3, *AUTO).members
        self.same_hashes(members)
        for m in members:
            m.kill()
        shutil.copytree(both.data_dir, both.data_dir + ".snapshot")
        self.start_together(first, both)
        self.put_somewhere([first], b"key", b"one")
        for m in first, both:
            m.kill()
        shutil.rmtree(both.data_dir)
        shutil.move(both.data_dir + ".snapshot", both.data_dir)
        self.start_together(both, last)
        self.put_somewhere([last], b"key", b"two")
        first.launch()
        report = self.report_where(lambda said: len(having(said, "members_diverged")) == 3, members)
        self.assertEqual(names(report)[0], "members_diverged")
        self.assertIn("other data than m1, m2", report["conditions"][0]["detail"])
        self.assertNotRegex(str(report), "up to date|by itself|lost packets")
        return members

    def test_the_diverged_majority_is_kept(self):
        first, *_ = members = self.diverged()
        first.kill()
        self.replace(first)
        self.assert_all_have(members, b"two")

    def test_the_diverged_minority_is_kept(self):
        first, *others = members = self.diverged()
        for m in others:
            m.kill()
        self.fail_over(first)
        self.replace(*others)
        self.assert_all_have(members, b"one")

    def moved(self, count):
        """The first `count` members have new peer URLs in the settings of all."""
        cluster = self.started(3, *AUTO)
        self.put_somewhere(cluster.members, b"key", b"value")
        self.same_hashes(cluster.members)
        for m in cluster.members:
            m.kill()
        for m in cluster.members[:count]:
            m.peer_port = member.free_port()
            m.peer_url = f"http://{m.host}:{m.peer_port}"
        for m in cluster.members:
            m.args += ["--initial-advertise-peer-urls", m.peer_url,
                       "--initial-cluster", cluster.initial_cluster()]
            m.launch()
        wanted = [m.name for m in cluster.members[:count]]
        report = self.report_where(lambda said: having(said, "address_changed") == wanted,
                                   cluster.members)
        self.assertNotIn("iptables", str(report))
        return cluster.members, report

    def test_all_addresses_have_changed(self):
        members, report = self.moved(3)
        self.assertEqual(names(report)[0], "address_changed")
        self.assertEqual(remedies(report)["no_quorum"],
                         "First follow the remedy of address_changed.")
        self.assertNotRegex(str(report), "fail over|member update")
        for m in members[1:]:
            m.kill()
        self.fail_over(members[0])
        self.replace(*members[1:])
        self.assert_all_have(members, b"value")

    def test_two_addresses_have_changed(self):
        members, _ = self.moved(2)
        self.until("a leader", lambda: self.clients[members[-1]].put(b"other", b"", timeout=2))
        report = self.doctor(members)
        for each in report["conditions"]:
            if each["name"] != "address_changed":
                continue
            words = shlex.split(re.search("`etcdctl member update (.*)`", each["remedy"])[1])
            flags = dict(word.split("=") for word in words[1:])
            asked, = (m for m in members if flags["--endpoints"].endswith(m.endpoint))
            update = api.message("MemberUpdateRequest")(ID=int(words[0], 16),
                                                        peerURLs=[flags["--peer-urls"]])
            self.until("the update", lambda: self.clients[asked].MemberUpdate(update, timeout=5))
        self.assert_all_have(members, b"value")

    def test_a_service_with_an_outdated_flag_gets_its_failover(self):
        m, *others = self.started(3).members
        for one in m, *others:
            one.kill()
        m.args += ["--initial-advertise-peer-urls", f"http://{m.host}:{member.free_port()}"]
        m.environment["ETCDD_IS_SERVICE"] = "1"
        report = self.report_where(lambda said: "no_quorum" in names(said), m.launch())
        self.assertNotIn("address_changed", names(report))
        self.assertIn("`etcddutl failover --env-file ", remedies(report)["no_quorum"])


def load_tests(loader, _tests, _pattern):
    return SideBySide([loader.loadTestsFromTestCase(CausesTest)], jobs=3)


if __name__ == "__main__":
    unittest.main()
