#!/usr/bin/env python3
"""Something is left over, wrong or late at a start. No member serves an empty or stale store."""

import json
import os
import shutil
import signal
import unittest

import grpc

import api
from archived import await_archived, restorable_by
from auto_case import (AUTO, TOKEN, AutoCase, give_secret, kill, launch, page, side_by_side,
                       url_of, wipe)
from directories import digest
from doctor_case import utl
from http_pages import metric

BUMP = 1_000_000
FORCE = ["--force-new-cluster", f"--force-new-cluster-bump-amount={BUMP}"]
LEFTOVER = "holds a cluster of one"
OTHER_URL = "http://127.0.0.1:1"
NEWER = "the archive holds newer writes"


class AccidentCase(AutoCase):
    def revision(self, m):
        return self.ask(m, lambda client: client.get(b"k")).header.revision

    def with_archive(self, members):
        folder = f"{members[0].scratch}/archive"
        for m in members:
            m.args += ["--backup-url", f"file://{folder}"]
        return folder


class LeftoverTest(AccidentCase):
    def test_a_machine_that_ran_alone_is_reported_and_waits_at_its_next_start(self):
        *others, m = members = self.found(self.planned(3))
        kill(*others)
        wipe(m)
        m.args += ["--initial-cluster-state=new", f"--initial-cluster={m.name}={m.peer_url}"]
        self.ask(m.start(), lambda client: client.put(b"own", b"write"))
        m.terminate()
        del m.args[-2:]
        self.await_ready(m.launch())
        launch(*others)
        self.await_condition(m, "other_cluster")
        m.kill()
        files = digest(m.wal_dir())
        self.assert_waits(m.launch(), LEFTOVER)
        self.report_where(lambda report: LEFTOVER in str(report), others[0])
        self.assertEqual(digest(m.wal_dir()), files)
        os.rename(m.data_dir, m.data_dir + ".leftover")
        self.assert_whole(members)

    def run_alone(self, m, url, writes):
        usual = m.args
        m.args = [*usual, "--initial-cluster-state=new", f"--initial-cluster={m.name}={url}",
                  f"--initial-advertise-peer-urls={url}"]
        self.await_ready(m.launch())
        self.ask(m, lambda client: client.put(b"own", b"write") if writes else client.alarm())
        m.terminate()
        m.args = usual

    def test_a_first_start_without_writes_is_harmless(self):
        members = self.planned(3)
        for m, url in zip(members, (members[0].peer_url, OTHER_URL, OTHER_URL)):
            self.run_alone(m, url, writes=False)
        self.assert_whole(self.found(members))
        self.assertTrue(os.listdir(f"{m.data_dir}/member/member.unused.1/wal"))
        self.assertEqual(os.listdir(m.data_dir), ["member"], "etcdutl can restore without it")
        self.is_silent(members)

    def test_no_empty_cluster_forms_after_old_files_have_stopped_a_restore_script(self):
        *others, m = members = self.found(self.planned(3))
        kill(m)
        self.assertEqual(utl("set-aside", "--data-dir", m.data_dir).returncode, 0)
        shutil.rmtree(m.data_dir + "/member")
        self.assert_whole([*others, m.launch()])  # it may still join
        self.is_silent(members)
        kill(*members)
        for one in members:
            shutil.rmtree(one.data_dir + "/member")
        for _ in range(2):  # a restart does not forget it
            launch(*members)
            self.assert_waits(m, "member.replaced.1")
            kill(*members)
        shutil.rmtree(m.data_dir + "/member.replaced.1")
        self.found(members)

    def test_machines_that_each_have_data_wait(self):
        first, second, moved = members = self.planned(3)
        for m, url in zip(members, (first.peer_url, second.peer_url, OTHER_URL)):
            self.run_alone(m, url, writes=True)
        self.assert_waits(moved.launch(), LEFTOVER)
        wipe(moved)
        self.await_ready(first.launch())
        first.signal(signal.SIGSTOP)
        self.assert_waits(second.launch(), "does not say whether it holds another")
        first.signal(signal.SIGCONT)
        self.assert_waits(second, f"{first.name} holds another one")

    def test_a_newcomer_that_runs_alone_with_writes_holds_up_only_a_start_of_the_only_voter(self):
        m, newcomer, _ = self.planned(3)
        self.run_alone(m, m.peer_url, writes=True)
        newcomer.args += ["--initial-cluster-state=new",
                          f"--initial-cluster={newcomer.name}={newcomer.peer_url}"]
        self.await_ready(newcomer.launch())
        self.await_condition(m.start(), "other_cluster")
        self.ask(newcomer, lambda client: client.put(b"own", b"write"))
        self.await_condition(m, "other_cluster")
        self.ask(m, lambda client: client.put(b"later", b"write"))
        m.kill()
        self.assert_waits(m.launch(), LEFTOVER)
        kill(m, newcomer)
        self.await_ready(m.launch())

    def test_a_member_under_a_new_host_name_points_to_its_flag(self):
        m = self.found(self.planned(3))[1]
        m.terminate()
        m.args += ["--name", m.name + ".example.com"]
        m.launch().wait()
        self.assertIn(f"Set --name (ETCD_NAME) to {m.name}", m.log_text())
        self.assertNotIn("set-aside", m.log_text())

    def test_a_failed_join_founds_no_cluster_without_its_flags(self):
        _, m = self.planned(2, state="existing")
        wipe(m)
        self.assertEqual(m.run_to_end(), 1)
        self.assertFalse(os.path.exists(m.data_dir))
        os.makedirs(m.data_dir + "/lost+found")
        self.assertEqual(m.run_to_end(), 1)
        m.args += ["--initial-cluster-state=new", f"--initial-cluster={m.name}={m.peer_url}"]
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("has not reached its cluster", m.log_text())
        self.assertEqual(utl("set-aside", "--data-dir", m.data_dir).returncode, 0)
        self.await_ready(m.launch())
        self.assertIn("stop the member first", utl("set-aside", "--data-dir", m.data_dir).stderr)

    def test_set_aside_does_not_part_the_database_from_its_wal(self):
        m, = self.planned(1)
        wal = f"--wal-dir={m.scratch}/wal"
        m.args.append(wal)
        m.start()
        self.eventually("owner", lambda: os.path.exists(f"{m.data_dir}/member/snap/etcdd.owner"))
        m.terminate()
        self.assertIn("as --wal-dir", utl("set-aside", "--data-dir", m.data_dir).stderr)
        self.assertIn("no member", utl("set-aside", "--data-dir", m.data_dir + "x", wal).stderr)
        self.assertEqual(utl("set-aside", "--data-dir", m.data_dir, wal).returncode, 0)
        self.assertTrue(os.listdir(f"{m.data_dir}/member.replaced.1/wal"))

    def test_data_in_a_subdirectory_rules_out_founding(self):
        first, m = members = self.planned(2)
        other = self.member(data_dir=os.path.join(m.data_dir, "default.etcd"))
        other.start().terminate()
        launch(*members)
        self.assert_waits(first, f"holds other data in {other.data_dir}")
        os.rename(other.data_dir, m.data_dir + ".other")
        self.await_ready(m)
        m.kill()
        os.rename(m.data_dir + ".other", other.data_dir)
        self.await_condition(m.start(), "other_data")
        os.rename(other.data_dir, m.data_dir + ".other")
        self.is_silent(m)

    def test_a_restore_waits_for_its_archive(self):
        m, = members = self.planned(1)
        folder = self.with_archive(members)
        self.found(members)
        await_archived(restorable_by(*members), self.revision(members[0]))
        wipe(m)
        os.rename(folder, folder + ".away")
        m.args.append("--backup-restore-if-empty")
        self.assert_waits(m.launch(), "does not exist")
        self.assertFalse(os.path.exists(folder))
        os.rename(folder + ".away", folder)
        self.assert_whole(members)

    def test_a_lost_volume_does_not_bring_back_the_cluster_beneath_it(self):
        members = self.found(self.planned(2))
        kill(*members)
        for m in members:
            os.rename(m.data_dir, m.data_dir + ".beneath")
        kill(*self.found(members))
        launch(*members)
        self.await_ready(m)
        os.rename(m.data_dir, m.data_dir + ".volume")
        os.rename(m.data_dir + ".beneath", m.data_dir)
        self.assertEqual(m.wait(), 78)

    def test_volumes_come_late(self):
        _, *late = members = self.found(self.planned(3))
        ids = self.assert_whole(members)

        def unmount(*some):
            kill(*some)
            for m in some:
                os.rename(m.data_dir, m.data_dir + ".volume")
                m.launch()

        def mount(m, beneath):
            os.rename(m.data_dir, m.data_dir + beneath)
            os.rename(m.data_dir + ".volume", m.data_dir)

        def replaced_at(m):
            return metric(page(url_of(m) + "/metrics")[1],
                          "etcdd_member_replaced_timestamp_seconds")

        unmount(*late)
        for m in late:
            self.assert_waits(m, "this member is empty")
        for m in late:
            mount(m, ".empty")
        self.assertEqual(self.assert_whole(members), ids)
        self.assertEqual(replaced_at(m), 0)

        unmount(m)
        self.assert_whole(members)
        self.assertIn("replaced itself", self.is_silent(members)["member_notes"][0])
        self.assertGreater(replaced_at(m), 0)
        mount(m, ".replaced")
        self.eventually("a second replacement", lambda: "its old data is set aside" in m.log_text())
        self.assert_whole(members)


