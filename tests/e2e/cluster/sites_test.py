#!/usr/bin/env python3
"""Leader priorities, standbys and failover; some with round trips of 40 ms between the sites.

`--slow` runs one test at a time with the default timeouts, and also asserts and prints times.
"""

import json
import os
import signal
import statistics
import sys
import time
import unittest

import api
import mixed_case
import netns
from auto_case import AutoCase, kill, launch, page, side_by_side, url_of, wipe
from checked_writer import CheckedWriter
from doctor_case import names, utl
from http_pages import metric
from revision_watcher import RevisionWatcher

SLOW = "--slow" in sys.argv
TIMEOUTS = ("--heartbeat-interval=100", "--election-timeout=1000") if SLOW else ()
BUMP = 1_000_000_000
LAG = "etcdd_standby_lag_seconds"
_REASON = netns.usable()


def gauge(m, name):
    status, text = page(url_of(m) + "/metrics")
    return metric(text, name) if status == 200 else 0


class SitesCase(AutoCase):
    def lists(self, members, listed):
        for m in members:
            m.args += ["--initial-cluster", self.shop.initial_cluster(listed)]

    def await_leader(self, *among):
        def leader():
            return next((m for m in among if gauge(m, "etcd_server_is_leader")), None)
        return self.until("the preferred leader", leader, seconds=200)

    def assert_roles(self, voters, *standbys):
        for m in (*voters, *standbys):
            self.await_ready(m)
        self.assertEqual({url: learner for url, (_, learner) in self.listed(voters[0]).items()},
                         {m.peer_url: m in standbys for m in (*voters, *standbys)})


