"""Nothing that was acknowledged is lost, whenever the process is killed.

Several clients write; at a random moment the member is killed with SIGKILL and started again on
its data, and what each client was told is held against the new history (accounts.py).
In the last rounds the member has the least memory that it may be given, and more values than fit.

  kill_test.py [--rounds N] [--seed S]
"""

import argparse
import random
import re
import sys
import time

import api
import member
import seeds
from accounts import History, Load, check_hash, check_round, new_slots
from http_pages import fetch

SNAPSHOT_COUNT = 500          # entries; a few rounds' worth
ROUND_SECONDS = (0.02, 0.25)  # the kill comes this long after the load began
LEAN_PART = 0.2               # of the rounds have little memory
LEAN_LIMIT_BYTES = 128 << 20  # leaves less than 45 MiB for values
BALLAST_VALUES = 600
BALLAST_BYTES = 100_000
BALLAST_END = b"c"            # the keys of the slots come behind it


def ballast(number):
    return b"ballast%d" % number, random.Random(number).randbytes(BALLAST_BYTES)


def add_ballast(client, history, slots):
    """Writes more values than a lean member holds, and makes those of the slots worth evicting."""
    for first in range(0, BALLAST_VALUES, 10):
        client.txn([api.RequestOp(request_put={"key": key, "value": value})
                    for key, value in map(ballast, range(first, first + 10))])
    history.read_on(client, serializable=False)
    for slot in slots:
        slot.value_bytes_min = 500


def read_ballast(client, rng, seconds):
    """Each value that comes from disk pushes others out of memory."""
    over = member.deadline(seconds)
    while not over():
        key, value = ballast(rng.randrange(BALLAST_VALUES))
        assert client.value(key) == value, key


def value_bytes_in_memory(victim):
    page = fetch(victim.port, "/metrics")[2]
    return float(re.search(r'^etcdd_memory_part_bytes{part="values"} (\S+)', page, re.M).group(1))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--seed", type=int, default=seeds.choose())
    args = parser.parse_args()
    print(f"seed {args.seed}, {args.rounds} rounds", flush=True)
    rng = random.Random(args.seed)
    slots = new_slots(rng)
    history, snapshots, acknowledged = History(), 0, 0
    begin = time.monotonic()
    victim = member.Member("--snapshot-count", str(SNAPSHOT_COUNT),
                           "--snapshot-catchup-entries", "100")
    first_lean = args.rounds - int(args.rounds * LEAN_PART)
    first_key = b"\0"
    try:
        for number in range(args.rounds):
            if number == first_lean:
                victim.args += ["--memory-limit-bytes", str(LEAN_LIMIT_BYTES)]
            victim.start()
            with api.Client(victim.endpoint) as client:
                check_round(client, history, slots, first_key=first_key)
                if number == first_lean:
                    add_ballast(client, history, slots)
                    first_key = BALLAST_END
                load = Load([victim.endpoint], slots)
                seconds = rng.uniform(*ROUND_SECONDS)
                if number < first_lean:
                    time.sleep(seconds)
                else:
                    read_ballast(client, random.Random(number), seconds)
                    assert value_bytes_in_memory(victim) < BALLAST_VALUES * BALLAST_BYTES
            victim.kill()
            load.join()
            acknowledged += load.acknowledged
            snapshots += victim.messages().count("saved snapshot")
            assert not victim.errors(), victim.errors()
        victim.start()
        with api.Client(victim.endpoint) as client:
            check_round(client, history, slots, first_key=first_key)
        segments = [path.rsplit("/", 1)[1] for path in victim.wal_segments()]
        print(f"{acknowledged} acknowledged, revision {history.last()}, {snapshots} snapshots, "
              f"segments {segments}, {time.monotonic() - begin:.0f} s", flush=True)
        check_hash(victim, history)
        assert snapshots >= args.rounds // 20, "too few snapshots were taken to prove anything"
    except BaseException:
        print(victim.log_text()[-4000:], file=sys.stderr)
        raise
    finally:
        victim.stop()
    print(f"ok, {time.monotonic() - begin:.0f} s")


if __name__ == "__main__":
    main()
