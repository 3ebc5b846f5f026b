#!/usr/bin/env python3
"""Random accidents in two sites: three voters in the first, one or two standbys in the second.

A seed plays an accident, loses the first site, fails over, and lets that site return. A client
writes to all members throughout. No revision may be used twice in one history, and no acknowledged
write may be lost beyond what the failover has announced.

The test also runs on etcdd 1.1.0, where it uses only --force-new-cluster, and finds faults.
"""

import argparse
import collections
import os
import random
import re
import shutil
import subprocess
import sys
import time
import unittest

import grpc

import api
import damage
import member
import netns
import small_disk
from auto_case import AutoCase, kill, launch, page, url_of, wipe
from checked_writer import CheckedWriter
from doctor_case import SideBySide, utl

FORCE = "--force-new-cluster"
OLD = "the old site"
STARTS_RAFT = "restarting local member"
WAITS = "this member waits, and does not serve its data"
SNAPSHOT_COUNT = 20
PUTS_PER_SECOND = 3  # through each member
_REASON = netns.usable()

# A member, and the history that it serves.
Target = collections.namedtuple("Target", "member history")


class HistoryClient(api.Client):
    """A put fails if the member has changed its history meanwhile: either one may have the put."""

    def __init__(self, target, history_of):
        super().__init__(target.member.endpoint, timeout_seconds=2)
        self._target, self._history_of = target, history_of

    def put(self, key, value):
        reply = super().put(key, value)
        if self._history_of[self._target.member] != self._target.history:
            raise grpc.RpcError("the member has changed its history")
        return reply


