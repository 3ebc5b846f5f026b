"""etcd's Go client with all endpoints leaves a broken member, no watch ends or misses an event
unless it requires a leader, and no write is applied twice. `Run.check` in one_run.py has the
steps."""

import concurrent.futures
import shutil
import tempfile
import time
import unittest
from pathlib import Path

import evidence
import isolated
import member
import netns

ROWS = ("restart-cut-off/follower", "staggered-restart/follower",
        "exhausted-disk/follower", "exhausted-disk/leader",
        "partition/follower", "partition/leader", "stalled-disk/follower", "stalled-disk/leader")
# In these accidents etcd leaves a watch open and silent until the repair, and so does etcdd.
WATCHES_MAY_WAIT = ("partition/", "stalled-disk/")


class BrokenMemberTest(unittest.TestCase):
    def test_clients_carry_on(self):
        if reason := netns.usable():
            self.skipTest(reason)
        clients = isolated.build("clients")
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcdd-e2e-")))

        def run(row):
            logs = scratch / f"{time.strftime('%Y%m%dT%H%M%S')}-{row.replace('/', '-')}"
            return logs, isolated.run(logs, mode="check", row=row, program=member.etcdd_binary(),
                                      clients=clients,
                                      watches_may_wait=row.startswith(WATCHES_MAY_WAIT))

        with concurrent.futures.ThreadPoolExecutor(len(ROWS)) as pool:
            for row, (logs, result) in zip(ROWS, pool.map(run, ROWS)):
                with self.subTest(row):
                    if result.get("skipped"):
                        self.skipTest(result["setup_failure"])
                    if result != {"wrong": []}:
                        kept = shutil.copytree(logs, evidence.FAILURES / logs.name)
                        self.fail(f"{result}\nthe members' logs are in {kept}")


if __name__ == "__main__":
    unittest.main()