class LocalTest(SitesCase):
    def test_a_priority_counts_beside_etcd(self):
        program = mixed_case.program("3.7.4")
        *others, ours = self.planned(3, "--logger=zap", state="new",
                                     places=[{"program": program}] * 2 + [{}])
        self.found(others)
        ours.args.append("--leader-priority=1")
        self.await_leader(ours.start())

    def test_a_standby_delays_no_growth_and_resize_does_not_promote_it(self):
        first, = self.found(self.planned(1))
        standby, = self.newcomers(1, "--standby")
        self.assert_roles([first], standby.launch())
        self.assertEqual(page(url_of(standby) + "/readyz/non_learner")[0], 503)
        *new, _ = self.newcomers(3)  # one listed member never starts
        launch(*new)
        self.assert_roles([first, *new], standby)
        wipe(standby)
        self.assert_roles([first, *new], standby.launch())
        done = utl("resize", "--endpoints", first.endpoint,
                   "--members", self.shop.initial_cluster([first, standby]))
        self.assertEqual(done.returncode, 0, done)
        self.assert_roles([first], standby)

    def test_empty_voters_found_nothing_beside_a_standby_that_they_do_not_list(self):
        voters = self.found(self.planned(2))
        standby, = self.newcomers(1, "--standby")
        self.assert_roles(voters, standby.launch())
        for _ in "before the failover", "after it":
            wipe(*voters)
            launch(*voters)
            self.assert_waits(voters[0], "dials this one")
            kill(standby, *voters)
            standby.args.append("--force-new-cluster")
            self.assert_whole([standby.launch()])
            self.assertEqual(gauge(standby, "etcd_debugging_mvcc_current_revision") // BUMP, 1)
        self.report_where(lambda report: "standby_votes" in names(report), standby)


@unittest.skipIf(_REASON, _REASON)
class DistantCase(SitesCase):
    def sites(self, *sizes, loss_percent=0):
        """The members of each site. The clients are in the first one."""
        self.net = netns.Network(sum(sizes))
        self.addCleanup(self.net.close)
        places = iter(range(sum(sizes)))
        sites = [[next(places) for _ in range(size)] for size in sizes]
        self.net.spread(sites, round_trip_ms=40, loss_percent=loss_percent)
        members = self.planned(sum(sizes), *TIMEOUTS, places=self.net.places)
        return [[members[place] for place in site] for site in sites]

    def cut_off(self, site):
        for here, one in enumerate(self.shop.members):
            for there, other in enumerate(self.shop.members):
                if (one in site) != (other in site):
                    self.net.cut(here, there)

    def start_load(self, members):
        """A writer and a watcher fail over among `self.serving`."""
        self.serving = members
        revision = self.ask(members[0], lambda client: client.get(b"k")).header.revision
        self.writer = self.enterContext(CheckedWriter([lambda: self.serving], 50))
        self.watcher = self.enterContext(
            RevisionWatcher(lambda: self.serving, self.writer.prefix, revision))
        self.progress()

    def last_revision(self):
        return self.writer.acknowledged()[-1].revision

    def progress(self):
        count = self.writer.count() + 10
        self.eventually("writes", lambda: self.writer.count() > count)
        revision = self.last_revision()
        self.eventually("their events", lambda: self.watcher.has_reached(revision))

    def stop_load(self):
        self.writer.stop()
        self.watcher.stop()
        self.watcher.check(self.writer.acknowledged())

    def assert_nothing_lost(self, members):
        self.progress()
        self.stop_load()
        for m in members:
            self.ask(m, self.writer.check)
            stored = {pair.mod_revision: (pair.key, pair.value)
                      for pair in self.ask(m, self.writer.stored).values()}
            self.assertEqual(self.watcher.events.items() - stored.items(), set())

    def assert_took(self, what, since, seconds_max):
        if SLOW:
            print(f"\n{what}: {time.monotonic() - since:.1f} s", flush=True)
            self.assertLess(time.monotonic() - since, seconds_max)


class DistantTest(DistantCase):
    def test_either_site_is_cut_off(self):
        first, second, _ = self.sites(2, 2, 1, loss_percent=1)
        for m in first + second:
            m.args.append(f"--leader-priority={2 if m in first else 1}")
        members = self.found(self.shop.members)
        self.start_load(members)
        self.await_leader(*first)
        for site in second, first:
            self.cut_off(site)
            self.progress()
            if SLOW:
                time.sleep(30)  # connections time out
            self.net.heal()
            healed = time.monotonic()
            for m in members:
                self.await_ready(m)
            self.await_leader(*first)
            self.assert_took("the preferred site leads after a return", healed, 60)
        self.assert_nothing_lost(members)

    def test_a_lost_link_between_two_followers_causes_no_election(self):
        members, = self.sites(3)
        for m in members:
            m.args.append("--election-timeout=10000")  # longer than any pause of a busy machine
        leader = self.await_leader(*self.found(members))
        term = self.ask(leader, lambda client: client.status()).raftTerm
        followers = [m for m in members if m is not leader]
        one, other = map(members.index, followers)
        self.net.cut(one, other)
        self.net.cut(other, one)
        self.start_load(followers)
        self.assert_nothing_lost(members)
        self.assertEqual(self.ask(leader, lambda client: client.status()).raftTerm, term)

    def test_failover_and_back(self):
        old, (standby, *new) = self.sites(3, 3)
        archive = f"file://{standby.scratch}/archive"
        for m in self.shop.members:
            m.args += ["--backup-url", archive]
        self.lists([*old, standby], [*old, standby])
        self.lists(new, [standby, *new])
        standby.args.append("--standby")
        self.found([*old, standby])
        self.start_load(old)

        standby.kill()
        standby.args.append("--force-new-cluster")
        self.assertIn("a quorum of its cluster runs", standby.start().log_text())
        standby.kill()
        standby.args.pop()
        standby.start().args.append("--force-new-cluster")
        promised = set(self.writer.acknowledged())
        self.assert_roles(old, standby)
        self.eventually("a small lag", lambda: 0 < gauge(standby, LAG) < 1)

        # Nobody fences the old site, so its clients see revisions that the standby lacks.
        self.cut_off(old)
        self.progress()
        self.eventually("a growing lag", lambda: gauge(standby, LAG) > 2)
        had = gauge(standby, "etcd_debugging_mvcc_current_revision")
        self.serving = [standby]
        commanded = time.monotonic()
        standby.terminate()
        standby.launch()
        self.eventually("a write", lambda: self.last_revision() > BUMP)
        self.assert_took("the first write after a failover", commanded, 10)
        self.eventually("a cancelled watch", lambda: self.watcher.compacted_at > BUMP)
        self.stop_load()
        last, = [line["last-revision"] for line in standby.log() if "last-revision" in line]
        self.assertGreaterEqual(last, had)
        first_writer = self.writer
        lost = [write for write in first_writer.acknowledged() if last < write.revision < BUMP]
        self.assertTrue(lost and promised.isdisjoint(lost))
        both = utl("doctor", "--endpoints", f"{old[0].endpoint},{standby.endpoint}")
        self.assertEqual((both.returncode, "two_clusters" in both.stdout), (2, True), both)

        self.start_load([standby])
        launch(*new)
        self.assert_roles([standby, *new])
        self.await_both_histories(archive, lost[-1].revision, self.last_revision())

        self.net.heal()
        for m in old:
            self.assert_waits(m, "waits to be added again")
        kill(*old)
        for m in old:
            os.rename(m.data_dir, m.data_dir + ".old")
        launch(*old)
        self.assert_roles([*old, standby, *new])
        self.serving = old
        done = utl("resize", "--endpoints", old[0].endpoint,
                   "--members", self.shop.initial_cluster([*old, standby]))
        self.assertEqual(done.returncode, 0, done)
        wipe(standby, *new)
        standby.args.pop()
        self.assert_roles(old, standby.launch())
        self.assert_nothing_lost(old)
        self.assertEqual(self.ask(old[0], first_writer.lost), lost)
        self.await_both_histories(archive, lost[-1].revision, self.last_revision())

    def await_both_histories(self, archive, old_revision, new_revision):
        """Each history has its timeline."""
        def has_both():
            listed = json.loads(utl("backup", "list", archive, "-w", "json").stdout or "{}")
            ends = [span["to"]["revision"] for one in listed.get("timelines", [])
                    for span in one["restorable"]]
            return any(old_revision <= end < BUMP for end in ends) and max(ends) >= new_revision
        self.eventually("both histories in the archive", has_both)


class LatencyTest(DistantCase):
    def median_put(self, client):
        seconds = []
        for _ in range(1000):
            began = time.perf_counter()
            client.put(b"timed", b"v" * 256)
            seconds.append(time.perf_counter() - began)
        return statistics.median(seconds)

    def test_a_standby_does_not_slow_writes(self):
        voters, (standby,) = self.sites(3, 1)
        self.lists(voters, voters)
        # The standby and the wires must not take the voters' disk and CPUs, which they share here.
        for wire in self.net.wires:
            os.sched_setscheduler(wire.pid, os.SCHED_IDLE, os.sched_param(0))
        standby.args += ["--standby", "--unsafe-no-fsync"]
        standby.prefix += ["chrt", "--idle", "0"]
        client = self.client(self.await_leader(*self.found(voters)))
        rounds = []
        for _ in range(9):
            without = self.median_put(client)
            added = self.eventually("an addition", lambda: client.MemberAdd(api.message(
                "MemberAddRequest")(peerURLs=[standby.peer_url], isLearner=True)))
            self.assert_roles(voters, standby.launch())
            running = self.median_put(client)
            standby.signal(signal.SIGSTOP)
            rounds.append((without, running, self.median_put(client)))
            wipe(standby)
            client.MemberRemove(api.message("MemberRemoveRequest")(ID=added.member.ID))
        print("\nrounds, in ms:", [[round(1000 * one, 2) for one in row] for row in rounds])
        without, running, stalled = (1000 * statistics.median(one) for one in zip(*rounds))
        print(f"\nmedian put: {without:.3f} ms without a standby, {running:.3f} ms with one, "
              f"{stalled:.3f} ms with a stalled one", flush=True)
        self.assertLess(max(running, stalled), 1.1 * without)


def load_tests(loader, *_):
    if SLOW:
        return unittest.TestSuite(map(loader.loadTestsFromTestCase, (DistantTest, LatencyTest)))
    return side_by_side(loader, DistantTest, LocalTest)


if __name__ == "__main__":
    unittest.main(argv=[word for word in sys.argv if word != "--slow"])
