#!/usr/bin/env python3
"""Two histories meet over real peer connections. tests/sim/operator has all combinations."""

import re
import shutil
import unittest

import api
import etcdctl
import mixed_case
import released
from auto_case import AutoCase, kill, launch, side_by_side, wipe
from doctor_case import names, utl

YIELDS = "knows this member from another cluster"
APART = "two clusters run, and this member goes on with its own data"


class EmptiedFirstMemberTest(AutoCase):
    def grown(self, program=None):
        """As with kubeadm: the first member lists only itself, and the others were added."""
        first, = self.found(self.planned(1, state="new"))
        first.args += ["--initial-cluster", self.shop.initial_cluster()]
        for _ in range(2):
            self.add_voter(first, program)
        return list(self.shop.members)

    def add_voter(self, through, program=None):
        m = self.shop.joiner()
        m.program = program or m.program
        request = api.message("MemberAddRequest")(peerURLs=[m.peer_url])
        self.ask(through, lambda client: client.MemberAdd(request, timeout=5))
        self.await_ready(m.launch())
        return m

    def test_it_stops_serving_for_good_and_keeps_its_writes(self):
        first, *others = self.grown()
        kill(*others)
        wipe(first)
        self.await_ready(first.launch())
        self.ask(first, lambda client: client.put(b"meanwhile", b"v"))
        launch(*others)
        self.assert_waits(first, YIELDS)
        self.assert_waits(first, "has revision 2, and the other was created empty")
        self.assert_waits(first, "its files keep the writes")
        self.await_doctor_waits(first)
        self.ask(others[0], lambda client: client.put(b"later", b"v"))
        kill(first, *others)
        self.assertIn(YIELDS, utl("failover", "--", *first.command()[1:]).stderr)
        self.assert_waits(first.launch(), YIELDS)

    def test_it_does_not_fail_over_for_the_members_that_it_has_never_had(self):
        first, *_ = members = self.grown()
        kill(*members)
        wipe(first)
        self.ask(first.launch(), lambda client: client.put(b"meanwhile", b"v"))
        first.kill()
        refused = utl("failover", "--", *first.command()[1:], "--initial-cluster",
                      ",".join(f"{m.name}={m.peer_url}" for m in members))
        self.assertIn("has never had the other members", refused.stderr)

    def test_a_leftover_force_flag_does_not_make_its_empty_store_count(self):
        first, *others = self.grown()
        kill(*others)
        wipe(first)
        first.args += ["--force-new-cluster"]
        self.await_ready(first.launch())
        first.kill()
        self.await_ready(first.launch())
        launch(*others)
        self.assert_waits(first, YIELDS)

    def test_a_disk_from_just_after_a_failover_yields_to_the_members_added_since(self):
        first, *lost = self.grown()
        kill(first, *lost)
        self.assertEqual(utl("failover", "--", *first.command()[1:]).returncode, 0)
        self.ask(first.launch(), lambda client: client.put(b"alone", b"v"))
        first.terminate()
        saved = shutil.copytree(first.data_dir, f"{first.scratch}/saved")
        self.await_ready(first.launch())
        for m in lost:
            self.shop.forget(m)
        second, _ = self.add_voter(first), self.add_voter(first)
        first.kill()
        self.ask(second, lambda client: client.put(b"later", b"v"))
        wipe(first)
        shutil.copytree(saved, first.data_dir, dirs_exist_ok=True)
        self.assert_waits(first.launch(), YIELDS)

    def test_peers_of_the_previous_release_stop_it_too(self):
        first, *_ = self.grown(released.program())
        wipe(first)
        self.assert_waits(first.launch(), YIELDS)

    def test_peers_that_run_etcd_stop_it_too(self):
        first, *others = self.grown(mixed_case.program("3.7.4"))
        kill(*others)
        wipe(first)
        self.ask(first.launch(), lambda client: client.put(b"meanwhile", b"v"))
        launch(*others)
        self.assert_waits(first, YIELDS)
        self.assert_waits(first, "its files keep the writes")
        self.assertNotIn("salvage", first.log_text())

    def test_a_member_that_has_joined_beside_etcd_does_not_take_its_id(self):
        first = self.planned(1, state="new")[0]
        ours, first.program = first.program, mixed_case.program("3.7.4")
        self.await_ready(first.launch())
        first.args += ["--initial-cluster", self.shop.initial_cluster()]
        joined = self.add_voter(first)
        kill(joined)
        wipe(first)
        first.program = ours
        self.await_ready(first.launch())
        joined.launch()
        self.assert_waits(first, YIELDS)
        self.assertNotIn("saved the bootstrap ID", joined.log_text())

    def test_a_failover_counts_a_survivor_that_runs_etcd(self):
        first, _, lost = self.grown(mixed_case.program("3.7.4"))
        kill(first, lost)
        dry_run = "failover", "--dry-run", "--", *first.command()[1:]
        self.assertIn("a quorum of its cluster runs", utl(*dry_run).stderr)
        launch(first, lost)
        fourth = self.add_voter(first)
        kill(first, lost, fourth)
        self.assertRegex(utl(*dry_run).stdout, "most writes: not known.*status.*commit index")

    def test_a_survivor_that_has_removed_it_stops_it_too(self):
        first, survivor, last = self.grown()
        kill(survivor, last)
        wipe(first)
        survivor.args += ["--force-new-cluster"]
        self.await_ready(survivor.launch())
        self.assert_waits(first.launch(), YIELDS)
        served, = re.findall(r"--serve-bootstrap-id=\w+", first.log_text())[-1:]
        first.kill()
        first.args += [served]
        first.launch().wait_for_log(APART)
        self.ask(first, lambda client: client.put(b"own", b"v"))
        # The flag does not count for the next empty disk.
        wipe(first)
        self.assert_waits(first.launch(), YIELDS)

    def test_a_new_cluster_with_writes_goes_on_beside_a_machine_without_a_quorum(self):
        first, second, forgotten = self.grown()
        kill(second, forgotten)
        wipe(first)
        self.ask(first.launch(), lambda client: client.put(b"new", b"v"))
        forgotten.launch()
        first.wait_for_log(APART)
        self.await_condition(first, "other_cluster")
        first.kill()
        self.ask(first.launch(), lambda client: client.put(b"later", b"v"))

    def test_the_first_member_joins_the_survivor_again(self):
        first, = self.found(self.planned(1, state="new"))
        first.args += ["--initial-cluster", self.shop.initial_cluster()]
        survivor = self.add_voter(first)
        kill(survivor)
        wipe(first)
        survivor.args += ["--force-new-cluster", "--initial-cluster",
                          self.shop.initial_cluster([survivor])]
        self.await_ready(survivor.launch())
        request = api.message("MemberAddRequest")(peerURLs=[first.peer_url])
        self.ask(survivor, lambda client: client.MemberAdd(request, timeout=5))
        first.args += ["--initial-cluster-state=existing",
                       "--initial-cluster", self.shop.initial_cluster()]
        self.assertEqual(self.ask(first.launch(), lambda client: client.value(b"k")), b"v")

    def test_a_stranger_at_its_address_goes_on(self):
        first, *_ = self.grown()
        wipe(first)
        first.args += ["--initial-cluster-token=another"]
        self.await_ready(first.launch())
        first.wait_for_log("request cluster ID mismatch")
        self.ask(first, lambda client: client.put(b"own", b"v"))
        self.assertNotIn("other_cluster", names(self.report_where(lambda _: True, first)))

    def test_a_stranger_with_its_name_and_token_but_another_peer_url_goes_on(self):
        first, *_ = self.grown()
        wipe(first)
        url = f"http://localhost:{first.peer_port}"
        first.args += ["--initial-advertise-peer-urls", url, "--initial-cluster", f"m0={url}"]
        first.launch().wait_for_log(APART)
        self.ask(first, lambda client: client.put(b"own", b"v"))

    def test_a_new_installation_may_shrink_beside_a_forgotten_machine(self):
        first, second, forgotten = self.grown()
        wipe(first)
        kill(forgotten)
        self.shop.forget(second)
        self.shop.members.remove(forgotten)
        self.addCleanup(forgotten.stop)
        self.await_ready(first.launch())
        added = self.add_voter(first)
        forgotten.launch()
        first.wait_for_log(APART)
        request = api.message("MemberRemoveRequest")(ID=self.listed(first)[added.peer_url][0])
        self.ask(first, lambda client: client.MemberRemove(request, timeout=5))
        first.kill()
        first.launch().wait_for_log(APART)
        self.ask(first, lambda client: client.put(b"own", b"v"))


