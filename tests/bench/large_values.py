#!/usr/bin/python3
"""What requests of each size cost three members with TLS and client certificates on every port.

    large_values.py etcd=PATH etcdd=PATH "threads=PATH --io-threads 2" [--rows put-10k,page]

Each row gets fresh clusters. They are measured by turns, through the leader, and the table has the
medians of the rounds. CPU and faults count until the members are idle again, so they include the
work that a server puts off. The loop is the leader's main thread; for etcd that figure
means nothing. Values compress as Kubernetes' objects do. BENCH names another load generator than
the release build's.
"""

import contextlib
import json
import statistics
import subprocess
from typing import NamedTuple

import tls_cluster


class Row(NamedTuple):
    value_bytes: int
    keys: int
    words: str
    loaded: bool = False
    values: int = 1  # in a request


_ROWS = {
    "get": Row(256, 10000, "--op range --outstanding 64", loaded=True),
    "put-256": Row(256, 10000, "--op put --outstanding 64"),
    "put-10k": Row(10000, 10000, "--op put --outstanding 64"),
    "put-100k": Row(100000, 1000, "--op put --outstanding 16"),
    "put-1m": Row(1000000, 100, "--op put --outstanding 4 --connections 4"),
    "page": Row(10000, 5000, "--op page --page-keys 500 --outstanding 4 --connections 4",
                loaded=True, values=500),
    "event": Row(10000, 1, "--op watch --watchers 50 --streams 50 --connections 50 "
                           "--outstanding 16"),
}
_SETTLE_SECONDS_MAX = 10


def _bench(cluster, leader, row, words):
    return json.loads(subprocess.check_output(cluster.bench_command(
        *words.split(), "--keys", row.keys, "--value-size", row.value_bytes, "--object-text",
        "--endpoint", leader.endpoint, "--json")))


def _measure(cluster, row, seconds):
    """The figures of one round, in the order of the table's columns."""
    leader = cluster.leader()
    before = cluster.usage_when_idle(_SETTLE_SECONDS_MAX)
    report = _bench(cluster, leader, row, f"{row.words} --warmup 0 --seconds {seconds}")
    after = cluster.usage_when_idle(_SETTLE_SECONDS_MAX)
    count = report.get("ops") or report["events"]
    state_s = after[leader].main_thread_cpu_s - before[leader].main_thread_cpu_s
    return (report["rate"],
            sum(after[m].cpu_s - before[m].cpu_s for m in after) * 1e6 / count,
            state_s * 1e6 / count,
            state_s * 1e9 / (count * row.values * row.value_bytes),
            sum(after[m].minor_faults - before[m].minor_faults for m in after) / count)


def _print_row(name, options):
    row = _ROWS[name]
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(tls_cluster.TlsCluster(server, options.dir))
                    for server in options.servers]
        for cluster in clusters:
            leader = cluster.leader()
            if row.loaded:
                _bench(cluster, leader, row, "load")
            _bench(cluster, leader, row, f"{row.words} --warmup 0 --seconds {options.warmup}")
        rounds = [[_measure(cluster, row, options.seconds) for cluster in clusters]
                  for _ in range(options.rounds)]
    medians = [list(map(statistics.median, zip(*figures))) for figures in zip(*rounds)]
    for server, (rate, cpu, state, state_per_gb, faults) in zip(options.servers, medians):
        print(f"| {name} | {server.name} | {rate:,.0f} | {cpu:,.1f} | {cpu / medians[0][1]:.2f} "
              f"| {state:,.1f} | {state_per_gb:.3f} | {faults:,.2f} |", flush=True)


def main():
    parser = tls_cluster.new_parser(__doc__)
    parser.add_argument("--rows", default=",".join(_ROWS), help="[%(default)s]")
    parser.add_argument("--seconds", type=tls_cluster.seconds, default=3,
                        help="of a round [%(default)s]")
    parser.add_argument("--warmup", type=tls_cluster.seconds, default=1,
                        help="seconds [%(default)s]")
    parser.add_argument("--rounds", type=int, default=3, help="[%(default)s]")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    names = options.rows.split(",")
    if not set(names) <= set(_ROWS):
        parser.error("the rows are " + ", ".join(_ROWS))
    print("| work | server | a second | CPU of all members, us each | to the first server's "
          "| leader's loop, us each | leader's loop, s a GB | page faults each |")
    print("|---" * 8 + "|", flush=True)
    for name in names:
        _print_row(name, options)


if __name__ == "__main__":
    tls_cluster.exit_with(main)
