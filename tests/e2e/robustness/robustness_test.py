"""etcd's robustness checker judges one history for each seed. See README.md."""

import argparse
import collections
import hashlib
import pathlib
import shutil
import sys
import unittest

import faults
import plans
import recorded_case

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--seeds", default="1", help="one seed, or FIRST-LAST")
parser.add_argument("--server", choices=["etcdd", "etcd"], default="etcdd")
parser.add_argument("--resume", action="store_true",
                    help="record each verdict, and leave out the seeds that have one")
OPTIONS, sys.argv[1:] = parser.parse_known_args()

_FIRST, _, _LAST = OPTIONS.seeds.partition("-")
SEEDS = range(int(_FIRST), int(_LAST or _FIRST) + 1)
PLANS = [plan for plan in map(plans.draw, SEEDS)
         if OPTIONS.server == "etcdd" or all(kind.works_on_etcd for kind, _ in plan.faults)]
# At most one of so many histories may be unproven.
HISTORIES_PER_UNPROVEN = 40


class Verdicts:
    """A recorded verdict holds only for the same server, checker and plan."""

    def __init__(self):
        digest = hashlib.sha256()
        for program in (recorded_case.program_of(OPTIONS.server), recorded_case.checker()):
            digest.update(pathlib.Path(program).read_bytes())
        name = f"{OPTIONS.server}-{digest.hexdigest()[:12]}"
        self.folder = recorded_case.OUTPUT / name
        self.folder.mkdir(parents=True, exist_ok=True)
        self._file = self.folder / "verdicts"
        lines = []
        if OPTIONS.resume and self._file.exists():
            lines = self._file.read_text().splitlines()
        self._known = {(int(seed), plan): verdict
                       for seed, verdict, plan in (line.split("\t") for line in lines)}

    def of(self, plan):
        return self._known.get((plan.seed, str(plan)), "not run")

    def add(self, plan, verdict):
        self._known[plan.seed, str(plan)] = verdict
        if OPTIONS.resume:
            with self._file.open("a") as file:
                file.write(f"{plan.seed}\t{verdict}\t{plan}\n")


VERDICTS = Verdicts()


class History(faults.Faults):

    def __init__(self, plan):
        super().__init__("check")
        self.plan = plan

    def id(self):
        return f"seed_{self.plan.seed}"

    def __str__(self):
        return f"seed {self.plan.seed}: {self.plan}"

    def check(self):
        try:
            found = self.make_history()
        except unittest.SkipTest:
            raise
        except KeyboardInterrupt:
            self.doCleanups()  # unittest would leave the namespaces and disks behind
            raise
        except Exception as error:
            VERDICTS.add(self.plan, "failed")
            error.add_note(f"the history is in {self.folder}")
            raise
        VERDICTS.add(self.plan, found["verdict"])
        print(f"{found['verdict']}: {self}; {found['answered']} answered requests, "
              f"{found['failed']} failed ones, {found['events']} events", flush=True)
        problem = f"{found['reason']}; the history is in {self.folder}"
        if found["verdict"] == "unproven":
            self.skipTest(f"unproven: {problem}")
        self.assertEqual(found["verdict"], "passed", problem)
        shutil.rmtree(self.folder)

    def make_history(self):
        self.record(self.begin(self.plan, VERDICTS.folder, OPTIONS.server))
        for kind, variant in self.plan.faults:
            getattr(self, kind.name)(variant)
            self.await_recovery()
        self.end()
        return self.judge()


class Summary(unittest.TestCase):
    """Covers the whole range, with the verdicts of earlier runs."""

    def runTest(self):
        seeds = collections.defaultdict(list)
        for plan in PLANS:
            seeds[VERDICTS.of(plan)].append(plan.seed)
        print(f"\n{OPTIONS.server}, seeds {OPTIONS.seeds}:",
              ", ".join(f"{len(some)} {verdict}" for verdict, some in seeds.items()), flush=True)
        if left_out := len(SEEDS) - len(PLANS):
            print(f"{left_out} seeds are left out, because their faults need etcdd")
        self.assertTrue(seeds.pop("passed", []), "no history has passed")
        self.assertLessEqual(len(seeds.pop("unproven", [])), len(PLANS) // HISTORIES_PER_UNPROVEN,
                             "too many histories are unproven")
        self.assertEqual(dict(seeds), {})


def load_tests(*_):
    return unittest.TestSuite(
        [*(History(plan) for plan in PLANS if VERDICTS.of(plan) == "not run"), Summary()])


if __name__ == "__main__":
    unittest.main()
