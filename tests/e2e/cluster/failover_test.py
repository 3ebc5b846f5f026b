#!/usr/bin/env python3
"""`etcddutl failover` and --force-new-cluster: refusals, rivals, and a crash at each write.

`--slow` tries every kind of fault at every place of the disk, and not a sample.
"""

import glob
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import time
import unittest

import grpc

import api
import faulty_disk
import released
import seeds
from archived import await_archived, restorable_by
from auto_case import AutoCase, file_of, kill, launch, page, side_by_side, wipe
from backup_case import utl_binary
from directories import IS_ROOT, digest
from doctor_case import utl

SLOW = "--slow" in sys.argv
BUMP = 1_000_000_000
_DECISIVE = ("sync", "rename")
GIVEN_UP = "has given up its failover"
RESTART = "restart all clients"


class FailoverCase(AutoCase):
    def site(self, standbys, has_archive=False):
        """One voter and its standbys, not started."""
        members = self.planned(1 + standbys)
        for m in members[1:]:
            m.args.append("--standby")
        for m in members if has_archive else ():
            m.args += ["--backup-url", f"file://{members[0].scratch}/archive"]
        return members

    def revision(self, m):
        return self.ask(m, lambda client: client.status()).header.revision

    def write(self, voter, *standbys):
        """Returns the revision, once the standbys have it."""
        revision = self.ask(voter, lambda client: client.put(b"k", b"v")).header.revision
        self.eventually("the write", lambda: all(self.revision(m) == revision for m in standbys))
        return revision

    def fail_over(self, m, *flags, code=0):
        done = utl("failover", *flags, "--", *m.command()[1:])
        self.assertEqual(done.returncode, code, done)
        return done.stdout + done.stderr

    def diagnosis(self, m):
        return utl("doctor", "--endpoints", m.endpoint).stdout

    def assert_refused(self, m, reason):
        files = digest(m.data_dir)
        self.assertIn(reason, self.fail_over(m, code=1))
        self.assertEqual(digest(m.data_dir), files)

    def assert_serves_alone(self, m, revision):
        self.assert_whole([m])
        self.assertEqual(self.revision(m), revision)

    def assert_gives_up_beside_paused(self, m, peer):
        """Starts a member after its failover. The peer misses its first question."""
        m.args.append("--election-timeout=2000")
        peer.signal(signal.SIGSTOP)
        self.await_page(m.launch(), m.peer_url + "/members", 503, "it looks for a quorum")
        time.sleep(3)
        peer.signal(signal.SIGCONT)
        self.assert_waits(m, GIVEN_UP)
        m.args.pop()


