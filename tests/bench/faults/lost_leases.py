#!/usr/bin/python3 -B
"""Counts the sessions of etcd's Go client that end because the syncs of members stall.

Five sessions with leases of 8 s have all endpoints. The stall lasts 14 s, and the count follows
10 s later. The servers take turns. A run whose set-up fails ends the command.
"""

import argparse
import concurrent.futures
import contextlib
import json
import os
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/e2e/harness"))

import isolated  # noqa: E402
import member    # noqa: E402
from held_syncs import HeldSyncs         # noqa: E402
from scene import leads, require, until  # noqa: E402

SESSIONS = 5
LEASE_SECONDS = 8
STALL_SECONDS = 14
RECOVERY_SECONDS = 10
# The size of the cluster, and the members that stall. The leader has the number 0.
ROWS = {"alone": (1, [0]), "leader": (3, [0]), "follower": (3, [1]), "all": (3, [0, 1, 2])}


def stall(disks: list[HeldSyncs]) -> None:
    """No sync that begins during the stall ends before the stall does."""
    end = time.monotonic() + STALL_SECONDS
    while (left := end - time.monotonic()) > 0:
        for disk in disks:
            disk.delay_seconds = left
        time.sleep(0.05)
    for disk in disks:
        disk.delay_seconds = 0
    require(any(disk.changed for disk in disks), "the stall has hit a sync")


def count_lost(program: str, row: str, client: str) -> int:
    size, stalled = ROWS[row]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(
            member.Cluster(size, places=[{"program": program, "scratch_in": "/dev/shm"}] * size))
        disks = {m: HeldSyncs(m.scratch) for m in cluster.members}
        for m, disk in disks.items():
            m.prefix += disk.prefix
            m.has_io_thread = False
        cluster.start()
        sessions = stack.enter_context(subprocess.Popen(
            [client, str(SESSIONS), str(LEASE_SECONDS), *(m.endpoint for m in cluster.members)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        stack.callback(sessions.kill)
        require(sessions.stdout.readline(), "the sessions begin")
        leader = until("a member leads", lambda: next(filter(leads, cluster.members), None))
        members = sorted(cluster.members, key=lambda m: m is not leader)
        stall([disks[members[number]] for number in stalled])
        time.sleep(RECOVERY_SECONDS)
        require(all(m.alive() for m in members), "the members run")
        count = sessions.communicate("\n", timeout=member.PATIENCE_SECONDS)[0]
        require(count, "the cluster says which leases it has")
        return int(count)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    parser.add_argument("--rounds", type=int, default=3, help="of each row (default: 3)")
    parser.add_argument("--records", type=argparse.FileType("a"), metavar="FILE",
                        help="add a line of JSON for each run")
    options = parser.parse_args()
    programs = dict(server.split("=", 1) for server in options.servers)
    client = isolated.build("sessions")
    if os.geteuid() == 0:
        os.nice(-10)  # other work on the machine must not delay a keepalive
    runs = [(row, name) for _ in range(options.rounds) for row in ROWS for name in programs]
    with concurrent.futures.ThreadPoolExecutor(len(ROWS)) as pool:
        counts = list(pool.map(lambda run: count_lost(programs[run[1]], run[0], client), runs))
    records = [{"row": row, "server": name, "sessions": SESSIONS, "lost": lost}
               for (row, name), lost in zip(runs, counts)]
    for record in records if options.records else ():
        print(json.dumps(record), file=options.records, flush=True)
    print(f"Lost sessions of {SESSIONS}, in each round:")
    for row in ROWS:
        for name in programs:
            print(f"{row:10}{name:10}",
                  *(lost for run, lost in zip(runs, counts) if run == (row, name)))


if __name__ == "__main__":
    main()
