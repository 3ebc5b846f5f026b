#!/usr/bin/python3
"""Puts on a member with --backup-url and on one without, in many alternating turns.

    backup_cost.py etcdd=PATH [--turns 6] [--seconds 2] [--sizes 256 10000] [--texts objects]

Prints a Markdown table with the medians of the turns, without and with the backup. The archive
is a directory on the members' disk, unless --archive-parent names another place.

The backup must keep up: the run fails if a write waits more than a second for the archive. A turn
ends when the member is idle, and its CPU counts until then. Bases and restore tests that become due
count too. With default flags none does, since nothing is compacted.
"""

import argparse
import json
import math
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

import records
import tls_cluster
from tls_cluster import member, polling

from http_pages import fetch, metric  # tls_cluster has put the harness on the path

_FLAGS = ("--quota-backend-bytes", str(64 << 30))
_TEXTS = {"random": [], "objects": ["--object-text"]}
_LAG_SECONDS_MAX = 1


def _cpu_ticks(of: member.Member) -> int:
    fields = pathlib.Path(f"/proc/{of.process.pid}/stat").read_text(encoding="ascii").split()
    return int(fields[13]) + int(fields[14])


def _await_rest(of: member.Member) -> None:
    before = -10
    while (ticks := _cpu_ticks(of)) - before > 2:
        before = ticks
        time.sleep(0.6)


def _backup_metric(of: member.Member, name: str) -> float:
    return metric(fetch(of.port, "/metrics")[2], "etcdd_backup_" + name)


def _turn(at: member.Member, backed: member.Member, command: list[str]) -> tuple[dict, float]:
    """Returns the rate, the CPU of a put and the p99, and the backup's longest lag."""
    ticks, lag = _cpu_ticks(at), 0.0
    with subprocess.Popen([*command, "--endpoint", at.endpoint], stdout=subprocess.PIPE) as bench:
        while bench.poll() is None:
            time.sleep(0.25)
            lag = max(lag, _backup_metric(backed, "lag_seconds"))
        output = bench.stdout.read()
    if bench.returncode != 0:
        sys.exit("the load generator has failed")
    _await_rest(at)
    report = json.loads(output)
    cpu_seconds = (_cpu_ticks(at) - ticks) / os.sysconf("SC_CLK_TCK")
    puts = report["rate"] * report["seconds"]
    return {"rate": report["rate"], "cpu_us": 1e6 * cpu_seconds / puts,
            "p99_us": report["p99_us"]}, lag


def _row(server: tls_cluster.Server, size: int, text: str, args: argparse.Namespace) -> str:
    command = [tls_cluster.BENCH, "--op", "put", "--outstanding", "64", "--keys", "10000",
               "--value-size", str(size), *_TEXTS[text], "--warmup", "0", "--seconds",
               str(args.seconds), "--json"]
    flags = [*_FLAGS, *server.flags]
    place = {"program": server.program, "scratch_in": os.path.abspath(args.dir)}
    parent = os.path.abspath(args.archive_parent or args.dir)
    with tempfile.TemporaryDirectory(prefix="etcdd-bench-", dir=parent) as folder, \
            member.Member(*flags, **place) as plain, \
            member.Member(*flags, "--backup-url", f"file://{folder}", **place) as backed:
        order = [plain.start(), backed.start()]
        polling.until("a restore test",
                      lambda: _backup_metric(backed, "last_proof_timestamp_seconds"), math.inf)
        for one in order:  # a new member spends its first seconds on page faults
            _turn(one, backed, command)
        turns = {one: [] for one in order}
        lag = 0.0
        for _ in range(args.turns):
            order.reverse()
            for one in order:
                figures, turn_lag = _turn(one, backed, command)
                turns[one].append(figures)
                lag = max(lag, turn_lag)
        for name in ("gaps_total", "failures_total", "lag_seconds"):
            if _backup_metric(backed, name) != 0:
                sys.exit(f"the backup did not keep up: {name}")
        if lag > _LAG_SECONDS_MAX:
            sys.exit(f"the backup did not keep up: a write waited {lag:.1f} s")
    records.add(args.records, f"backup-{size}-{text}", server.name,
                ({**with_backup, "plain_rate": without["rate"], "plain_cpu_us": without["cpu_us"]}
                 for without, with_backup in zip(turns[plain], turns[backed])))
    rates, micros = ([statistics.median(turn[name] for turn in turns[one])
                      for one in (plain, backed)] for name in ("rate", "cpu_us"))
    return (f"| {server.name} | {size} | {text} | {rates[0]:.0f} / {rates[1]:.0f} "
            f"| {rates[1] / rates[0]:.2f} | {micros[0]:.1f} / {micros[1]:.1f} | {lag:.2f} |")


def main() -> None:
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--turns", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--sizes", type=int, nargs="+", default=[256, 10000])
    parser.add_argument("--texts", nargs="+", choices=_TEXTS, default=list(_TEXTS))
    parser.add_argument("--archive-parent", help="a directory, such as one on another disk")
    args = parser.parse_args()
    print("| server | bytes of a value | text | puts/s without / with | ratio "
          "| server CPU a put without / with, µs | longest lag s |\n" + "|---" * 7 + "|")
    for size in args.sizes:
        for text in args.texts:
            for server in args.servers:
                print(_row(server, size, text, args), flush=True)


if __name__ == "__main__":
    tls_cluster.exit_with(main)