class CommandTest(FailoverCase):
    def test_it_asks_the_peers_and_the_archive(self):
        voter, stale, fresh = self.found(self.site(2, has_archive=True))
        had = self.write(voter, stale, fresh)
        self.assertIn("stop the member first", self.fail_over(stale, code=1))
        stale.kill()
        self.assert_refused(stale, "a quorum of its cluster runs")
        await_archived(restorable_by(voter), self.write(voter, fresh))
        wipe(voter)
        self.assertIn("holds no member", self.fail_over(voter, code=1))
        voter.launch()

        files = digest(stale.data_dir)
        self.assertIn(f"most writes: {fresh.name}", self.fail_over(stale, "--dry-run"))
        self.assertEqual(digest(stale.data_dir), files)
        kill(voter, fresh)
        said = self.fail_over(stale)
        self.assertIn("most writes: the archive", said)
        self.assertIn(f"last revision: {had}\n", said)
        self.assert_serves_alone(stale.launch(), had + BUMP)
        self.assertNotIn(RESTART, said + stale.log_text() + self.diagnosis(stale))
        self.assert_refused(fresh, "belongs to a newer cluster")

        await_archived(restorable_by(stale), had + BUMP)
        stale.kill()
        self.assertIn("has failed over already", self.fail_over(stale))
        self.assert_refused(fresh, "the archive shows a newer cluster")
        self.assertIn("would become", self.fail_over(fresh, "--ignore-archive", "--dry-run"))
        self.fail_over(fresh, "--ignore-archive")
        self.assert_serves_alone(fresh.launch(), had + 1 + 2 * BUMP)

    def test_an_old_voter_that_replays_its_wal_takes_no_write_once_it_is_refused(self):
        voter, standby = self.found(self.site(1))
        client = self.client(voter)
        for _ in range(10):
            for put in [client.Put.future(api.PutRequest(key=b"k", value=bytes(2000)))
                        for _ in range(300)]:
                put.result()
        self.write(voter, standby)
        kill(voter, standby)
        self.fail_over(standby)
        saved = shutil.copytree(voter.data_dir, f"{voter.scratch}/saved")
        for _ in range(4):  # the refusal must come during the replay
            self.write(standby.launch())
            voter.launch()
            self.until("the refusal", lambda: "rejected" in standby.log_text())
            while "server error" not in voter.log_text():
                with api.Client(voter.endpoint, timeout_seconds=0.3) as late:
                    self.assertRaises(grpc.RpcError, late.put, b"lost", b"v")
            kill(voter, standby)
            shutil.rmtree(voter.data_dir)
            shutil.copytree(saved, voter.data_dir)

    def test_an_error_says_that_the_failover_has_begun(self):
        voter, standby = members = self.found(self.site(1))
        had = self.write(*members)
        kill(voter, standby)
        obstacle = pathlib.Path(standby.data_dir, "member/snap/etcdd.bootstrap.tmp")
        obstacle.mkdir()
        self.assertIn("The failover has begun", self.fail_over(standby, code=1))
        obstacle.rmdir()
        self.fail_over(standby)
        self.assert_serves_alone(standby.launch(), had + BUMP)

    @unittest.skipUnless(IS_ROOT, "gives the archive to another user")
    def test_root_reads_an_archive_that_refuses_it_as_with_root_squash(self):
        voter, stale = self.found(self.site(1, has_archive=True))
        self.write(voter, stale)
        stale.kill()
        await_archived(restorable_by(voter), self.write(voter))
        voter.kill()
        archive = f"{voter.scratch}/archive"
        subprocess.run(["chown", "-R", "65534:65534", archive], check=True)
        os.chmod(os.path.dirname(archive), 0o755)
        squashed = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", utl_binary()]
        said = subprocess.check_output(
            [*squashed, "failover", "--dry-run", "--", *stale.command()[1:]], text=True)
        self.assertIn("most writes: the archive", said)
        closed = pathlib.Path(voter.scratch, "closed")
        closed.mkdir(mode=0o700)
        os.chown(closed, 65534, 65534)
        os.rename(archive, closed / "archive")
        subprocess.run([*squashed, "backup", "verify", f"file://{closed}/archive"],
                       check=True, stdout=subprocess.DEVNULL)

    def test_a_removed_member_stays_out_until_the_operator_takes_the_failover_back(self):
        voter, standby = members = self.found(self.site(1))
        had = self.write(*members)
        kill(*members)
        self.assertIn(RESTART, self.fail_over(standby))  # the voter may have failed over before
        self.assert_serves_alone(standby.launch(), had + BUMP)
        self.assertIn(RESTART, standby.log_text())
        self.assertIn(RESTART, self.diagnosis(standby))
        self.assert_waits(voter.launch(), "etcddutl set-aside")
        kill(*members)
        self.assert_waits(voter.launch(), "When the majority is lost")
        voter.kill()
        self.assert_refused(voter, "has removed it from its cluster")
        self.assertEqual(utl("check", voter.data_dir).returncode, 0)
        self.fail_over(voter, "--ignore-archive")
        self.assertGreater(self.write(voter.launch()), had + BUMP + BUMP // 2)

    def test_emptied_voters_whose_lists_lack_the_survivor_found_no_cluster(self):
        *first, survivor = members = self.planned(3)
        for m in first:
            m.args.append("--initial-cluster=" + ",".join(f"{a.name}={a.peer_url}" for a in first))
        self.found(first)
        self.assert_whole([*first, survivor.launch()])
        had = self.write(*members)
        kill(*members)
        self.fail_over(survivor)
        self.assert_serves_alone(survivor.launch(), had + BUMP)
        self.assert_waits(first[0].launch(), "etcddutl set-aside")
        kill(survivor, first[0])
        self.assert_waits(first[0].launch(), f"its list lacks {survivor.peer_url}")
        survivor.launch()
        for m in first:
            wipe(m)
        launch(*first)
        for m in first:
            self.assert_waits(m, "dials this one")

    def test_a_second_failover_goes_above_the_first_that_is_set_aside(self):
        voter, standby = members = self.found(self.site(1))
        for _ in range(2):
            self.write(*members)
            kill(*members)
            self.fail_over(standby)
            seen = self.write(standby.launch())
            standby.kill()
            self.assertEqual(utl("set-aside", "--data-dir", standby.data_dir).returncode, 0)
            for m in voter.launch(), standby.launch():
                self.await_ready(m)
        self.assertGreater(seen, 2 * BUMP)

    def test_of_two_stopped_members_that_have_failed_over_one_serves(self):
        voter, first, second = members = self.found(self.site(2))
        had = self.write(*members)
        kill(*members)
        for m in first, second:
            self.fail_over(m)
        self.assert_serves_alone(first.launch(), had + BUMP)
        self.assert_gives_up_beside_paused(second, first)
        kill(first, second)
        self.assert_waits(second.launch(), GIVEN_UP)
        second.kill()
        self.fail_over(second)
        self.assert_serves_alone(second.launch(), had + BUMP)

    def test_a_member_that_gives_up_for_newer_writes_leads_to_their_holder(self):
        voter, behind, newer = members = self.found(self.site(2))
        self.write(*members)
        behind.kill()
        had = self.write(voter, newer)
        kill(voter, newer)
        self.fail_over(behind)
        self.await_page(newer.launch(), newer.peer_url + "/members", 200, voter.name)
        self.assert_waits(behind.launch(), "check that another cluster serves")
        behind.kill()
        self.assertIn(f"most writes: {newer.name}", self.fail_over(behind, "--dry-run"))
        newer.kill()
        self.fail_over(newer)
        self.assert_serves_alone(newer.launch(), had + BUMP)

    def test_a_member_that_is_paused_in_its_last_question_asks_again(self):
        voter, paused, other = members = self.found(self.site(2))
        had = self.write(*members)
        kill(*members)
        for m in paused, other:
            self.fail_over(m)
        paused.args.append("--election-timeout=2000")
        with socket.create_server((voter.host, voter.peer_port)) as listener:
            listener.settimeout(60)
            paused.launch()
            questions = 0
            while questions < 5:
                with listener.accept()[0] as connection:
                    questions += connection.recv(4096).startswith(b"GET /members ")
                    if questions == 5:
                        paused.signal(signal.SIGSTOP)
        self.assert_serves_alone(other.launch(), had + BUMP)
        paused.signal(signal.SIGCONT)
        self.assert_waits(paused, GIVEN_UP)

    def test_a_standby_that_was_killed_before_it_recorded_its_start_fails_over(self):
        _, standby = members = self.found(self.site(1))
        had = self.write(*members)
        kill(*members)
        pathlib.Path(standby.data_dir, "member/snap/etcdd.owner").unlink(missing_ok=True)
        self.fail_over(standby)
        self.assert_serves_alone(standby.launch(), had + BUMP)

    def test_a_quorum_that_returns_before_the_first_start_stays(self):
        voter, standby = members = self.found(self.site(1))
        self.write(*members)
        kill(*members)
        self.fail_over(standby)
        revision = self.write(voter.start())
        self.assert_gives_up_beside_paused(standby, voter)
        self.assertEqual(self.write(voter), revision + 1)

    def test_a_survivor_without_auto_fails_over_from_its_file_and_can_roll_back(self):
        _, m = members = self.found(self.planned(2, state="new"))
        had = self.write(*members)
        kill(*members)
        settings = file_of(m, "settings", f"ETCD_NAME={m.name}\nETCD_DATA_DIR={m.data_dir}\n"
                                          f"ETCD_LISTEN_PEER_URLS={m.peer_url}\n")
        done = utl("failover", "--env-file", settings, "--bump-revision=1000")
        self.assertEqual(done.returncode, 0, done)
        for m.program in released.program(), m.program:
            self.assert_serves_alone(m.launch(), had + 1000)
            m.kill()

    def test_without_auto_a_failed_over_member_does_not_restart_beside_a_second_one(self):
        first, second = members = self.found(self.planned(2, state="new"))
        self.write(*members)
        for m in members:
            kill(*members)
            self.fail_over(m)
            self.await_ready(m.launch())
            m.terminate()
        self.await_ready(second.launch())
        first.args.append("--election-timeout=5000")  # a stalled peer would count as lost
        self.assert_waits(first.launch(), "has gone on from the same past")

    def test_a_damaged_database_can_be_repaired_after_the_refusal(self):
        voter, m = members = self.found(self.site(1))
        self.ask(voter, lambda client: client.put(b"large", os.urandom(500_000)))
        had = self.write(*members)
        m.terminate()
        wipe(voter)
        voter.launch()
        path = max(glob.glob(m.backend_dir() + "/*.sst") + glob.glob(m.backend_dir() + "/*.blob"),
                   key=os.path.getsize)
        with open(path, "r+b") as file:
            file.seek(250_000)
            file.write(b"damage")
        self.assertIn("files are damaged", self.fail_over(m, code=1))
        m.launch()
        self.eventually("the repair", lambda: self.revision(m) == had)
        m.kill()
        self.fail_over(m)
        voter.kill()  # it would join
        self.assert_serves_alone(m.launch(), had + BUMP)


class FlagTest(FailoverCase):
    def test_a_flag_is_left_over_on_a_forced_standby_without_mark_and_record(self):
        """etcdd 1.1.0 has left such directories."""
        voter, m = members = self.found(self.site(1))
        self.write(*members)
        m.kill()
        wipe(voter)
        m.args.append("--force-new-cluster")
        launch(m, voter)
        ids = self.assert_whole(members)
        self.eventually("the owner file",
                        lambda: os.path.exists(f"{m.data_dir}/member/snap/etcdd.owner"))
        kill(*members)
        for name in "etcdd.no-force", "etcdd.failover":
            os.remove(f"{m.data_dir}/member/snap/{name}")
        m.launch().wait_for_log("ignored --force-new-cluster; remove the flag")
        launch(voter)
        self.assertEqual(self.assert_whole(members), ids)

    def test_a_leftover_flag_does_not_count_after_a_restore(self):
        m, = members = self.site(0, has_archive=True)
        m.args.append("--force-new-cluster")
        had = self.write(*self.found(members))
        await_archived(restorable_by(m), had)
        restore = ("backup", "restore", f"file://{m.scratch}/archive", "--set-aside-old-data",
                   "--name", m.name, "--data-dir", m.data_dir, "--initial-advertise-peer-urls",
                   m.peer_url, "--initial-cluster", f"{m.name}={m.peer_url}")
        m.kill()
        done = utl(*restore)
        self.assertEqual(done.returncode, 0, done)
        self.await_ready(m.launch())
        self.assertIn("the flag is left over", m.log_text())

    def test_a_voters_flag_counts_at_one_start(self):
        other, m = members = self.found(self.planned(2))
        ids = self.assert_whole(members)
        m.kill()
        m.args.append("--force-new-cluster")
        self.await_ready(m.launch())
        kill(*members)
        ignored = m.launch().wait_for_log("ignored --force-new-cluster; remove the flag")
        self.assertIn("left over", ignored["error"])
        launch(other)
        self.assertEqual(self.assert_whole(members), ids)

    def test_after_a_crash_the_directory_has_forcing_and_bump_or_neither(self):
        _, m = members = self.planned(2, state="new")
        disk = faulty_disk.FaultyDisk(m)
        had = self.write(*self.found(members))
        kill(*members)
        saved = shutil.copytree(m.data_dir, f"{m.scratch}/saved")
        usual = m.args
        m.args = forced = [*usual, "--force-new-cluster", f"--force-new-cluster-bump-amount={BUMP}"]
        disk.launch(None)
        m.wait_for_log(m.ready)
        m.kill()
        faults = [faulty_disk.Fault(kind, site, call)
                  for site, calls in sorted(disk.sites().items()) if site.startswith(_DECISIVE)
                  for call in range(1, calls + 1) for kind in faulty_disk.CRASHES]
        at_record = [one for one in faults if one.kind == faulty_disk.POWER
                     and one.site.startswith("rename") and "failover" in one.site]

        def has_applied_both():
            status = self.ask(m, lambda client: client.status())
            return (status.raftAppliedIndex == status.raftIndex
                    and len(json.loads(page(m.peer_url + "/members")[1])) == 2)

        outcomes = set()
        sample = random.Random(seeds.choose()).sample(faults, 4)
        for fault in faults if SLOW else at_record + sample:
            disk.restore_power()
            shutil.rmtree(m.data_dir)
            shutil.copytree(saved, m.data_dir)
            m.args = forced
            disk.launch(fault)
            self.eventually("the crash", lambda: not m.alive() or m.ready in m.log_text())
            kill(m)
            disk.restore_power()
            m.args = usual
            m.launch().wait_for_log("serving peer traffic")
            is_bumped = self.revision(m) > had
            outcomes.add(is_bumped)
            if is_bumped:
                self.assert_serves_alone(m, had + BUMP)
            else:
                self.eventually(f"both members after {fault}", has_applied_both)
                self.assertFalse(os.path.exists(f"{m.data_dir}/member/snap/etcdd.failover"), fault)
            m.kill()
        self.assertEqual(outcomes, {False, True})


def load_tests(loader, *_):
    return side_by_side(loader, CommandTest, FlagTest)


if __name__ == "__main__":
    unittest.main(argv=[word for word in sys.argv if word != "--slow"])
