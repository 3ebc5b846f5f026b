#!/usr/bin/python3
"""Planned handovers under steady writes through all three members: failed puts and longest waits.

  handover.py [--moves 100] [--per-second 1000] [--tls] [--etcd PATH] [--etcdd PATH]

Prints a Markdown table. --tls puts TLS between the members.
"""

import argparse
import os
import sys
import time

_HERE = os.path.dirname(os.path.abspath(__file__))
_ROOT = os.path.dirname(os.path.dirname(_HERE))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import api  # noqa: E402
import member  # noqa: E402
from counted_writes import CountedWrites  # noqa: E402

_WRITERS_PER_MEMBER = 4
_REST_SECONDS = 0.2


def _move(clients):
    """From the leader to the next member."""
    views = [client.status() for client in clients]
    for number, view in enumerate(views):
        if view.leader == view.header.member_id:
            target = views[number - 1].header.member_id
            clients[number].MoveLeader(api.message("MoveLeaderRequest")(targetID=target),
                                       timeout=30)
            return
    raise AssertionError("no member leads")


def _measure(program, args):
    flags = ["--peer-auto-tls"] if args.tls else []
    with member.Cluster(3, *flags, places=[{"program": program}] * 3,
                        scheme="https" if args.tls else "http") as cluster:
        cluster.start()
        time.sleep(1)
        clients = [api.Client(one.endpoint) for one in cluster.members]
        for client in clients:
            client.put(b"connected", b"")
        began = time.monotonic()
        writes = CountedWrites(clients * _WRITERS_PER_MEMBER, args.per_second)
        for _ in range(args.moves):
            time.sleep(_REST_SECONDS)
            _move(clients)
        writes.stop()
        rate = len(writes.seconds) / (time.monotonic() - began)
        versions = writes.versions(clients[0])
        assert set(versions) == {1} and len(versions) >= len(writes.seconds)
        for client in clients:
            client.close()
    waits = sorted(writes.seconds)
    return (f"{rate:.0f} | {len(writes.failures)} | {waits[len(waits) * 99 // 100] * 1000:.1f} | "
            f"{waits[-1] * 1000:.1f}")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--moves", type=int, default=100)
    parser.add_argument("--per-second", type=int, default=1000)
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("--etcd", default=os.path.join(_ROOT, "build/etcd37/etcd"),
                        help="empty: only etcdd")
    parser.add_argument("--etcdd", default=os.path.join(_ROOT, "build/release/cmd/etcdd/etcdd"))
    args = parser.parse_args()
    print(f"| {args.moves} handovers | puts a second | failed | p99 ms | longest ms |")
    print("|---|---|---|---|---|")
    for name, program in (("etcdd", args.etcdd), ("etcd", args.etcd)):
        if program:
            print(f"| {name} | {_measure(program, args)} |", flush=True)


if __name__ == "__main__":
    main()