class ForcingTest(AccidentCase):
    def test_a_stale_survivor_bumps_once_and_the_leftover_flags_do_nothing(self):
        *lost, m = members = self.planned(3)
        self.with_archive(members)
        self.assert_whole(self.found(members))
        had = self.revision(m)
        m.terminate()
        self.ask(lost[0], lambda client: client.put(b"lost", b"write"))
        await_archived(restorable_by(*lost), self.revision(lost[0]))
        wipe(*lost)
        m.args += FORCE
        launch(*members)
        ids = self.assert_whole(members)
        self.assertIn(NEWER, m.log_text())
        for one in members:
            self.assertEqual(self.revision(one), had + BUMP)
            self.assert_code(grpc.StatusCode.OUT_OF_RANGE, "compacted", self.client(one).get, b"k",
                             revision=had + 1)
        self.await_condition(m, "force_flag_set")
        m.kill()
        m.launch()
        self.assertEqual(self.assert_whole(members), ids)
        self.assertEqual(self.revision(m), had + BUMP)

    def test_an_archive_that_was_away_gets_the_bump(self):
        m, = members = self.planned(1, state="new")
        folder = self.with_archive(members)
        self.found(members)
        await_archived(restorable_by(*members), self.revision(members[0]))
        m.kill()
        usual = m.args
        m.args = [*usual, *FORCE, "--backup-url="]
        self.await_ready(m.launch())
        m.kill()
        m.args = usual
        self.ask(m.start(), lambda client: client.put(b"later", b"write"))
        self.assertGreater(self.revision(m), BUMP)
        path = f"{m.scratch}/restored.db"

        def restores_the_same():
            if utl("backup", "restore", f"file://{folder}", "--to-file", path,
                   "--keep-revision").returncode:
                return False
            said = json.loads(utl("hashkv", path, "-w", "json").stdout)
            os.remove(path)
            return said["hashRevision"] == self.revision(m)
        self.eventually("a restore with the bumped revision", restores_the_same)

        # A database that was rebuilt from the WAL would lack the bump.
        m.kill()
        shutil.rmtree(m.backend_dir())
        self.assertEqual(m.run_to_end(), 1)


