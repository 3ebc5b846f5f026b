#!/usr/bin/python3
"""Small requests on two programs, in many alternating turns: for differences of a few percent.

    two_builds.py [--turns 17] [--rows put-64,txn-64] OLD_PROGRAM NEW_PROGRAM

Prints a Markdown table with the medians of the turns' ratios, new to old, and their 95 % intervals.
The last column says whether the new program loses more than 5 % of the rate, and whether it takes
more than 5 % more CPU. "unsure": the interval has both answers; repeat the row with more turns.
BENCH names another load generator than the release build's.
"""

import argparse
import json
import math
import os
import pathlib
import statistics
import subprocess
import sys
import time

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests" / "e2e/harness"))

import member  # noqa: E402
import polling  # noqa: E402

_BENCH = os.environ.get("BENCH", _ROOT / "build/release/cmd/etcdd-bench/etcdd-bench")
_LONE = "--connections 1 --outstanding 1"
# The number is that of the outstanding requests.
_ROWS = {"get-1": f"--op range {_LONE}",
         "get-64": "--op range --outstanding 64",
         "range1000-8": "--op range1000 --outstanding 8",
         "put-1": f"--op put {_LONE}",
         "put-64": "--op put --outstanding 64",
         "put-1000": "--op put --outstanding 1000",
         "txn-64": "--op txn --outstanding 64",
         "events-to-1000-watches": "--op watch --watchers 1000 --streams 1000 --outstanding 8"}
_LOSS_MAX = 0.05
_TURNS_MIN = 6  # fewer have no 95 % interval
_REST_STEP_SECONDS = 0.02


def _cpu_s(of):
    """By the process's CPU clock (man 3 clock_getcpuclockid), since /proc counts in 10 ms."""
    return time.clock_gettime(~of.process.pid << 3 | 2)


def _count(report):
    return report.get("ops") or report.get("events")


def _run(at, words):
    """Returns the rate and the server's CPU for a request. It waits for the work that the server
    has put off, which would otherwise slow the other server's turn."""
    command = [_BENCH, *words.split(), "--endpoint", at.endpoint, "--json"]

    def attempt():
        began_cpu_s = _cpu_s(at)
        report = json.loads(subprocess.check_output(command))
        if _count(report):
            return began_cpu_s, report
        # On a busy machine, a short turn may end before the first answer.
        print(f"no answer from {at.endpoint} in a turn, which is repeated", file=sys.stderr)
        return None
    began_cpu_s, report = polling.until("an answer", attempt)
    over, before = member.deadline(10), -math.inf
    while (cpu_s := _cpu_s(at)) - before > _REST_STEP_SECONDS / 10 and not over():
        before = cpu_s
        time.sleep(_REST_STEP_SECONDS)
    return report["rate"], (cpu_s - began_cpu_s) / _count(report)


def _turn(old, new, words, old_first):
    """The ratios of the rate and of the CPU time."""
    figures = {m: _run(m, words) for m in ((old, new) if old_first else (new, old))}
    return [of_new / of_old for of_new, of_old in zip(figures[new], figures[old])]


def median_interval(values):
    """The median lies between these two values with 95 % or more, whatever the distribution."""
    count, cut = len(values), 0
    while sum(math.comb(count, i) for i in range(cut + 2)) / 2**count <= 0.025:
        cut += 1
    return sorted(values)[cut], sorted(values)[-1 - cut]


def _row(name, rates, cpus):
    cells, answers = [], []
    for ratios, is_worse in ((rates, lambda ratio: ratio < 1 - _LOSS_MAX),
                             (cpus, lambda ratio: ratio > 1 + _LOSS_MAX)):
        low, high = median_interval(ratios)
        cells.append(f"{statistics.median(ratios):.2f} ({low:.2f}-{high:.2f})")
        answers.append(("no", "unsure", "YES")[is_worse(low) + is_worse(high)])
    return f"| {name} | {' | '.join(cells)} | {' / '.join(answers)} |"


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--turns", type=int, default=17, help="[%(default)s]")
    parser.add_argument("--seconds", type=float, default=0.3, help="of a turn [%(default)s]")
    parser.add_argument("--rows", default=",".join(_ROWS), help="[%(default)s]")
    parser.add_argument("--keys", type=int, default=100_000, help="[%(default)s]")
    parser.add_argument("programs", nargs=2, metavar="PROGRAM")
    args = parser.parse_args()
    if args.turns < _TURNS_MIN:
        parser.error(f"--turns must be {_TURNS_MIN} or more")
    if not set(args.rows.split(",")) <= set(_ROWS):
        parser.error("the rows are " + ", ".join(_ROWS))
    members = [member.Member("--quota-backend-bytes", str(16 << 30), program=program)
               for program in args.programs]
    try:
        for m in members:
            _run(m.start(), f"load --keys {args.keys} --outstanding 1000")
        print("| request | rate | server CPU a request | worse by more than 5 %: rate / CPU |")
        print("|---|---|---|---|")
        for name in args.rows.split(","):
            words = f"{_ROWS[name]} --keys {args.keys} --warmup 0 --seconds {args.seconds}"
            turns = [_turn(*members, words, turn % 2 == 0) for turn in range(args.turns)]
            print(_row(name, *zip(*turns)), flush=True)
    finally:
        for m in members:
            m.stop()


if __name__ == "__main__":
    main()
