#!/usr/bin/env python3
"""A cluster with --initial-cluster-state=auto forms, heals, grows and shrinks."""

import os
import unittest

import grpc

import api
import certificates
from auto_case import (AUTO, REMOVED, SILENT, AutoCase, kill, launch, page, side_by_side, url_of,
                       wipe, with_metrics_url)
from doctor_case import names, utl
from etcdctl import Etcdctl
from member import free_port


class FormingTest(AutoCase):
    def test_smoke_a_cluster_forms_and_a_wiped_member_returns(self):
        members = self.found(self.planned(3))
        self.assert_returns(members[0], members)

    def test_founding_waits_for_a_silent_member_and_says_so(self):
        *early, late = members = self.planned(3)
        metrics = with_metrics_url(early[0])
        launch(*early)
        for m in early:
            self.assert_waits(m, SILENT)
            self.assert_waits(m, f"{late.peer_url}: no answer")
        self.assert_waits(early[0], SILENT, metrics)
        self.assertEqual(page(url_of(early[0]) + "/health")[0], 503)
        with api.Client(early[0].endpoint, 5) as client:
            self.assert_code(grpc.StatusCode.UNAVAILABLE, "", client.get, b"k", serializable=True)
        report = self.await_doctor_waits(early[0])
        self.assertEqual(report["status"], "critical")
        self.assertIn(late.peer_url, report["conditions"][0]["detail"])
        self.assertIn(SILENT, early[0].log_text())

        self.found([late])
        ids = self.assert_whole(members)
        self.await_page(early[0], metrics + "/readyz", 200)
        kill(*members)
        launch(*members)
        self.assertEqual(self.assert_whole(members), ids)

    def test_a_member_with_client_tls_says_why_it_waits(self):
        m, other = self.planned(2)
        authority = certificates.Authority(m.scratch)
        certificate, key = authority.issue("server")
        m.client_scheme = "https"
        metrics = [f"{scheme}://127.0.0.1:{free_port()}" for scheme in ("http", "https")]
        m.args += ["--cert-file", certificate, "--key-file", key,
                   "--listen-metrics-urls", ",".join(metrics)]
        m.launch()
        for url in url_of(m), *metrics:
            self.assert_waits(m, SILENT, url, authority.ca)
        self.await_doctor_waits(m, "--cacert", authority.ca)
        other.launch()
        for url in url_of(m), *metrics:
            self.await_page(m, url + "/readyz", 200, ca=authority.ca)

    def test_without_a_quorum_members_wait_until_an_operator_forces_a_cluster(self):
        *lost, survivor = members = self.found(self.planned(3))
        self.assert_whole(members)
        wipe(*lost)
        launch(*lost)
        for m in lost:
            self.assert_waits(m, "no majority")
        self.await_page(survivor, url_of(survivor) + "/readyz", 503)
        self.assertEqual(survivor.terminate(), 0)
        survivor.args.append("--force-new-cluster")
        survivor.launch()
        self.assert_whole(members)


class GrowthTest(AutoCase):
    def test_the_second_member_gets_its_vote_when_the_third_answers(self):
        first, = self.found(self.planned(1))
        second, third = self.newcomers(2)
        second.start()
        report = self.report_where(lambda report: "learner_waits" in names(report), first)
        waits = report["conditions"][names(report).index("learner_waits")]
        self.assertEqual((waits["severity"], waits["member"]), ("warning", second.name))
        self.assertIn(f"{third.name} does not answer", waits["detail"])
        self.assertTrue(self.listed(first)[second.peer_url][1])
        self.assert_waits(second, "learner")
        third.launch()
        self.assert_whole([first, second, third])
        self.report_where(lambda report: "learner_waits" not in names(report), first)

    def test_two_join_at_once_from_one_to_three_to_five(self):
        members = self.found(self.planned(1))
        ids = self.assert_whole(members)
        for _ in range(2):
            new = self.newcomers(2)
            launch(*new)
            members += new
            before, ids = ids, self.assert_whole(members)
            self.assertEqual(ids[:-2], before)


