#!/usr/bin/python3
"""Small requests on two programs, in many alternating turns: for differences of a few percent.

    two_builds.py [--turns 15] OLD_PROGRAM NEW_PROGRAM

Prints a Markdown table with the medians of the turns' ratios, new to old. BENCH names another load
generator than the release build's.
"""

import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests" / "e2e/harness"))

import member  # noqa: E402

_BENCH = os.environ.get("BENCH", _ROOT / "build/release/cmd/etcdd-bench/etcdd-bench")
_LONE = "--connections 1 --outstanding 1"
_ROWS = {"get, 1 outstanding": f"--op range {_LONE}",
         "get, 64": "--op range --outstanding 64",
         "range of 1000 keys, 8": "--op range1000 --outstanding 8",
         "put, 1": f"--op put {_LONE}",
         "put, 64": "--op put --outstanding 64",
         "put, 1000": "--op put --outstanding 1000",
         "Txn, 64": "--op txn --outstanding 64",
         "events to 1000 watches": "--op watch --watchers 1000 --streams 1000 --outstanding 8"}


def _run(at, words):
    return json.loads(subprocess.check_output(
        [_BENCH, *words.split(), "--keys", "100000", "--endpoint", at.endpoint, "--json",
         "--server-pid", str(at.process.pid)]))


def _turn(old, new, words, old_first):
    """The ratios of the rate and of the CPU time."""
    reports = {m: _run(m, f"{words} --warmup 0.1 --seconds 0.6")
               for m in ((old, new) if old_first else (new, old))}
    return [reports[new][field] / reports[old][field]
            for field in ("rate", "server_cpu_s_per_100k")]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=15)
    parser.add_argument("programs", nargs=2, metavar="PROGRAM")
    args = parser.parse_args()
    members = [member.Member("--quota-backend-bytes", str(16 << 30), program=program)
               for program in args.programs]
    try:
        for m in members:
            _run(m.start(), "load --outstanding 1000")
        print("| request | rate | server CPU a request |\n|---|---|---|")
        for name, words in _ROWS.items():
            turns = [_turn(*members, words, turn % 2 == 0) for turn in range(args.turns)]
            rate, cpu = map(statistics.median, zip(*turns))
            print(f"| {name} | {rate:.2f} | {cpu:.2f} |", flush=True)
    finally:
        for m in members:
            m.stop()


if __name__ == "__main__":
    main()
