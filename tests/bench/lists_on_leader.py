#!/usr/bin/python3
"""Many clients list large values at the leader of three, while another client puts one key at a
time. Tells how long it waits, and whether the leader stays.

    lists_on_leader.py [--runs 100] NAME=PROGRAM...

A run is a burst of lists of 0.3 s. Prints a Markdown table.
"""

import argparse
import functools
import json
import pathlib
import statistics
import subprocess
import sys

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests" / "e2e/harness"))

import api      # noqa: E402
import member   # noqa: E402

_BENCH = _ROOT / "build/release/cmd/etcdd-bench/etcdd-bench"
# Lists at a time, keys, bytes of a value.
_LOADS = ((20, 500, 50_000), (12, 40, 1_000_000))


def _begin(at, words):
    return subprocess.Popen([_BENCH, *words.split(), "--endpoint", at.endpoint, "--json"],
                            stdout=subprocess.PIPE)


def _report(process):
    printed, _ = process.communicate()
    assert process.returncode == 0, printed
    return json.loads(printed)


def _leader_and_term(cluster):
    over = member.deadline()
    while not over():
        for m in cluster.members:
            with api.Client(m.endpoint) as client:
                status = client.status()
            if status.leader == status.header.member_id:
                return m, status.raftTerm
    raise AssertionError("no leader")


def _measure(program, runs, lists, keys, value_bytes):
    """The cells of a row."""
    with member.Cluster(3, kind=functools.partial(member.Member, program=program)) as cluster:
        cluster.start()
        _report(_begin(cluster.members[0], f"load --keys {keys} --value-size {value_bytes}"))
        kept, puts = 0, []
        for _ in range(runs):
            leader, term = _leader_and_term(cluster)
            lister = _begin(leader, f"--op page --keys {keys} --page-keys {keys} --warmup 0 "
                            f"--connections {lists} --outstanding {lists} --seconds 0.3")
            writer = _begin(leader, "--op put --keys 1 --connections 1 --outstanding 1 --warmup 0 "
                            f"--seconds 60 --stop-with-pid {lister.pid}")
            _report(lister)
            puts.append(_report(writer))
            kept += _leader_and_term(cluster) == (leader, term)
    return (f"{kept} of {runs}", f"{statistics.median(p['p99_us'] for p in puts) / 1000:.1f}",
            f"{max(p['max_us'] for p in puts) / 1000:.0f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=100)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    args = parser.parse_args()
    print("| lists | server | leader stays | put p99 of the median run, ms | longest put, ms |")
    print("|---|---|---|---|---|")
    for lists, keys, value_bytes in _LOADS:
        for name, program in (server.split("=", 1) for server in args.servers):
            cells = _measure(program, args.runs, lists, keys, value_bytes)
            print(f"| {lists} of {keys} x {value_bytes // 1000} KB | {name} |",
                  " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
