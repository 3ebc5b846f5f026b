#!/usr/bin/python3
"""What requests of each size cost three members with TLS and client certificates on every port.

    large_values.py etcd=PATH etcdd=PATH "threads=PATH --io-threads 2" [--rows put-10k,page]
    large_values.py etcdd=PATH --rows put-40k-random-fresh --rounds 1 \\
        --attach "perf record -g -o {server}.perf -p {pids}"

Rows: get, page, event, and put-SIZE[-random][-fresh] with a SIZE of 256, 10k, 40k, 100k or 1m.
  -random: the values do not compress. Without it they compress as Kubernetes' objects do.
  -fresh: each round has new members and new keys. Without it the puts overwrite loaded keys.

The servers are measured by turns, and the table has the medians of the rounds. CPU and faults count
until the members are idle again, so they include the work that a server puts off. The loop is the
leader's main thread; for etcd that figure means nothing.

The client "go" is etcd's (etcd37/put). It spreads its puts and gets over all members. The client
"ours" is etcdd-bench, and asks the leader; it sends all pages and events. GO_BENCH and BENCH name
programs that are built already.
"""

import contextlib
import functools
import json
import os
import pathlib
import shlex
import signal
import statistics
import subprocess
from typing import NamedTuple

import records
import tls_cluster


class Row(NamedTuple):
    value_bytes: int
    keys: int
    words: str
    op: str = "put"
    values: int = 1  # in a request
    compresses: bool = True
    fresh: bool = False


class Round(NamedTuple):
    rate: float
    cpu_us: float
    loop_us: float
    faults: float
    client_us: float
    p99_us: float


# So many that random keys hardly ever repeat.
_FRESH_KEYS = 4_000_000_000
_PUTS = {
    "256": Row(256, 10000, "--outstanding 64"),
    "10k": Row(10000, 5000, "--outstanding 64"),
    "40k": Row(40000, 1250, "--outstanding 32"),
    "100k": Row(100000, 500, "--outstanding 16"),
    "1m": Row(1000000, 50, "--outstanding 4 --connections 4"),
}
_ROWS = {
    "get": Row(256, 10000, "--outstanding 64", "range"),
    "page": Row(10000, 5000, "--outstanding 4 --connections 4", "page", values=500),
    "event": Row(10000, 1, "--watchers 50 --streams 50 --connections 50 --outstanding 16", "watch"),
    **{f"put-{size}{text}{store}": row._replace(compresses=not text, fresh=bool(store),
                                                keys=_FRESH_KEYS if store else row.keys)
       for size, row in _PUTS.items() for text in ("", "-random") for store in ("", "-fresh")},
}
_USUAL_ROWS = [name for name, row in _ROWS.items()
               if row.op != "put" or row.value_bytes in (10000, 40000, 1000000)]
_CLIENTS = ("go", "ours")
_GO_OPS = ("put", "range")
_SETTLE_SECONDS_MAX = 60


@functools.cache
def _go_bench():
    return os.environ.get("GO_BENCH") or subprocess.check_output(
        [pathlib.Path(__file__).resolve().with_name("etcd37.sh"), "put"], text=True).strip()


def _data_words(row):
    return ["--keys", row.keys, "--value-size", row.value_bytes,
            *(["--object-text"] if row.compresses else [])]


def _send(cluster, leader, row, client, seconds):
    words = [*row.words.split(), *_data_words(row), "--op", row.op, "--seconds", seconds]
    if client == "go":
        urls = ",".join(f"https://{m.endpoint}" for m in cluster.members)
        command = cluster.bench_command(*words, "--endpoints", urls, program=_go_bench())
    else:
        command = cluster.bench_command(*words, "--warmup", 0, "--json",
                                        "--endpoint", leader.endpoint)
    return json.loads(subprocess.check_output(command))


@contextlib.contextmanager
def _attached(command, cluster, leader):
    if not command:
        yield
        return
    pids = ",".join(str(m.process.pid) for m in cluster.members)
    command = tls_cluster.fill(command, pids=pids, leader=leader.process.pid, server=cluster.name)
    with subprocess.Popen(shlex.split(command)) as process:
        try:
            yield
        finally:
            process.send_signal(signal.SIGINT)


