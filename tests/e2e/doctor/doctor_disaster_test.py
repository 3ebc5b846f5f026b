"""Whatever doctor promises must hold in a disaster, and its remedies must make it green.

A seed plays operators' accidents, restarts a member, and asks doctor. Then it destroys one disk or
all disks, and recovers as the manual says. In half of the seeds, the operator ignores warnings as
long as doctor promises that recovery. Seeds share no port and no file, so ranges of them can run
side by side.
"""

import argparse
import datetime
import json
import os
import random
import sys
import unittest

import accidents
import remedies
import seeds
from doctor_case import SideBySide, utl
from installation import Installation


def promises(report, question):
    """A release without the three answers promises everything by saying that all is well."""
    return report[question]["answer"] == "yes" if question in report else report["status"] == "ok"


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


class DisasterTest(Installation):

    def __init__(self, seed):
        super().__init__()
        self.seed = seed
        self.story = []

    def __str__(self):
        return f"seed {self.seed}: {', '.join(self.story)}"

    def runTest(self):
        draw = random.Random(self.seed)
        self.install(has_peer_tls=draw.random() < 0.3)
        self.write()
        self.await_last_write()
        played = draw.sample(accidents.EVENTS, draw.randint(0, 1))
        played += draw.sample(accidents.MISTAKES, draw.randint(1 - len(played), 2))
        for accident in played:
            self.play(accident, victim := draw.choice(self.members))
        if draw.random() < 0.4:
            self.play(accidents.the_wal_gets_its_own_disk, victim)  # this restarts it too
        else:
            self.play(accidents.a_restart, draw.choice(self.members))
        if draw.random() < 0.3:
            self.play(draw.choice(accidents.UNTIL_A_RESTART), victim)
        self.write()
        question = draw.choice(["rejoin", "restore"])
        report = self.consult(question, ignores_warnings=draw.random() < 0.5)
        if question == "rejoin":
            self.lose_one_disk(victim, draw.choice(list(victim.disks)), report)
        else:
            # Members with different settings do not found a cluster together.
            may_differ = report["status"] != "ok" or "--initial-cluster differs" in str(report)
            self.lose_all_disks(report, by_hand=draw.random() < 0.5 or may_differ)
        print(f"\n{self}", flush=True)

    def play(self, accident, m):
        self.story.append(f"{accident.__name__} {m.name}")
        accident(self, m)
        self.write()

    def consult(self, question, ignores_warnings):
        """Follows remedies until the operator is content. Returns that report."""
        report = remedies.follow_until(self, lambda said: (
            promises(said, question) and (ignores_warnings or said["status"] == "ok")))
        self.story.append(report["status"])
        if report["status"] == "ok":
            self.assertEqual(self.lost_writes, [], "doctor is silent about lost writes")
            for m in self.members:
                self.assertEqual(m.secrets_in_use, self.secrets, "a retired secret is in use")
        return report

    def all_keys(self):
        return {write.key for write in self.writes} | self.put_back

    def lose_one_disk(self, victim, disk, report):
        self.story.append(f"{victim.name} loses its {disk}")
        self.lose_disks(victim, only=disk)
        if report["failures_tolerated"] > 0:
            self.write()
        self.start(victim)
        self.write()
        for m in self.members:
            self.assertEqual(self.keys(m), self.all_keys())

    def lose_all_disks(self, report, by_hand):
        self.story.append("all disks are lost" + (", restore by hand" if by_hand else ""))
        self.lose_disks(*self.members)
        for m in self.members:  # new machines, with copies of the key files
            self.mount(m)
        window = report.get("restore")
        for moment in (window["from"], window["to"]) if window else ():
            self.check_restore_to(moment)
        if by_hand:
            self.restore()
        self.start(*self.members, flags=[] if by_hand else ["--backup-restore-if-empty"])
        end = seconds_of(window["to"]) if window else self.writes[-1].began
        for m in self.members:
            keys = self.keys(m)
            self.assertLessEqual({write.key for write in self.writes if write.ended < end}, keys)
            self.assertLessEqual(keys, self.all_keys())
        self.write()

    def check_restore_to(self, moment):
        path = os.path.join(self.members[0].scratch, "restored.db")
        self.backup(self.members[0], "restore", "--time", moment, "--to-file", path,
                    "--keep-revision")
        revision = json.loads(utl("hashkv", path, "-w", "json").stdout)["hashRevision"]
        os.remove(path)
        for write in self.writes:
            if write.ended < seconds_of(moment):
                self.assertGreaterEqual(revision, write.revision, moment)
            elif write.began > seconds_of(moment):
                self.assertLess(revision, write.revision, moment)


def load_tests(*_):
    played = range(options.first, options.first + options.seeds)
    return SideBySide([unittest.TestSuite(map(DisasterTest, played))], options.jobs)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=seeds.choose() - 1)
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--jobs", type=int, default=5, help="seeds that run side by side")
    options, rest = parser.parse_known_args()
    unittest.main(argv=sys.argv[:1] + rest)
