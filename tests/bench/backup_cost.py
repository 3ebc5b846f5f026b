#!/usr/bin/python3
"""Puts on a member with --backup-url and on one without, in many alternating turns.

    backup_cost.py [--turns 9] [--seconds 5] [--sizes 256 10000] PROGRAM

Prints a Markdown table with the medians of the turns' ratios, with backups to without. The archive
is a directory on the members' disk. Each turn waits until the backup has caught up, so its work
never slows the other member; bases and proofs that are due run during the turns.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests" / "e2e/harness"))

import member  # noqa: E402
from http_pages import fetch, metric  # noqa: E402

_FLAGS = ("--quota-backend-bytes", str(64 << 30))


def _cpu_ticks(of: member.Member) -> int:
    fields = pathlib.Path(f"/proc/{of.process.pid}/stat").read_text(encoding="ascii").split()
    return int(fields[13]) + int(fields[14])


def _await_rest(of: member.Member) -> None:
    before = -10
    while (ticks := _cpu_ticks(of)) - before > 2:
        before = ticks
        time.sleep(0.6)


def _puts(at: member.Member, size: int, args: argparse.Namespace) -> dict[str, float]:
    report = subprocess.check_output(
        [args.bench, "--op", "put", "--outstanding", "64", "--keys", "10000", "--value-size",
         str(size), "--warmup", "0.5", "--seconds", str(args.seconds), "--endpoint", at.endpoint,
         "--json", "--server-pid", str(at.process.pid)])
    _await_rest(at)
    return json.loads(report)


def _row(size: int, args: argparse.Namespace) -> str:
    with tempfile.TemporaryDirectory(prefix="etcdd-bench-") as folder, \
            member.Member(*_FLAGS, program=args.program) as plain, \
            member.Member(*_FLAGS, "--backup-url", f"file://{folder}",
                          program=args.program) as backed:
        order = [plain.start(), backed.start()]
        turns = []
        for _ in range(args.turns):
            order.reverse()
            reports = {one: _puts(one, size, args) for one in order}
            turns.append([reports[backed][field] / reports[plain][field]
                          for field in ("rate", "server_cpu_s_per_100k")])
        page = fetch(backed.port, "/metrics")[2]
        for name in ("gaps_total", "failures_total", "lag_seconds"):
            assert metric(page, "etcdd_backup_" + name) == 0, f"the backup did not keep up: {name}"
    rate, cpu = map(statistics.median, zip(*turns))
    return f"| {size} | {rate:.2f} | {cpu:.2f} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--sizes", type=int, nargs="+", default=[256, 10000])
    parser.add_argument("--bench", default=str(_ROOT / "build/release/cmd/etcdd-bench/etcdd-bench"))
    parser.add_argument("program", metavar="PROGRAM")
    args = parser.parse_args()
    print("| bytes of a value | rate | server CPU a request |\n|---|---|---|")
    for size in args.sizes:
        print(_row(size, args), flush=True)


if __name__ == "__main__":
    main()