def _measure(cluster, row, client, options):
    leader = cluster.leader()
    revision = cluster.status(leader).header.revision
    with _attached(options.attach, cluster, leader):
        before = cluster.usage_when_idle(_SETTLE_SECONDS_MAX)
        report = _send(cluster, leader, row, client, options.seconds)
        after = cluster.usage_when_idle(_SETTLE_SECONDS_MAX)
    count = report.get("ops") or report.get("events")
    if row.op == "put":  # also those that were under way at the end
        count = cluster.status(leader).header.revision - revision
    if not count:
        raise ChildProcessError(f"{cluster.name} answered nothing in {options.seconds} s")
    loop_s = after[leader].main_thread_cpu_s - before[leader].main_thread_cpu_s
    return Round(report["rate"], sum(after[m].cpu_s - before[m].cpu_s for m in after) * 1e6 / count,
                 loop_s * 1e6 / count,
                 sum(after[m].minor_faults - before[m].minor_faults for m in after) / count,
                 report["client_cpu_us_per_op"], report["p99_us"])


def _fresh_rounds(row, client, options):
    def measure(server):
        with tls_cluster.TlsCluster(server, options.dir) as cluster:
            return _measure(cluster, row, client, options)

    return [list(map(measure, options.servers)) for _ in range(options.rounds)]


def _warm_rounds(row, client, options):
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(tls_cluster.TlsCluster(server, options.dir))
                    for server in options.servers]
        for cluster in clusters:
            leader = cluster.leader()
            subprocess.check_output(cluster.bench_command("load", *_data_words(row), "--endpoint",
                                                          leader.endpoint))
            _send(cluster, leader, row, client, options.warmup)
            cluster.usage_when_idle(_SETTLE_SECONDS_MAX)
        return [[_measure(cluster, row, client, options) for cluster in clusters]
                for _ in range(options.rounds)]


def _print_row(name, client, options):
    row = _ROWS[name]
    rounds = (_fresh_rounds if row.fresh else _warm_rounds)(row, client, options)
    for i, server in enumerate(options.servers):
        records.add(options.records, name, server.name,
                    ({"client": client, **turns[i]._asdict()} for turns in rounds))
        median = Round(*map(statistics.median, zip(*(turns[i] for turns in rounds))))
        ratios = [turns[i].cpu_us / turns[0].cpu_us for turns in rounds]
        spread = f" ({min(ratios):.2f}-{max(ratios):.2f})" if i > 0 and len(ratios) > 1 else ""
        print(f"| {name} | {client} | {server.name} | {median.rate:,.0f} | {median.cpu_us:,.1f} "
              f"| {statistics.median(ratios):.2f}{spread} | {median.loop_us:,.1f} "
              f"| {median.loop_us * 1e3 / (row.values * row.value_bytes):.3f} "
              f"| {median.faults:,.2f} | {median.client_us:,.1f} |", flush=True)


def main():
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--rows", type=tls_cluster.some_of(_ROWS), default=_USUAL_ROWS,
                        help="with commas [all but the puts of 256 and 100k]")
    parser.add_argument("--clients", type=tls_cluster.some_of(_CLIENTS), default=["go"],
                        help="of the puts and gets: go, ours, or both with a comma [go]")
    parser.add_argument("--seconds", type=tls_cluster.seconds, default=3,
                        help="of a round [%(default)s]")
    parser.add_argument("--warmup", type=tls_cluster.seconds, default=1,
                        help="seconds, unless the row is fresh [%(default)s]")
    parser.add_argument("--rounds", type=int, default=3, help="[%(default)s]")
    parser.add_argument("--attach", metavar="COMMAND",
                        help="runs during each round, until SIGINT; {pids}, {leader} and {server} "
                             "become the members' process ids, the leader's, and the NAME")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    work = [(name, client) for name in options.rows
            for client in (options.clients if _ROWS[name].op in _GO_OPS else ["ours"])]
    if any(client == "go" for _, client in work):
        _go_bench()  # no build during a round
    print("| work | client | server | a second | CPU of all members, us each "
          "| to the first server's (range) | leader's loop, us each | leader's loop, s a GB "
          "| page faults each | client's CPU, us each |")
    print("|---" * 10 + "|", flush=True)
    for name, client in work:
        _print_row(name, client, options)


if __name__ == "__main__":
    tls_cluster.exit_with(main)
