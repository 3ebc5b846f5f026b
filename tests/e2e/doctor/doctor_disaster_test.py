"""Whatever doctor promises must hold in a disaster, and its remedies must make it green.

A seed plays operators' accidents, and asks doctor. Then it destroys one disk or all disks, and
recovers as the manual says. In half of the seeds, the operator ignores warnings as long as doctor
promises that recovery.
"""

import argparse
import datetime
import json
import os
import random
import re
import sys
import time
import unittest

import accidents
import member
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
        self.install()
        self.write()
        self.await_archived()
        played = draw.sample(accidents.EVENTS, draw.randint(0, 1))
        played += draw.sample(accidents.MISTAKES, draw.randint(1 - len(played), 2))
        for accident in played:
            victim = draw.choice(self.members)
            self.story.append(f"{accident.__name__} {victim.name}")
            accident(self, victim)
            self.write()
        time.sleep(1)  # doctor's times are whole seconds
        self.write()
        question = draw.choice(["rejoin", "restore"])
        report = self.consult(question, ignores_warnings=draw.random() < 0.5)
        if question == "rejoin":
            self.lose_one_disk(victim, report)
        else:
            # Members with different settings do not found a cluster together.
            self.lose_all_disks(report, by_hand=draw.random() < 0.5 or report["status"] != "ok")
        print(f"\n{self}", flush=True)

    def consult(self, question, ignores_warnings):
        """Applies remedies until the operator is content. Returns that report."""
        over = member.deadline(2 * member.PATIENCE_SECONDS)
        while True:
            report = self.examine()
            is_content = ignores_warnings or report["status"] == "ok"
            if is_content and promises(report, question):
                self.story.append(report["status"])
                return report
            self.assertFalse(over(), f"the remedies do not help: {json.dumps(report, indent=1)}")
            for condition in report["conditions"]:
                if condition["name"] not in self.story:
                    self.story.append(condition["name"])
                accidents.apply_remedy(self, condition)
            time.sleep(1)

    def lose_one_disk(self, victim, report):
        self.story.append("one disk is lost")
        self.lose_disks(victim)
        if report["failures_tolerated"] > 0:
            self.write()
        self.start(victim)
        self.write()
        for m in self.members:
            self.assertEqual(self.keys(m), {write.key for write in self.writes})

    def lose_all_disks(self, report, by_hand):
        self.story.append("all disks are lost" + (", restore by hand" if by_hand else ""))
        self.lose_disks(*self.members)
        for m in self.members:  # new machines, with copies of the key files
            self.mount(m)
        window = report.get("restore")
        for moment in (window["from"], window["to"]) if window else ():
            self.check_restore_to(moment)
        if by_hand:
            flags = []
            for m in self.members:
                m.settings = self.right_settings(m)
                said = self.backup(m, "restore", "--set-aside-old-data", *flags)
                flags = flags or re.search("restore the other members with: (.*)", said)[1].split()
        self.start(*self.members, flags=[] if by_hand else ["--backup-restore-if-empty"])
        end = seconds_of(window["to"]) if window else self.writes[-1].began
        for m in self.members:
            keys = self.keys(m)
            self.assertLessEqual({write.key for write in self.writes if write.ended < end}, keys)
            self.assertLessEqual(keys, {write.key for write in self.writes})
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
    seeds = range(options.first, options.first + options.seeds)
    return SideBySide([unittest.TestSuite(map(DisasterTest, seeds))], options.jobs)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--jobs", type=int, default=5, help="seeds that run side by side")
    options, rest = parser.parse_known_args()
    unittest.main(argv=sys.argv[:1] + rest)
