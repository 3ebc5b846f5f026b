"""An upgrade never lowers capacity: a member takes what each earlier release took.

Arguments: limits in MiB. With --measure first, the script prints the previous release's figures.
"""

import contextlib
import sys
import unittest

import fill
import member
import released
from process_memory import MIB

KINDS = ("keys", "leases", "watches", "connections")
# Until the first refusal, with the batches of fill.Filler. etcdd 0.1 has no memory limit. 0.2
# counts the watch of a connection, but not the connection, so it has no figure for those.
# The count of connections stops at 19,000, for lack of open files.
RELEASED = {
    128: {"6f185a9": (140_800, 62_903, 50_234, None),
          "d82ae20": (130_560, 63_000, 47_183, 1_335)},
    512: {"6f185a9": (1_661_440, 746_000, 595_898, None),
          "d82ae20": (1_541_120, 745_000, 347_539, 10_170)},
    2048: {"6f185a9": (8_069_120, 3_622_000, 2_896_348, None),
           "d82ae20": (7_472_640, 3_628_000, 1_613_806, 19_000)},
}


def capacity(program, limit_mib, kind, most):
    with member.Member("--memory-limit-bytes", str(limit_mib * MIB), "--unsafe-no-fsync",
                       "--quota-backend-bytes", str(64 << 30), program=program) as running:
        with contextlib.closing(fill.Filler(running.start().port)) as filler:
            return filler.fill(kind, most)


class CapacityTest(unittest.TestCase):
    limits = [128]

    def test_no_less_than_any_release(self):
        if fill.most_connections() < 19_000:
            self.skipTest("the hard limit of open files is below 20,000")
        for limit in self.limits:
            for index, kind in enumerate(KINDS):
                with self.subTest(limit=limit, kind=kind):
                    wanted = max(figures[index] or 0 for figures in RELEASED[limit].values())
                    self.assertGreaterEqual(capacity(None, limit, kind, wanted), wanted)


def measure(limits):
    most = {"connections": min(fill.most_connections(), 19_000)}
    for limit in limits:
        figures = [capacity(released.program(), limit, kind, most.get(kind)) for kind in KINDS]
        print(limit, released.PREVIOUS, figures, flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--measure"]:
        measure(map(int, sys.argv[2:]))
    else:
        CapacityTest.limits = [int(limit) for limit in sys.argv[1:]] or CapacityTest.limits
        unittest.main(argv=sys.argv[:1])
