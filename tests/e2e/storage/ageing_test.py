"""A cluster whose data fits its quota keeps running, although nobody defragments it.

    tests/e2e/run.py ageing_test --seeds 30
    tests/e2e/run.py ageing_test --first-seed 7 --minutes 60
"""

import argparse
import contextlib
import functools
import random
import statistics
import sys
import time
import unittest

import member
import seeds
from ageing import MIB, AgeingCase, Load, database_files
from slow_device import Speed

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--seeds", type=int, default=1)
parser.add_argument("--first-seed", type=int, default=seeds.choose())
parser.add_argument("--minutes", type=float, default=0, help="of each seed, at least")
parser.add_argument("--pause", type=float, default=0, help="seconds between two events")
parser.add_argument("--quota-mib", type=int, default=32)
OPTIONS, sys.argv[1:] = parser.parse_known_args()
QUOTA = OPTIONS.quota_mib * MIB
MEMORY = 160 * MIB + 2 * QUOTA

# The last third of a run may exceed the middle one by so much. Memory and files need a long run.
SERIES_GROWTH_MAX = 20
GROWTH_MAX = {"memory_mib": 8, "descriptors": 10, "database_files": 10, "wal_files": 1}
LONG_YEARS = 18


def draw_load(rng: random.Random, fill: float) -> Load:
    value_bytes = int(16 * 62500 ** rng.random())  # up to 1 MB
    key_bytes = int(16 * 62500 ** rng.random() ** 3)  # likewise, but mostly short
    return Load(min(key_bytes, 1_200_000 - value_bytes), value_bytes,
                compression=rng.choice([1, 1, 1, 2, 2, 8, 30, 100]),
                share=rng.uniform(0.3, min(fill, 0.7)), hot=rng.choice([0.1, 0.5, 1]))


class AgeingTest(AgeingCase):

    def age(self, seed):
        rng = random.Random(seed)
        fill = rng.choice([0.5, 0.65, 0.8, 0.9, 0.95, 0.98])
        speed = Speed(delay_ms=rng.choice([1, 2, 5, 10]), mib_per_second=rng.choice([25, 50, 125]))
        load = draw_load(rng, fill)
        print(f"\nseed {seed}: {load}, {speed}, fill={fill}", flush=True)
        self.begin(load, QUOTA, MEMORY, seed, speed=speed)
        secrets = [self.rng.randbytes(size) for size in (200, 9000)]
        self.write((self.name(b"/secret/", 20), secret) for secret in secrets)
        rare = [self.leases_end, self.all_keys_are_replaced, self.client_fills_quota, self.restart,
                self.disk_is_nearly_full, self.member_is_away,
                functools.partial(self.full_store_is_overwritten, fill, rounds=12)]
        years, over = [], member.deadline(60 * OPTIONS.minutes)
        while not years or not over():
            self.rng.shuffle(rare)
            for events in rare[:2], rare[2:4], rare[4:]:
                for event in *events, self.learner_comes_and_goes, self.churn:
                    event()
                    time.sleep(OPTIONS.pause)
                self.check()
                years.append(self.measure())
                print(years[-1], flush=True)
        self.same_hashes(self.members)
        self.assert_level(years)
        self.assert_erased(secrets)

    def assert_level(self, years):
        third = len(years) // 3
        bounds = {"series": SERIES_GROWTH_MAX} | (GROWTH_MAX if len(years) >= LONG_YEARS else {})
        for name, bound in bounds.items():
            middle, last = (statistics.median(year[name] for year in part)
                            for part in (years[third:-third], years[-third:]))
            self.assertLessEqual(last, middle + bound, name)

    def assert_erased(self, secrets):
        def found(of):
            seen = set()
            for path in database_files(of):
                with contextlib.suppress(FileNotFoundError):
                    content = path.read_bytes()
                    seen.update(secret for secret in secrets if secret[100:116] in content)
            return len(seen)

        self.until("the values in the files", lambda: found(self.oldest) == len(secrets))
        self.delete(b"/secret/")
        self.compact()
        for m in self.members:
            self.defragment(m)
            self.assertEqual(found(m), 0, m.name)


for number in range(OPTIONS.first_seed, OPTIONS.first_seed + OPTIONS.seeds):
    setattr(AgeingTest, f"test_seed_{number:03}", functools.partialmethod(AgeingTest.age, number))

if __name__ == "__main__":
    unittest.main()