class EmptiedListedMemberTest(AutoCase):
    def test_it_does_not_fail_over(self):
        first, *_ = members = self.found(self.planned(3, state="new"))
        kill(*members)
        wipe(first)
        first.launch().wait_for_log("starting etcd server")
        first.kill()
        self.assertIn("it is empty", utl("failover", "--", *first.command()[1:]).stderr)


class RebuiltClusterTest(AutoCase):
    def test_an_old_machine_with_the_name_of_a_new_one_stops_nobody(self):
        first, second, old = self.found(self.planned(3, state="new"))
        wipe(first, second)
        self.shop.members.remove(old)
        self.addCleanup(old.stop)
        third = self.shop.joiner()
        third.name = old.name
        for m in first, second, third:
            m.args += ["--name", m.name, "--initial-cluster-state=new",
                       "--initial-cluster", self.shop.initial_cluster()]
        launch(first, second, third)
        first.wait_for_log(APART)
        self.ask(first, lambda client: client.put(b"new", b"v"))


class SwappedAddressesTest(AutoCase):
    def test_no_member_is_told_to_give_up_its_own_files(self):
        a, b, _ = members = self.found(self.planned(3))
        for m in members:
            m.terminate()
        a.peer_port, b.peer_port = b.peer_port, a.peer_port
        a.peer_url, b.peer_url = b.peer_url, a.peer_url
        for m in members:
            m.args += ["--initial-cluster", self.shop.initial_cluster(),
                       "--initial-advertise-peer-urls", m.peer_url]
        launch(*members)
        for m in a, b:
            m.wait_for_log("restarting local member")
            self.assertNotIn("holds the files of", m.log_text())