class MembersTest(AccidentCase):
    def resize(self, through, members, *flags):
        return utl("resize", "--endpoints", ",".join(m.endpoint for m in through),
                   "--members", self.shop.initial_cluster(members), *flags)

    def test_a_plain_member_does_not_join_a_cluster_with_peer_tls(self):
        first, = self.planned(1, "--peer-auto-tls", scheme="https")
        m = self.member(*AUTO, "--peer-auto-tls")
        url = f"http://127.0.0.1:{m.peer_port}"
        m.args += ["--name=plain", f"--initial-advertise-peer-urls={url}",
                   f"--initial-cluster={self.shop.initial_cluster()},plain={url}",
                   "--initial-cluster-token", TOKEN]
        give_secret(first, m)
        self.found([first])
        self.assert_waits(m.launch(), "a peer URL without it")
        self.assert_whole([first])

    def test_a_join_needs_no_advertised_peer_url(self):
        first, = self.found(self.planned(1, state="new"))
        m, = self.newcomers(1, "--initial-cluster-state=existing",
                            "--initial-advertise-peer-urls=" + OTHER_URL)
        self.client(first).MemberAdd(api.message("MemberAddRequest")(peerURLs=[m.peer_url]))
        self.assert_whole([first, m.launch()])

    def test_resize_finds_a_voter_through_a_learner(self):
        voter, = self.found(self.planned(1))
        learner, _ = self.newcomers(2)  # it stays one while the third member is away
        learner.start()
        done = self.resize([learner], [voter, learner], "--timeout=30s")
        self.assertEqual(done.returncode, 0, done)

    def test_resize_moves_a_cluster_through_a_member_that_leaves(self):
        kept, *leaving = old = self.found(self.planned(3))
        new = self.newcomers(2)
        self.eventually("a learner", lambda: "added" in self.resize(
            leaving[:1], [kept, *new], "--timeout=1s").stdout)
        self.assertEqual({url for url, (_, learner) in self.listed(kept).items() if not learner},
                         {m.peer_url for m in old})
        # The learner that waits does not delay a replacement.
        wipe(kept)
        self.await_ready(kept.launch())
        launch(*new)
        done = self.resize(leaving[:1], [kept, *new])
        self.assertEqual(done.returncode, 0, done)
        self.assert_whole([kept, *new])


def load_tests(loader, *_):
    return side_by_side(loader, MembersTest, LeftoverTest, ForcingTest)


if __name__ == "__main__":
    unittest.main()