@unittest.skipIf(_REASON, _REASON)
class TwoSitesTest(AutoCase):

    def __init__(self, seed):
        super().__init__()
        self.seed = seed
        self.draw = random.Random(seed)
        self.story = []
        self.announced = collections.defaultdict(set)  # last revisions, by member
        self.ignored_flag_for_rival = set()

    def __str__(self):
        return f"seed {self.seed}: {', '.join(self.story)}"

    def runTest(self):
        accidents = [self.leftover_flag, self.new_standby, self.partition, self.full_standby,
                     self.corrupt_standby, self.differing_standby]
        played = [accidents[self.seed % len(accidents)],
                  *self.draw.sample(accidents, self.draw.choice([0, 0, 1]))]
        self.install(has_small_disk=self.full_standby in played)
        for accident in played:
            self.story.append(accident.__name__.replace("_", " "))
            accident()
            self.settle()
        promised = self.lose_first_site()
        winner = self.fail_over()
        self.assertGreaterEqual(self.last_revision(winner), promised)
        self.check_writes(winner)
        self.return_first_site(winner)
        self.check_writes(winner)
        if self.happens("failback", 0.3):
            self.fail_back(winner)
        print(self, flush=True)

    def happens(self, what, chance=0.5):
        if self.draw.random() >= chance:
            return False
        self.story.append(what)
        return True

    def install(self, has_small_disk):
        size = 5 if self.happens("two standbys") else 4
        self.net = netns.Network(size)
        self.addCleanup(self.net.close)
        self.members = self.planned(size, f"--snapshot-count={SNAPSHOT_COUNT}",
                                    "--snapshot-catchup-entries=5", "--heartbeat-interval=100",
                                    places=self.net.places)
        self.voters, self.standbys = self.members[:3], self.members[3:]
        self.standby = self.standbys[0]
        for m in self.standbys:
            m.args.append("--standby")
        if has_small_disk:
            self.disk = os.path.join(self.standby.scratch, "disk")
            self.assertTrue(small_disk.mount(self.disk, 512))
            self.addCleanup(small_disk.unmount, self.disk)
            self.addCleanup(kill, self.standby)
            self.standby.data_dir = os.path.join(self.disk, "data")
        self.found(self.members)
        self.voter_ids = self.voters_listed_by(self.voters[0])
        self.history_of = dict.fromkeys(self.members, OLD)
        self.writer = self.enterContext(CheckedWriter(
            [lambda m=m: [self.target(m)] if m.alive() else [] for m in self.members],
            PUTS_PER_SECOND * size, connect=lambda target: HistoryClient(target, self.history_of)))

    # --- requests

    def target(self, m):
        return Target(m, self.history_of[m])

    def write(self, m, count=1):
        """Returns the last revision."""
        return self.ask(m, lambda client: [self.writer.put(self.target(m), client)
                                           for _ in range(count)])[-1]

    def catch_up(self, *standbys):
        """Returns a new revision, which these members have applied."""
        revision = self.write(self.voters[0])
        for m in standbys:
            self.eventually(f"revision {revision} on {m.name}", lambda m=m: revision <= self.ask(
                m, lambda client: client.get(b"k", serializable=True)).header.revision)
        return revision

    def voters_listed_by(self, m):
        return {number for number, is_learner in self.listed(m).values() if not is_learner}

    def settle(self):
        for m in self.members:
            self.await_ready(m)
        self.assertEqual(self.voters_listed_by(self.voters[0]), self.voter_ids)

    def await_start(self, m):
        """Waits until the member has decided what to do with its files."""
        self.eventually(f"the start of {m.name}", lambda: {STARTS_RAFT, WAITS} & set(m.messages()))

    # --- accidents that must do no harm

    def leftover_flag(self):
        m = self.draw.choice(self.members)
        self.story.append(f"on {m.name}")
        kill(m)
        m.args.append(FORCE)
        self.await_ready(m.launch())
        self.power_cut(first_back=m)
        kill(m)
        m.args.remove(FORCE)
        m.launch()

    def power_cut(self, first_back):
        """The member that returns first has missed writes, and finds no peer."""
        others = [m for m in self.members if m is not first_back]
        kill(first_back)
        self.write(others[0], 3)
        kill(*others)
        self.await_start(first_back.launch())
        launch(*others)
        self.await_ready(first_back)
        self.check_writes(first_back)

    def new_standby(self):
        wipe(self.standby)
        self.standby.launch()

    def partition(self):
        apart = self.draw.choice(self.members)
        self.net.isolate(self.members.index(apart))
        self.write(next(m for m in self.voters if m is not apart), 2 * SNAPSHOT_COUNT)
        self.net.heal()

    def full_standby(self):
        def fill():
            """The member frees old WAL files, so once is not enough."""
            path = small_disk.fill(self.disk, free_kib=0)
            for _ in range(28):  # more than it can store without free space
                self.ask(self.voters[0], lambda client: client.put(b"large", bytes(1 << 20)))
            self.write(self.voters[0], SNAPSHOT_COUNT)
            return page(url_of(self.standby) + "/readyz")[0] != 200 and path

        ballast = self.eventually("a standby that is not ready", fill)
        if self.happens("restarted while full"):
            kill(self.standby)
            self.standby.launch()
        self.write(self.voters[1], 2 * SNAPSHOT_COUNT)
        os.remove(ballast)
        if not self.standby.alive():  # 1.1.0 exits
            self.standby.launch()

    def corrupt_standby(self):
        self.write(self.voters[0], 2 * SNAPSHOT_COUNT)
        self.catch_up(self.standby)
        kill(self.standby)
        if self.happens("in its WAL"):
            with open(self.standby.wal_segments()[-1], "r+b") as wal:
                wal.seek(120)
                wal.write(b"corruption")
        else:
            shutil.rmtree(os.path.join(self.standby.data_dir, "member", "snap"))
        self.standby.launch()

    def differing_standby(self):
        """No checksum shows the change. A voter compares hashes, and must start all the same."""
        self.ask(self.voters[0], lambda client: client.put(b"canary", b"right value"))
        self.catch_up(self.standby)
        self.standby.terminate()
        self.assertTrue(
            damage.change_value(self.database_of(self.standby), b"right value", b"wrong value"))
        self.catch_up(self.standby.launch())
        voter = self.draw.choice(self.voters)
        voter.terminate()
        voter.args.append("--feature-gates=InitialCorruptCheck=true")
        self.await_ready(voter.launch())
        voter.args.pop()
        self.new_standby()

    @staticmethod
    def database_of(m):
        """A database that came as a snapshot has a suffix."""
        parent, name = os.path.split(m.backend_dir())
        return max((entry.path for entry in os.scandir(parent)
                    if entry.is_dir() and entry.name.startswith(name)), key=os.path.getmtime)

    # --- the failover

    def lose_first_site(self):
        """Its clients see writes that the standbys lack. Returns a revision that those have."""
        promised = self.catch_up(*self.standbys)
        for standby in range(3, len(self.members)):
            for voter in range(3):
                self.net.cut(voter, standby)
                self.net.cut(standby, voter)
            self.write(self.voters[0], self.draw.randint(1, 5))
        if not self.happens("the old site runs on", 0.3):
            kill(*self.voters)
            self.net.heal()
        return promised

    def fail_over(self):
        """Returns the member that serves afterwards."""
        has_command = "failover" in utl("--help").stdout
        forced = [self.standby]
        if len(self.standbys) > 1 and self.happens("both are forced", 0.7):
            forced = self.standbys
        by_command = [m for m in forced if self.draw.random() < 0.5 and has_command]
        self.story += [f"{'command' if m in by_command else 'flag'} on {m.name}" for m in forced]
        moment = self.draw.choice([None, "planning", "writing", "writing", "announcing"])
        self.force(forced, by_command, moment)
        if moment and not any(self.announced[m] for m in forced):
            self.story.append("once more")
            self.force(forced, by_command, None)
        self.repeat_if_both_gave_way(forced)
        served = self.eventually("a write after the failover", self.new_histories)
        winner = next(m for m in forced if m.name in served)
        self.read_announcement(winner)
        if self.happens("a restart"):
            kill(winner)
            winner.launch()
        self.write(winner, 3)
        return winner

    def repeat_if_both_gave_way(self, forced):
        """A ignores its flag, because B has claimed the failover. B then gives up, because A has
        writes that B's plan has not seen. docs/sites.md says to fail over to A."""
        gave_up = [m for m in forced if "which the failover has not seen" in m.log_text()]
        if gave_up and self.ignored_flag_for_rival:
            self.story.append("both give way, and the newer one fails over")
            self.assertIn("check that another cluster serves", gave_up[0].log_text())
            newer = list(self.ignored_flag_for_rival)
            self.force(newer, newer, None)

    def force(self, forced, by_command, moment):
        """Fails over on all of `forced` at once, and starts them. Kills at `moment`, if given."""
        kill(*forced)
        for m in forced:
            self.history_of[m] = m.name
            if m not in by_command and FORCE not in m.args:
                m.args.append(FORCE)
        for m, command in [(m, self.start_command(m)) for m in by_command]:
            if moment:
                self.kill_at(moment, m, command)
            code = command.wait(member.PATIENCE_SECONDS)
            may_lose = len(forced) > 1
            self.assertTrue(code == 0 or (code == 1 and may_lose) or (code == -9 and moment),
                            f"exit code {code}: {m.log_text()}")
            self.read_announcement(m)
        launch(*forced)
        # A rival could not reach a member that is killed, and both would rightly serve.
        if moment and len(forced) == 1 and not by_command:
            self.kill_at(moment, self.standby, self.standby.process)
            self.read_announcement(self.standby)
            self.standby.args.remove(FORCE)
            self.standby.launch()
        for m in forced:
            self.await_start(m)
            self.read_announcement(m)
            if re.search(f"ignored {FORCE}.*fails over too", m.log_text()):
                self.ignored_flag_for_rival.add(m)

    def start_command(self, m):
        """Its output takes the place of the member's log."""
        flags = m.command()[len(m.prefix) + 1:]
        with open(m.log_path, "wb") as output:
            command = subprocess.Popen(
                [*m.prefix, os.environ["ETCDDUTL_BINARY"], "failover", "--", *flags],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.addCleanup(command.kill)
        return command

    def kill_at(self, moment, m, process):
        self.story.append(f"{m.name} killed while {moment}")
        record = os.path.join(m.data_dir, "member", "snap", "etcdd.failover")
        over = member.deadline(self.draw.random()) if moment == "planning" else member.deadline()
        delay = self.draw.expovariate(1 / 0.03)
        while not over() and process.poll() is None and not self.read_announcement(m):
            if moment == "writing" and os.path.exists(record):
                time.sleep(delay)
                break
            time.sleep(0.005)
        process.kill()
        process.wait()

    def read_announcement(self, m):
        with open(m.log_path, "rb") as output:
            found = re.findall(rb'(?:last revision: |"last-revision":)(\d+)\D', output.read())
        self.announced[m].update(map(int, found))
        return found

    def last_revision(self, m):
        self.assertEqual(len(self.announced[m]), 1, f"{m.name} announced {self.announced[m]}")
        return min(self.announced[m])

    # --- afterwards

    def return_first_site(self, winner):
        for m in self.standbys:
            if m is not winner:
                self.history_of[m] = OLD
        self.net.heal()
        launch(*[m for m in self.voters if not m.alive()])
        for m in self.voters:
            self.assert_waits(m, "waits to be added again")
        self.write(winner, 3)

    def fail_back(self, winner):
        others = [m for m in self.members if m is not winner]
        wipe(*others)
        self.history_of.update(dict.fromkeys(self.members, winner.name))
        launch(*others)
        for m in others:
            self.await_ready(m)
        if FORCE in winner.args:
            self.story.append("a power cut with the flag")
            self.power_cut(first_back=winner)
        for m in self.voters:
            self.check_writes(m)

    # --- checks

    def new_histories(self):
        return {write.target.history for write in self.writer.acknowledged()} - {OLD}

    def check_writes(self, m):
        """Compares what the member holds with what the clients were told."""
        self.write(m)
        self.assertLessEqual(len(self.new_histories()), 1, "two forced members have served")
        writes = self.writer.acknowledged()
        # A forced cluster continues the old history, whose clients have seen its lost revisions.
        uses = collections.Counter(write.revision for write in writes)
        self.assertEqual([write for write in writes if uses[write.revision] > 1], [],
                         "a revision was used twice")
        lost = set()
        history = self.history_of[m]
        if history != OLD:
            last = self.last_revision(next(one for one in self.members if one.name == history))
            old = {write for write in writes if write.target.history == OLD}
            lost = {write for write in old if write.revision > last}
            self.assertLess(max(write.revision for write in old),
                            min(write.revision for write in set(writes) - old),
                            "the revision went back")
        self.assertEqual(set(self.ask(m, lambda client: self.writer.lost(client, writes))),
                         lost, f"{m.name} lacks other writes than the failover has announced")


def load_tests(*_):
    seeds = range(options.first, options.first + (options.seeds or (50 if options.slow else 1)))
    return SideBySide([unittest.TestSuite(map(TwoSitesTest, seeds))], options.jobs)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, help="how many (default: 1, or 50 with --slow)")
    parser.add_argument("--slow", action="store_true")
    parser.add_argument("--jobs", type=int, default=3, help="seeds that run side by side")
    options, rest = parser.parse_known_args()
    unittest.main(argv=sys.argv[:1] + rest)
