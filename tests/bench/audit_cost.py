#!/usr/bin/python3
"""What the audit log costs puts: one build with and without it, in alternating turns.

  audit_cost.py [--seconds 2] [--rounds 7] [--outstanding 64] [--etcdd PATH] [--bench PATH]

Prints a Markdown table of medians. The log is on the disk of the data, and must drop nothing.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys

_HERE = os.path.dirname(os.path.abspath(__file__))
_RELEASE = os.path.join(os.path.dirname(os.path.dirname(_HERE)), "build/release/cmd")
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import http_pages  # noqa: E402
import member      # noqa: E402


def _puts_per_second(args: argparse.Namespace, audited: bool) -> float:
    with member.Member(program=args.etcdd) as m:
        if audited:
            m.args += ["--audit-log-path", os.path.join(m.scratch, "audit.log")]
        m.start()
        report = subprocess.run(
            [args.bench, "--endpoint", m.endpoint, "--op", "put", "--connections", "8",
             "--outstanding", str(args.outstanding), "--seconds", str(args.seconds), "--json"],
            stdout=subprocess.PIPE, check=True).stdout
        page = http_pages.fetch(m.port, "/metrics")[2]
        if http_pages.metric(page, "etcdd_audit_log_dropped_lines_total") > 0:
            sys.exit("the audit log dropped lines, so the figures would flatter it")
        return float(json.loads(report)["rate"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--outstanding", type=int, default=64)
    parser.add_argument("--etcdd", default=os.path.join(_RELEASE, "etcdd/etcdd"))
    parser.add_argument("--bench", default=os.path.join(_RELEASE, "etcdd-bench/etcdd-bench"))
    args = parser.parse_args()
    turns = [(_puts_per_second(args, False), _puts_per_second(args, True))
             for _ in range(args.rounds)]
    plain, audited = (statistics.median(column) for column in zip(*turns))
    cost = statistics.median(1 - with_log / without for without, with_log in turns)
    print("| puts/s | with the audit log | cost |\n|---|---|---|")
    print(f"| {plain:.0f} | {audited:.0f} | {cost:.1%} |")


if __name__ == "__main__":
    main()
