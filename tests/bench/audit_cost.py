#!/usr/bin/python3
"""What the audit log costs puts: one build with and without it, in alternating turns.

    audit_cost.py etcdd=PATH [--seconds 2] [--rounds 7] [--outstanding 64]

Prints a Markdown table of medians. The log is on the disk of the data, and must drop nothing.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys

import records
import tls_cluster
from tls_cluster import member

import http_pages  # tls_cluster has put the harness on the path


def _puts(server: tls_cluster.Server, args: argparse.Namespace, audited: bool) -> dict[str, float]:
    with member.Member(*server.flags, program=server.program,
                       scratch_in=os.path.abspath(args.dir)) as m:
        if audited:
            m.args += ["--audit-log-path", os.path.join(m.scratch, "audit.log")]
        m.start()
        report = json.loads(subprocess.check_output(
            [tls_cluster.BENCH, "--endpoint", m.endpoint, "--op", "put", "--connections", "8",
             "--outstanding", str(args.outstanding), "--seconds", str(args.seconds),
             "--server-pid", str(m.process.pid), "--json"]))
        page = http_pages.fetch(m.port, "/metrics")[2]
        if http_pages.metric(page, "etcdd_audit_log_dropped_lines_total") > 0:
            sys.exit("the audit log dropped lines, so the figures would flatter it")
    return {"rate": report["rate"], "cpu_us": report["server_cpu_us_per_op"],
            "p99_us": report["p99_us"]}


def _round(server: tls_cluster.Server, args: argparse.Namespace) -> dict[str, float]:
    plain = _puts(server, args, False)
    return {**_puts(server, args, True), "plain_rate": plain["rate"],
            "plain_cpu_us": plain["cpu_us"]}


def main() -> None:
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--outstanding", type=int, default=64)
    args = parser.parse_args()
    turns = [[_round(server, args) for server in args.servers] for _ in range(args.rounds)]
    print("| server | puts/s | with the audit log | cost |\n|---|---|---|---|")
    for server, rounds in zip(args.servers, zip(*turns)):
        records.add(args.records, "audit", server.name, rounds)
        plain, audited = (statistics.median(each[name] for each in rounds)
                          for name in ("plain_rate", "rate"))
        cost = statistics.median(1 - each["rate"] / each["plain_rate"] for each in rounds)
        print(f"| {server.name} | {plain:.0f} | {audited:.0f} | {cost:.1%} |")


if __name__ == "__main__":
    tls_cluster.exit_with(main)
