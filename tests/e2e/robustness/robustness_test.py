"""etcd's robustness checker judges one history for each seed. See README.md."""

import argparse
import collections
import shutil
import sys
import unittest

import faults
import plans
import recorded_case
import seeds


def parse_seeds(text):
    ranges = [part.partition("-") for part in text.split(",")]
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


parser = argparse.ArgumentParser(description=__doc__)
choice = parser.add_mutually_exclusive_group()
choice.add_argument("--seeds", type=parse_seeds, help="seeds and ranges, such as 1-20,83")
choice.add_argument("--count", type=int, default=1,
                    help="so many consecutive seeds, from ETCDD_SEED or 1")
parser.add_argument("--server", choices=["etcdd", "etcd"], default="etcdd")
OPTIONS, sys.argv[1:] = parser.parse_known_args()

SEEDS = range(seeds.choose(), seeds.choose() + OPTIONS.count)
if OPTIONS.seeds is not None:
    SEEDS = OPTIONS.seeds
PLANS = [plan for plan in map(plans.draw, SEEDS)
         if OPTIONS.server == "etcdd" or all(kind.works_on_etcd for kind, _ in plan.faults)]
# At most one of so many histories may be unproven.
HISTORIES_PER_UNPROVEN = 40
VERDICTS = {}  # by seed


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
            VERDICTS[self.plan.seed] = "skipped"
            raise
        except KeyboardInterrupt:
            self.doCleanups()  # unittest would leave the namespaces and disks behind
            raise
        except Exception as error:
            VERDICTS[self.plan.seed] = "failed"
            error.add_note(f"the history is in {self.folder}")
            raise
        VERDICTS[self.plan.seed] = found["verdict"]
        print(f"{found['verdict']}: {self}; {found['answered']} answered requests, "
              f"{found['failed']} failed ones, {found['events']} events", flush=True)
        problem = f"{found['reason']}; the history is in {self.folder}"
        if found["verdict"] == "unproven":
            print(f"DO NOT REPEAT: seed {self.plan.seed} is unproven", flush=True)
            self.skipTest(f"unproven: {problem}")
        self.assertEqual(found["verdict"], "passed", problem)
        shutil.rmtree(self.folder)

    def make_history(self):
        self.record(self.begin(self.plan, recorded_case.OUTPUT / OPTIONS.server, OPTIONS.server))
        for kind, variant in self.plan.faults:
            getattr(self, kind.name)(variant)
            self.await_recovery()
        self.end()
        return self.judge(timeout="5m")


class Summary(unittest.TestCase):
    """Runs after the histories."""

    def runTest(self):
        by_verdict = collections.defaultdict(list)
        for plan in PLANS:
            by_verdict[VERDICTS.get(plan.seed, "not run")].append(plan.seed)
        counts = ", ".join(f"{len(some)} {verdict}" for verdict, some in by_verdict.items())
        print(f"\n{OPTIONS.server}: {counts}", flush=True)
        if left_out := len(SEEDS) - len(PLANS):
            print(f"{left_out} seeds are left out, because their faults need etcdd")
        if by_verdict["failed"] or by_verdict["violation"]:
            return  # each of those has failed as a case of its own
        self.assertLessEqual(len(by_verdict["unproven"]), len(PLANS) // HISTORIES_PER_UNPROVEN,
                             "too many are unproven")
        self.assertEqual(by_verdict["not run"], [])
        self.assertTrue(by_verdict["passed"], "no history has passed")


def load_tests(*_):
    return unittest.TestSuite([*map(History, PLANS), Summary()])


if __name__ == "__main__":
    unittest.main()