class ShrinkingTest(AutoCase):
    def change(self, through, *words):
        """Repeats `etcdctl member` until the list changes: it may come too soon after a start."""
        before = self.listed(through)

        def changed():
            Etcdctl(through.endpoint).run("member", *words)
            return self.listed(through) != before
        self.eventually(words, changed)

    def resize(self, through, listed, *flags):
        return utl("resize", "--endpoints", through.endpoint, "--members", listed, *flags)

    def assert_resized(self, members):
        done = self.resize(members[0], self.shop.initial_cluster(members))
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def test_a_removed_member_stays_out_until_it_is_added(self):
        *kept, out = members = self.found(self.planned(3))
        *ids, former_id = self.assert_whole(members)
        self.change(kept[0], "remove", f"{former_id:x}")

        def stays_out():
            self.assertEqual(self.assert_whole(kept), ids)
            self.assert_waits(out, REMOVED)
            self.assertEqual(self.assert_whole(kept), ids)

        stays_out()
        self.assertTrue(out.wal_segments())
        kill(*members)
        launch(*members)
        stays_out()
        wipe(out)
        out.launch()
        stays_out()
        self.change(kept[0], "add", out.name, "--learner", "--peer-urls", out.peer_url)
        self.assertNotEqual(self.assert_whole(members)[2], former_id)
        # The admission has ended the removal for good.
        self.assert_returns(out, members)

    def test_members_that_know_a_removal_only_from_a_snapshot_keep_the_member_out(self):
        *kept, out = members = self.found(self.planned(
            4, "--snapshot-count", "5", "--snapshot-catchup-entries", "1"))
        self.assert_resized(kept)
        wipe(out)
        for m in kept:
            for _ in range(12):
                self.ask(m, lambda client: client.put(b"k", b"v"))
        for m in kept:
            self.assert_returns(m, kept)
            self.assertIn("restored snapshot", m.log_text())
        out.launch()
        self.assert_waits(out, REMOVED)
        self.assert_whole(kept)
        self.assert_resized(members)
        self.assert_whole(members)

    def test_resize_shrinks_to_one_and_admits_members_with_their_old_data(self):
        first, *others = members = self.found(self.planned(3))
        said = self.assert_resized([first])
        for m in others:
            self.assertIn(f"removed {m.name} ", said)
            self.assert_waits(m, REMOVED)
        self.assert_whole([first])
        self.assertNotIn("removed", self.assert_resized([first]))
        self.ask(first, lambda client: client.put(b"later", b"write"))
        self.assert_resized(members)
        self.assert_whole(members)
        for m in others:
            self.assertEqual(self.ask(m, lambda client: client.value(b"later")), b"write")
            self.assertTrue(os.path.isdir(os.path.join(m.data_dir, "member.removed")))

    def assert_refused(self, ids, text, listed, *flags):
        """The members keep these ids."""
        done = self.resize(self.shop.members[0], listed, *flags)
        self.assertNotEqual(done.returncode, 0, done)
        self.assertIn(text, done.stderr)
        self.assertEqual(self.assert_whole(self.shop.members), ids)

    def test_resize_refuses_bad_flags_and_a_list_without_a_voter(self):
        members = self.found(self.planned(3))
        ids = self.assert_whole(members)
        self.assert_refused(ids, "names no voter", f"other=http://127.0.0.1:{free_port()}")
        self.assert_refused(ids, "NAME=PEER_URL", "")
        self.assert_refused(ids, "NAME=PEER_URL", "m0")
        self.assert_refused(ids, "--timeout", f"m0={members[0].peer_url}", "--timeout", "soon")

    def test_resize_refuses_a_list_that_the_cluster_cannot_come_to_have(self):
        first, second, _ = members = self.found(self.planned(3))
        ids = self.assert_whole(members)
        for url in f"http://127.0.0.1:{free_port()}", first.peer_url:
            self.assert_refused(ids, "--members", f"m0={first.peer_url},{second.name}={url}")

    def test_resize_without_a_quorum_fails_at_its_timeout(self):
        first, *others = members = self.found(self.planned(3))
        ids = self.assert_whole(members)
        kill(*others)
        done = self.resize(first, f"m0={first.peer_url}", "--timeout=1s", "--command-timeout=1s")
        self.assertNotEqual(done.returncode, 0, done)
        self.assertIn("Error: ", done.stderr)
        launch(*others)
        self.assertEqual(self.assert_whole(members), ids)


class AdoptionTest(AutoCase):
    def test_a_cluster_adopts_auto_by_a_rolling_restart(self):
        members = self.found(self.planned(3, state="new"))
        ids = self.assert_whole(members)
        for m in members:
            self.assertEqual(m.terminate(), 0)
            m.args += AUTO
            m.launch()
            self.assertEqual(self.assert_whole(members), ids)
        self.assert_returns(members[1], members)


def load_tests(loader, *_):
    return side_by_side(loader, ShrinkingTest, GrowthTest, AdoptionTest, FormingTest)


if __name__ == "__main__":
    unittest.main()