class RestoredAloneTest(AutoCase):
    def restored(self):
        """Three stopped members, of which the first was restored as a cluster of one."""
        first, *_ = members = self.found(self.planned(3))
        snapshot = first.scratch + "/snapshot.db"
        self.assertEqual(etcdctl.Etcdctl(first.endpoint).run("snapshot", "save", snapshot).code, 0)
        kill(*members)
        wipe(first)
        done = utl("snapshot", "restore", snapshot, "--data-dir", first.data_dir, "--name",
                   first.name, "--initial-cluster", f"{first.name}={first.peer_url}",
                   "--initial-advertise-peer-urls", first.peer_url)
        self.assertEqual(done.returncode, 0, done.stderr)
        return members

    def test_it_goes_on_beside_stale_members_and_both_sides_say_so(self):
        first, *stale = self.restored()
        self.ask(first.launch(), lambda client: client.put(b"new", b"v"))
        launch(*stale)
        for m in first, stale[0]:
            m.wait_for_log(APART)
            self.report_where(lambda said: {"other_cluster", "two_clusters"} & {*names(said)}, m)
        first.kill()
        self.assertEqual(self.ask(first.launch(), lambda client: client.value(b"new")), b"v")

    def test_a_member_that_the_restore_has_missed_does_not_fail_over_beside_it(self):
        first, missed, _ = self.restored()
        self.ask(first.launch(), lambda client: client.put(b"new", b"v"))
        flags = "--", *missed.command()[1:]
        self.assertIn("that a restore has made", utl("failover", *flags).stderr)
        self.assertEqual(utl("failover", "--ignore-archive", *flags).returncode, 0)

    def test_nor_does_one_that_an_earlier_restore_has_bumped_higher(self):
        first, missed, third = members = self.restored()
        wipe(missed, third)
        for m in missed, third:
            done = utl("snapshot", "restore", first.scratch + "/snapshot.db", "--data-dir",
                       m.data_dir, "--name", m.name, "--initial-advertise-peer-urls", m.peer_url,
                       "--initial-cluster", ",".join(f"{n.name}={n.peer_url}" for n in members),
                       "--bump-revision", "1000", "--mark-compacted")
            self.assertEqual(done.returncode, 0, done.stderr)
        launch(missed, third)
        self.ask(missed, lambda client: client.put(b"earlier", b"v"))
        kill(missed, third)
        self.ask(first.launch(), lambda client: client.put(b"new", b"v"))
        refused = utl("failover", "--", *missed.command()[1:])
        self.assertIn("that a restore has made", refused.stderr)

    def test_its_first_start_waits_while_the_former_cluster_runs(self):
        first, *former = self.restored()
        launch(*former)
        self.ask(former[0], lambda client: client.put(b"later", b"v"))
        self.assert_waits(first.launch(), "was restored at an unknown time and has revision 2,")
        kill(first, *former)
        self.assertEqual(self.ask(first.launch(), lambda client: client.value(b"k")), b"v")


def load_tests(loader, *_):
    return side_by_side(loader, EmptiedFirstMemberTest, EmptiedListedMemberTest,
                        RebuiltClusterTest, SwappedAddressesTest, RestoredAloneTest)


if __name__ == "__main__":
    unittest.main()
